//! Holds the kinds of live actors that a node has registered, and the state that they share.

use super::ActorOptions;
use super::activity::Activity;
use super::delivery::Stamps;
use super::instance::Definition;
use super::kind::Kind;
use super::subscription::Feeds;
use super::ticks::Ticks;
use crate::engine::EngineHandle;
use leasehold_contract::{EngineError, EngineResult};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Weak};

/// The kinds of one node.
#[derive(Default)]
pub(crate) struct Kinds {
    by_name: Mutex<BTreeMap<Arc<str>, Arc<Kind>>>,
    /// The engine's handle is large, so all actors share one.
    engine: Mutex<Weak<EngineHandle>>,
    /// The running actors and pending messages, which handovers and shutdowns wait for.
    pub(super) activity: Arc<Activity>,
    /// This node's subscriptions to the topics of actors.
    pub(super) feeds: Feeds,
    /// Tells which requests between nodes have arrived.
    pub(super) stamps: Stamps,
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

        let kind = Arc::new(Kind::new(name, options, definition, self.activity.clone()));
        self.activity.lock().kinds.push((kind.name.clone(), kind.counters.clone()));
        kinds.insert(kind.name.clone(), kind.clone());
        Ok(kind)
    }

    /// Returns the shared copy of the engine's handle.
    pub(super) fn shared(&self, engine: &EngineHandle) -> Arc<EngineHandle> {
        let mut known = self.engine.lock();
        known.upgrade().unwrap_or_else(|| {
            let shared = Arc::new(engine.clone());
            *known = Arc::downgrade(&shared);
            shared
        })
    }

    pub(super) fn get(&self, name: &str) -> Option<Arc<Kind>> {
        self.by_name.lock().get(name).cloned()
    }

    pub(crate) fn contains(&self, name: &str) -> bool {
        self.by_name.lock().contains_key(name)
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
