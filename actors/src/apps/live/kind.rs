//! Holds the mailboxes of one kind of live actors, and bounds their number.
//!
//! Each key has a mailbox while it is active, and one task that runs its actor (`delivery/supervisor.rs`).

use super::ActorOptions;
use super::activity::{Activity, Counters, Registration};
use super::errors::{full, is_missing_code};
use super::instance::Definition;
use super::mailbox::Mailbox;
use super::payload::Message;
use crate::apps::ownership_term::OwnershipTerm;
use dashmap::DashMap;
use leasehold_contract::{EngineError, EngineResult};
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
        }
    }

    /// Converts a message to the kind's types.
    pub fn prepare(&self, message: &mut Message) -> EngineResult<()> {
        self.definition.prepare(message).map_err(|error| {
            // Senders recognise this error by its text and retry, so it must stay unchanged.
            if is_missing_code(&error) {
                return error;
            }
            let name = &self.name;
            EngineError::invalid_input(format!("argument: the live actor {name:?} cannot decode it ({error})"))
        })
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
