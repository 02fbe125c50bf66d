//! Checks frames and summaries against the heads of their streams.

use super::contents::{Contents, listed};
use super::{Report, Rule};
use leasehold_backend::Backend;
use leasehold_core::stream::{StoredFrame, StreamHead, StreamId, StreamMode, StreamSummary};
use std::collections::BTreeSet;

pub(super) async fn check(backend: &dyn Backend, contents: &Contents, report: &mut Report) {
    if contents.executions.is_empty() && contents.events.is_empty() {
        return;
    }
    let heads = listed::<StreamHead>(backend, contents.partition, report).await;
    let frames = listed::<StoredFrame>(backend, contents.partition, report).await;
    let summaries = listed::<StreamSummary>(backend, contents.partition, report).await;
    let mut streams: BTreeSet<StreamId> = heads.iter().map(|head| head.stream).collect();
    streams.extend(frames.iter().map(|frame| frame.stream).chain(summaries.iter().map(|summary| summary.stream)));
    for stream in streams {
        let execution = contents.executions.get(&stream.execution_id.uuid()).map(|stored| &stored.execution);
        if execution.is_some_and(|one| one.is_being_removed() || (one.is_erased() && !one.is_erased_wholly())) {
            continue;
        }
        let head =
            heads.iter().find(|head| head.stream == stream).map_or(StreamHead::new(stream), |head| (**head).clone());
        let mut ensure = |holds, what: &str| {
            report.ensure(holds, stream.execution_id, Rule::Stream, || format!("{what}: {head:?}"));
        };
        let marked = execution.filter(|execution| execution.extras.get().is_some_and(|extras| extras.has_stream));
        ensure(marked.is_some_and(|execution| stream.attempt_index.0 < execution.total_attempt_count), "no attempt");
        ensure(head.tracks.iter().map(|track| track.next).sum::<u64>() == head.last_id().seq, "a gap in the numbers");
        let mut numbers = BTreeSet::new();
        for (mode, track) in StreamMode::ALL.iter().zip(&head.tracks) {
            let own: Vec<_> = frames.iter().filter(|frame| (frame.stream, frame.mode) == (stream, *mode)).collect();
            ensure(own.iter().map(|frame| frame.place).eq(track.stored..track.next), "other frames than it counts");
            ensure(own.is_sorted_by_key(|frame| frame.id), "ids out of order");
            ensure(own.iter().all(|frame| numbers.insert(frame.id.seq)), "a number twice");
        }
        let version = summaries.iter().find(|summary| summary.stream == stream).map_or(0, |summary| summary.version);
        ensure(version == head.tracks[StreamMode::Summary as usize].next, "another version of the summary");
    }
}
