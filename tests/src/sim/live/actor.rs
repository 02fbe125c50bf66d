//! The actor of the act, which writes all that it does into the history.

use super::book::{Book, RECORD, record};
use super::history::{Entry, Event, History, Step};
use super::nodes::pass;
use leasehold_actors::EngineHandle;
use leasehold_sdk::live::{Live, LiveActor, LiveActorBuilder, LiveContext, Stored, Topic};
use leasehold_sdk::{ActorOptions, HookError, Method};
use serde::{Deserialize, Serialize};
use std::future::{Ready, ready};
use std::sync::Arc;
use std::time::Duration;

pub const KEYS: [&str; 6] = ["first", "second", "singleton", "unwatched", "stored", "stored_unwatched"];
pub const SINGLETONS: [&str; 2] = ["singleton", "stored"];
/// The keys with a subscriber on every node. Those that are neither watched nor singletons can become idle.
pub const WATCHED: [&str; 3] = ["first", "second", "stored"];
/// The keys that keep a [`Book`].
pub const STORED_KEYS: [&str; 2] = ["stored", "stored_unwatched"];

pub const ADD: Method<Counter, Work> = Method::new("add");
pub const STOP: Method<Counter> = Method::new("stop");
pub const PANIC: Method<Counter> = Method::new("panic");
const TICK: Method<Counter> = Method::new("tick");

/// The instance, and the number of its calls so far.
pub const COUNTED: Topic<Counter, (u64, u64)> = Topic::new("counted");
/// The last entry of the book.
pub const WRITTEN: Topic<Counter, Option<Entry>> = Topic::new("written");

#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct Work {
    pub sender: usize,
    pub number: u64,
    pub millis: u64,
}

pub struct Counter {
    pub history: Arc<History>,
    pub instance: u64,
    count: u64,
    pub book: Option<Stored<Book>>,
}

impl Counter {
    pub fn note(&self, step: Step) {
        self.history.note(Event::Step { instance: self.instance, step });
    }
}

impl LiveActor for Counter {
    const NAME: &str = "counter";

    async fn start(context: &mut LiveContext<Self>) -> Result<Self, HookError> {
        let (node, history) = (*context.data::<(usize, Arc<History>)>()?).clone();
        let key = KEYS.into_iter().find(|key| *key == context.key()).ok_or("an unknown key")?;
        let instance = history.note(Event::Started { key, node, fence: context.fence() });
        let mut counter = Self { history, instance, count: 0, book: None };
        if STORED_KEYS.contains(&key) {
            counter.book = Some(context.stored().await?);
            counter.history.note(Event::Loaded { instance, last: counter.last_entry() });
        }

        pass(Duration::from_millis(30)).await;
        context.every("tick", Duration::from_millis(700), TICK, ());
        Ok(counter)
    }

    async fn on_stop(me: &mut Live<Self>) -> Result<(), HookError> {
        me.note(Step::StopHook(me.stop_reason()));
        pass(Duration::from_millis(300)).await;
        if me.book.is_some() {
            me.write(None, false)?;
            super::witness::tell_all(me)?;
        }
        Ok(())
    }
}

impl Drop for Counter {
    fn drop(&mut self) {
        self.note(Step::Dropped);
    }
}

async fn add(me: &mut Live<Counter>, work: Work) -> Result<(), HookError> {
    me.note(Step::Call(work.sender, work.number));
    pass(Duration::from_millis(work.millis)).await;
    count(me);
    Ok(())
}

/// Counts a call, and tells the subscribers.
pub fn count(me: &mut Live<Counter>) {
    me.count += 1;
    me.publish(COUNTED, (me.instance, me.count));
}

type Done = Ready<Result<(), HookError>>;

fn tick(me: &mut Live<Counter>, (): ()) -> Done {
    me.note(Step::Tick);
    ready(Ok(()))
}

fn stop(me: &mut Live<Counter>, (): ()) -> Done {
    me.note(Step::Quits);
    me.stop();
    ready(Ok(()))
}

fn panic(me: &mut Live<Counter>, (): ()) -> Done {
    me.note(Step::Panics);
    panic!("asked to")
}

pub fn register(engine: &EngineHandle, node: usize, history: Arc<History>) {
    let mut options = ActorOptions::default();
    options.idle = Duration::from_secs(2);
    let builder = LiveActorBuilder::new(engine.clone()).options(options).data((node, history));
    let builder = builder.method(ADD, add).method(TICK, tick).method(STOP, stop).method(PANIC, panic);
    builder.method(RECORD, record).always_running(SINGLETONS).start().expect("the actor is valid");
}
