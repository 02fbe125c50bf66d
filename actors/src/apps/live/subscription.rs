//! Shares one subscription for each key and topic among a node's subscribers, and renews it whenever it ends.
//!
//! ```text
//! actor's Topics ──▶ Upstream ──▶ Pump ──▶ one Buffer for each subscriber ──▶ Receiver
//! ```
//!
//! A `Feed` is that shared subscription, and its `Pump` is the task that renews it and copies its items. After each
//! renewal, subscribers get a `None`, which marks a gap where they may have missed items.
//!
//! Sharing means that each item crosses the network only once for each node. A subscription ends when the key moves
//! or the connection breaks.

use super::delivery::{Mode, Upstream, timed_out};
use super::payload::Item;
use super::restart_pause::RestartPause;
use super::target::Target;
use super::topics::{Buffer, has_reader};
use crate::apps::flag::Flag;
use crate::engine::EngineHandle;
use crate::shared::meters::table::Metric;
use crate::write::router::unserved;
use futures::FutureExt;
use leasehold_contract::{EngineError, EngineResult};
use parking_lot::Mutex;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::sync::{Notify, Semaphore};

/// The most subscriptions that are being opened at once. After a broken connection, all would otherwise renew together.
const RENEWALS_MAX: usize = 256;

/// An actor, and one of its topics.
type Name = (Target, Cow<'static, str>);

/// The feeds of a node that have a subscriber.
pub(super) struct Feeds {
    by_name: Mutex<BTreeMap<Name, Weak<FeedHandle>>>,
    /// One permit for each further subscription that may be opened at other nodes now.
    pub renewals: Semaphore,
}

impl Default for Feeds {
    fn default() -> Self {
        Self { by_name: Mutex::default(), renewals: Semaphore::new(RENEWALS_MAX) }
    }
}

/// The items of one key and topic on this node.
#[derive(Default)]
struct Feed {
    state: Mutex<State>,
    changed: Notify,
    /// Set when the last subscriber has gone, which stops the pump.
    is_unused: Flag,
}

#[derive(Default)]
struct State {
    subscribers: Vec<Arc<Buffer>>,
    /// True while the owner has the subscription. A subscriber may join only then.
    is_registered: bool,
    /// The number of failed attempts to subscribe, and the last error.
    failures: u64,
    last_error: Option<EngineError>,
    /// True once the pump has stopped.
    is_closed: bool,
}

/// Keeps a feed running.
struct FeedHandle {
    engine: Arc<EngineHandle>,
    name: Name,
    feed: Arc<Feed>,
}

impl Drop for FeedHandle {
    fn drop(&mut self) {
        self.feed.is_unused.set();
        let mut feeds = self.engine.node.kinds.feeds.by_name.lock();
        // A new subscriber may have started another feed already.
        if feeds.get(&self.name).is_some_and(|handle| handle.strong_count() == 0) {
            feeds.remove(&self.name);
        }
    }
}

/// The receiving end of one subscriber.
pub struct Receiver {
    buffer: Arc<Buffer>,
    feed: Arc<FeedHandle>,
}

impl Receiver {
    /// Polls for the next item. The inner `None` is a gap, and the outer one means that this node has stopped.
    pub fn poll_next(&self, context: &Context<'_>) -> Poll<Option<Option<Item>>> {
        let event = self.buffer.poll(context, Iterator::next);
        if matches!(event, Poll::Ready(Some(None))) {
            let FeedHandle { engine, name: (target, _), .. } = &*self.feed;
            engine.node.kinds.activity.count(Metric::LiveGaps, &target.kind, "");
        }
        event
    }
}

impl std::fmt::Debug for Receiver {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Receiver").finish_non_exhaustive()
    }
}

