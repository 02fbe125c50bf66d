//! Shares one reader of a durable actor's state among all callers that watch that actor on a node.
//!
//! A `Relay` is the reader's task together with its latest result. It runs for as long as a watcher holds it.
//!
//! Without sharing, each change of a popular actor would cost one read of the store for each watcher.

use super::watched::{Changes, Watched};
use leasehold_contract::{ActorSnapshot, EngineResult, MailboxAddress};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use tokio_util::task::AbortOnDropHandle;

/// The relays of a node. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Relays(Arc<Mutex<BTreeMap<MailboxAddress, Weak<Relay>>>>);

/// Runs a reader until the last watcher has gone.
pub(crate) struct Relay {
    pub reads: Reads,
    relays: Relays,
    address: MailboxAddress,
    task: AbortOnDropHandle<()>,
}

/// The exchange between a reader and its watchers. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct Reads {
    /// Counts the watchers that have joined. A new watcher must not get a stale state, so it waits for a read that
    /// started after it joined.
    pub joins: Changes,
    /// The number of joins before the latest read, and the result of that read. An error ends the relay.
    pub latest: Watched<Option<(u64, EngineResult<ActorSnapshot>)>>,
}

impl Relays {
    /// Returns the relay of an actor. Calls `start` for a reader unless one is running.
    pub fn of(&self, address: MailboxAddress, start: impl FnOnce(Reads) -> AbortOnDropHandle<()>) -> Arc<Relay> {
        let mut relays = self.0.lock();
        let known = relays.get(&address).and_then(Weak::upgrade);
        if let Some(relay) = known.as_ref().filter(|relay| !relay.task.is_finished()) {
            return Arc::clone(relay);
        }

        let reads = Reads::default();
        let relay =
            Arc::new(Relay { task: start(reads.clone()), reads, relays: self.clone(), address: address.clone() });
        relays.insert(address, Arc::downgrade(&relay));

        // Unlock before `known` is dropped, because dropping a relay takes this lock.
        drop(relays);
        relay
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        let mut relays = self.relays.0.lock();
        if relays.get(&self.address).is_some_and(|relay| relay.strong_count() == 0) {
            relays.remove(&self.address);
        }
    }
}
