//! Chooses calls on streams.

use super::Chooser;
use crate::call::Call;
use leasehold_contract::{
    AppendFrame, FollowExecution, Frame, FrameId, FrameVisibility, ReadStream, ReadSummary, StreamMode, TailStream,
};

const PATCHES: &[&str] = &[r#"{"a":{"b":1}}"#, r#"{"a":null,"c":["__ff_null__"]}"#, r#"{"a":{"d":"\u0000"}}"#, "{}"];

impl Chooser<'_> {
    /// Chooses appends under a lease, or none, and then a read of that stream.
    pub(super) fn streaming(&self) -> Option<Vec<Call>> {
        let (dice, lease) = (self.dice, self.lease()?.lease);
        let (id, attempt) = (lease.execution_id, lease.attempt_index.0);
        let append = |_| {
            let mut args = AppendFrame::new(id, lease.fence(), (0..=dice.below(5)).map(|_| self.frame()));
            args.sequence = dice.one_in(3).then(|| dice.below(3));
            Call::from(args)
        };
        let mut calls: Vec<_> = (0..dice.below(3)).map(append).collect();
        let near = FrameId { ms: self.now.minus(dice.pick(&[0, 0, 500, 5000])).0 as u64, seq: dice.below(6) };
        let (cursor, limit) = (dice.one_in(2).then(|| near.into()), dice.pick(&[None, Some(1), Some(4)]));
        let visibility = dice.one_in(3).then_some(FrameVisibility::ExcludeBestEffort);
        calls.push(match dice.below(7) {
            0 => FollowExecution::new(id).into(),
            1 => ReadSummary::new(id, attempt).into(),
            2 | 3 => {
                let mut args = TailStream::new(id, attempt);
                (args.after, args.limit, args.visibility) = (cursor, limit, visibility);
                args.block_ms = Some(self.wait().as_millis() as u64);
                args.into()
            }
            _ => {
                let mut args = ReadStream::new(id, attempt);
                (args.from, args.limit, args.visibility) = (cursor, limit, visibility);
                args.into()
            }
        });
        Some(calls)
    }

    fn frame(&self) -> Frame {
        let mut frame = if self.dice.one_in(6) { Frame::new(self.bytes()) } else { Frame::new(self.text()) };
        match self.dice.below(3) {
            0 => {
                frame = Frame::new(self.dice.pick(PATCHES));
                frame.mode = StreamMode::Summary;
            }
            1 => {
                frame = frame.best_effort(self.dice.pick(&[100, 30_000]));
                (frame.maxlen_floor, frame.maxlen_ceiling) = (Some(1), Some(2));
            }
            _ => frame.frame_type = self.maybe_text(),
        }
        frame
    }
}
