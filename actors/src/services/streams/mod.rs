//! Reads the output streams of executions.
//!
//! A handler can write output while it runs. Each piece is a *frame*, and each attempt has its own stream of frames. A
//! read returns stored frames (`page.rs`). A *tail* also waits for new ones (`tail.rs`). A *follower* tails one attempt
//! after another, and ends with the execution's outcome (`follow.rs`). Only the partition's owner can push new frames,
//! so `forward.rs` runs tails and followers there.
//!
//! A frame has a *mode*, such as durable or best-effort. It is stored as a record whose name consists of its execution,
//! attempt, mode and position. So the code that trims old frames can compute their names without a read, and one mode
//! never evicts another. Frames are numbered consecutively, so a reader knows how many it has missed.
//!
//! # Transcripts
//!
//! Clients fold a follower's items into a *transcript*, the text of a stream without the output of failed tries. Every
//! SDK follows these rules, and `tests/sdks/vectors/transcripts.json` has a case for each:
//!
//! * When a step finishes, with a result or a final error, its frames are kept, also in later attempts.
//! * When a step's try fails or is delayed, and another follows, the frames of that try are removed.
//! * When a step runs again in a later attempt, its earlier frames are removed as soon as it writes again. An agent's
//!   model call removes them when it starts.
//! * When a replay forgets a step, its frames are removed as soon as the new attempt writes a frame. Outside a mailbox,
//!   that frame must not be JSON.
//! * When a new attempt writes or completes, earlier frames that were written outside steps are removed.
//! * When steps write concurrently, each step's frames stay together, in the order in which the steps started writing.
//!
//! Each frame of a step has the step's label in `correlation_id`. The label is the step's name, preceded by a number
//! after a restart. A frame of the type `step_retry` withdraws the earlier frames with its label, and its own payload
//! is not part of the text.
//!
//! Outside a mailbox, older readers do not know the type `step_retry`, and treat such a frame as output. Its payload is
//! chosen to do them no harm. After text, which they concatenate, it is empty. After JSON, which they parse, it repeats
//! the last value.

mod follow;
mod forward;
mod page;
mod tail;

use crate::engine::EngineHandle;
pub(crate) use follow::follow_here;
pub(crate) use forward::{follow_execution, tail_stream};
use leasehold_contract::{
    EngineError, EngineResult, FrameVisibility, ReadStream, ReadSummary, STREAM_READ_MAX, StreamFrames,
    SummaryDocument, SummaryRead, TAIL_BLOCK_MS_MAX, TailStream,
};
use leasehold_core::ids::{AttemptIndex, ExecutionId};
use leasehold_core::stream::{Closure, FrameId, StreamCursor, StreamId, StreamSummary};
use page::Query;
use std::time::Duration;
use tail::Tail;

/// The bytes after which the page of a call ends.
const PAGE_BYTES: usize = 4 << 20;

const fn stream(execution_id: ExecutionId, attempt_index: u32) -> StreamId {
    StreamId { execution_id, attempt_index: AttemptIndex(attempt_index) }
}

fn query(stream: StreamId, from: FrameId, limit: u32, visibility: Option<FrameVisibility>) -> EngineResult<Query> {
    if limit == 0 {
        return Err(EngineError::invalid_input("limit: must be at least 1"));
    }
    if limit > STREAM_READ_MAX {
        return Err(EngineError::invalid_input(format!("count_limit_exceeds_hard_cap: at most {STREAM_READ_MAX}")));
    }
    let visibility = visibility.unwrap_or_default();
    Ok(Query { stream, from, to: FrameId::MAX, visibility, limit: limit as usize, bytes: PAGE_BYTES })
}

pub(crate) async fn read_stream(engine: &EngineHandle, args: ReadStream) -> EngineResult<StreamFrames> {
    let stream = stream(args.execution_id, args.attempt_index);
    let from = args.from.unwrap_or(StreamCursor::Start);
    let mut query = query(stream, from.lowest(), args.limit.unwrap_or(100), args.visibility)?;
    query.to = args.to.unwrap_or(StreamCursor::End).highest();
    let _permit = engine.env.tails.admit_read()?;
    Ok(page::read(engine, &query).await?.shown())
}

/// Tails a stream. It can wait only for a partition of this node.
pub(crate) async fn tail_here(engine: &EngineHandle, args: TailStream) -> EngineResult<StreamFrames> {
    let after = args.after.map(StreamCursor::concrete).transpose()?.unwrap_or_default();
    let stream = stream(args.execution_id, args.attempt_index);
    let query = query(stream, after.successor(), args.limit.unwrap_or(50), args.visibility)?;
    let block_ms = args.block_ms.unwrap_or(0);
    if block_ms > TAIL_BLOCK_MS_MAX {
        return Err(EngineError::invalid_input(format!(
            "block_ms: must be at most {TAIL_BLOCK_MS_MAX}, but is {block_ms}"
        )));
    }

    let until = engine.env.clock.monotonic() + Duration::from_millis(block_ms);
    let mut tail = Tail::open(engine, query)?;
    let mut page = tail.next().await?;
    while block_ms > 0 && page.frames.is_empty() && page.closure.is_none() {
        page = tokio::select! {
            biased;
            () = engine.node.stopped.cancelled() => break,
            () = engine.env.clock.sleep_until(until) => break,
            next = tail.next() => next?,
        };
    }
    Ok(page.shown())
}

pub(crate) async fn read_summary(engine: &EngineHandle, args: ReadSummary) -> EngineResult<SummaryRead> {
    let _permit = engine.env.tails.admit_read()?;
    let (summary, page) = page::open::<StreamSummary>(engine, stream(args.execution_id, args.attempt_index)).await?;
    let mut read = SummaryRead::default();
    read.summary = summary.as_deref().map(SummaryDocument::of).transpose()?;
    read.fenced = page.closure.is_some_and(Closure::is_fenced);
    Ok(read)
}
