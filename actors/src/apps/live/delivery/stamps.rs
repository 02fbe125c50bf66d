//! Finds out whether tells have arrived at another node, after the connection broke before its answer.
//!
//! A previous owner and an outbox send tells whose callers were already told that they were accepted. A connection also
//! breaks when its peer merely stalls for a moment, so giving up would lose them, and sending them again could repeat them.
//!
//! So each such request has a [`Stamp`]: a *slot*, which no other request of its sender uses meanwhile, and a rising
//! number. The receiver remembers the outcome of each slot's latest request, and the sender asks for it. That question
//! also keeps the request from being delivered late.

use super::Mode;
use crate::apps::ownership_term::LOOK_EVERY;
use crate::cluster::Peer;
use crate::cluster::protocol::{CountArrived, Stamp};
use crate::engine::EngineHandle;
use leasehold_contract::{EngineError, EngineResult};
use leasehold_core::ids::NodeId;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex as AsyncMutex, OwnedMutexGuard};

/// The time that a sender waits to learn the outcome. After that, the tells count as lost.
const GIVE_UP_AFTER: Duration = Duration::from_secs(30);
/// A receiver may forget a sender that has been quiet for so long.
const KEEP_FOR: Duration = Duration::from_mins(10);

/// The stamps that a node has sent and received.
#[derive(Default)]
pub(in crate::apps::live) struct Stamps {
    sent: Mutex<Sent>,
    received: Mutex<BTreeMap<NodeId, Received>>,
}

#[derive(Default)]
struct Sent {
    free_slots: Vec<u64>,
    last_number: u64,
}

/// The slots of one sender.
#[derive(Default)]
struct Received {
    used_at: Duration,
    slots: BTreeMap<u64, Arc<AsyncMutex<Arrival>>>,
}

/// The latest request in a slot. It stays locked while it is being delivered.
#[derive(Default)]
pub(super) struct Arrival {
    number: u64,
    /// The number of its followers in the mailbox, or `None` if even its first tell is not there.
    pub followers: Option<usize>,
}

/// Keeps a stamp's slot until it is dropped.
pub(super) struct Stamped<'a> {
    stamps: &'a Stamps,
    pub stamp: Stamp,
}

impl Drop for Stamped<'_> {
    fn drop(&mut self) {
        self.stamps.sent.lock().free_slots.push(self.stamp.slot);
    }
}

impl Stamps {
    /// Returns the stamp of a new request.
    pub(super) fn next(&self) -> Stamped<'_> {
        let mut sent = self.sent.lock();
        sent.last_number += 1;
        let number = sent.last_number;
        Stamped { stamps: self, stamp: Stamp { slot: sent.free_slots.pop().unwrap_or(number), number } }
    }

    fn slot(&self, from: NodeId, slot: u64, now: Duration) -> Arc<AsyncMutex<Arrival>> {
        let mut received = self.received.lock();
        if !received.contains_key(&from) {
            received.retain(|_, sender| now < sender.used_at + KEEP_FOR);
        }
        let sender = received.entry(from).or_default();
        sender.used_at = now;
        sender.slots.entry(slot).or_default().clone()
    }
}

/// Locks the slot of a stamp, and makes that stamp its latest unless it has a later one. Also returns true if it is new.
async fn lock(engine: &EngineHandle, from: NodeId, stamp: Stamp) -> (OwnedMutexGuard<Arrival>, bool) {
    let mut arrival = engine.node.kinds.stamps.slot(from, stamp.slot, engine.env.clock.monotonic()).lock_owned().await;
    let is_new = arrival.number < stamp.number;
    if is_new {
        *arrival = Arrival { number: stamp.number, followers: None };
    }
    (arrival, is_new)
}

/// Begins the delivery of a request. Fails if its sender no longer waits for it.
pub(super) async fn begin(engine: &EngineHandle, from: NodeId, stamp: Stamp) -> EngineResult<OwnedMutexGuard<Arrival>> {
    let (arrival, is_new) = lock(engine, from, stamp).await;
    if is_new { Ok(arrival) } else { Err(EngineError::OutcomeUnknown { op: Mode::Tell.op() }) }
}

/// Answers a sender's [`CountArrived`].
pub(crate) async fn count_arrived(engine: &EngineHandle, from: NodeId, stamp: Stamp) -> EngineResult<Option<usize>> {
    let (arrival, _) = lock(engine, from, stamp).await;
    if arrival.number == stamp.number {
        Ok(arrival.followers)
    } else {
        Err(EngineError::OutcomeUnknown { op: Mode::Tell.op() })
    }
}

/// Asks a peer for the outcome of a request. Fails with `unknown` if the peer has left the cluster, or stays silent.
pub(super) async fn ask_arrived(
    engine: &EngineHandle,
    peer: &Peer,
    stamp: Stamp,
    unknown: EngineError,
) -> EngineResult<Option<usize>> {
    let clock = &engine.env.clock;
    let ask = async {
        loop {
            match peer.ask(&CountArrived { stamp }).await {
                Ok(followers) => return followers,
                Err(error) => {
                    tracing::debug!(node = %peer.node, %error, "a node did not say whether tells have arrived");
                }
            }
            clock.sleep(LOOK_EVERY).await;
        }
    };
    let give_up = async {
        let until = clock.monotonic() + GIVE_UP_AFTER;
        let is_member = || engine.env.cluster.as_ref().is_some_and(|cluster| cluster.lists(peer.node));
        while clock.monotonic() < until && is_member() {
            clock.sleep(LOOK_EVERY).await;
        }
    };
    tokio::select! {
        biased;
        followers = ask => Ok(followers),
        () = give_up => Err(unknown),
    }
}
