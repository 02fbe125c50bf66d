//! The hooks of live actors, their handover, and the graceful shutdown of a node.

use crate::engine::log::Log;
use crate::nodes::rig::{Cause, Node, PATIENCE, Rig, pass, until};
use futures::future::join_all;
use leasehold_actors::ShutdownReport;
use leasehold_actors::apps::live::partition_of;
use leasehold_actors::write::partition::PartitionMsg;
use leasehold_sdk::live::{Live, LiveActor, LiveActorBuilder, LiveContext, LiveHandle};
use leasehold_sdk::{ActorOptions, HookError, Method, WorkerBuilder};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tracing::Instrument;
use tracing_subscriber::registry::{LookupSpan, Registry};

pub const SECOND: Duration = Duration::from_secs(1);
const GRACE: Duration = Duration::from_secs(30);

#[derive(Serialize, Deserialize)]
pub enum Message {
    /// Takes one second.
    Push(u32),
    /// The same with a text, which it ignores.
    Padded(u32, String),
    /// Waits some seconds, then tells a key to push that number.
    Relay(u32, String),
    Read,
    /// Panics unless it runs in these spans.
    ExpectSpans(Vec<String>),
}
use Message::{ExpectSpans, Padded, Push, Read, Relay};

pub const HANDLE: Method<List, Message, Vec<u32>> = Method::new("handle");

#[derive(Default)]
pub struct Database {
    rows: Mutex<BTreeMap<String, Vec<u32>>>,
    pub is_down: AtomicBool,
    panics: AtomicBool,
    hangs: AtomicBool,
    saves_slowly: AtomicBool,
}

impl Database {
    pub fn serve(nodes: &[Node]) -> Arc<Self> {
        let database = Arc::<Self>::default();
        for node in nodes {
            database.register(node);
        }
        database
    }

    fn register(self: &Arc<Self>, node: &Node) {
        self.register_with(node, ActorOptions::default());
    }

    fn register_with(self: &Arc<Self>, node: &Node, options: ActorOptions) {
        let builder = LiveActorBuilder::new(node.engine.clone()).options(options).data(self.clone());
        builder.method(HANDLE, handle).start().unwrap();
    }

    pub fn row(&self, key: &str) -> Vec<u32> {
        self.rows.lock().unwrap().get(key).cloned().unwrap_or_default()
    }

    async fn connect(&self) -> Result<(), HookError> {
        assert!(!self.panics.load(Ordering::SeqCst), "the database is down");
        if self.hangs.load(Ordering::SeqCst) {
            std::future::pending::<()>().await;
        }
        if self.is_down.load(Ordering::SeqCst) { Err("the database is down".into()) } else { Ok(()) }
    }
}

/// Loads at once and saves slowly, so a start hook that does not wait for the stop hook loses items.
pub struct List {
    database: Arc<Database>,
    items: Vec<u32>,
}

impl LiveActor for List {
    const NAME: &str = "list";

    async fn start(context: &mut LiveContext<Self>) -> Result<Self, HookError> {
        let database = Arc::clone(&*context.data::<Arc<Database>>()?);
        database.connect().await?;
        Ok(Self { items: database.row(context.key()), database })
    }

    async fn on_stop(me: &mut Live<Self>) -> Result<(), HookError> {
        let database = me.database.clone();
        database.connect().await?;
        let seconds = if database.saves_slowly.load(Ordering::SeqCst) { 28 } else { 2 };
        pass(seconds * SECOND).await;
        database.rows.lock().unwrap().insert(me.key().to_owned(), me.items.clone());
        Ok(())
    }
}

async fn handle(me: &mut Live<List>, message: Message) -> Result<Vec<u32>, HookError> {
    match message {
        Push(item) | Padded(item, _) => {
            pass(SECOND).await;
            me.items.push(item);
        }
        Relay(seconds, key) => {
            pass(seconds * SECOND).await;
            let other = me.client().live(List::at(key));
            other.tell(HANDLE, Push(seconds)).await.unwrap();
        }
        Read => {}
        ExpectSpans(expected) => {
            let names = tracing::Span::current().with_subscriber(|(id, dispatch)| {
                let span = dispatch.downcast_ref::<Registry>().unwrap().span(id).unwrap();
                span.scope().map(|span| format!("{}{}", span.name(), span.fields())).collect::<Vec<_>>()
            });
            assert_eq!(names, Some(expected));
        }
    }
    Ok(me.items.clone())
}

pub fn list(node: &Node, key: &str) -> LiveHandle<List> {
    node.client.live(List::at(key))
}

