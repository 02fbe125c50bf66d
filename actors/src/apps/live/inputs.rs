//! Holds the timers, streams and topics of one [`Instance`](crate::apps::live::Instance), so that they end with it.
//!
//! A live actor can set named timers and attach streams, both of which produce calls of its methods. It publishes items
//! to named topics. All of this is only in memory.

use super::ActorContext;
use super::payload::{Item, Message};
use super::topics::Topics;
use crate::engine::EngineHandle;
use futures::StreamExt;
use futures::stream::{BoxStream, SelectAll};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

/// A longer delay or period counts as this one, which keeps it within the range of the clock.
const DELAY_MAX: Duration = Duration::from_hours(24 * 365 * 10);
/// A shorter period counts as this one.
const PERIOD_MIN: Duration = Duration::from_millis(1);

/// The time at which a timer is due, and a number that keeps equal times in the order in which they were set.
type Slot = (Duration, u64);

/// The call that a timer makes.
enum Action {
    Once(Message),
    /// The period, and a function that builds each call.
    Every(Duration, Box<dyn FnMut() -> Message + Send>),
}

/// The timers and streams of an instance.
#[derive(Default)]
struct Sources {
    /// The timers by due time, each with its name.
    timers: BTreeMap<Slot, (Arc<str>, Action)>,
    /// The key in `timers` of each name.
    slots: BTreeMap<Arc<str>, Slot>,
    /// The number of timers set so far, which orders those with equal times.
    timers_set: u64,
    /// The number of timers that fire once.
    pending_once: usize,
    streams: Option<SelectAll<BoxStream<'static, Message>>>,
    /// Alternates with each poll, so that neither timers nor streams can starve the other.
    is_streams_turn: bool,
}

/// A call that a timer or a stream has produced.
pub(super) struct Input {
    pub message: Message,
    /// False for a periodic timer, which must not keep its actor from becoming idle.
    pub is_activity: bool,
}

/// The timers, streams and topics of one instance, with its node and its context.
pub struct Inputs {
    engine: Arc<EngineHandle>,
    context: ActorContext,
    /// Most actors have no timers or streams, and allocate nothing.
    ///
    /// The mutex is never locked, and only lets a method hold `&self` across an await.
    sources: Mutex<Option<Box<Sources>>>,
    pub(super) topics: Topics,
    /// False during the start hook, whose timers count from its end.
    has_begun: bool,
    /// True once the actor has asked to stop after the current call.
    pub(super) wants_stop: bool,
}

impl Inputs {
    pub(super) fn new(engine: Arc<EngineHandle>, context: ActorContext) -> Self {
        let (sources, topics) = Default::default();
        Self { engine, context, sources, topics, has_begun: false, wants_stop: false }
    }

    /// Returns the actor's node.
    pub fn engine(&self) -> &EngineHandle {
        &self.engine
    }

    /// Returns the actor's key and fence.
    pub const fn context(&self) -> &ActorContext {
        &self.context
    }

    fn sources(&mut self) -> &mut Option<Box<Sources>> {
        self.sources.get_mut()
    }

    /// Sets a timer that fires once. It replaces any timer with this name.
    pub fn after(&mut self, name: &str, delay: Duration, message: Message) {
        self.set_timer(name, delay.min(DELAY_MAX), Action::Once(message));
    }

    /// Sets a timer that first fires after one period. It replaces any timer with this name.
    pub fn every(&mut self, name: &str, period: Duration, message: Box<dyn FnMut() -> Message + Send>) {
        let period = period.clamp(PERIOD_MIN, DELAY_MAX);
        self.set_timer(name, period, Action::Every(period, message));
    }

    fn set_timer(&mut self, name: &str, delay: Duration, action: Action) {
        // During the start hook, store only the delay. `begin` adds the time at which the hook ended.
        let now = if self.has_begun { self.engine.env.clock.monotonic() } else { Duration::ZERO };
        let sources = self.sources().get_or_insert_default();
        // Reuse the allocated name of the timer that this one replaces.
        let name = sources.remove(name).map_or_else(|| name.into(), |(name, _)| name);
        sources.insert(name, now + delay, action);
    }

