//! Live actors on real stores and connections: through a restart of their store, with large messages, and with many subscriptions.

use futures::future::{join_all, try_join_all};
use futures::{StreamExt, TryStreamExt, stream};
use leasehold::{HookError, Live, LiveActor, LiveContext, Method, Node, NodeBuilder, Topic};
use leasehold::{PostgresOptions, RedisOptions, cluster};
use leasehold_services::{Flavour, Postgres, PostgresConfig, Redis, RedisConfig};
use std::future::{Ready, ready};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::{interval, timeout};

const ACTORS: usize = 100;
const PATIENCE: Duration = Duration::from_mins(2);

struct Counter(u32);

const NEXT: Method<Counter, (), u32> = Method::new("next");
/// Tells a key `NEXT` ten times.
const FORWARD: Method<Counter, String> = Method::new("forward");
/// Asks a key `NEXT`.
const ASK_NEXT: Method<Counter, String, u32> = Method::new("ask_next");
const ECHO: Method<Counter, String, String> = Method::new("echo");
const COUNTS: Topic<Counter, u32> = Topic::new("counts");

impl LiveActor for Counter {
    const NAME: &str = "counter";

    async fn start(_: &mut LiveContext<Self>) -> Result<Self, HookError> {
        Ok(Self(0))
    }
}

fn next(me: &mut Live<Counter>, (): ()) -> Ready<Result<u32, HookError>> {
    me.0 += 1;
    me.publish(COUNTS, me.0);
    ready(Ok(me.0))
}

fn forward(me: &mut Live<Counter>, to: String) -> Ready<Result<(), HookError>> {
    ready((0..10).try_for_each(|_| me.tell(Counter::at(&to), NEXT, ())).map_err(Into::into))
}

