//! Live actors, with one whose methods a test can observe and disturb.

mod between_actors;
mod calls;
mod commits;
mod floods;
mod inputs;
mod outages;
mod pure;
mod stops;
mod stored;
mod subscriptions;

use crate::nodes::rig::{Node, Rig, pass};
use futures::channel::mpsc;
use leasehold_sdk::live::{Later, Live, LiveActor, LiveActorBuilder, LiveContext, LiveHandle, Topic};
use leasehold_sdk::{HookError, Method};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);
const IDLE: Duration = Duration::from_mins(2);

/// The actions of all instances, in order.
#[derive(Default)]
struct World {
    events: Mutex<Vec<String>>,
    fails_to_start: AtomicBool,
    /// The sending ends of the streams that instances follow.
    feeds: Mutex<Vec<mpsc::UnboundedSender<u32>>>,
}

impl World {
    fn note(&self, event: impl Into<String>) {
        self.events.lock().unwrap().push(event.into());
    }

    fn take(&self) -> Vec<String> {
        std::mem::take(&mut self.events.lock().unwrap())
    }

    fn count(&self, event: &str) -> usize {
        self.events.lock().unwrap().iter().filter(|noted| *noted == event).count()
    }

    fn open_feeds(&self) -> usize {
        self.feeds.lock().unwrap().iter().filter(|feed| !feed.is_closed()).count()
    }
}

/// A key that starts with `ticking` has a periodic timer, and one that starts with `reading` has a stream.
struct Probe {
    world: Arc<World>,
    items: Vec<u32>,
}

const PUSH: Method<Probe, u32, Vec<u32>> = Method::new("push");
const NOTE: Method<Probe, String> = Method::new("note");
const ITEM: Method<Probe, Option<u32>> = Method::new("item");
/// Takes so many seconds.
const WORK: Method<Probe, u32> = Method::new("work");
/// Replies after so many seconds.
const LATE: Method<Probe, u32, u32> = Method::new("late");
const FAIL: Method<Probe> = Method::new("fail");
const PANIC: Method<Probe> = Method::new("panic");
const STOP: Method<Probe> = Method::new("stop");
const FENCE: Method<Probe, (), u64> = Method::new("fence");
/// Each test gives it its own function.
const ACT: Method<Probe, u32> = Method::new("act");

const PUSHED: Topic<Probe, u32> = Topic::new("pushed");

impl LiveActor for Probe {
    const NAME: &str = "probe";

    async fn start(context: &mut LiveContext<Self>) -> Result<Self, HookError> {
        let world = Arc::clone(&*context.data::<Arc<World>>()?);
        if context.key().starts_with("ticking") {
            context.every("tick", SECOND, NOTE, "tick".to_owned());
        }
        if world.fails_to_start.load(Ordering::SeqCst) {
            pass(5 * SECOND).await;
            return Err("the database is down".into());
        }
        if context.key().starts_with("reading") {
            assert_eq!(world.open_feeds(), 0, "two connections at once");
            let (feed, items) = mpsc::unbounded();
            world.feeds.lock().unwrap().push(feed);
            context.follow("feed", items, ITEM);
        }
        world.note("start");
        Ok(Self { world, items: Vec::new() })
    }

    async fn on_stop(me: &mut Live<Self>) -> Result<(), HookError> {
        pass(2 * SECOND).await;
        me.world.note("stop");
        Ok(())
    }
}

type Done<T = ()> = std::future::Ready<Result<T, HookError>>;

fn done<T>(value: T) -> Done<T> {
    std::future::ready(Ok(value))
}

fn push(me: &mut Live<Probe>, item: u32) -> Done<Vec<u32>> {
    me.items.push(item);
    me.publish(PUSHED, item);
    done(me.items.clone())
}

async fn work(me: &mut Live<Probe>, seconds: u32) -> Result<(), HookError> {
    pass(seconds * SECOND).await;
    me.world.note("worked");
    Ok(())
}

fn late(me: &mut Live<Probe>, seconds: u32) -> Done<Later<u32>> {
    let world = me.world.clone();
    done(Later::new(async move {
        pass(seconds * SECOND).await;
        assert_ne!(seconds, 13, "an unlucky number");
        world.note("replied");
        Ok(seconds)
    }))
}

fn builder(node: &Node, world: &Arc<World>) -> LiveActorBuilder<Probe> {
    LiveActorBuilder::new(node.engine.clone())
        .data(world.clone())
        .method(PUSH, push)
        .method(WORK, work)
        .method(LATE, late)
        .method(NOTE, |me: &mut Live<Probe>, event: String| {
            me.world.note(event);
            done(())
        })
        .method(ITEM, |me: &mut Live<Probe>, item: Option<u32>| {
            me.world.note(format!("{item:?}"));
            done(())
        })
        .method(STOP, |me: &mut Live<Probe>, ()| {
            me.stop();
            done(())
        })
        .method(FAIL, |_: &mut Live<Probe>, ()| std::future::ready(Err::<(), _>("out of stock")))
        .method(PANIC, |_: &mut Live<Probe>, ()| -> Done { panic!("a bug") })
        .method(FENCE, |me: &mut Live<Probe>, ()| done(me.fence()))
}

/// Registers the probe on all nodes, with what `extend` adds.
fn serve_with(rig: &Rig, extend: impl Fn(LiveActorBuilder<Probe>) -> LiveActorBuilder<Probe>) -> Arc<World> {
    let world = Arc::default();
    for node in &rig.nodes {
        extend(builder(node, &world)).start().unwrap();
    }
    world
}

fn serve(rig: &Rig) -> Arc<World> {
    serve_with(rig, |builder| builder)
}

fn probe(node: &Node, key: &str) -> LiveHandle<Probe> {
    node.client.live(Probe::at(key))
}

/// Returns a key with this prefix whose partition is on this node.
fn key_on(node: &Node, prefix: &str) -> String {
    node.live_key(Probe::NAME, prefix)
}
