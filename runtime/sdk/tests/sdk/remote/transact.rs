//! Kills and freezes a worker process at each statement of `transact`, and breaks its commit.
//!
//! The *victim* is this test program, started again. It prints each place that it reaches, and stands still at one.
//! A *successor* in the test's process then takes the execution over.

use crate::engine::transact::{book, booked, prepared, sqlite_file};
use crate::remote::Rig;
use futures::future::join_all;
use leasehold_core::ids::ExecutionId;
use leasehold_core::policy::Backoff;
use leasehold_sdk::transact::Database;
use leasehold_sdk::{Data, HandlerError, Json, Payload, RemoteWorker, Steps};
use leasehold_services::{Connection, Postgres, PostgresConfig, Tap, TcpProxy};
use rustix::process::{Pid, Signal, kill_process};
use sqlx::postgres::{PgConnectOptions, PgPoolOptions, PgSslMode};
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{PgPool, Pool, SqlitePool};
use std::io::{self, Write};
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::runtime::Handle;
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;
use tracing::field::Field;
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};

const PATIENCE: Duration = Duration::from_secs(90);

/// Holds the orders of a victim as JSON: the engine's URL, the database's URL, the trip and the place.
const VICTIM: &str = "LEASEHOLD_TEST_VICTIM";

/// The places before each statement, and after the last. The body has two statements. SQLite has no `limit`.
const PLACES: [&str; 9] = ["begin", "limit", "fence", "find", "body", "between", "record", "commit", "committed"];

struct Agent<DB: Database> {
    name: &'static str,
    pool: Pool<DB>,
    retries: u32,
    begun: Arc<Notify>,
}

/// Marks the end of a run, however it ends.
struct Run;

impl Drop for Run {
    fn drop(&mut self) {
        tracing::trace!(target: "leasehold::transact", at = "end");
    }
}

async fn travel<DB: Database>(
    Payload(trip): Payload<String>,
    agent: Data<Agent<DB>>,
    steps: Steps,
) -> Result<Json<String>, HandlerError> {
    let (_run, trip, name) = (Run, trip.as_str(), agent.name);
    agent.begun.notify_one();
    let booking = steps.transact("book", &agent.pool, |mut tx| async move {
        book(&mut tx, trip, name).await?;
        tracing::trace!(target: "leasehold::transact", at = "between");
        book(&mut tx, trip, name).await.map(|()| name.to_owned())
    });
    Ok(Json(booking.retries(agent.retries).backoff(Backoff::Fixed { delay_ms: 0 }).await?))
}

/// Each trip has a lane of its own.
fn worker<DB: Database>(url: &str, trip: &str, agent: Agent<DB>) -> RemoteWorker {
    RemoteWorker::new(url, None).unwrap().lanes([trip]).slots(1).data(agent).on("travel", travel::<DB>)
}

async fn submit(rig: &Rig, trip: &str) -> ExecutionId {
    rig.client.submit_json("travel", &trip).lane(trip).await.unwrap().execution_id
}

/// Prints places. At its own place it blocks the only thread of the runtime, once, until a line arrives.
struct Trap(String, AtomicBool);

impl<S: tracing::Subscriber> Layer<S> for Trap {
    fn on_event(&self, event: &tracing::Event<'_>, _: Context<'_, S>) {
        if event.metadata().target() != "leasehold::transact" {
            return;
        }
        event.record(&mut |field: &Field, value: &dyn std::fmt::Debug| {
            let place = format!("{value:?}").replace('"', "");
            if field.name() == "at" {
                std::io::stderr().write_all(format!("{place}\n").as_bytes()).unwrap();
                if place == self.0 && !self.1.swap(true, Ordering::Relaxed) {
                    std::io::stdin().read_line(&mut String::new()).unwrap();
                }
            }
        });
    }
}

