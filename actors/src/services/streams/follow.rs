//! Implements `follow_execution` on the partition's owner.
//!
//! A follower reads the streams of an execution's attempts one after another, and waits for new [frames](super) with a
//! [`Tail`]. It yields:
//!
//! * each frame,
//! * a `Skipped` item in place of frames that were trimmed before it could read them,
//! * a `Closed` item after each attempt that wrote frames,
//! * finally the execution's outcome.
//!
//! Each item has a cursor of the form `ATTEMPT:FRAME`, from which another follower can continue.

use super::page::{self, Query};
use super::tail::Tail;
use crate::engine::EngineHandle;
use crate::services::executions::reads::in_record;
use crate::supervision::Role;
use leasehold_contract::{
    EngineError, EngineResult, Feed, FollowEnd, FollowExecution, FollowFeed, FollowItem, Followed, FrameVisibility,
};
use leasehold_core::error::BugKind;
use leasehold_core::ids::AttemptIndex;
use leasehold_core::record::{BlobKey, BlobKind};
use leasehold_core::state::PublicState;
use leasehold_core::stream::{Closure, FrameId, StreamHead, StreamId};
use std::collections::VecDeque;
use std::time::Duration;
use tokio::sync::oneshot;

const OP: &str = "follow_execution";

/// The most frames and bytes that a follower holds for its reader.
const PAGE_FRAMES: usize = 512;
const PAGE_BYTES: usize = 64 << 10;

/// The pause after a read that may succeed later.
const OUTAGE_PAUSE: Duration = Duration::from_secs(1);

/// The pauses between two items after which a follower gives up.
pub(super) const PAUSES_MAX: u32 = 30;

/// The cursor after the last item.
pub(super) const END: &str = "end";

/// Parses a cursor.
fn position(cursor: &str) -> Option<(AttemptIndex, FrameId)> {
    let (attempt, id) = cursor.split_once(':')?;
    Some((AttemptIndex(attempt.parse().ok()?), id.parse().ok()?))
}

/// Follows an execution of a partition of this node.
pub(crate) async fn follow_here(engine: &EngineHandle, args: FollowExecution) -> EngineResult<FollowFeed> {
    if args.cursor.as_deref() == Some(END) {
        return Ok(Feed::new(futures::stream::empty()));
    }
    let (attempt_index, seen) = position(args.cursor.as_deref().unwrap_or("0:0-0")).ok_or_else(|| {
        EngineError::invalid_input("cursor: must have the form <attempt>:<ms>-<seq>; copy it from a stream item")
    })?;
    let stream = StreamId { execution_id: args.execution_id, attempt_index };
    let from = seen.successor();
    let to = FrameId::MAX;
    let visibility = FrameVisibility::All;
    let tail = Tail::open(engine, Query { stream, from, to, visibility, limit: PAGE_FRAMES, bytes: PAGE_BYTES })?;

    // Reject a cursor that is ahead of the stream, which would otherwise skip frames silently.
    let _permit = engine.env.tails.catch_up(&*engine.env.clock).await?;
    if attempt_index.0 > engine.get(OP, args.execution_id).await?.total_attempt_count {
        return Err(EngineError::invalid_input(format!("cursor: the execution has no attempt {attempt_index}")));
    }
    if seen > FrameId::default()
        && page::open::<StreamHead>(engine, stream)
            .await?
            .0
            .is_none_or(|head| seen > head.last_id() || seen.seq > head.last_id().seq)
    {
        return Err(EngineError::invalid_input(format!("cursor: attempt {attempt_index} has no frame {seen}")));
    }

    // Fail now if this node does not own the partition.
    engine.router.handle(args.execution_id.home())?;
    let follower = Follower { tail, seen, ready: VecDeque::new(), ended: false };
    Ok(Feed::new(futures::stream::try_unfold(follower, Follower::next)))
}

struct Follower {
    tail: Tail,
    /// The last frame of this attempt that was queued or skipped.
    seen: FrameId,
    /// The items that the reader has not taken yet.
    ready: VecDeque<Followed>,
    ended: bool,
}

impl Follower {
    async fn next(mut self) -> EngineResult<Option<(Followed, Self)>> {
        if self.ready.is_empty() && !self.ended {
            // A task finishes its read even if the reader stops polling, so no permit stays taken.
            let (reply, refilled) = oneshot::channel();
            let tasks = self.tail.engine.env.tasks.clone();
            let _task = tasks.hold(Role::Request, async move { drop(reply.send(self.refill().await)) });
            self = refilled.await.map_err(|_| EngineError::bug(BugKind::Panic, "the reader of a stream"))??;
        }
        Ok(self.ready.pop_front().map(|item| (item, self)))
    }

