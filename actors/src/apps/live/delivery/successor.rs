//! Finds out whether the next owner of a key can run its queued messages, and whether it waits for the old actor.
//!
//! When a key moves, this node forwards its queued messages to the next owner. During a rollback, that node may lack
//! the code to decode them. This node then keeps the messages and runs them itself, which is safe only while the next
//! owner waits and starts no actor for the key. That owner waits only while this node has its own
//! [lease](crate::node::lease) in the store.

use super::Target;
use crate::apps::live::handover::OVERLAP_MAX;
use crate::apps::live::payload::Message;
use crate::apps::ownership_term::{LOOK_EVERY, OwnershipTerm};
use crate::cluster::Peer;
use crate::cluster::protocol::{CheckMessage, MethodCall};
use crate::engine::EngineHandle;
use futures::future::try_join_all;
use leasehold_contract::EngineResult;
use std::sync::Arc;

/// The number of messages that are checked at once. A full mailbox then needs few round trips.
const CHECKS_MAX: usize = 256;

impl Target {
    /// Returns true if this node must run its queued messages itself, and no later actor can start meanwhile.
    ///
    /// All messages are checked before any is forwarded, so that they keep their order. `messages` is `None` if one of
    /// them could not be encoded.
    pub(super) async fn must_keep(
        &self,
        engine: &EngineHandle,
        term: &OwnershipTerm,
        messages: Option<&[MethodCall]>,
    ) -> bool {
        let once = |peer: Option<Arc<Peer>>| async move {
            match peer {
                // This node owns the partition again, and can decode its own messages.
                None => engine.term(term.partition).await.map(|_| false),
                Some(peer) => self.rejects_any(&peer, term, messages).await,
            }
        };
        // Once this node has lost its lease, the next owner no longer waits for it, so keeping would be unsafe.
        while term.has_kept_lease() {
            match engine.router.at_owner(term.partition, once).await {
                Ok(must_keep) => return must_keep,
                Err(error) => tracing::debug!(%error, "the next owner of a live actor did not check its messages"),
            }
            engine.env.clock.sleep(LOOK_EVERY).await;
        }
        false
    }

    /// Returns true if the peer cannot run one of the messages, or if one could not even be encoded.
    async fn rejects_any(
        &self,
        peer: &Peer,
        term: &OwnershipTerm,
        messages: Option<&[MethodCall]>,
    ) -> EngineResult<bool> {
        let Some(messages) = messages else { return Ok(true) };
        let check = |call| async move {
            peer.ask(&CheckMessage { partition: term.partition, kind: self.kind.to_string(), call }).await
        };
        for chunk in messages.chunks(CHECKS_MAX) {
            if try_join_all(chunk.iter().cloned().map(check)).await?.contains(&false) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// After a move, returns once [`is_alone`] has been false for [`OVERLAP_MAX`] without a break.
///
/// The next owner may have been running a second actor for the key during that time, so the old one must stop.
pub(super) async fn overlapped(engine: &EngineHandle, term: &OwnershipTerm) {
    let clock = &engine.env.clock;
    // The test kit never takes a key from a running node, and its clock would race through this loop.
    if clock.skips() {
        return std::future::pending().await;
    }

    let mut alone_at = clock.monotonic();
    while clock.monotonic() < alone_at + OVERLAP_MAX {
        clock.sleep(LOOK_EVERY).await;
        if is_alone(engine, term) {
            alone_at = clock.monotonic();
        }
    }
}

/// Returns true if the key's owner cannot start an actor now, because it waits for this node. That is so while this
/// node has its lease and can reach that owner.
pub(super) fn is_alone(engine: &EngineHandle, term: &OwnershipTerm) -> bool {
    // When a whole cluster stops, the next owner may be gone before this node.
    if engine.node.kinds.activity.phases.begun.is_set() {
        return true;
    }
    let owner = engine.env.cluster.as_ref().and_then(|cluster| cluster.owner_of(term.partition));
    term.has_kept_lease() && owner.is_none_or(|owner| owner.is_up())
}

/// Returns true if this node could run a message that the partition's previous owner wants to forward.
pub(crate) async fn check_message(engine: EngineHandle, request: CheckMessage) -> EngineResult<bool> {
    engine.term(request.partition).await?.departure.note_forwarding(engine.env.clock.monotonic());
    let kind = engine.node.kinds.get(&request.kind);
    Ok(kind.is_some_and(|kind| kind.prepare(&mut Message::received(request.call)).is_ok()))
}