/// Works until it is killed, if this process is a victim.
async fn serve_if_victim<DB: Database>() {
    let Ok(orders) = std::env::var(VICTIM) else { return };
    let [url, database, trip, place]: [String; 4] = serde_json::from_str(&orders).unwrap();
    tracing::subscriber::set_global_default(tracing_subscriber::registry().with(Trap(place, false.into()))).unwrap();
    let pool = Pool::<DB>::connect(&database).await.unwrap();
    let agent = Agent { name: "victim", pool, retries: 100, begun: Arc::default() };
    let work = worker(&url, &trip, agent).lease_ttl(Duration::from_secs(2)).run(CancellationToken::new());
    panic!("the victim was left behind: {:?}", tokio::time::timeout(PATIENCE, work).await);
}

struct Victim {
    process: tokio::process::Child,
    places: tokio::io::Lines<BufReader<tokio::process::ChildStderr>>,
}

impl Victim {
    fn start(test: &str, orders: [&str; 4]) -> Self {
        let mut command = tokio::process::Command::new(std::env::current_exe().unwrap());
        command.args([test, "--nocapture"]).env(VICTIM, serde_json::to_string(&orders).unwrap()).kill_on_drop(true);
        let mut process = command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
        Self { places: BufReader::new(process.stderr.take().unwrap()).lines(), process }
    }

    /// Returns the places that it passes before this one.
    async fn reach(&mut self, place: &str) -> Vec<String> {
        let mut passed = Vec::new();
        while let Some(line) = self.places.next_line().await.unwrap() {
            if line == place {
                return passed;
            }
            passed.push(line);
        }
        panic!("the victim has ended before {place}: {passed:?}");
    }

    fn signal(&self, signal: Signal) {
        kill_process(Pid::from_raw(self.process.id().unwrap() as i32).unwrap(), signal).unwrap();
    }
}

/// Lets a victim fail at a place, and checks that both bookings are committed once, by the agent of the result.
async fn survive<DB: Database>(rig: &Rig, test: &str, (url, pool): (&str, &Pool<DB>), place: &str, freezes: bool) {
    let trip = format!("{}-at-{place}", if freezes { "frozen" } else { "killed" });
    let id = submit(rig, &trip).await;
    let mut victim = Victim::start(test, [&rig.url, url, &trip, place]);
    victim.reach(place).await;
    victim.signal(if freezes { Signal::STOP } else { Signal::KILL });

    let (begun, stop) = (Arc::new(Notify::new()), CancellationToken::new());
    let agent = Agent { name: "successor", pool: pool.clone(), retries: 0, begun: begun.clone() };
    tokio::spawn(worker(&rig.url, &trip, agent).run(stop.clone()));
    let _stop = stop.drop_guard();
    // Only SQLite lets a frozen transaction keep its lock.
    let blocks = freezes && !DB::IS_POSTGRES && !["begin", "committed"].contains(&place);
    if blocks {
        begun.notified().await;
    } else {
        rig.client.wait(id, PATIENCE).await.unwrap();
    }
    if freezes {
        victim.signal(Signal::CONT);
        victim.process.stdin.as_mut().unwrap().write_all(b"\n").await.unwrap();
        let passed = victim.reach("end").await;
        assert!(!["begin", "limit"].contains(&place) || passed.contains(&"fenced".to_owned()), "{trip}: {passed:?}");
    }
    let outcome = rig.client.wait(id, PATIENCE).await.unwrap();
    assert!(outcome.is_success(), "{trip}: {:?}", rig.client.steps(id).await);
    let winner: String = outcome.json().unwrap();
    assert_eq!(booked(pool, &trip).await, [&*winner; 2], "{trip}");
    assert!(blocks || (winner == "victim") == (place == "committed"), "{trip}: {winner}");
}

fn faults(is_postgres: bool) -> impl Iterator<Item = (&'static str, bool)> {
    let places = PLACES.into_iter().filter(move |place| is_postgres || *place != "limit");
    places.flat_map(|place| [(place, false), (place, true)])
}

#[tokio::test]
async fn on_sqlite_a_kill_or_a_freeze_at_each_statement_commits_once() {
    serve_if_victim::<sqlx::Sqlite>().await;
    let rig = &Rig::start().await;
    join_all(faults(false).map(|(place, freezes)| async move {
        let (_folder, url) = sqlite_file();
        let options = url.parse::<SqliteConnectOptions>().unwrap().busy_timeout(PATIENCE);
        let pool = prepared(SqlitePool::connect_with(options).await.unwrap()).await;
        survive(rig, "on_sqlite_a_kill_or_a_freeze", (&url, &pool), place, freezes).await;
    }))
    .await;
}