pub async fn push(node: &Node, key: &str, items: std::ops::Range<u32>) {
    for item in items {
        list(node, key).tell(HANDLE, Push(item)).await.unwrap();
    }
}

/// Like [`push`], with messages that are so large that each is forwarded in a request of its own.
pub async fn push_large(node: &Node, key: &str, items: std::ops::Range<u32>) {
    for item in items {
        list(node, key).tell(HANDLE, Padded(item, "x".repeat(65 << 10))).await.unwrap();
    }
}

async fn read(node: &Node, key: &str) -> Vec<u32> {
    list(node, key).ask(HANDLE, Read).timeout(10 * PATIENCE).await.unwrap()
}

fn keys() -> Vec<String> {
    (0..12).map(|key| key.to_string()).collect()
}

pub fn up_to(end: u32) -> Vec<u32> {
    (0..end).collect()
}

pub async fn shut_down(node: &Node) {
    assert_eq!(node.engine.shutdown_gracefully(GRACE).await, ShutdownReport::default());
}

#[tokio::test(start_paused = true)]
async fn a_message_during_an_idle_stop_waits_for_the_stop_hook_and_a_reload_runs_no_hook() {
    let rig = Rig::start(1).await;
    let node = &rig.nodes[0];
    let database = Database::serve(&rig.nodes);
    list(node, "a").ask(HANDLE, Push(0)).timeout(PATIENCE).await.unwrap();
    pass(ActorOptions::default().idle + SECOND).await;
    assert!(database.row("a").is_empty());
    assert_eq!(read(node, "a").await, [0]);
    assert_eq!(database.row("a"), [0]);

    push(node, "a", 1..6).await;
    pass(SECOND / 2).await;
    node.engine
        .router()
        .routes()
        .get(partition_of(&node.engine, "list", "a"))
        .unwrap()
        .send(PartitionMsg::Reload)
        .unwrap();
    pass(SECOND).await;
    assert_eq!(read(node, "a").await, up_to(6));
    assert_eq!(database.row("a"), [0]);
}

#[tokio::test(start_paused = true)]
async fn a_rolling_restart_keeps_every_message_and_its_order() {
    let mut rig = Rig::start(3).await;
    let database = Database::serve(&rig.nodes);
    let senders = keys().into_iter().map(|key| {
        let address = list(&rig.nodes[0], &key);
        tokio::spawn(async move {
            for item in 0..40 {
                address.tell(HANDLE, Push(item)).await.unwrap();
                pass(SECOND / 2).await;
            }
            address.ask(HANDLE, Read).timeout(10 * PATIENCE).await.unwrap()
        })
    });
    let senders: Vec<_> = senders.collect();

    for old in [1, 2] {
        rig.add_node(true).await;
        let new = rig.nodes.last().unwrap();
        database.register(new);
        until("the new node has keys", || keys().iter().any(|key| new.runs("list", key))).await;
        shut_down(&rig.nodes[old]).await;
    }
    for sender in senders {
        assert_eq!(sender.await.unwrap(), up_to(40));
    }
}

#[tokio::test(start_paused = true)]
async fn new_messages_stay_behind_forwarded_ones_through_two_moves_in_a_row() {
    let rig = Rig::start(3).await;
    Database::serve(&rig.nodes);
    let key = rig.nodes[0].live_key("list", "key");
    push_large(&rig.nodes[0], &key, 0..30).await;
    pass(SECOND / 2).await;
    // Forwarding takes six seconds, so the key moves again in the middle of it.
    for node in &rig.nodes[1..] {
        rig.pipes.delay(&rig.nodes[0].address, &node.address, 200);
    }
    rig.pipes.delay(&rig.nodes[1].address, &rig.nodes[2].address, 200);
    rig.pipes.delay(&rig.nodes[2].address, &rig.nodes[1].address, 200);

    rig.leave(0).await;
    pass(SECOND).await;
    // With a grace period, the second move would wait for the forwarding.
    rig.nodes[rig.runner("list", &key)].engine.leave_cluster(Duration::ZERO).await.unwrap_err();
    push(&rig.nodes[0], &key, 30..33).await;
    assert_eq!(read(&rig.nodes[0], &key).await, up_to(33));
}