/// Adds a subscriber, once the actor's owner has the feed's subscription.
///
/// Fails with the error of the next attempt to subscribe, or after the command deadline. Earlier errors are ignored.
pub(super) async fn subscribe(
    engine: &Arc<EngineHandle>,
    target: &Target,
    topic: Cow<'static, str>,
) -> EngineResult<Receiver> {
    let (handle, earlier_failures) = find_or_start(engine, (target.clone(), topic));
    let feed = &handle.feed;
    let timeout = engine.env.options.command_deadline;
    let mut deadline = engine.env.clock.sleep(timeout);
    loop {
        let changed = feed.changed.notified();
        {
            let mut state = feed.state.lock();
            if state.is_closed {
                return Err(unserved(target.partition(engine)));
            }
            if state.is_registered {
                return Ok(Receiver { buffer: state.add_subscriber(), feed: handle.clone() });
            }
            if let Some(error) = state.last_error.as_ref().filter(|_| state.failures > earlier_failures) {
                return Err(error.clone());
            }
        }

        tokio::select! {
            biased;
            () = changed => {}
            () = &mut deadline => return Err(timed_out(Mode::Subscribe, timeout)),
        }
    }
}

/// Returns the feed of a name, and its number of failures so far.
fn find_or_start(engine: &Arc<EngineHandle>, name: Name) -> (Arc<FeedHandle>, u64) {
    let mut feeds = engine.node.kinds.feeds.by_name.lock();
    if let Some(handle) = feeds.get(&name).and_then(Weak::upgrade) {
        let failures = handle.feed.state.lock().failures;
        return (handle, failures);
    }

    let handle = Arc::new(FeedHandle { engine: engine.clone(), name: name.clone(), feed: Arc::default() });
    feeds.insert(name.clone(), Arc::downgrade(&handle));
    let (owner, pump) = (engine.clone(), Pump(handle.feed.clone()));
    let run = async move {
        let run = pump.0.is_unused.unless(pump.run(&owner, &name));
        owner.env.terms.node_ended.unless(run).await;
    };
    engine.env.tasks.spawn_application(run.boxed());
    (handle, 0)
}

impl State {
    fn add_subscriber(&mut self) -> Arc<Buffer> {
        // Searching for leavers only before the list grows keeps the cost of a join constant on average.
        if self.subscribers.len() == self.subscribers.capacity() {
            self.subscribers.retain(has_reader);
            self.subscribers.reserve(self.subscribers.len());
        }
        let buffer = Arc::<Buffer>::default();
        self.subscribers.push(buffer.clone());
        buffer
    }

    /// Copies events to all subscribers that still exist. `None` is a gap.
    fn push(&mut self, events: &[Option<Item>]) {
        self.subscribers.retain(has_reader);
        self.subscribers.iter().for_each(|buffer| buffer.push(events));
    }
}

/// Moves items from the owner to the subscribers. Dropping it ends their streams.
struct Pump(Arc<Feed>);

impl Pump {
    fn change(&self, change: impl FnOnce(&mut State)) {
        change(&mut self.0.state.lock());
        self.0.changed.notify_waiters();
    }

    /// Subscribes at the key's owner, copies the items, and starts over after a pause. Never returns.
    async fn run(&self, engine: &EngineHandle, (target, topic): &Name) {
        let clock = &engine.env.clock;
        let mut restart_pause = RestartPause::new();
        loop {
            let mut lasted = Duration::ZERO;
            match Box::pin(Upstream::open(engine, target, topic)).await {
                Ok(upstream) => {
                    let began = clock.monotonic();
                    self.drain(upstream).await;
                    lasted = clock.monotonic().saturating_sub(began);
                }
                Err(error) => self.change(|state| {
                    state.failures += 1;
                    state.last_error = Some(error);
                }),
            }
            clock.sleep(restart_pause.after(lasted)).await;
        }
    }

    /// Copies the items of one subscription until it ends.
    async fn drain(&self, mut upstream: Upstream) {
        // The gap comes only now, so that a subscriber who reads the actor's state in response misses nothing.
        self.change(|state| {
            state.is_registered = true;
            state.push(&[None]);
        });
        while let Some(events) = upstream.next().await {
            self.0.state.lock().push(&events);
        }
        self.0.state.lock().is_registered = false;
    }
}

impl Drop for Pump {
    fn drop(&mut self) {
        self.change(|state| {
            state.is_closed = true;
            state.subscribers.iter().for_each(|buffer| buffer.close());
        });
    }
}
