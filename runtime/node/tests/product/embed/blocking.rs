//! Embedded nodes in real time, with handlers that block their threads or hang.

use leasehold::client::state::PublicState;
use leasehold::embed::EngineOptions;
use leasehold::ids::ExecutionId;
use leasehold::worker::Payload;
use leasehold::{Cancel, Data, Node, PostgresOptions, cluster};
use leasehold::{HookError, Live, LiveActor, LiveContext, Method};
use leasehold_core::partition::PartitionConfig;
use leasehold_services::{Postgres, PostgresConfig};
use std::future::{Ready, ready};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::mpsc;

const SECOND: Duration = Duration::from_secs(1);
const LEASE: Duration = Duration::from_secs(3);
const PATIENCE: Duration = Duration::from_mins(2);

type Runs = Arc<AtomicUsize>;

#[expect(clippy::disallowed_methods, reason = "blocking is the subject of these tests")]
fn block_for(time: Duration) {
    // tidy: sleep because it stands for a blocking call
    std::thread::sleep(time);
}

fn block(Payload(time): Payload<Duration>, runs: Data<Runs>) -> std::future::Ready<()> {
    runs.fetch_add(1, Ordering::SeqCst);
    block_for(time);
    std::future::ready(())
}

/// All of these handlers have started before the first one blocks.
async fn block_later(time: Payload<Duration>, runs: Data<Runs>) {
    tokio::time::sleep_until(tokio::time::Instant::now() + SECOND / 5).await;
    block(time, runs).await;
}

fn options() -> EngineOptions {
    let partitions = PartitionConfig { num_flow_partitions: 12, num_budget_partitions: 1, num_quota_partitions: 1 };
    EngineOptions { partitions, ..EngineOptions::default() }
}

/// Opens a node whose commits wait for no disk, so that a busy machine cannot exceed the short limits.
async fn open(folder: &tempfile::TempDir) -> Node {
    let mut file = leasehold::SqliteOptions::new(folder.path().join("work.db"));
    file.synchronous = leasehold::embed::Synchronous::Normal;
    Node::builder().sqlite_with(file).options(options()).open().await.unwrap()
}

async fn assert_ends(node: &Node, id: ExecutionId, state: PublicState) {
    assert_eq!(node.client().wait(id, PATIENCE).await.unwrap().public_state, state);
}

#[tokio::test]
async fn a_handler_that_blocks_for_longer_than_its_lease_runs_once_and_is_logged() {
    let log = tempfile::NamedTempFile::new().unwrap();
    // With a single subscriber, `tracing` lets the thread of another test turn a call site off.
    let _second = tracing::Dispatch::new(tracing::subscriber::NoSubscriber::new());
    let _logging =
        tracing::subscriber::set_default(tracing_subscriber::fmt().with_writer(log.reopen().unwrap()).finish());
    let folder = tempfile::tempdir().unwrap();
    let node = open(&folder).await;
    let runs = Runs::default();
    node.worker("worker").lease_ttl(LEASE).data(runs.clone()).on("render_pdf", block).start().await.unwrap();

    let id = node.client().submit_json("render_pdf", &(LEASE + SECOND)).await.unwrap().execution_id;
    assert_ends(&node, id, PublicState::Completed).await;
    assert_eq!(runs.load(Ordering::SeqCst), 1);
    let log = std::fs::read_to_string(&log).unwrap();
    assert!(log.lines().any(|line| line.contains("spawn_blocking") && line.contains("render_pdf")), "{log}");
}

#[tokio::test]
async fn blocking_neighbours_do_not_use_up_a_timeout() {
    let folder = tempfile::tempdir().unwrap();
    run_blocking_neighbours(open(&folder).await).await;
}

#[tokio::test]
async fn blocking_neighbours_do_not_use_up_a_timeout_where_the_engine_shares_their_thread() {
    run_blocking_neighbours(Node::builder().memory().options(options()).open().await.unwrap()).await;
}

async fn run_blocking_neighbours(node: Node) {
    let client = node.client();
    let tasks = (0..12).map(|_| client.submit_json("block", &(SECOND * 2 / 5)).timeout(SECOND * 3));
    let tasks = client.submit_many(tasks).await;

    let runs = Runs::default();
    node.worker("worker").data(runs.clone()).on("block", block).start().await.unwrap();
    for task in tasks {
        assert_ends(&node, task.unwrap().execution_id, PublicState::Completed).await;
    }
    assert_eq!(runs.load(Ordering::SeqCst), 12);
}