#[tokio::test(start_paused = true)]
async fn a_full_mailbox_moves_whole_and_in_order_within_the_grace_period_over_a_slow_network() {
    let rig = Rig::start(2).await;
    Database::serve(&rig.nodes);
    let key = rig.nodes[0].live_key("list", "key");
    push(&rig.nodes[0], &key, 0..500).await;
    push_large(&rig.nodes[0], &key, 500..502).await;
    push(&rig.nodes[0], &key, 502..1000).await;
    // A round trip for each message would take 200 seconds.
    rig.pipes.delay(&rig.nodes[0].address, &rig.nodes[1].address, 200);

    shut_down(&rig.nodes[0]).await;
    let items = list(&rig.nodes[1], &key).ask(HANDLE, Read).timeout(2000 * SECOND).await;
    assert_eq!(items.unwrap(), up_to(1000));
}

#[tokio::test(start_paused = true)]
async fn a_mailbox_moves_whole_although_the_connection_breaks_before_a_request_arrives() {
    move_mailbox_over_a_breaking_connection(0).await;
}

#[tokio::test(start_paused = true)]
async fn a_mailbox_moves_whole_although_the_connection_breaks_before_an_answer_arrives() {
    move_mailbox_over_a_breaking_connection(1).await;
}

/// Moves a mailbox from node 0 to node 1. What the node `slow` sends is delayed, so a break loses it.
async fn move_mailbox_over_a_breaking_connection(slow: usize) {
    // The forwarding starts a moment after the move, and these times cover one of its requests and the answer.
    for break_after_ms in (1..=12).map(|step| step * 110) {
        let rig = Rig::start(2).await;
        Database::serve(&rig.nodes);
        let key = rig.nodes[0].live_key("list", "key");
        push(&rig.nodes[0], &key, 0..600).await;
        let [from, to] = [slow, 1 - slow].map(|node| &rig.nodes[node].address);
        rig.pipes.delay(from, to, 200);

        tokio::join!(shut_down(&rig.nodes[0]), async {
            until("the key has moved", || rig.nodes[1].runs("list", &key)).await;
            pass(Duration::from_millis(break_after_ms)).await;
            rig.pipes.sever(from, to);
        });
        let items = list(&rig.nodes[1], &key).ask(HANDLE, Read).timeout(2000 * SECOND).await;
        assert_eq!(items.unwrap(), up_to(600), "broken after {break_after_ms} ms");
    }
}

#[tokio::test(start_paused = true)]
async fn the_next_owner_waits_for_a_previous_owner_that_stalls_during_the_move() {
    let rig = Rig::start(2).await;
    Database::serve(&rig.nodes);
    let key = rig.nodes[0].live_key("list", "key");
    push(&rig.nodes[0], &key, 0..30).await;

    // The delay keeps the queued messages from arriving before the stall.
    rig.pipes.delay(&rig.nodes[0].address, &rig.nodes[1].address, 200);
    tokio::join!(shut_down(&rig.nodes[0]), async {
        until("the key has moved", || rig.nodes[1].runs("list", &key)).await;
        rig.pipes.freeze(&rig.nodes[0].address);
        pass(2 * SECOND).await;
        tokio::join!(push(&rig.nodes[1], &key, 30..33), async {
            pass(SECOND).await;
            rig.pipes.thaw(&rig.nodes[0].address);
        });
    });
    assert_eq!(read(&rig.nodes[1], &key).await, up_to(33));
}

