//! Sends `tail_stream` and `follow_execution` to the node that owns the execution's partition.
//!
//! Both calls wait for new output of a handler (see the [parent module](super)), and only the owner learns of that
//! output as it is committed. If the partition moves meanwhile, the call continues at the new owner. A `peer` of `None`
//! means that this node is the owner.

use super::follow::{END, PAUSES_MAX, follow_here};
use super::tail_here;
use crate::cluster::Peer;
use crate::engine::{EngineHandle, remote_calls};
use leasehold_contract::{
    EngineError, EngineResult, Feed, FollowExecution, FollowFeed, Followed, StreamFrames, TAIL_BLOCK_MS_MAX, TailStream,
};

pub(crate) async fn tail_stream(engine: &EngineHandle, args: TailStream) -> EngineResult<StreamFrames> {
    // Any node can answer a call that does not wait, or reject a wait that is too long.
    let Some(block_ms) = args.block_ms.filter(|ms| (1..=TAIL_BLOCK_MS_MAX).contains(ms)) else {
        return tail_here(engine, args).await;
    };
    let clock = &engine.env.clock;
    let began = engine.env.clock.monotonic();
    // This runs again if the partition moves, so each try gets only the remaining time.
    let tail = |peer: Option<std::sync::Arc<Peer>>| {
        let mut args = args.clone();
        args.block_ms = Some(block_ms.saturating_sub(clock.monotonic().saturating_sub(began).as_millis() as u64));
        async move {
            let Some(peer) = peer else { return tail_here(engine, args).await };
            let mut feed = remote_calls::open(&peer, remote_calls::TAIL_STREAM, &args).await?;
            feed.next().await.unwrap_or(Err(EngineError::OutcomeUnknown { op: remote_calls::TAIL_STREAM }))
        }
    };
    engine.router.at_owner(args.execution_id.home(), tail).await
}

pub(crate) async fn follow_execution(engine: &EngineHandle, args: FollowExecution) -> EngineResult<FollowFeed> {
    if engine.env.cluster.is_none() || args.cursor.as_deref() == Some(END) {
        return follow_here(engine, args).await;
    }
    let follower = Follower { feed: open(engine, &args).await?, engine: engine.clone(), args };
    Ok(Feed::new(futures::stream::try_unfold(follower, Follower::next)))
}

async fn open(engine: &EngineHandle, args: &FollowExecution) -> EngineResult<FollowFeed> {
    let open = |peer: Option<std::sync::Arc<Peer>>| async move {
        match peer {
            Some(peer) => remote_calls::open(&peer, remote_calls::FOLLOW_EXECUTION, args).await,
            None => follow_here(engine, args.clone()).await,
        }
    };
    engine.router.at_owner(args.execution_id.home(), open).await
}

/// Reads a feed from the partition's owner, and reopens it at the last cursor if the partition moves.
struct Follower {
    engine: EngineHandle,
    args: FollowExecution,
    feed: FollowFeed,
}

impl Follower {
    async fn next(mut self) -> EngineResult<Option<(Followed, Self)>> {
        let mut tries = 0;
        while self.args.cursor.as_deref() != Some(END) {
            let mut error = match self.feed.next().await {
                Some(Ok(item)) => {
                    self.args.cursor = Some(item.cursor.clone());
                    return Ok(Some((item, self)));
                }
                Some(Err(error)) => error,
                None => break,
            };

            // The feed has failed. If the partition has moved or the connection broke, open it again at the owner.
            self.feed = loop {
                let has_moved =
                    Peer::is_routing_error(&error) || matches!(error, EngineError::StreamDisconnected { .. });
                if !has_moved || tries == PAUSES_MAX || self.engine.node.stopped.is_cancelled() {
                    return Err(error);
                }
                tries += 1;
                match open(&self.engine, &self.args).await {
                    Ok(feed) => break feed,
                    Err(next) => error = next,
                }
            };
        }
        Ok(None)
    }
}
