//! Holds the mailboxes of one kind of live actors, and bounds their number.
//!
//! Each key has a mailbox while it is active, and one task that runs its actor (`delivery/supervisor.rs`).

use super::ActorOptions;
use super::activity::{Activity, Counters, Registration};
use super::errors::full;
use super::instance::Definition;
use super::mailbox::Mailbox;
use crate::apps::ownership_term::OwnershipTerm;
use crate::shared::meters::table::Metric;
use dashmap::DashMap;
use leasehold_contract::EngineResult;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// One kind of actors.
pub(super) struct Kind {
    pub name: Arc<str>,
    pub options: ActorOptions,
    pub definition: Box<dyn Definition>,
    pub activity: Arc<Activity>,
    pub counters: Arc<Counters>,
    /// The mailbox of each active key.
    mailboxes: DashMap<Arc<str>, Arc<Mailbox>>,
    /// One permit for each further actor that may start.
    actors: Arc<Semaphore>,
    /// One permit for each further stop hook that may run.
    pub stop_turns: Arc<Semaphore>,
}

/// The resources that the supervisor of a new mailbox needs to start.
pub(super) struct Opened {
    pub registration: Registration,
    pub actor_permit: OwnedSemaphorePermit,
}

impl Kind {
    pub fn new(name: &str, options: ActorOptions, definition: Box<dyn Definition>, activity: Arc<Activity>) -> Self {
        Self {
            name: name.into(),
            options,
            definition,
            activity,
            counters: Arc::default(),
            mailboxes: DashMap::new(),
            actors: Arc::new(Semaphore::new(options.actors_max)),
            stop_turns: Arc::new(Semaphore::new(options.stop_hooks)),
        }
    }

    /// Counts an event of this kind for the metrics.
    pub fn count(&self, metric: Metric, label: &'static str) {
        self.activity.count(metric, &self.name, label);
    }

    /// Returns a key's mailbox on this node, without opening one.
    pub fn find(&self, key: &str) -> Option<Arc<Mailbox>> {
        self.mailboxes.get(key).map(|mailbox| mailbox.clone())
    }

    /// Finds the mailbox of a key, or opens one. Returns `None` if the ownership term is over.
    ///
    /// A new mailbox comes with an [`Opened`], with which the caller must start its supervisor.
    pub fn mailbox(
        self: &Arc<Self>,
        key: &Arc<str>,
        term: OwnershipTerm,
    ) -> EngineResult<Option<(Arc<Mailbox>, Option<Opened>)>> {
        let entry = self.mailboxes.entry(key.clone());
        if let dashmap::Entry::Occupied(known) = &entry {
            let known = known.get();
            // The caller's term is outdated, because a later one already has a mailbox.
            if known.term.epoch > term.epoch {
                return Ok(None);
            }
            if known.term.epoch == term.epoch && !known.is_closed() {
                return Ok(Some((known.clone(), None)));
            }
        }

        let actor_permit =
            self.actors.clone().try_acquire_owned().map_err(|_| full("actors", self.options.actors_max))?;
        let mailbox = Mailbox::new(self.clone(), key.clone(), term);
        let Some(registration) = self.activity.register(&mailbox) else { return Ok(None) };
        entry.insert(mailbox.clone());
        Ok(Some((mailbox, Some(Opened { registration, actor_permit }))))
    }

    /// Removes a closed mailbox, unless its key has a new one already.
    pub fn forget(&self, mailbox: &Arc<Mailbox>) {
        self.mailboxes.remove_if(&mailbox.target.key, |_, known| Arc::ptr_eq(known, mailbox));
    }
}
