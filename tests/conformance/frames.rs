//! Writes and reads streams for their cases.

use crate::case::Case;
use leasehold_contract::{AppendFrame, AppendFrameOutcome, Claimed, EngineResult, Frame, ReadStream, StreamFrames};

pub fn appending(held: &Claimed, frames: impl IntoIterator<Item = impl Into<Frame>>) -> AppendFrame {
    AppendFrame::new(held.execution.execution_id, held.execution.fence(), frames.into_iter().map(Into::into))
}

pub async fn append(
    case: &Case,
    held: &Claimed,
    frames: impl IntoIterator<Item = impl Into<Frame>>,
) -> EngineResult<AppendFrameOutcome> {
    case.engine.append_frame(appending(held, frames)).await
}

/// Returns arguments that read a whole stream.
pub fn reading(held: &Claimed) -> ReadStream {
    let mut args = ReadStream::new(held.execution.execution_id, held.execution.attempt_index.0);
    args.limit = Some(10_000);
    args
}

pub async fn read(case: &Case, held: &Claimed) -> StreamFrames {
    case.engine.read_stream(reading(held)).await.unwrap()
}

pub fn texts(page: &StreamFrames) -> Vec<&str> {
    page.frames.iter().map(|frame| frame.payload.as_str()).collect()
}

pub fn live(ttl_ms: u32) -> Frame {
    Frame::new("live").best_effort(ttl_ms)
}