#[tokio::test]
async fn a_task_with_a_timeout_starts_beside_a_handler_that_keeps_blocking() {
    async fn keep_blocking(cancel: Cancel, runs: Data<Runs>) {
        while !cancel.is_cancelled() {
            block(Payload(SECOND * 5 / 4), runs.clone()).await;
            tokio::task::yield_now().await;
        }
    }
    let folder = tempfile::tempdir().unwrap();
    let node = open(&folder).await;
    let client = node.client();
    client.submit("blocks", "").await.unwrap();
    let id = client.submit("quick", "").delay(SECOND / 10).timeout(SECOND * 10).await.unwrap().execution_id;

    let worker = node.worker("worker").data(Runs::default()).on("blocks", keep_blocking);
    worker.on("quick", || async {}).start().await.unwrap();
    assert_ends(&node, id, PublicState::Completed).await;
}

#[tokio::test]
async fn a_handler_that_hangs_or_blocks_times_out_and_frees_its_slot() {
    let folder = tempfile::tempdir().unwrap();
    let node = open(&folder).await;
    // It blocks the application's only thread until the node's own threads cancel it.
    let freeze = |cancel: Cancel, runs: Data<Runs>| async move {
        runs.fetch_add(1, Ordering::SeqCst);
        while !cancel.is_cancelled() {
            std::thread::park_timeout(SECOND / 100);
        }
    };
    let hang = |runs: Data<Runs>| {
        runs.fetch_add(1, Ordering::SeqCst);
        std::future::pending::<()>()
    };
    let runs = Runs::default();
    let worker = node.worker("worker").data(runs.clone()).slots(1).lease_ttl(SECOND * 2).on("healthy", || async {});
    worker.on("hang", hang).on("freeze", freeze).start().await.unwrap();

    for kind in ["hang", "freeze"] {
        let id = node.client().submit(kind, "").timeout(SECOND / 4).await.unwrap().execution_id;
        assert_ends(&node, id, PublicState::Expired).await;
    }
    let id = node.client().submit("healthy", "").await.unwrap().execution_id;
    assert_ends(&node, id, PublicState::Completed).await;
    assert_eq!(runs.load(Ordering::SeqCst), 2, "both handlers must have started");
}

#[tokio::test]
async fn a_task_that_obeys_a_drain_finishes_on_the_next_node() {
    let folder = tempfile::tempdir().unwrap();
    let node = open(&folder).await;
    let (began, mut begins) = mpsc::unbounded_channel();
    let obey = move |Cancel(token)| {
        began.send(()).unwrap();
        token.cancelled_owned()
    };
    node.worker("old").on("work", obey).start().await.unwrap();
    let id = node.client().submit("work", "").await.unwrap().execution_id;
    begins.recv().await.unwrap();

    assert_eq!(node.drain(SECOND).await.unwrap().given_back, 1);
    node.shutdown().await;
    let node = open(&folder).await;
    node.worker("new").on("work", || async { "whole" }).start().await.unwrap();
    assert_eq!(node.client().wait(id, PATIENCE).await.unwrap().result.unwrap(), "whole");
}

fn application(name: &str) -> Runtime {
    Builder::new_multi_thread().worker_threads(2).thread_name(name).enable_all().build().unwrap()
}

#[test]
fn a_node_stops_with_the_runtime_that_opened_it() {
    let folder = tempfile::tempdir().unwrap();
    let node = application("first").block_on(open(&folder));
    assert!(application("second").block_on(node.engine().status()).is_none());
}

/// An actor that responds with the name of its thread.
struct Locate;

const THREAD: Method<Locate, (), String> = Method::new("thread");

impl LiveActor for Locate {
    const NAME: &str = "locate";

    fn start(_: &mut LiveContext<Self>) -> impl Future<Output = Result<Self, HookError>> {
        ready(Ok(Self))
    }
}

fn thread(_: &mut Live<Locate>, (): ()) -> Ready<Result<String, HookError>> {
    ready(Ok(std::thread::current().name().unwrap().to_owned()))
}

