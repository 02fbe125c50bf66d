//! Leasehold's live actors, and their loads in one node on SQLite.

use crate::topic;
use actors::loads::{self, TELLS_IN_A_ROW};
use actors::{ARRIVED, Ask, Counter, Library, Outcome, Registry, Relay};
use leasehold::embed::{ActorOptions, LiveActorBuilder, Subscriber};
use leasehold::{Client, HookError, Live, LiveActor, LiveContext, LiveHandle, Method, Node, Topic};
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};
use tempfile::TempDir;

const GRACE: Duration = Duration::from_secs(30);

const ADD: Method<Count, (), u64> = Method::new("add");
const ADD_AWAITING: Method<Count, (), u64> = Method::new("add_awaiting");
const ADD_TEXT: Method<Count, String, u64> = Method::new("add_text");
const LINK: Method<Count, String> = Method::new("link");
const PASS: Method<Count, u64> = Method::new("pass");
const PUBLISH: Method<Count, Range<u64>> = Method::new("publish");
/// Keeps the thread busy for so many microseconds, and adds one.
pub const WORK: Method<Count, u64> = Method::new("work");
/// Blocks the actor for so many milliseconds.
pub const WAIT: Method<Count, u64> = Method::new("wait");
/// Sends a burst of tells to the linked actor, and returns that actor's count.
pub const BURST: Method<Count, (), u64> = Method::new("burst");
pub const PROCESS: Method<Count, (), u32> = Method::new("process");
const NUMBERS: Topic<Count, u64> = Topic::new("numbers");

static KEYS: AtomicU64 = AtomicU64::new(0);
static STOPPED: AtomicU64 = AtomicU64::new(0);

#[derive(Default)]
pub struct Count {
    count: u64,
    /// The key of the linked actor.
    next: String,
}

impl LiveActor for Count {
    const NAME: &str = "count";

    async fn start(_: &mut LiveContext<Self>) -> Result<Self, HookError> {
        Ok(Self::default())
    }

    async fn on_stop(_: &mut Live<Self>) -> Result<(), HookError> {
        STOPPED.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }
}

fn add_pure(me: &mut Live<Count>, (): ()) -> Outcome<u64> {
    me.count += 1;
    Ok(me.count)
}

async fn add(me: &mut Live<Count>, (): ()) -> Outcome<u64> {
    add_pure(me, ())
}

async fn add_awaiting(me: &mut Live<Count>, (): ()) -> Outcome<u64> {
    tokio::task::yield_now().await;
    add_pure(me, ())
}

async fn add_text(me: &mut Live<Count>, text: String) -> Outcome<u64> {
    me.count += u64::from(!text.is_empty());
    Ok(me.count)
}

async fn link(me: &mut Live<Count>, next: String) -> Outcome<()> {
    me.next = next;
    Ok(())
}

async fn pass(me: &mut Live<Count>, hops: u64) -> Outcome<()> {
    me.count += 1;
    match hops {
        0 => ARRIVED.add_permits(1),
        _ => me.tell(Count::at(&me.next), PASS, hops - 1)?,
    }
    Ok(())
}

async fn publish(me: &mut Live<Count>, items: Range<u64>) -> Outcome<()> {
    items.for_each(|item| me.publish(NUMBERS, item));
    Ok(())
}

async fn work(me: &mut Live<Count>, micros: u64) -> Outcome<()> {
    let end = Instant::now() + Duration::from_micros(micros);
    while Instant::now() < end {}
    me.count += 1;
    Ok(())
}

async fn wait(_: &mut Live<Count>, millis: u64) -> Outcome<()> {
    // tidy: sleep because the load needs an actor that takes no messages for a while
    tokio::time::sleep(Duration::from_millis(millis)).await;
    Ok(())
}

async fn burst(me: &mut Live<Count>, (): ()) -> Outcome<u64> {
    for _ in 0..TELLS_IN_A_ROW {
        me.tell(Count::at(&me.next), ADD, ())?;
    }
    Ok(me.client().live(Count::at(&me.next)).ask(ADD, ()).await?)
}

async fn process(_: &mut Live<Count>, (): ()) -> Outcome<u32> {
    Ok(std::process::id())
}

