//! Gives one [`Instance`](crate::apps::live::Instance) its access to the engine: timers, streams, topics, stored state
//! and the outbox.

use super::commits::{Commits, Effect, StateCell, StateWriter};
use super::direct::{FirstMailbox, post};
use super::mailbox::Mailbox;
use super::outbox::Letter;
use super::payload::{Item, Message};
use super::sources::{Action, Sources};
use super::target::Target;
use super::{ActorContext, StopReason, check_name};
use crate::apps::ownership_term::OwnershipTerm;
use crate::engine::EngineHandle;
use bytes::Bytes;
use futures::stream::BoxStream;
use leasehold_contract::{EngineError, EngineResult};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;

/// A longer delay or period counts as this one, which keeps it within the range of the clock.
const DELAY_MAX: Duration = Duration::from_hours(24 * 365 * 10);
/// A shorter period counts as this one.
const PERIOD_MIN: Duration = Duration::from_millis(1);
/// Is added to the partition's epoch to make the fencing token that an actor passes to outside systems.
///
/// Up to store format 7, a key belonged to another partition, whose epoch may have been higher. Applications have
/// stored those tokens, so the new ones must be higher still.
const FENCE_BASE: u64 = 1 << 32;

/// The surroundings of one instance.
pub struct Inputs {
    engine: Arc<EngineHandle>,
    mailbox: Arc<Mailbox>,
    context: ActorContext,
    first_told: FirstMailbox,
    /// Most actors have no timers or streams, and allocate nothing.
    ///
    /// The mutex is never locked, and only lets a method hold `&self` across an await.
    sources: Mutex<Option<Box<Sources>>>,
    /// `None` for an instance without stored state.
    pub(super) commits: Option<Arc<Commits>>,
    /// False during the start hook, whose timers count from its end.
    has_begun: bool,
    /// True once the actor has asked to stop after the current call.
    pub(super) wants_stop: bool,
    /// True after a timer or a stream has been set or cancelled, until [`Self::take_needs_task`].
    has_changed_sources: bool,
    stop_reason: Option<StopReason>,
}

impl Inputs {
    pub(super) fn new(engine: Arc<EngineHandle>, mailbox: Arc<Mailbox>) -> Self {
        let context = ActorContext { key: mailbox.target.key.clone(), fence: FENCE_BASE + mailbox.term.epoch };
        Self {
            engine,
            mailbox,
            context,
            first_told: FirstMailbox::default(),
            sources: Mutex::default(),
            commits: None,
            has_begun: false,
            wants_stop: false,
            has_changed_sources: false,
            stop_reason: None,
        }
    }

    /// Returns the actor's node.
    #[inline]
    pub fn engine(&self) -> &EngineHandle {
        &self.engine
    }

    pub(crate) fn shared_engine(&self) -> Arc<EngineHandle> {
        self.engine.clone()
    }

    /// Returns the actor's key and fence.
    pub const fn context(&self) -> &ActorContext {
        &self.context
    }

    /// Returns the ownership term in which the instance runs.
    pub(crate) fn term(&self) -> &OwnershipTerm {
        &self.mailbox.term
    }

    /// Returns the reason why the stop hook runs, or `None` outside that hook.
    pub const fn stop_reason(&self) -> Option<StopReason> {
        self.stop_reason
    }

    /// Gives the instance its stored state, whose value is now `loaded`.
    ///
    /// # Errors
    ///
    /// `invalid_input` if it has stored state already.
    pub fn open_state(&mut self, writer: Box<dyn StateWriter>, loaded: Option<Bytes>) -> EngineResult<StateCell> {
        if self.has_state() {
            return Err(EngineError::invalid_input("an actor has at most one stored value; put both into one struct"));
        }
        let commits = Commits::new(self.engine.clone(), self.mailbox.clone(), writer, loaded);
        *self.mailbox.commits.lock() = Some(commits.clone());
        Ok(StateCell(self.commits.insert(commits).clone()))
    }

    /// Returns true after [`Self::open_state`].
    pub const fn has_state(&self) -> bool {
        self.commits.is_some()
    }