async fn join(url: String) -> Node {
    let mut cluster = cluster::listen(([127, 0, 0, 1], 0).into(), None).await.unwrap();
    cluster.settle = SECOND / 5;
    let builder = Node::builder().postgres(PostgresOptions::new(url)).options(options()).cluster(cluster);
    let node = builder.open().await.unwrap();
    node.live_actor().method(THREAD, thread).start().unwrap();
    node
}

async fn until_balanced(nodes: [&Node; 3]) {
    let is_settled = |node: &&Node| {
        let report = node.engine().cluster_report().unwrap();
        let links = report.links.iter().filter(|link| link.is_up).count();
        report.is_balanced && links == 2 && report.served == report.share
    };
    let mut looks = tokio::time::interval(SECOND / 20);
    while !nodes.iter().all(is_settled) {
        looks.tick().await;
    }
}

/// Gives one node of three a backlog of blocking tasks, and asks live actors through the other two meanwhile.
fn ask_beside_blocking_tasks(kind: &'static str, count: usize, time: Duration, lease: Duration, deadline: Duration) {
    let postgres = Postgres::start(&PostgresConfig::default()).unwrap();
    let blocked_application = application("blocked");
    let free_application = application("free");
    let blocked = blocked_application.block_on(join(postgres.url()));
    let others = [(); 2].map(|()| free_application.block_on(join(postgres.url())));
    let runs = Runs::default();
    let worker = blocked.worker("worker").lease_ttl(lease).data(runs.clone());
    blocked_application.block_on(worker.on("block", block).on("block_later", block_later).start()).unwrap();

    free_application.block_on(async {
        tokio::time::timeout(PATIENCE, until_balanced([&blocked, &others[0], &others[1]])).await.unwrap();
        let client = others[0].client();
        let tasks = client.submit_many((0..count).map(|_| client.submit_json(kind, &time))).await;

        let mut threads = Vec::new();
        let mut slowest = Duration::ZERO;
        let mut asks = tokio::time::interval(time / 10);
        while runs.load(Ordering::SeqCst) < count {
            asks.tick().await;
            let actor = others[threads.len() % 2].client().live(Locate::at(threads.len().to_string()));
            let began = tokio::time::Instant::now();
            threads.push(actor.ask(THREAD, ()).timeout(deadline).await.unwrap());
            slowest = slowest.max(began.elapsed());
        }
        for task in tasks {
            assert_ends(&others[0], task.unwrap().execution_id, PublicState::Completed).await;
        }

        let on = |name: &str| threads.iter().filter(|thread| *thread == name).count();
        #[expect(clippy::print_stdout, reason = "a larger run is a measurement")]
        {
            println!("{} asks, {} on the blocked node, the slowest {slowest:?}", threads.len(), on("blocked"));
        }
        assert!(on("blocked") > 0 && on("blocked") + on("free") == threads.len(), "{threads:?}");
        assert_eq!(runs.load(Ordering::SeqCst), count);
    });
}

/// The connection of live actors runs on the application's threads, and must still answer its pings.
#[test]
fn live_actors_respond_after_all_their_threads_were_blocked_for_longer_than_a_ping_waits() {
    let postgres = Postgres::start(&PostgresConfig::default()).unwrap();
    let (blocked_application, free_application) = (application("blocked"), application("free"));
    let blocked = blocked_application.block_on(join(postgres.url()));
    let others = [(); 2].map(|()| free_application.block_on(join(postgres.url())));

    free_application.block_on(async {
        tokio::time::timeout(PATIENCE, until_balanced([&blocked, &others[0], &others[1]])).await.unwrap();
        let both_blocked = Arc::new(std::sync::Barrier::new(3));
        for both_blocked in [both_blocked.clone(), both_blocked.clone()] {
            blocked_application.spawn(async move {
                both_blocked.wait();
                block_for(14 * SECOND);
            });
        }
        both_blocked.wait();

        let ask = |key: usize| others[0].client().live(Locate::at(key.to_string())).ask(THREAD, ()).timeout(PATIENCE);
        let threads = futures::future::try_join_all((0..30).map(ask)).await.unwrap();
        assert!(threads.iter().any(|thread| thread == "blocked"), "{threads:?}");
    });
}

#[test]
fn live_actors_respond_while_a_backlog_blocks_their_node() {
    ask_beside_blocking_tasks("block_later", 60, SECOND / 5, LEASE, SECOND * 3);
}
