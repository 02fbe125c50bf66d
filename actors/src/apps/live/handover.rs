//! Makes the new owner of a key wait for the key's earlier actors, on whichever node they still run.
//!
//! Otherwise two actors of one key could run at once, and the new one could load its state before the old one has saved
//! it. A partition's epoch rises with each new owner, so an earlier actor is one with a lower epoch. Each
//! [ownership term](crate::apps::ownership_term) lists its `Predecessors`, the nodes that may still run such actors.
//!
//! ```text
//! old owner                              new owner
//!   forwards the queued messages ──────▶ then accepts new messages for the key
//!   ends the running one, on_stop ─────▶ then runs on_start
//! ```
//!
//! The two waits are separate, so an old actor can still send messages, even to itself. The partition moves at once,
//! and a slow hook delays only its own key.
//!
//! Suppose that a key moves from A to B, and on to C while A is still forwarding. B then has A's oldest messages, and A
//! sends the rest straight to C. Those must not overtake the ones at B. So a forwarded message waits until the actors
//! of all later epochs than its sender's have forwarded their own queues.

use super::mailbox::Mailbox;
use super::target::Target;
use crate::apps::ownership_term::{LOOK_EVERY, OwnershipTerm};
use crate::cluster::Peer;
use crate::cluster::protocol::AwaitActors;
use crate::engine::EngineHandle;
use futures::future::{join, join_all};
use leasehold_contract::EngineError;
use leasehold_core::partition::Partition;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The time for which an old actor may keep running while the next owner does not wait for it.
pub(super) const OVERLAP_MAX: Duration = Duration::from_secs(5);
/// The time limit of a stop hook, outside a shutdown.
pub(super) const STOP_HOOK_MAX: Duration = Duration::from_secs(30);
/// The longest wait for forwarded messages. The wait for a running message has no limit, just as without a move.
const FORWARDING_MAX: Duration = Duration::from_secs(65);

/// The step that the earlier actors must have finished.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Until {
    /// The actors of all epochs after `after_epoch` have forwarded their queued messages. With 0, that is all actors.
    Forwarded { after_epoch: u64 },
    /// All earlier actors have run their stop hooks.
    Stopped,
}

/// Waits for the earlier actors of `actor`, a kind and a key. With `None`, waits for all those of the partition.
///
/// Returns early if the ownership term ends.
pub(super) async fn wait(engine: &EngineHandle, term: &OwnershipTerm, actor: Option<(&str, &str)>, until: Until) {
    if !term.predecessors.are_gone.load(Ordering::Acquire) {
        Box::pin(wait_for_predecessors(engine, term, actor, until)).await;
    }
}

/// Waits on this node, and on each peer that may have an earlier actor.
async fn wait_for_predecessors(engine: &EngineHandle, term: &OwnershipTerm, actor: Option<(&str, &str)>, until: Until) {
    let peers = peers_to_ask(engine, term);
    if peers.is_empty() && !has_earlier_actors(engine, term.partition, term.epoch) {
        // Remember that no earlier actor is left anywhere, so that later messages skip this function.
        if engine.env.cluster.is_none() || term.predecessors().as_ref().is_some_and(Vec::is_empty) {
            term.predecessors.are_gone.store(true, Ordering::Release);
        }
        return;
    }

    let request = AwaitActors {
        partition: term.partition,
        after_epoch: if let Until::Forwarded { after_epoch } = until { after_epoch } else { 0 },
        before_epoch: term.epoch,
        actor: actor.map(|(kind, key)| (kind.to_owned(), key.to_owned())),
        until_stopped: until == Until::Stopped,
    };
    let elsewhere = join_all(peers.iter().map(|peer| wait_at(engine, term, peer, &request)));
    term.ended.unless(join(await_actors(engine, &request), elsewhere)).await;
}

fn has_earlier_actors(engine: &EngineHandle, partition: Partition, epoch: u64) -> bool {
    engine.node.kinds.activity.lock().actors(partition, 0..epoch).next().is_some()
}