async fn ask_next(me: &mut Live<Counter>, to: String) -> Result<u32, HookError> {
    Ok(me.client().live(Counter::at(to)).ask(NEXT, ()).await?)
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

/// Returns the number of actors that run on a node.
async fn instances(node: &Node) -> usize {
    let metrics = node.engine().metrics().await;
    let line = metrics.lines().find(|line| line.starts_with("leasehold_live_actors{")).unwrap();
    line.rsplit(' ').next().unwrap().parse().unwrap()
}

/// Nodes with default settings, whose actors have all been asked `rounds` times.
struct Nodes {
    nodes: Vec<Node>,
    rounds: u32,
}

impl Nodes {
    async fn start(count: usize, store: &Store) -> Self {
        let mut nodes = Vec::new();
        for _ in 0..count {
            let mut builder = store.builder();
            if count > 1 {
                builder = builder.cluster(cluster::listen("127.0.0.1:0".parse().unwrap(), None).await.unwrap());
            }
            let node = builder.open().await.unwrap();
            node.live_actor::<Counter>()
                .method(NEXT, next)
                .method(FORWARD, forward)
                .method(ASK_NEXT, ask_next)
                .method(ECHO, |_: &mut Live<Counter>, text| ready(Ok::<_, HookError>(text)))
                .start()
                .unwrap();
            nodes.push(node);
        }

        let mut nodes = Self { nodes, rounds: 0 };
        nodes.until_settled().await;
        assert_eq!(nodes.survivors().await, ACTORS);
        nodes
    }

    /// Waits until every node serves its share, so that no move is to come.
    async fn until_settled(&self) {
        let is_settled = |node: &Node| {
            node.engine().cluster_report().is_none_or(|report| {
                let peers = report.links.iter().filter(|link| link.is_up).count();
                report.is_balanced && peers == self.nodes.len() - 1 && report.served == report.share
            })
        };
        until(async || self.nodes.iter().all(is_settled)).await;
    }

    /// Asks every actor, and returns the number of those that remember all earlier rounds.
    async fn survivors(&mut self) -> usize {
        self.rounds += 1;
        let client = self.nodes[0].client();
        let ask = async |key: usize| client.live(Counter::at(key.to_string())).ask(NEXT, ()).timeout(PATIENCE).await;
        let counts = try_join_all((0..ACTORS).map(ask)).await.unwrap();
        counts.into_iter().filter(|count| *count == self.rounds).count()
    }

    /// Restarts the store, and waits until every node has registered again.
    async fn restart(&self, store: Store) -> Store {
        let identities: Vec<_> = self.nodes.iter().map(|node| node.engine().identity()).collect();
        let store = tokio::task::spawn_blocking(move || store.restart()).await.unwrap();
        let has_rejoined = |(node, before): (&Node, &Option<_>)| node.engine().identity() != *before;
        until(async || self.nodes.iter().zip(&identities).all(has_rejoined)).await;
        self.until_settled().await;
        store
    }

    async fn shut_down(self) {
        join_all(self.nodes.iter().map(Node::shutdown)).await;
    }
}

enum Store {
    Postgres(Postgres),
    Valkey(Redis),
}

impl Store {
    fn postgres() -> Self {
        Self::Postgres(Postgres::start(&PostgresConfig { durable: true, ..PostgresConfig::default() }).unwrap())
    }

    fn valkey() -> Self {
        let config = RedisConfig { flavour: Flavour::Valkey, durable: true, ..RedisConfig::default() };
        Self::Valkey(Redis::start(&config).unwrap())
    }

    fn builder(&self) -> NodeBuilder {
        match self {
            Self::Postgres(server) => Node::builder().postgres(PostgresOptions::new(server.url())),
            Self::Valkey(server) => Node::builder().redis(RedisOptions::new(server.url())),
        }
    }

    fn restart(mut self) -> Self {
        match &mut self {
            Self::Postgres(server) => server.stop().and_then(|()| server.restart()).unwrap(),
            Self::Valkey(server) => server.stop().and_then(|()| server.restart()).unwrap(),
        }
        self
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restart_of_the_store_keeps_the_memory_of_all_actors_on_a_single_node() {
    let run = async |store: Store| {
        let mut nodes = Nodes::start(1, &store).await;
        let _store = nodes.restart(store).await;
        assert_eq!(nodes.survivors().await, ACTORS);
        nodes.shut_down().await;
    };
    tokio::join!(run(Store::postgres()), run(Store::valkey()));
}

#[tokio::test(flavor = "multi_thread")]
async fn ten_restarts_of_the_store_keep_the_memory_of_all_actors_on_three_nodes_and_hide_no_crash() {
    let run = async |mut store: Store| {
        let mut nodes = Nodes::start(3, &store).await;
        let moved = |nodes: &Nodes| -> Vec<_> {
            nodes.nodes.iter().map(|node| node.engine().cluster_report().unwrap().moved).collect()
        };
        let moved_at_first = moved(&nodes);
        for restart in 1..=10 {
            store = nodes.restart(store).await;
            assert_eq!(nodes.survivors().await, ACTORS, "after restart {restart}");
        }
        assert_eq!(moved(&nodes), moved_at_first);
        for node in &nodes.nodes {
            assert_eq!(node.engine().cluster_report().unwrap().lost, []);
        }

        // Only the actors of a node that crashes during a restart start afresh.
        let crashed = nodes.nodes.pop().unwrap();
        let on_crashed = instances(&crashed).await;
        crashed.engine().crash().await;
        let _store = nodes.restart(store).await;
        assert_eq!(nodes.survivors().await, ACTORS - on_crashed);
        nodes.shut_down().await;
    };
    tokio::join!(run(Store::postgres()), run(Store::valkey()));
}

#[tokio::test(flavor = "multi_thread")]
async fn actors_that_tell_each_other_lose_no_message_and_fail_no_ask_through_restarts_of_the_store() {
    let run = async |mut store: Store| {
        let (nodes, is_over) = (Nodes::start(3, &store).await, AtomicBool::new(false));
        let send = async |pair: usize| {
            let client = nodes.nodes[pair % 3].client();
            let (sender, to) = (client.live(Counter::at(format!("from-{pair}"))), format!("to-{pair}"));
            let (mut pace, mut told) = (interval(Duration::from_millis(50)), 0);
            while !is_over.load(Ordering::Relaxed) {
                pace.tick().await;
                sender.ask(FORWARD, to.clone()).timeout(PATIENCE).await.unwrap();
                told += 10;
            }

            // The sender's own ask follows its tells.
            assert_eq!(sender.ask(ASK_NEXT, to).timeout(PATIENCE).await, Ok(told + 1), "pair {pair}");
        };
        let restarts = async {
            for _ in 0..3 {
                store = nodes.restart(store).await;
            }
            is_over.store(true, Ordering::Relaxed);
            store
        };
        let (_, _store) = tokio::join!(join_all((0..12).map(send)), restarts);
        nodes.shut_down().await;
    };
    tokio::join!(run(Store::postgres()), run(Store::valkey()));
}

#[tokio::test(flavor = "multi_thread")]
async fn large_arguments_and_replies_arrive_whole_beside_small_calls() {
    let store = Store::valkey();
    let nodes = Nodes::start(2, &store).await;
    let client = nodes.nodes[0].client();
    let call = async |key: usize| {
        let actor = client.live(Counter::at(format!("large-{key}")));
        // Around the sizes from which the receiver and the sender use another thread.
        for (count, bytes) in (1..).zip([31 << 10, 33 << 10, 63 << 10, 65 << 10, 2 << 20]) {
            let text = key.to_string().repeat(bytes / key.to_string().len());
            actor.tell(ECHO, text.clone()).await.unwrap();
            assert!(actor.ask(ECHO, text.clone()).timeout(PATIENCE).await.unwrap() == text, "{bytes} bytes");
            assert_eq!(actor.ask(NEXT, ()).timeout(PATIENCE).await, Ok(count));
        }
    };
    let before = instances(&nodes.nodes[1]).await;
    join_all((0..24).map(call)).await;
    assert!(instances(&nodes.nodes[1]).await > before, "no call has left its node");
    nodes.shut_down().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn with_many_subscriptions_to_a_peer_its_other_calls_succeed() {
    let count = if std::env::var_os("LEASEHOLD_TEST_FULL_SIZE").is_some() { 60_000 } else { 1000 };
    for store in [Store::postgres(), Store::valkey()] {
        let mut nodes = Nodes::start(3, &store).await;
        let (client, owner) = (nodes.nodes[0].client(), nodes.nodes[1].engine());
        let is_on_owner = |key: &String| {
            let partition = leasehold_actors::apps::live::partition_of(owner, Counter::NAME, key);
            owner.router().routes().get(partition).is_some()
        };
        let keys: Vec<_> = (0..500_000).map(|key| format!("device-{key}")).filter(is_on_owner).take(count).collect();
        let subscribe = async |key: &String| client.live(Counter::at(key)).subscribe(COUNTS).await;
        let mut subscriptions: Vec<_> = stream::iter(&keys).map(subscribe).buffered(64).try_collect().await.unwrap();
        assert_eq!(subscriptions.len(), count);

        // At full size these calls take 12 s, which is longer than a ping of either connection needs to time out.
        let mut pace = interval(Duration::from_millis(100));
        for (key, subscription) in keys.iter().zip(&mut subscriptions).step_by(500) {
            pace.tick().await;
            assert_eq!(client.live(Counter::at(key)).ask(NEXT, ()).await, Ok(1));
            // A reset of the link would put a gap before the item.
            assert_eq!(timeout(PATIENCE, subscription.next()).await.unwrap(), Some(Ok(1)));
            client.submit("task", "").idempotency_key(key).send().await.unwrap();
        }
        assert_eq!(nodes.survivors().await, ACTORS);
        nodes.shut_down().await;
    }
}