    /// Removes a timer. Returns false if there is none with this name.
    pub fn cancel(&mut self, name: &str) -> bool {
        self.sources().as_mut().is_some_and(|sources| sources.remove(name).is_some())
    }

    /// Adds a stream of calls.
    pub fn attach(&mut self, calls: BoxStream<'static, Message>) {
        self.sources().get_or_insert_default().streams.get_or_insert_default().push(calls);
    }

    /// Passes an item to the subscribers of a topic.
    pub fn publish(&self, topic: &str, item: Item) {
        self.topics.publish(topic, item);
    }

    /// Stops the instance after the current call.
    pub const fn stop(&mut self) {
        self.wants_stop = true;
    }

    /// Starts the timers that the start hook has set.
    pub(super) fn begin(&mut self, now: Duration) {
        self.has_begun = true;
        let Some(sources) = self.sources() else { return };
        sources.pending_once = 0;
        for ((delay, _), (name, action)) in std::mem::take(&mut sources.timers) {
            sources.insert(name, now + delay, action);
        }
    }

    /// Drops all timers and streams.
    pub(super) fn clear(&mut self) {
        *self.sources() = None;
    }

    pub(super) fn has_sources(&mut self) -> bool {
        self.sources().is_some()
    }

    /// Returns true if a stream or a timer that fires once prevents an idle stop.
    pub(super) fn prevents_idle_stop(&mut self) -> bool {
        self.sources().as_ref().is_some_and(|sources| sources.pending_once > 0 || sources.streams.is_some())
    }

    pub(super) fn next_timer(&mut self) -> Option<Duration> {
        self.sources().as_ref()?.timers.first_key_value().map(|((due, _), _)| *due)
    }

    /// Returns the next call. Timers and streams take turns.
    pub(super) fn poll(&mut self, context: &mut Context<'_>, now: Duration) -> Option<Input> {
        let sources = self.sources().as_mut()?;
        sources.is_streams_turn = !sources.is_streams_turn;
        if sources.is_streams_turn {
            sources.poll_streams(context).or_else(|| sources.fire(now))
        } else {
            sources.fire(now).or_else(|| sources.poll_streams(context))
        }
    }
}

impl Sources {
    fn insert(&mut self, name: Arc<str>, due: Duration, action: Action) {
        self.timers_set += 1;
        self.pending_once += usize::from(matches!(action, Action::Once(_)));
        let slot = (due, self.timers_set);
        self.slots.insert(name.clone(), slot);
        self.timers.insert(slot, (name, action));
    }

    fn remove(&mut self, name: &str) -> Option<(Arc<str>, Action)> {
        let (name, action) = self.timers.remove(&self.slots.remove(name)?)?;
        self.pending_once -= usize::from(matches!(action, Action::Once(_)));
        Some((name, action))
    }

    /// Returns the call of the first timer if it is due, and schedules a periodic one again.
    fn fire(&mut self, now: Duration) -> Option<Input> {
        let (&(due, _), (name, _)) = self.timers.first_key_value().filter(|((due, _), _)| *due <= now)?;
        match self.remove(&name.clone())? {
            (_, Action::Once(message)) => Some(Input { message, is_activity: true }),
            (name, Action::Every(period, mut next_message)) => {
                let message = next_message();
                // Missed ticks are not made up.
                let next = if due + period > now { due + period } else { now + period };
                self.insert(name, next, Action::Every(period, next_message));
                Some(Input { message, is_activity: false })
            }
        }
    }

    fn poll_streams(&mut self, context: &mut Context<'_>) -> Option<Input> {
        let Poll::Ready(message) = self.streams.as_mut()?.poll_next_unpin(context) else { return None };
        // All streams have ended, so they no longer prevent an idle stop.
        if message.is_none() {
            self.streams = None;
        }
        Some(Input { message: message?, is_activity: true })
    }
}

impl std::fmt::Debug for Inputs {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.context.fmt(f)
    }
}