#[tokio::test]
async fn on_postgres_a_kill_or_a_freeze_at_each_statement_commits_once() {
    serve_if_victim::<sqlx::Postgres>().await;
    let (rig, server) = (&Rig::start().await, Postgres::start(&PostgresConfig::default()).unwrap());
    let url = &server.url();
    let pool = &prepared(PgPoolOptions::new().max_connections(20).connect(url).await.unwrap()).await;
    let test = "on_postgres_a_kill_or_a_freeze";
    join_all(faults(true).map(|(place, freezes)| survive(rig, test, (url, pool), place, freezes))).await;
}

/// The fate of the first `COMMIT`, whose sender sees only a broken connection.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Commit {
    Dropped,
    Unanswered,
    /// It arrives only when the worker has begun to look for its outcome.
    Late,
}

/// Breaks a connection at the first `COMMIT`.
struct BrokenCommit {
    fate: Commit,
    /// Counts the connections that have raised a fence.
    fences: watch::Sender<u32>,
    runtime: Handle,
    is_sent: AtomicBool,
}

impl Tap for BrokenCommit {
    fn request(&self, connection: &Connection, bytes: &[u8]) -> io::Result<()> {
        if self.is_sent.load(Ordering::SeqCst) {
            return Ok(());
        }
        let text = String::from_utf8_lossy(bytes);
        if text.contains("INSERT INTO leasehold_fences") {
            self.fences.send_modify(|count| *count += 1);
        }
        if text.contains("COMMIT") && *self.fences.borrow() == 1 {
            match self.fate {
                Commit::Dropped => return connection.cut(),
                Commit::Unanswered => {}
                Commit::Late => {
                    connection.end_responses()?;
                    self.runtime.block_on(self.fences.subscribe().wait_for(|count| *count > 1)).unwrap();
                }
            }
            self.is_sent.store(true, Ordering::SeqCst);
        }
        connection.send(bytes)
    }

    fn response(&self, connection: &Connection, bytes: &[u8]) -> io::Result<()> {
        if self.is_sent.load(Ordering::SeqCst) { connection.cut() } else { connection.reply(bytes) }
    }

    fn requests_ended(&self, connection: &Connection) -> io::Result<()> {
        if self.is_sent.load(Ordering::SeqCst) { Ok(()) } else { connection.cut() }
    }
}

#[tokio::test]
async fn on_postgres_a_commit_without_an_answer_fails_its_step_only_if_it_has_not_landed() {
    let (rig, server) = (Rig::start().await, Postgres::start(&PostgresConfig::default()).unwrap());
    let direct = prepared(PgPool::connect(&server.url()).await.unwrap()).await;
    for (fate, bookings) in [(Commit::Dropped, 0), (Commit::Unanswered, 2), (Commit::Late, 2)] {
        let fences = watch::Sender::new(0);
        let runtime = Handle::current();
        let taps = move || {
            Some(BrokenCommit { fate, fences: fences.clone(), runtime: runtime.clone(), is_sent: false.into() })
        };
        let proxy = TcpProxy::tapped(server.port(), taps).unwrap().detach();
        let options = server.url().parse::<PgConnectOptions>().unwrap().ssl_mode(PgSslMode::Disable);
        let pool = PgPool::connect_lazy_with(options.port(proxy.port()));
        let (trip, agent) = (format!("{fate:?}"), Agent { name: "only", pool, retries: 0, begun: Arc::default() });
        tokio::spawn(worker(&rig.url, &trip, agent).run(CancellationToken::new()));
        let outcome = rig.client.wait(submit(&rig, &trip).await, PATIENCE).await.unwrap();
        assert_eq!((outcome.is_success(), booked(&direct, &trip).await.len()), (bookings > 0, bookings), "{trip}");
    }
}