/// Registers the actor with ordinary methods.
pub fn register(builder: LiveActorBuilder<Count>) -> Outcome<()> {
    let builder = builder.method(ADD, add).method(ADD_AWAITING, add_awaiting).method(ADD_TEXT, add_text);
    let builder = builder.method(LINK, link).method(PASS, pass).method(PUBLISH, publish);
    Ok(builder.method(WORK, work).method(WAIT, wait).method(BURST, burst).method(PROCESS, process).start()?)
}

#[derive(Clone)]
pub struct Address(pub LiveHandle<Count>);

impl Counter for Address {
    async fn ask(&self, ask: Ask) -> Outcome<u64> {
        let call = match ask {
            Ask::Plain => self.0.ask(ADD, ()),
            Ask::Awaiting => self.0.ask(ADD_AWAITING, ()),
            Ask::Text(text) => self.0.ask(ADD_TEXT, text),
        };
        Ok(call.await?)
    }

    async fn tell(&self) -> Outcome<()> {
        Ok(self.0.tell(ADD, ()).await?)
    }
}

impl Relay for Address {
    async fn link(&self, next: &Self) -> Outcome<()> {
        Ok(self.0.ask(LINK, next.0.address().key().to_owned()).await?)
    }

    async fn pass(&self, hops: u64) -> Outcome<()> {
        Ok(self.0.tell(PASS, hops).await?)
    }
}

#[derive(Clone)]
pub struct Leasehold(pub Client);

impl Library for Leasehold {
    type Counter = Address;

    /// Returns the handle of a new key. Its first message starts the actor.
    async fn start(&self) -> Outcome<Address> {
        Ok(Address(self.0.live(Count::at(KEYS.fetch_add(1, Ordering::Relaxed).to_string()))))
    }
}

impl Registry for Leasehold {
    async fn start_named(&self, name: &str) -> Outcome<Address> {
        self.find(name)
    }

    fn find(&self, name: &str) -> Outcome<Address> {
        Ok(Address(self.0.live(Count::at(name))))
    }
}

impl topic::Subscriber for Subscriber<u64> {
    async fn next(&mut self) -> Outcome<u64> {
        Ok(Self::next(self).await.ok_or("the node has stopped")??)
    }
}

async fn open_alone() -> Outcome<(Node, TempDir)> {
    let folder = tempfile::tempdir()?;
    Ok((Node::builder().sqlite(folder.path().join("node.db")).open().await?, folder))
}

/// Returns the default options, with room for this many actors.
fn with_room_for(actors: usize) -> ActorOptions {
    let mut options = ActorOptions::default();
    options.actors_max = actors;
    options
}

pub async fn in_one_node() -> Outcome<()> {
    let (node, _folder) = open_alone().await?;
    register(node.live_actor())?;
    crate::with_keys(Leasehold(node.client())).await?;
    node.shutdown().await;
    Ok(())
}

pub async fn new_actors() -> Outcome<()> {
    let (node, _folder) = open_alone().await?;
    register(node.live_actor())?;
    loads::new_actors(&Leasehold(node.client())).await?;
    node.shutdown().await;
    Ok(())
}

pub async fn with_pure_methods() -> Outcome<()> {
    let (node, _folder) = open_alone().await?;
    node.live_actor().pure_method(ADD, add_pure).start()?;
    loads::by_handle(&Leasehold(node.client())).await?;
    loads::by_key(&Leasehold(node.client())).await?;
    node.shutdown().await;
    Ok(())
}

pub async fn topic() -> Outcome<()> {
    let (node, _folder) = open_alone().await?;
    register(node.live_actor())?;
    let publisher = &node.client().live(Count::at("publisher"));
    let mut subscribers = Vec::new();
    for _ in 0..topic::SUBSCRIBERS {
        subscribers.push(publisher.subscribe(NUMBERS).await?);
    }
    topic::measure(subscribers, |items| async move { Ok(publisher.tell(PUBLISH, items).await?) }).await?;
    node.shutdown().await;
    Ok(())
}

/// Starts more actors than the default limit allows, and shuts their node down.
pub async fn many(count: u64) -> Outcome<()> {
    let (node, _folder) = open_alone().await?;
    register(node.live_actor().options(with_room_for(count.try_into()?)))?;
    let started = loads::start_and_ask(&Leasehold(node.client()), count).await?;
    println!("figure start {}\nfigure memory {}", started.seconds, started.bytes);

    let began = Instant::now();
    node.shutdown_gracefully(GRACE).await;
    println!("figure stop {}", began.elapsed().as_secs_f64());
    actors::check(STOPPED.load(Ordering::Relaxed), count)
}
