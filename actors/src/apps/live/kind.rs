//! Opens the mailboxes of one kind of live actors, and bounds their number.
//!
//! Each key has a mailbox while it is active, and one task that runs its actor (`delivery/supervisor.rs`).

use super::ActorOptions;
use super::activity::{Activity, Registration};
use super::counters::Counters;
use super::errors::{full, lacks_method, unreadable};
use super::instance::{Definition, Signature};
use super::mailbox::Mailbox;
use super::payload::Message;
use super::target::{MapKey, Target};
use crate::apps::ownership_term::OwnershipTerm;
use crate::engine::EngineHandle;
use crate::shared::meters::table::Metric;
use leasehold_contract::EngineResult;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// One kind of actors.
pub(super) struct Kind {
    pub name: Arc<str>,
    pub options: ActorOptions,
    pub definition: Box<dyn Definition>,
    pub methods: Box<[Signature]>,
    pub activity: Arc<Activity>,
    pub counters: Arc<Counters>,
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
            methods: definition.signatures(),
            definition,
            activity,
            counters: Arc::default(),
            actors: Arc::new(Semaphore::new(options.actors_max)),
            stop_turns: Arc::new(Semaphore::new(options.stop_hooks)),
        }
    }

    /// Finds the method of a message and converts its argument, or returns the reason why this node cannot run it.
    #[inline(always)]
    pub fn prepare(&self, message: &mut Message) -> EngineResult<()> {
        // Both names are usually the same constant, which saves comparing their letters.
        let name: &str = &message.method;
        let index = self.methods.iter().position(|known| std::ptr::eq::<str>(known.name.as_ref(), name));
        let index = index.or_else(|| self.methods.iter().position(|known| known.name == name));
        message.index = index.ok_or_else(|| lacks_method(&self.name, &message.method, "method"))?;
        (self.method_of(message).convert)(&mut message.argument).map_err(|error| unreadable(&self.name, &error))
    }

    /// Returns the method of a prepared message.
    #[inline]
    pub fn method_of(&self, message: &Message) -> &Signature {
        &self.methods[message.index]
    }

    /// Counts an event of this kind for the metrics.
    pub fn count(&self, metric: Metric, label: &'static str) {
        self.activity.count(metric, &self.name, label);
    }

    /// Finds the mailbox of a key, or opens one. Returns `None` if the ownership term is over.
    ///
    /// A new mailbox comes with an [`Opened`], with which the caller must start its supervisor.
    pub fn mailbox(
        self: &Arc<Self>,
        engine: &EngineHandle,
        key: &Arc<str>,
        term: OwnershipTerm,
    ) -> EngineResult<Option<(Arc<Mailbox>, Option<Opened>)>> {
        let entry = self.activity.mailboxes.entry(MapKey::new(&self.name, key));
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
        let target = Target { kind: self.name.clone(), key: key.clone() };
        let mailbox = Mailbox::new(engine.node.kinds.shared(engine), self.clone(), target, term);
        let Some(registration) = self.activity.register(&mailbox) else { return Ok(None) };
        entry.insert(mailbox.clone());
        Ok(Some((mailbox, Some(Opened { registration, actor_permit }))))
    }
}
