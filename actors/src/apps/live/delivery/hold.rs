//! Stops a live actor for an operator, and keeps it stopped while the operator changes its stored state.
//!
//! Otherwise the running actor could overwrite that change with the state in its memory.

use super::{Mode, Target};
use crate::apps::live::errors::LACKS_CODE;
use crate::apps::live::mailbox::Holder;
use crate::cluster::protocol::HoldActor;
use crate::cluster::{Peer, ResponseStream};
use crate::engine::EngineHandle;
use futures::{Stream, StreamExt, TryFutureExt, stream};
use leasehold_contract::{EngineError, EngineResult};
use std::sync::Arc;

/// Keeps a key from starting an instance until it is dropped. Messages wait in the mailbox meanwhile.
///
/// It has no effect once the key has moved to another node. Even then an operator's edit is not overwritten, because
/// each write checks the version of the stored state.
pub struct Hold {
    was_running: bool,
    /// Dropping this guard ends the hold on this node.
    _here: Option<Holder>,
    /// Closing this request ends the hold on another node.
    _elsewhere: Option<ResponseStream<bool>>,
}

impl Hold {
    /// Returns true if the hold has stopped an instance.
    pub const fn was_running(&self) -> bool {
        self.was_running
    }
}

impl std::fmt::Debug for Hold {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Hold").field("was_running", &self.was_running).finish_non_exhaustive()
    }
}

/// Stops the instance of a key, on whichever node it runs, and waits for its stop hook and its writes.
pub async fn hold(engine: &EngineHandle, kind: &str, key: &str) -> EngineResult<Hold> {
    let target = &Target::new(kind, key);
    let once = |peer: Option<Arc<Peer>>| async move {
        let Some(peer) = peer else { return hold_here(engine, target).await };
        let mut responses = peer.open(&HoldActor { kind: kind.to_owned(), key: key.to_owned() }).await?;
        Ok(Hold { was_running: responses.next().await?, _here: None, _elsewhere: Some(responses) })
    };
    let may_retry = |error: &EngineError| matches!(error, EngineError::PartitionUnavailable { .. });

    let (began, timeout) = (engine.env.clock.monotonic(), engine.env.options.command_deadline);
    let held = target.at_owner(engine, began, timeout, once, may_retry).await;
    held.unwrap_or(Err(EngineError::Timeout { op: "stop_actor", elapsed_ms: timeout.as_millis() as u64 }))
}

/// Holds a key that this node owns. Starts over if the mailbox closes before the actor has stopped.
async fn hold_here(engine: &EngineHandle, target: &Target) -> EngineResult<Hold> {
    loop {
        let open = match target.open_here(engine, Mode::Subscribe, None).await {
            // A node without the actor's code runs no instance.
            Err(EngineError::Transport { backend: LACKS_CODE, .. }) => {
                return Ok(Hold { was_running: false, _here: None, _elsewhere: None });
            }
            open => open?,
        };
        let Some((holder, was_running)) = open.mailbox.hold() else { continue };
        drop(open);

        if holder.until_stopped().await {
            return Ok(Hold { was_running, _here: Some(holder), _elsewhere: None });
        }
    }
}

/// Holds a key for a peer, until the peer closes the request. The only response is true if an instance was stopped.
pub(crate) fn stream_hold(engine: EngineHandle, request: HoldActor) -> impl Stream<Item = EngineResult<bool>> {
    let held = async move {
        let hold = hold_here(&engine, &Target::new(&request.kind, &request.key)).await?;
        Ok(stream::iter([()]).chain(stream::pending()).map(move |()| Ok(hold.was_running())))
    };
    held.try_flatten_stream()
}
