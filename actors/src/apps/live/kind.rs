//! Holds the registered kinds and the mailboxes of their keys, and bounds the number of actors.
//!
//! A *kind* is a registered type of live actor. Each of its keys has a mailbox while it is active, and a *supervisor*,
//! the task that runs its actor. An *ownership term* is the period in which this node is a partition's only owner.

use super::ActorOptions;
use super::activity::{Activity, Counters, Registration};
use super::delivery::is_missing_code;
use super::instance::Definition;
use super::mailbox::Mailbox;
use super::payload::Message;
use super::subscription::Feeds;
use super::ticks::Ticks;
use crate::apps::ownership_term::OwnershipTerm;
use crate::engine::EngineHandle;
use dashmap::DashMap;
use leasehold_contract::{EngineError, EngineResult};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Weak};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The kinds of one node.
#[derive(Default)]
pub(crate) struct Kinds {
    by_name: Mutex<BTreeMap<Arc<str>, Arc<Kind>>>,
    /// The engine's handle is large, so all routes and actors share one.
    engine: Mutex<Weak<EngineHandle>>,
    /// The running actors and pending messages, which handovers and shutdowns wait for.
    pub(super) activity: Arc<Activity>,
    /// This node's subscriptions to the topics of actors.
    pub(super) feeds: Feeds,
    /// Lets quick calls time out without setting a timer.
    pub(super) ticks: Arc<Ticks>,
    /// True on a test node, which warns about values that could not travel between nodes.
    pub(crate) checks_encoding: AtomicBool,
}

impl Kinds {
    /// Registers a kind. Fails if the name is taken.
    pub(super) fn add(
        &self,
        name: &str,
        options: ActorOptions,
        definition: Box<dyn Definition>,
    ) -> EngineResult<Arc<Kind>> {
        let mut kinds = self.by_name.lock();
        if kinds.contains_key(name) {
            return Err(EngineError::invalid_input(format!("kind: {name:?} is already registered")));
        }

        let kind = Arc::new(Kind {
            name: name.into(),
            options,
            definition,
            activity: self.activity.clone(),
            counters: Arc::default(),
            mailboxes: DashMap::new(),
            actors: Arc::new(Semaphore::new(options.actors_max)),
        });
        self.activity.lock().kinds.push((kind.name.clone(), kind.counters.clone()));
        kinds.insert(kind.name.clone(), kind.clone());
        Ok(kind)
    }

    pub(super) fn get(&self, name: &str) -> Option<Arc<Kind>> {
        self.by_name.lock().get(name).cloned()
    }

    pub(crate) fn names(&self) -> Vec<String> {
        self.by_name.lock().keys().map(ToString::to_string).collect()
    }

    /// Logs the messages that an immediate shutdown is about to drop. A graceful one has logged its own.
    pub(crate) fn warn_of_pending(&self) {
        let dropped = self.activity.lock().pending();
        if dropped > 0 && !self.activity.phases.aborted.is_set() {
            tracing::warn!(
                dropped,
                "messages to live actors were dropped during the shutdown; call shutdown_gracefully to give \
                 the actors time to handle their queued messages"
            );
        }
    }

    /// Drops the definitions at the node's end. They may hold a client, and so the node itself.
    pub(crate) fn clear(&self) {
        // Drop them outside the lock, because that runs the application's code.
        let kinds = std::mem::take(&mut *self.by_name.lock());
        drop(kinds);
    }
}

/// Returns the shared copy of the engine's handle.
pub(super) fn shared(engine: &EngineHandle) -> Arc<EngineHandle> {
    let mut known = engine.node.kinds.engine.lock();
    known.upgrade().unwrap_or_else(|| {
        let shared = Arc::new(engine.clone());
        *known = Arc::downgrade(&shared);
        shared
    })
}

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

/// Returns the error for a limit of `ActorOptions` that has been reached.
pub(super) const fn full(pool: &'static str, max: usize) -> EngineError {
    EngineError::ResourceExhausted { pool, max: max as u64, retry_after_ms: Some(1000) }
}

impl Kind {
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
