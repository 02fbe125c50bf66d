//! `read_stream`: inclusive ranges of one attempt, with its closed marker.

use crate::case::Case;
use crate::frames::{append, live, read, reading, texts};
use leasehold_contract::{
    Claimed, Frame, FrameVisibility, ReadStream, StreamCloseReason, StreamCursor, StreamFrames, StreamMode,
};
use leasehold_core::record::TimeoutBehavior;
use leasehold_core::state::TerminalOutcome;
use leasehold_core::time::Rfc3339;
use leasehold_tests::harness::act;

pub async fn any_cursor_finds_its_place_among_mixed_modes(case: &mut Case) {
    let held = case.leased().await;
    for id in [held.execution.execution_id, case.id(), case.id_in(case.partitions())] {
        assert_eq!(case.engine.read_stream(ReadStream::new(id, 0)).await, Ok(StreamFrames::default()));
    }
    let kinds = ["durable".into(), live(5000), Frame::summary(&serde_json::json!({})), live(5000), "durable".into()];
    for _ in 0..3 {
        case.advance(5);
        append(case, &held, kinds.iter().cycle().take(40).cloned()).await.unwrap();
    }
    let all = read(case, &held).await.frames;
    assert!(all.iter().map(|frame| frame.id.seq).eq(1..=120));
    let (at, middle) = (|index: usize| StreamCursor::At(all[index].id), StreamCursor::Millisecond(all[40].id.ms));
    let mut ranges = vec![(middle, middle, 40..80), (at(9), at(8), 0..0), (StreamCursor::End, StreamCursor::End, 0..0)];
    ranges.push((all[39].id.successor().into(), at(41), 40..42));
    ranges.extend((0..120).step_by(17).map(|index| (at(index), StreamCursor::End, index..120)));
    let mut args = reading(&held);
    for (from, to, range) in ranges {
        (args.from, args.to, args.limit) = (Some(from), Some(to), Some(40));
        let page = case.engine.read_stream(args.clone()).await.unwrap();
        assert_eq!(page.has_more, range.len() > 40, "{from} to {to}");
        assert!(page.frames.iter().eq(all[range].iter().take(40)), "{from} to {to}");
    }
    (args.from, args.visibility) = (None, Some(FrameVisibility::ExcludeBestEffort));
    let lasting = all.iter().filter(|frame| frame.mode != StreamMode::BestEffort);
    assert!(case.engine.read_stream(args.clone()).await.unwrap().frames.iter().eq(lasting.take(40)));
    for (limit, text) in [(0, "at least 1"), (10_001, "count_limit_exceeds_hard_cap")] {
        args.limit = Some(limit);
        assert!(case.code(case.engine.read_stream(args.clone()).await, "invalid_input").to_string().contains(text));
    }
}

async fn closed(case: &Case, held: &Claimed, reason: &str) -> StreamFrames {
    let page = read(case, held).await;
    assert_eq!(page.closed_reason.map(StreamCloseReason::as_str), Some(reason));
    assert_eq!(page.closed_at, Some(Rfc3339(case.now())));
    page
}

pub async fn each_end_closes_its_own_stream_and_a_lost_lease_marks_its_frames(case: &mut Case) {
    let lost = case.leased().await;
    append(case, &lost, ["first"]).await.unwrap();
    let lost = case.lapse(lost).await;
    assert!(closed(case, &lost, "lease_expired").await.frames[0].fenced);
    let held = case.reclaim_lost(lost.execution.execution_id).await;
    append(case, &held, ["second"]).await.unwrap();
    assert_eq!(read(case, &held).await.closed_at, None);
    case.engine.complete_execution(act::completion(&held.execution)).await.unwrap();
    for (held, reason, text, fenced) in [(lost, "reclaimed", "first", true), (held, "attempt_success", "second", false)]
    {
        let page = closed(case, &held, reason).await;
        assert_eq!((texts(&page), page.frames[0].fenced), (vec![text], fenced));
    }
    closed(case, &case.retrying().await, "attempt_failure").await;
    closed(case, &case.revoked().await, "lease_revoked").await;
    closed(case, &case.ended(TerminalOutcome::Cancelled).await, "attempt_cancelled").await;
    closed(case, &case.ended(TerminalOutcome::Expired).await, "expired").await;
    let suspension = case.suspension().with_timeout(case.now().plus(1000), TimeoutBehavior::Fail);
    let waiting = case.suspend(case.leased().await, suspension).await;
    case.advance(1000);
    case.engine.expire_suspension(waiting.id).await.unwrap();
    closed(case, &waiting.held, "suspension_timeout").await;
}

crate::suite::cases! {
    codes [invalid_input]
    any_cursor_finds_its_place_among_mixed_modes
    each_end_closes_its_own_stream_and_a_lost_lease_marks_its_frames
}
