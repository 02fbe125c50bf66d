//! Holds the registered kinds and the mailboxes of their keys, and bounds both actors and messages.

use super::activity::Activity;
use super::adapter::Constructor;
use super::envelope::Envelope;
use super::payload::{Payload, unpack};
use super::{ActorContext, ActorOptions, KeyedActor};
use crate::apps::ownership_term::OwnershipTerm;
use leasehold_contract::{EngineError, EngineResult};
use leasehold_core::wire;
use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The kinds of one node.
#[derive(Default)]
pub(crate) struct Kinds {
    by_name: Mutex<BTreeMap<Arc<str>, Arc<Kind>>>,
    pub(super) activity: Arc<Activity>,
    pub(super) checks_encoding: AtomicBool,
}

impl Kinds {
    pub(super) fn add(&self, kind: Kind) -> EngineResult<()> {
        let mut kinds = lock(&self.by_name);
        if kinds.contains_key(&kind.name) {
            return Err(EngineError::invalid_input(format!("kind: {:?} is already registered", kind.name)));
        }
        kinds.insert(kind.name.clone(), Arc::new(kind));
        Ok(())
    }

    pub(super) fn get(&self, name: &str) -> Option<Arc<Kind>> {
        lock(&self.by_name).get(name).cloned()
    }

    pub(crate) fn names(&self) -> Vec<String> {
        lock(&self.by_name).keys().map(ToString::to_string).collect()
    }

    /// Logs the messages that an immediate shutdown is about to drop. A graceful one has logged its own.
    pub(crate) fn warn_of_pending(&self) {
        let dropped = self.activity.lock().pending;
        if dropped > 0 && !self.activity.phases.aborted.is_cancelled() {
            tracing::warn!(
                dropped,
                "messages to keyed actors were dropped during the shutdown; call shutdown_gracefully to give \
                 the actors time to handle their queued messages"
            );
        }
    }

    /// Drops the constructors at the node's end. They may hold a client, and so the node itself.
    pub(crate) fn clear(&self) {
        let kinds = std::mem::take(&mut *lock(&self.by_name));
        drop(kinds);
    }
}

struct Mailbox {
    epoch: u64,
    /// Is cloned only under the lock of all mailboxes.
    envelopes: mpsc::Sender<Envelope>,
}

/// One kind of actors.
pub(super) struct Kind {
    pub name: Arc<str>,
    pub options: ActorOptions,
    pub construct: Constructor,
    /// Converts a payload to the kind's type of messages.
    open: fn(Payload) -> EngineResult<Payload>,
    mailboxes: Mutex<BTreeMap<Arc<str>, Mailbox>>,
    actors: Arc<Semaphore>,
    messages: Arc<Semaphore>,
}

pub(super) const fn full(pool: &'static str, max: usize) -> EngineError {
    EngineError::ResourceExhausted { pool, max: max as u64, retry_after_ms: Some(1000) }
}

impl Kind {
    pub fn new<A: KeyedActor>(
        name: &str,
        options: ActorOptions,
        start: impl Fn(ActorContext) -> A + Send + Sync + 'static,
    ) -> Self {
        Self {
            name: name.into(),
            options,
            construct: Box::new(move |context| Box::new(start(context))),
            open: |payload| unpack::<A::Message>(payload, wire::decode_request).map(|message| message as Payload),
            mailboxes: Mutex::default(),
            actors: Arc::new(Semaphore::new(options.actors_max)),
            messages: Arc::new(Semaphore::new(options.messages_max)),
        }
    }

    /// Converts a message to the kind's type.
    pub fn convert(&self, message: Payload) -> EngineResult<Payload> {
        (self.open)(message).map_err(|error| {
            EngineError::invalid_input(format!(
                "message: actors of the kind {:?} cannot decode it ({error})",
                self.name
            ))
        })
    }

    /// Takes the permit for one message.
    pub fn admit(&self) -> EngineResult<OwnedSemaphorePermit> {
        self.messages.clone().try_acquire_owned().map_err(|_| full("actor_messages", self.options.messages_max))
    }

    /// Finds the mailbox of a key, or opens one and passes it to `supervise`.
    /// Returns `None` if a later epoch has one, or if `supervise` returns false.
    pub fn mailbox(
        &self,
        context: ActorContext,
        supervise: impl FnOnce(ActorContext, OwnedSemaphorePermit, mpsc::Receiver<Envelope>) -> bool,
    ) -> EngineResult<Option<mpsc::Sender<Envelope>>> {
        let (mut mailboxes, epoch) = (lock(&self.mailboxes), context.fence());
        if let Some(mailbox) = mailboxes.get(&context.key).filter(|mailbox| mailbox.epoch >= epoch) {
            if mailbox.epoch > epoch {
                return Ok(None);
            }
            // A supervisor that has panicked leaves its mailbox behind.
            if !mailbox.envelopes.is_closed() {
                return Ok(Some(mailbox.envelopes.clone()));
            }
        }
        let actor_permit =
            self.actors.clone().try_acquire_owned().map_err(|_| full("actors", self.options.actors_max))?;
        let (envelopes, queue) = mpsc::channel(self.options.mailbox);
        let key = context.key.clone();
        if !supervise(context, actor_permit, queue) {
            return Ok(None);
        }
        mailboxes.insert(key, Mailbox { epoch, envelopes: envelopes.clone() });
        Ok(Some(envelopes))
    }

    /// Removes the mailbox of an epoch, unless `is_needed`, which runs while no sender can be added.
    pub fn retire(&self, key: &str, term: &OwnershipTerm, is_needed: impl FnOnce() -> bool) -> bool {
        let mut mailboxes = lock(&self.mailboxes);
        if is_needed() {
            return false;
        }
        if mailboxes.get(key).is_some_and(|mailbox| mailbox.epoch == term.epoch) {
            mailboxes.remove(key);
        }
        true
    }
}