    #[inline]
    pub(super) fn sources(&mut self) -> Option<&mut Sources> {
        self.sources.get_mut().as_deref_mut()
    }

    /// Sets a timer that fires once. It replaces any timer or stream with this name.
    pub fn after(&mut self, name: &str, delay: Duration, message: Message) {
        self.set_timer(name, delay.min(DELAY_MAX), Action::Once(message));
    }

    /// Sets a timer that first fires after one period. It replaces any timer or stream with this name.
    pub fn every(&mut self, name: &str, period: Duration, message: Box<dyn FnMut() -> Message + Send>) {
        let period = period.clamp(PERIOD_MIN, DELAY_MAX);
        self.set_timer(name, period, Action::Every { period, message, tick: Arc::default() });
    }

    fn set_timer(&mut self, name: &str, delay: Duration, action: Action) {
        // During the start hook, store only the delay. `begin` adds the time at which the hook ended.
        let now = if self.has_begun { self.engine.env.clock.monotonic() } else { Duration::ZERO };
        self.has_changed_sources = true;
        self.sources.get_mut().get_or_insert_default().set_timer(name, now + delay, action);
    }

    /// Adds a stream of calls. It replaces any timer or stream with this name.
    pub fn follow(&mut self, name: &str, calls: BoxStream<'static, Message>) {
        self.has_changed_sources = true;
        self.sources.get_mut().get_or_insert_default().follow(&self.mailbox, name, calls);
    }

    /// Removes a timer or a stream. Returns false if there is none with this name.
    pub fn cancel(&mut self, name: &str) -> bool {
        self.has_changed_sources = true;
        self.sources().is_some_and(|sources| sources.cancel(name))
    }

    /// Passes an item to the subscribers of a topic.
    pub fn publish(&self, topic: &'static str, item: Item) {
        self.emit(Effect::Item(topic, item));
    }

    /// Puts a message to another actor into the outbox.
    ///
    /// # Errors
    ///
    /// `resource_exhausted` if the outbox is full for this address, and `invalid_input` for an invalid key.
    pub fn tell(&self, kind: &str, key: &str, mut message: Message) -> EngineResult<()> {
        check_name("key", key)?;
        let (engine, outbox) = (&*self.engine, &self.mailbox.outbox);

        // Skip the outbox if all changes are durable and no earlier message to this address is unfinished. A message to
        // an actor on this node then goes straight into its mailbox.
        if self.commits.as_ref().is_none_or(|commits| commits.is_clean())
            && (outbox.is_empty() || !outbox.owes(&Target::new(kind, key), u64::MAX))
            && let Some(mailbox) = self.first_told.or_find(engine, kind, key)
            && mailbox.admits_directly(&mut message, engine.env.clock.coarse())
        {
            let Err(unsent) = post(&mailbox, message, None) else { return Ok(()) };
            message = unsent;
        }
        self.emit(Effect::Tell(Letter::accept(&self.mailbox, Target::new(kind, key), message)?));
        Ok(())
    }

    /// Lets an effect leave the actor, once its changes so far are durable.
    #[inline]
    pub(super) fn emit(&self, effect: Effect) {
        match &self.commits {
            Some(commits) => commits.hold(effect),
            None => effect.release(&self.engine, &self.mailbox),
        }
    }

    /// Stops the instance after the current call.
    pub const fn stop(&mut self) {
        self.wants_stop = true;
    }

    /// Returns true if a call has changed what the actor's task waits for.
    pub(super) fn take_needs_task(&mut self) -> bool {
        std::mem::take(&mut self.has_changed_sources) || self.wants_stop
    }

    /// Starts the timers that the start hook has set.
    pub(super) fn begin(&mut self, now: Duration) {
        self.has_begun = true;
        if let Some(sources) = self.sources() {
            sources.begin(now);
        }
    }

    /// Drops all timers and streams before the stop hook.
    pub(super) fn end(&mut self, reason: StopReason) {
        self.stop_reason = Some(reason);
        *self.sources.get_mut() = None;
    }
}

impl std::fmt::Debug for Inputs {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.context.fmt(f)
    }
}
