//! `tail_stream`: a wait ends with a frame, with the closing or with its time.

use crate::case::Case;
use crate::frames::{append, live, texts};
use futures::future::join_all;
use leasehold_contract::{FrameVisibility, StreamCloseReason, StreamCursor, StreamFrames, TailStream};
use leasehold_tests::harness::act;

pub async fn a_tail_wakes_for_a_visible_frame_and_for_the_closing(case: &mut Case) {
    let held = case.leased().await;
    let mut args = TailStream::new(held.execution.execution_id, 0);
    for (after, block_ms, limit) in
        [(Some(StreamCursor::Start), 0, 1), (Some(StreamCursor::End), 0, 1), (None, 30_001, 1), (None, 0, 0)]
    {
        let mut bad = args.clone();
        (bad.after, bad.block_ms, bad.limit) = (after, Some(block_ms), Some(limit));
        case.code(case.engine.tail_stream(bad).await, "invalid_input");
    }
    let at_once = args.clone();
    (args.block_ms, args.limit, args.visibility) = (Some(7000), Some(1), Some(FrameVisibility::ExcludeBestEffort));
    let (silence, ()) = tokio::join!(case.engine.tail_stream(args.clone()), case.pass(7000));
    assert_eq!(silence, Ok(StreamFrames::default()));

    let tails = join_all((0..80).map(|_| case.engine.tail_stream(args.clone())));
    let (pages, last) = tokio::join!(tails, async {
        case.settle().await;
        append(case, &held, [live(5000)]).await.unwrap();
        append(case, &held, ["one", "two"]).await.unwrap()
    });
    for page in pages.into_iter().map(Result::unwrap) {
        assert_eq!((texts(&page), page.has_more), (vec!["one"], true));
    }
    assert_eq!(texts(&case.engine.tail_stream(at_once).await.unwrap()), ["live", "one", "two"]);

    args.after = Some(last.stream_id.into());
    let (page, ()) = tokio::join!(case.engine.tail_stream(args.clone()), async {
        case.settle().await;
        // A drain neither waits for a tail nor ends it.
        case.engine.shutdown_prepare(std::time::Duration::from_secs(5)).await.unwrap();
        case.engine.complete_execution(act::completion(&held.execution)).await.unwrap();
    });
    assert_eq!(case.engine.tail_stream(args).await, page);
    let page = page.unwrap();
    assert_eq!((page.frames.len(), page.closed_reason), (0, Some(StreamCloseReason::AttemptSuccess)));
}

crate::suite::cases! {
    codes [invalid_input]
    a_tail_wakes_for_a_visible_frame_and_for_the_closing
}