    /// Waits until there is at least one item.
    async fn refill(mut self) -> EngineResult<Self> {
        let stopped = self.tail.engine.node.stopped.clone();
        // A follower may wait for long, so release the memory of the last page.
        self.ready.shrink_to(4);
        let mut pauses = 0;
        while self.ready.is_empty() {
            tokio::select! {
                biased;
                () = stopped.cancelled() => return Err(EngineError::StreamDisconnected { cursor: self.cursor().into() }),
                advanced = self.advance_or_pause(&mut pauses) => advanced?,
            }
        }
        Ok(self)
    }

    fn cursor(&self) -> String {
        format!("{}:{}", self.tail.query.stream.attempt_index, self.seen)
    }

    async fn advance_or_pause(&mut self, pauses: &mut u32) -> EngineResult<()> {
        match self.advance().await {
            // The caller goes on at the next owner.
            Err(error @ EngineError::PartitionUnavailable { .. }) if self.tail.engine.env.cluster.is_some() => {
                Err(error)
            }
            Err(error) if error.is_retryable() && *pauses < PAUSES_MAX => {
                tracing::debug!(%error, "a stream reader is waiting for the store or the partition");
                *pauses += 1;
                self.tail.engine.env.clock.sleep(OUTAGE_PAUSE).await;
                Ok(())
            }
            other => other,
        }
    }

    fn queue(&mut self, item: FollowItem) {
        let cursor = self.cursor();
        self.ready.push_back(Followed { cursor, item });
    }

    /// Queues a `Skipped` item if the reader has missed frames up to and including `id`.
    fn skip_to(&mut self, id: FrameId) {
        let count = id.seq.saturating_sub(self.seen.seq);
        if count > 0 {
            self.seen = id;
            self.queue(FollowItem::Skipped { count });
        }
    }

    /// Queues the next page. At the end of an attempt's stream, it moves to the next attempt or queues the outcome.
    async fn advance(&mut self) -> EngineResult<()> {
        let page = self.tail.next().await?;
        // `closure` is set once the attempt has ended. It is *fenced* if the attempt neither completed nor failed.
        let fenced = page.closure.is_some_and(Closure::is_fenced);
        for frame in &page.frames {
            self.skip_to(FrameId { seq: frame.id.seq - 1, ..frame.id });
            self.seen = frame.id;
            self.queue(FollowItem::Frame(frame.shown(fenced)));
        }

        match (page.closure, page.execution) {
            _ if page.has_more => {}
            // The attempt has ended, and all of its remaining frames are queued.
            (Some(Closure { reason, .. }), _) => {
                self.skip_to(page.last_id);
                let attempt_index = self.tail.query.stream.attempt_index;
                self.tail.next_attempt();
                self.seen = FrameId::default();
                if page.last_id.seq > 0 {
                    self.queue(FollowItem::Closed { attempt_index, reason, fenced });
                }
            }
            // The execution has finished, and has no further attempt to follow.
            (None, Some(execution)) if execution.vector().is_terminal() => self.end(execution.replay_count).await?,
            (None, None) if page.last_id.seq == 0 => return Err(EngineError::execution_not_found()),
            _ => {}
        }
        Ok(())
    }

    /// Queues the execution's outcome, unless it has been replayed since the page was read.
    async fn end(&mut self, replay_count: u32) -> EngineResult<()> {
        self.tail.look_again();
        let engine = self.tail.engine.clone();
        let stream = self.tail.query.stream;
        let _permit = engine.env.tails.catch_up(&*engine.env.clock).await?;
        let blob = BlobKey { execution: stream.execution_id.uuid(), kind: BlobKind::Result };
        let (execution, mut blobs) = engine.load(OP, stream.execution_id, &[blob]).await?;
        let execution = execution.ok_or_else(EngineError::execution_not_found)?;
        if execution.replay_count != replay_count || !execution.vector().is_terminal() {
            return Ok(());
        }

        let missing = || EngineError::corruption("execution", "result", "missing");
        let stored = blobs.pop().flatten();
        let result = execution.result.as_ref().map(|result| in_record(result).or(stored).ok_or_else(missing));
        let state = execution.vector().public_state();
        let reason = match state {
            PublicState::Completed => None,
            PublicState::Cancelled => execution.cancellation_reason.clone(),
            _ => execution.failure_reason.clone(),
        };

        let mut end = FollowEnd::new(state, result.transpose()?.as_deref(), reason);
        end.erased = execution.is_erased();
        let item = FollowItem::Ended(end);
        self.ready.push_back(Followed { cursor: END.to_owned(), item });
        self.ended = true;
        Ok(())
    }
}
