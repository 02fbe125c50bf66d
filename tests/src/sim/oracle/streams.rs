//! Checks that a frame, once acknowledged or read, stays and never changes, and that no page skips one.

use crate::sim::kept;
use leasehold_backend::Backend;
use leasehold_contract::{FrameId, StreamCursor, StreamFrames, StreamMode};
use leasehold_core::handle::BackendTag;
use leasehold_core::ids::{AttemptId, AttemptIndex, ExecutionId};
use leasehold_core::record::{Record, RecordKey, RecordKind};
use leasehold_core::stream::{StreamHead, StreamId};
use leasehold_generators::{Call, Reply};
use std::collections::BTreeMap;

type Known = (FrameId, StreamMode, String);

#[derive(Debug, Default)]
pub(super) struct StreamsOracle {
    attempts: BTreeMap<AttemptId, AttemptIndex>,
    /// The frames of each stream by their numbers. No program writes enough to trim a durable one.
    frames: BTreeMap<StreamId, BTreeMap<u64, Known>>,
}

impl StreamsOracle {
    pub fn answered(&mut self, call: &Call, reply: &Reply) -> Result<(), String> {
        for (held, _) in reply.leases(BackendTag::Memory) {
            self.attempts.insert(held.lease.attempt_id, held.lease.attempt_index);
        }
        let lowest = |cursor: Option<StreamCursor>| cursor.map_or_default(StreamCursor::lowest);
        match (call, reply) {
            // A numbered append may be taken for the repeat of another.
            (Call::AppendFrame(args), Reply::AppendFrame(outcome)) if args.sequence.is_none() => {
                let attempt_index = *self.attempts.get(&args.fence.attempt_id).ok_or("a forged fence appended")?;
                let stream = StreamId { execution_id: args.execution_id, attempt_index };
                (1..=outcome.frame_count).rev().zip(args.frames.iter().rev()).try_for_each(|(seq, frame)| {
                    self.note(stream, (FrameId { seq, ..outcome.stream_id }, frame.mode, frame.payload.clone()))
                })
            }
            (Call::ReadStream(args), Reply::ReadStream(page)) => self.read(args.execution_id, lowest(args.from), page),
            (Call::TailStream(args), Reply::TailStream(page)) => {
                self.read(args.execution_id, lowest(args.after).successor(), page)
            }
            _ => Ok(()),
        }
    }

    fn note(&mut self, stream: StreamId, frame: Known) -> Result<(), String> {
        let before = self.frames.entry(stream).or_default().entry(frame.0.seq).or_insert_with(|| frame.clone());
        if *before == frame { Ok(()) } else { Err(format!("{stream:?}: frame {} changed", before.0)) }
    }

    fn read(&mut self, execution_id: ExecutionId, from: FrameId, page: &StreamFrames) -> Result<(), String> {
        let Some(last) = page.frames.last() else { return Ok(()) };
        let stream = StreamId { execution_id, attempt_index: last.attempt_index };
        page.frames.iter().try_for_each(|frame| self.note(stream, (frame.id, frame.mode, frame.payload.clone())))?;
        let known = self.frames[&stream].values().filter(|known| known.1 == StreamMode::Durable).map(|known| known.0);
        let shown = page.frames.iter().filter(|frame| frame.mode == StreamMode::Durable).map(|frame| frame.id);
        let whole = known.filter(|id| (from..=last.id).contains(id)).eq(shown);
        if whole { Ok(()) } else { Err(format!("{stream:?}: the page from {from} has a gap or a repeat")) }
    }

    pub async fn judge(&self, backend: &dyn Backend) -> Vec<String> {
        let mut found = Vec::new();
        for (stream, frames) in &self.frames {
            let keys = [RecordKey::Execution(stream.execution_id.uuid()), stream.key(RecordKind::StreamHead)];
            let records = kept::load(backend, stream.execution_id.partition(), &keys).await;
            let exists = records[0].as_ref().and_then(Record::as_execution).is_some_and(|it| !it.is_being_removed());
            let stored = records[1].as_ref().and_then(Record::named::<StreamHead>).map(|head| head.last_id());
            if exists && stored < frames.values().map(|known| known.0).max() {
                found.push(format!("{stream:?}: frames after {stored:?} were acknowledged and are not stored"));
            }
        }
        found
    }
}