#[tokio::test(start_paused = true)]
async fn a_whole_cluster_stops_without_losing_a_message() {
    for gap in [Duration::ZERO, SECOND] {
        let rig = Rig::start(3).await;
        let database = Database::serve(&rig.nodes);
        for key in keys() {
            push(&rig.nodes[0], &key, 0..15).await;
        }
        join_all((0..).zip(&rig.nodes).map(|(number, node)| async move {
            pass(number * gap).await;
            shut_down(node).await;
        }))
        .await;
        for key in keys() {
            assert_eq!(database.row(&key), up_to(15), "{key}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_long_message_gets_the_whole_grace_period_and_can_tell_its_own_key() {
    let rig = Rig::start(2).await;
    Database::serve(&rig.nodes);
    let key = rig.nodes[1].live_key("list", "key");
    push(&rig.nodes[0], &key, 0..1).await;
    let address = list(&rig.nodes[0], &key);
    let (reply, ()) =
        tokio::join!(address.ask(HANDLE, Relay(20, key.clone())).timeout(PATIENCE), shut_down(&rig.nodes[1]));
    assert_eq!(reply.unwrap(), [0]);
    assert_eq!(read(&rig.nodes[0], &key).await, [0, 20]);
}

#[tokio::test(start_paused = true)]
async fn a_last_node_accepts_messages_from_its_handlers_and_actors_but_no_new_ones() {
    let rig = Rig::start(1).await;
    let node = &rig.nodes[0];
    let database = Database::serve(&rig.nodes);
    let address = list(node, "a");
    let handler = move || {
        let address = address.clone();
        async move {
            pass(10 * SECOND).await;
            address.tell(HANDLE, Relay(7, "b".into())).await.unwrap();
        }
    };
    let worker = WorkerBuilder::embedded(node.engine.clone()).on("relay", handler).start().await.unwrap();
    node.client.submit("relay", "").await.unwrap();
    until("the handler runs", || worker.status().running == 1).await;

    let late = async {
        pass(12 * SECOND).await;
        list(node, "b").tell(HANDLE, Push(1)).await.unwrap_err()
    };
    assert_eq!(tokio::join!(late, shut_down(node)).0.cause().code(), "partition_unavailable");
    assert_eq!(database.row("b"), [7]);
}

#[tokio::test(start_paused = true)]
async fn a_short_grace_period_logs_the_dropped_messages_and_still_saves() {
    let log = Log::start();
    let rig = Rig::start(1).await;
    let node = &rig.nodes[0];
    let database = Database::serve(&rig.nodes);
    push(node, "a", 0..20).await;
    push(node, "b", 0..1).await;
    list(node, "b").tell(HANDLE, Relay(1000, "a".into())).await.unwrap();

    let report = node.engine.shutdown_gracefully(Duration::from_millis(3500)).await;
    assert_eq!((database.row("a"), database.row("b")), (up_to(4), up_to(1)));
    assert_eq!((report.dropped_messages, report.failed_stop_hooks), (17, 0));
    log.has(1, &["were dropped", "dropped=17"]);
}

#[tokio::test(start_paused = true)]
async fn a_drain_waits_for_messages_and_an_immediate_shutdown_logs_the_rest() {
    let log = Log::start();
    let rig = Rig::start(1).await;
    let node = &rig.nodes[0];
    Database::serve(&rig.nodes);
    push(node, "a", 0..20).await;
    node.engine.drain_node(GRACE).await.unwrap();
    assert_eq!(list(node, "a").ask(HANDLE, Read).timeout(SECOND).await.unwrap(), up_to(20));

    push(node, "a", 0..3).await;
    node.engine.shutdown().await;
    log.has(1, &["were dropped", "dropped=3"]);
}

#[tokio::test(start_paused = true)]
async fn a_failed_start_fails_an_ask_and_is_retried_for_a_tell() {
    let log = Log::start();
    let rig = Rig::start(2).await;
    let database = Database::serve(&rig.nodes);
    let key = rig.nodes[1].live_key("list", "key");
    database.is_down.store(true, Ordering::SeqCst);
    let error = list(&rig.nodes[0], &key).ask(HANDLE, Push(9)).timeout(PATIENCE).await.unwrap_err();
    assert!(error.cause().code() == "transport" && error.to_string().contains("the database is down"), "{error}");

    push(&rig.nodes[0], &key, 0..3).await;
    pass(PATIENCE).await;
    database.is_down.store(false, Ordering::SeqCst);
    assert_eq!(read(&rig.nodes[0], &key).await, up_to(3));
    log.has(1, &["start hook", "the database is down"]);
}

#[tokio::test(start_paused = true)]
async fn tells_outlast_a_long_outage_of_the_start_hook_and_a_move_during_it() {
    for panics in [false, true] {
        let rig = Rig::start(2).await;
        let database = Arc::<Database>::default();
        let mut options = ActorOptions::default();
        options.mailbox = 2;
        options.idle = 5 * SECOND;
        rig.nodes.iter().for_each(|node| database.register_with(node, options));
        let key = rig.nodes[1].live_key("list", "key");
        let fault = if panics { &database.panics } else { &database.is_down };

        fault.store(true, Ordering::SeqCst);
        push(&rig.nodes[0], &key, 0..3).await;
        pass(4 * options.idle).await;
        assert_eq!(
            list(&rig.nodes[0], &key).tell(HANDLE, Push(9)).await.unwrap_err().cause().code(),
            "resource_exhausted"
        );
        shut_down(&rig.nodes[1]).await;
        pass(4 * options.idle).await;

        fault.store(false, Ordering::SeqCst);
        until("all have run", || database.row(&key) == up_to(3)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_stop_hook_that_fails_or_hangs_is_reported_and_blocks_nothing() {
    let log = Log::start();
    let rig = Rig::start(3).await;
    let database = Database::serve(&rig.nodes);
    let key = rig.nodes[0].live_key("list", "key");
    read(&rig.nodes[0], &key).await;
    database.hangs.store(true, Ordering::SeqCst);
    rig.leave(0).await;
    pass(SECOND).await;
    database.hangs.store(false, Ordering::SeqCst);
    read(&rig.nodes[0], &key).await;
    log.has(1, &["stop hook", "timed out"]);

    for fault in [&database.is_down, &database.hangs] {
        read(&rig.nodes[0], &key).await;
        fault.store(true, Ordering::SeqCst);
        assert_eq!(rig.nodes[rig.runner("list", &key)].engine.shutdown_gracefully(GRACE).await.failed_stop_hooks, 1);
        fault.store(false, Ordering::SeqCst);
    }
}

#[tokio::test(start_paused = true)]
async fn a_kind_that_only_the_owner_lacks_is_retried_until_the_deadline() {
    let rig = Rig::start(2).await;
    let database = Database::serve(&rig.nodes[..1]);
    assert_eq!(rig.nodes[0].engine.cluster_report().unwrap().actor_kinds, ["list"]);
    let address = list(&rig.nodes[0], &rig.nodes[1].live_key("list", "key"));
    let error = address.ask(HANDLE, Push(9)).timeout(SECOND).await.unwrap_err();
    assert!(error.cause().code() == "invalid_input" && error.to_string().contains("weight = 0"), "{error}");

    rig.pipes.delay(&rig.nodes[0].address, &rig.nodes[1].address, 400);
    for seconds in 10..14 {
        let error = address.ask(HANDLE, Push(9)).timeout(seconds * SECOND).await.unwrap_err();
        assert_eq!(error.cause().code(), "invalid_input", "a slow last try must not turn into a timeout");
    }

    let rollout = async {
        pass(10 * SECOND).await;
        database.register(&rig.nodes[1]);
    };
    assert_eq!(tokio::join!(address.ask(HANDLE, Push(0)).timeout(PATIENCE), rollout).0.unwrap(), [0]);
}

#[tokio::test(start_paused = true)]
async fn a_message_runs_in_a_span_with_its_kind_and_key_below_the_callers() {
    let _log = Log::start();
    let rig = Rig::start(1).await;
    Database::serve(&rig.nodes);
    let message = ExpectSpans(vec!["live_actor{kind, key}".into(), "request{}".into()]);
    let asked = async { list(&rig.nodes[0], "a").ask(HANDLE, message).await };
    asked.instrument(tracing::info_span!("request")).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn the_next_owner_waits_for_a_long_message_and_then_a_long_stop_hook() {
    let rig = Rig::start(2).await;
    let database = Database::serve(&rig.nodes);
    database.saves_slowly.store(true, Ordering::SeqCst);
    let key = rig.nodes[1].live_key("list", "key");
    push(&rig.nodes[0], &key, 0..1).await;
    list(&rig.nodes[0], &key).tell(HANDLE, Relay(28, key.clone())).await.unwrap();
    pass(2 * SECOND).await;

    rig.leave(1).await;
    assert_eq!(read(&rig.nodes[0], &key).await, [0]);
    assert_eq!(read(&rig.nodes[0], &key).await, [0, 28]);
}

#[tokio::test(start_paused = true)]
async fn an_owner_that_registers_a_kind_late_waits_for_the_messages_that_stayed_behind() {
    let rig = Rig::start(2).await;
    let database = Database::serve(&rig.nodes[..1]);
    let key = rig.nodes[0].live_key("list", "key");
    push(&rig.nodes[0], &key, 0..10).await;
    rig.leave(0).await;
    pass(5 * SECOND).await;

    database.register(&rig.nodes[1]);
    push(&rig.nodes[1], &key, 10..12).await;
    assert_eq!(read(&rig.nodes[1], &key).await, up_to(12));
    assert_eq!(database.row(&key), up_to(10), "the old owner has saved the first ten");
}

#[tokio::test(start_paused = true)]
async fn a_reload_at_the_limit_of_actors_loses_no_message() {
    let rig = Rig::start(1).await;
    let node = &rig.nodes[0];
    let mut options = ActorOptions::default();
    options.actors_max = 1;
    Arc::<Database>::default().register_with(node, options);
    push(node, "a", 0..5).await;

    node.engine
        .router()
        .routes()
        .get(partition_of(&node.engine, "list", "a"))
        .unwrap()
        .send(PartitionMsg::Reload)
        .unwrap();
    pass(PATIENCE).await;
    assert_eq!(read(node, "a").await, up_to(5));
}
