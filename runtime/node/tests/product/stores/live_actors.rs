//! Live actors through a restart of their store.

use leasehold::embed::EngineOptions;
use leasehold::{HookError, Live, LiveActor, LiveContext, Method, Node, NodeBuilder};
use leasehold::{PostgresOptions, RedisOptions, cluster};
use leasehold_core::partition::PartitionConfig;
use leasehold_services::{Flavour, Postgres, PostgresConfig, Redis, RedisConfig};
use std::future::{Ready, ready};
use std::time::Duration;
use tokio::time::{interval, timeout};

const ACTORS: usize = 30;
const PATIENCE: Duration = Duration::from_mins(2);

struct Counter(u32);

const NEXT: Method<Counter, (), u32> = Method::new("next");

impl LiveActor for Counter {
    const NAME: &str = "counter";

    async fn start(_: &mut LiveContext<Self>) -> Result<Self, HookError> {
        Ok(Self(0))
    }
}

fn next(me: &mut Live<Counter>, (): ()) -> Ready<Result<u32, HookError>> {
    me.0 += 1;
    ready(Ok(me.0))
}

async fn until(condition: impl AsyncFn() -> bool) {
    let mut looks = interval(Duration::from_millis(50));
    let looking = async {
        while !condition().await {
            looks.tick().await;
        }
    };
    timeout(PATIENCE, looking).await.unwrap();
}

/// Returns the number of actors that still have their memory after every node has registered again.
async fn survivors(count: usize, store: impl Fn() -> NodeBuilder, restart: impl FnOnce() + Send + 'static) -> usize {
    let mut nodes = Vec::new();
    for _ in 0..count {
        let partitions = PartitionConfig { num_flow_partitions: 12, num_budget_partitions: 1, num_quota_partitions: 1 };
        let mut builder = store().options(EngineOptions { partitions, ..EngineOptions::default() });
        if count > 1 {
            let mut cluster = cluster::listen("127.0.0.1:0".parse().unwrap(), None).await.unwrap();
            cluster.settle = Duration::from_secs(1);
            builder = builder.cluster(cluster);
        }
        let node = builder.open().await.unwrap();
        node.live_actor::<Counter>().method(NEXT, next).start().unwrap();
        nodes.push(node);
    }
    let is_settled = |node: &Node| {
        let report = node.engine().cluster_report();
        report
            .is_none_or(|report| report.is_balanced && report.links.len() == count - 1 && report.served == report.share)
    };
    until(async || nodes.iter().all(is_settled)).await;

    let ask = |key: usize| nodes[0].client().live(Counter::at(key.to_string())).ask(NEXT, ()).timeout(PATIENCE);
    for key in 0..ACTORS {
        assert_eq!(ask(key).await, Ok(1));
    }
    let identities: Vec<_> = nodes.iter().map(|node| node.engine().identity()).collect();
    tokio::task::spawn_blocking(restart).await.unwrap();
    let has_rejoined = |(node, before): (&Node, &Option<_>)| node.engine().identity() != *before && is_settled(node);
    until(async || nodes.iter().zip(&identities).all(has_rejoined)).await;

    let mut survivors = 0;
    for key in 0..ACTORS {
        survivors += usize::from(ask(key).await.unwrap() == 2);
    }
    futures::future::join_all(nodes.iter().map(Node::shutdown)).await;
    survivors
}

async fn on_postgres(nodes: usize) -> usize {
    let mut server = Postgres::start(&PostgresConfig { durable: true, ..PostgresConfig::default() }).unwrap();
    let (url, (keep, _kept)) = (server.url(), std::sync::mpsc::channel());
    let restart = move || {
        server.stop().and_then(|()| server.restart()).unwrap();
        keep.send(server).unwrap();
    };
    survivors(nodes, || Node::builder().postgres(PostgresOptions::new(&url)), restart).await
}

async fn on_valkey(nodes: usize) -> usize {
    let config = RedisConfig { flavour: Flavour::Valkey, durable: true, ..RedisConfig::default() };
    let mut server = Redis::start(&config).unwrap();
    let (url, (keep, _kept)) = (server.url(), std::sync::mpsc::channel());
    let restart = move || {
        server.stop().and_then(|()| server.restart()).unwrap();
        keep.send(server).unwrap();
    };
    survivors(nodes, || Node::builder().redis(RedisOptions::new(&url)), restart).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restart_of_the_store_keeps_the_memory_of_all_actors_on_a_single_node() {
    assert_eq!(tokio::join!(on_postgres(1), on_valkey(1)), (ACTORS, ACTORS));
}

/// A node that returns first may take partitions from the others, so the number varies.
#[tokio::test(flavor = "multi_thread")]
#[expect(clippy::print_stdout, reason = "the manual quotes these numbers")]
async fn a_restart_of_the_store_keeps_the_memory_of_some_actors_on_three_nodes() {
    let (postgres, valkey) = tokio::join!(on_postgres(3), on_valkey(3));
    println!("of {ACTORS} actors, {postgres} survived on PostgreSQL and {valkey} on Valkey");
    assert!(postgres > 0 && valkey > 0);
}