/// Returns the peers that may still have earlier actors of the ownership term's partition.
fn peers_to_ask(engine: &EngineHandle, term: &OwnershipTerm) -> Vec<Arc<Peer>> {
    let Some(cluster) = &engine.env.cluster else { return Vec::new() };
    // `None`: any other node may have earlier actors. A list: only those nodes may. An empty list: no other node has.
    let mut candidates = term.predecessors();
    if candidates.as_ref().is_some_and(Vec::is_empty) {
        return Vec::new();
    }

    // A node that does not know the members has lost its lease, and starts no message.
    let Ok(others) = cluster.others() else { return Vec::new() };
    // An unreachable node is not waited for, now or later, unless it is the previous owner.
    let previous_owner = |node| cluster.member(node).filter(|_| term.predecessors.previous_owner == Some(node));
    let mut peers: Vec<_> =
        others.into_iter().filter_map(|(node, _, peer)| peer.ok().or_else(|| previous_owner(node))).collect();
    peers.retain(|peer| candidates.as_ref().is_none_or(|nodes| nodes.contains(&peer.node)));
    *candidates = Some(peers.iter().map(|peer| peer.node).collect());
    peers
}

/// Waits for the earlier actors on one peer. Stops asking that peer in future once it has none left, or has failed.
async fn wait_at(engine: &EngineHandle, term: &OwnershipTerm, peer: &Peer, request: &AwaitActors) {
    let clock = &engine.env.clock;
    let mut retry_until = Duration::ZERO;
    // A short stall breaks the connection too. The previous owner then keeps its lease, and its actors keep running.
    let patient_until = clock.monotonic() + OVERLAP_MAX;
    let may_have_stalled = || {
        term.predecessors.previous_owner == Some(peer.node)
            && clock.monotonic() < patient_until
            && engine.env.cluster.as_ref().is_some_and(|cluster| cluster.lists(peer.node))
    };

    loop {
        let sent_at = clock.monotonic();
        let response = peer.ask_once("await_actors", request).await;

        // If the connection broke after the peer had begun to wait, its actor is probably still running. So keep asking
        // for `OVERLAP_MAX`. A request that fails at once starts no such period.
        let was_waiting =
            matches!(response, Err(EngineError::OutcomeUnknown { .. })) && clock.monotonic() > sent_at + LOOK_EVERY;
        if was_waiting {
            retry_until = clock.monotonic() + OVERLAP_MAX;
        }
        match response {
            // The awaited actors are done, but the peer has others of this partition.
            Ok(true) => return,
            // The peer has no earlier actor of this partition left.
            Ok(false) => break,
            Err(EngineError::ResourceExhausted { .. }) => clock.sleep(LOOK_EVERY).await,
            Err(_) if clock.monotonic() < retry_until || may_have_stalled() => clock.sleep(LOOK_EVERY).await,
            // The node has stopped or is cut off.
            Err(error) => {
                tracing::debug!(node = %peer.node, %error, "a node did not report its live actors");
                break;
            }
        }
    }

    if let Some(nodes) = &mut *term.predecessors() {
        nodes.retain(|node| *node != peer.node);
    }
}

/// Waits for this node's actors. Returns true if it still has any earlier actor of the partition.
pub(crate) async fn await_actors(engine: &EngineHandle, request: &AwaitActors) -> bool {
    let activity = &engine.node.kinds.activity;
    let target = request.actor.as_ref().map(|(kind, key)| Target::new(kind, key));
    let epochs = request.after_epoch.saturating_add(1)..request.before_epoch;
    let mut awaited: Vec<Arc<Mailbox>> = Vec::new();
    for actors in activity.lock().actors(request.partition, epochs) {
        match &target {
            Some(target) => awaited.extend(actors.get(target).cloned()),
            None => awaited.extend(actors.values().cloned()),
        }
    }

    let done = async {
        for mailbox in awaited {
            let progress = &mailbox.progress;
            let step = if request.until_stopped { &progress.stopped } else { &progress.forwarded };
            step.wait().await;
        }
    };
    tokio::select! {
        biased;
        () = done => {}
        () = activity.phases.time_limit(&*engine.env.clock, engine.env.clock.sleep(FORWARDING_MAX)), if !request.until_stopped => {
            tracing::warn!(
                actor = ?request.actor,
                "a live actor's handover timed out; the actor may start on its new node before it has stopped on \
                 this node"
            );
        }
    }
    has_earlier_actors(engine, request.partition, request.before_epoch)
}
