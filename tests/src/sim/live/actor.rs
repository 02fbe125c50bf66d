//! The actor of the act, which writes all that it does into the history.

use super::history::{Event, History, Step};
use super::nodes::pass;
use leasehold_actors::EngineHandle;
use leasehold_sdk::live::{Live, LiveActor, LiveActorBuilder, LiveContext, Topic};
use leasehold_sdk::{ActorOptions, HookError, Method};
use serde::{Deserialize, Serialize};
use std::future::{Ready, ready};
use std::sync::Arc;
use std::time::Duration;

pub const SINGLETON: &str = "singleton";
pub const UNWATCHED: &str = "unwatched";
pub const KEYS: [&str; 4] = ["first", "second", SINGLETON, UNWATCHED];

pub const ADD: Method<Counter, Work> = Method::new("add");
pub const STOP: Method<Counter> = Method::new("stop");
pub const PANIC: Method<Counter> = Method::new("panic");
const TICK: Method<Counter> = Method::new("tick");

/// The instance, and the number of its calls so far.
pub const COUNTED: Topic<Counter, (u64, u64)> = Topic::new("counted");

#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct Work {
    pub sender: usize,
    pub number: u64,
    pub millis: u64,
}

pub struct Counter {
    history: Arc<History>,
    instance: u64,
    count: u64,
}

impl Counter {
    fn note(&self, step: Step) {
        self.history.note(Event::Step { instance: self.instance, step });
    }
}

impl LiveActor for Counter {
    const NAME: &str = "counter";

    async fn start(context: &mut LiveContext<Self>) -> Result<Self, HookError> {
        let (node, history) = (*context.data::<(usize, Arc<History>)>()?).clone();
        let key = KEYS.into_iter().find(|key| *key == context.key()).ok_or("an unknown key")?;
        let instance = history.start(key, node, context.fence());
        let counter = Self { history, instance, count: 0 };

        pass(Duration::from_millis(30)).await;
        context.every("tick", Duration::from_millis(700), TICK, ());
        Ok(counter)
    }

    async fn on_stop(me: &mut Live<Self>) -> Result<(), HookError> {
        me.note(Step::StopHook);
        pass(Duration::from_millis(300)).await;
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
    me.count += 1;
    me.publish(COUNTED, (me.instance, me.count));
    Ok(())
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
    builder.always_running([SINGLETON]).start().expect("the actor is valid");
}
