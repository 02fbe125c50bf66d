//! Leasehold's live actors, on SQLite in one node and on Valkey between two.

use crate::topic;
use actors::{CALLERS, Counter, OtherNode, Outcome};
use leasehold::embed::{ActorOptions, Subscriber};
use leasehold::{HookError, Live, LiveActor, LiveContext, LiveHandle, Method, Node, RedisOptions, Topic, cluster};
use std::future::{Ready, ready};
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};
use tempfile::TempDir;
use tokio::task::JoinSet;

const GRACE: Duration = Duration::from_secs(30);
/// Longer than the node's lease.
const FLOOD_TIME: Duration = Duration::from_secs(20);

const ADD: Method<Count, (), u64> = Method::new("add");
const PUBLISH: Method<Count, Range<u64>, ()> = Method::new("publish");
const NUMBERS: Topic<Count, u64> = Topic::new("numbers");

static STOPPED: AtomicU64 = AtomicU64::new(0);

struct Count(u64);

impl LiveActor for Count {
    const NAME: &str = "count";

    async fn start(_: &mut LiveContext<Self>) -> Result<Self, HookError> {
        Ok(Self(0))
    }

    async fn on_stop(_: &mut Live<Self>) -> Result<(), HookError> {
        STOPPED.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }
}

async fn add(me: &mut Live<Count>, (): ()) -> Result<u64, HookError> {
    me.0 += 1;
    Ok(me.0)
}

async fn publish(me: &mut Live<Count>, items: Range<u64>) -> Result<(), HookError> {
    items.for_each(|item| me.publish(NUMBERS, item));
    Ok(())
}

struct Address(LiveHandle<Count>);

impl Counter for Address {
    async fn ask(&self) -> Outcome<u64> {
        Ok(self.0.ask(ADD, ()).await?)
    }

    async fn tell(&self) -> Outcome<()> {
        Ok(self.0.tell(ADD, ()).await?)
    }
}

impl topic::Subscriber for Subscriber<u64> {
    async fn next(&mut self) -> Outcome<u64> {
        Ok(Self::next(self).await.ok_or("the node has stopped")??)
    }
}

fn register(node: &Node, options: ActorOptions) -> Outcome<()> {
    Ok(node.live_actor().options(options).method(ADD, add).method(PUBLISH, publish).start()?)
}

/// Returns a function that gives the address of a new key each time.
fn new_keys(node: &Node) -> impl Fn() -> Ready<Outcome<Address>> + use<> {
    let (client, keys) = (node.client(), AtomicU64::new(0));
    move || ready(Ok(Address(client.live(Count::at(keys.fetch_add(1, Ordering::Relaxed).to_string())))))
}

async fn open_alone(options: ActorOptions) -> Outcome<(Node, TempDir)> {
    let folder = tempfile::tempdir()?;
    let node = Node::builder().sqlite(folder.path().join("node.db")).open().await?;
    register(&node, options)?;
    Ok((node, folder))
}

pub async fn in_one_node() -> Outcome<()> {
    let (node, _folder) = open_alone(ActorOptions::default()).await?;
    actors::measure(new_keys(&node)).await?;
    node.shutdown().await;
    Ok(())
}

pub async fn topic() -> Outcome<()> {
    let (node, _folder) = open_alone(ActorOptions::default()).await?;
    let publisher = node.client().live(Count::at("publisher"));
    let mut subscribers = Vec::new();
    for _ in 0..topic::SUBSCRIBERS {
        subscribers.push(publisher.subscribe(NUMBERS).await?);
    }
    topic::measure(subscribers, async |items| Ok(publisher.tell(PUBLISH, items).await?)).await?;
    node.shutdown().await;
    Ok(())
}

/// Starts more actors than the default limit allows, and shuts their node down.
pub async fn many(count: u64) -> Outcome<()> {
    let mut options = ActorOptions::default();
    options.actors_max = count.try_into()?;
    let (node, _folder) = open_alone(options).await?;
    let new = new_keys(&node);
    let started = tokio::spawn(async move { actors::start(count, &new).await }).await??;
    println!("figure start {}\nfigure memory {}", started.seconds, started.bytes);

    let began = Instant::now();
    node.shutdown_gracefully(GRACE).await;
    println!("figure stop {}", began.elapsed().as_secs_f64());
    actors::check(STOPPED.load(Ordering::Relaxed), count)
}

async fn join(url: &str, weight: f64) -> Outcome<Node> {
    let mut options = cluster::listen("127.0.0.1:0".parse()?, None).await?;
    options.weight = weight;
    let node = Node::builder().redis(RedisOptions::new(url)).cluster(options).open().await?;
    register(&node, ActorOptions::default())?;
    Ok(node)
}

pub async fn serve(url: &str) -> Outcome<()> {
    let _node = join(url, 1.0).await?;
    OtherNode::serve("ready").await
}

/// Asks from a node of weight 0, which owns no key.
pub async fn between_nodes(url: &str) -> Outcome<()> {
    let _other = OtherNode::start(&["leasehold", "serve", url])?;
    let node = join(url, 0.0).await?;
    let new = new_keys(&node);
    let counters = || (0..CALLERS).map(|_| new().into_inner()).collect::<Outcome<Vec<_>>>();

    // The first run waits for the connection.
    actors::asks(counters()?).await?;
    println!("figure remote {}", actors::asks(counters()?).await?);
    node.shutdown().await;
    Ok(())
}

/// Floods one actor, and prints the latency of another in milliseconds. No call starts without the node's lease, so
/// a late renewal would show in the longest one.
pub async fn flood(url: &str) -> Outcome<()> {
    let node = join(url, 1.0).await?;
    let client = node.client();
    let (flooded, other) = (client.live(Count::at("flooded")), client.live(Count::at("other")));
    other.ask(ADD, ()).await?;

    let began = Instant::now();
    let mut senders = JoinSet::<Outcome<u64>>::new();
    for _ in 0..CALLERS {
        let flooded = flooded.clone();
        senders.spawn(async move {
            let mut sent = 0;
            while began.elapsed() < FLOOD_TIME {
                flooded.tell(ADD, ()).await?;
                sent += 1;
            }
            Ok(sent)
        });
    }

    let (mut latencies, mut ticks) = (Vec::new(), tokio::time::interval(Duration::from_millis(5)));
    while began.elapsed() < FLOOD_TIME {
        ticks.tick().await;
        let asked = Instant::now();
        other.ask(ADD, ()).await?;
        latencies.push(asked.elapsed().as_secs_f64() * 1000.0);
    }
    let sent = senders.join_all().await.into_iter().sum::<Outcome<u64>>()?;
    actors::check(flooded.ask(ADD, ()).await?, sent + 1)?;

    latencies.sort_by(f64::total_cmp);
    println!("figure p99 {}\nfigure longest {}", latencies[latencies.len() * 99 / 100], latencies[latencies.len() - 1]);
    node.shutdown().await;
    Ok(())
}
