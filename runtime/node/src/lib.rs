//! A distributed actor runtime with durable tasks and workflows, on SQLite, PostgreSQL, Valkey or Redis.
//!
//! You open a [`Node`], which runs the engine in your process. It gives you [actor messaging](#actor-messaging) and
//! [supervised fleets](#supervised-fleets) of task handlers. Several copies of your program can form a
//! [sharded cluster](#sharded-clusters).
//!
//! ```toml
//! [dependencies]
//! leasehold = { path = "../leasehold/runtime/node", default-features = false, features = ["anyhow", "sqlite"] }
//! anyhow = "1"
//! serde = { version = "1", features = ["derive"] }
//! tokio = { version = "1", features = ["macros", "rt-multi-thread"] }
//! ```
//!
//! # Supervised fleets
//!
//! Declare a task once as a [`TaskDef`], and use that constant to register its handler and to submit it. A running
//! worker is called a *fleet*. It limits how many handlers run at once, and survives their panics.
//!
//! A handler that takes [`Steps`] is a workflow. After a crash or a deploy, it skips the steps that have finished.
//!
//! ```no_run
//! use leasehold::{Node, Steps, TaskDef};
//! use std::time::Duration;
//!
//! const ORDER: TaskDef<u64, String> = TaskDef::new("order").retries(3);
//!
//! async fn order(cents: u64, steps: Steps) -> anyhow::Result<String> {
//!     let receipt = steps.run("charge", |step| charge(cents, step.idempotency_key())).await?;
//!     steps.sleep("cool-off", Duration::from_secs(1)).await?; // frees its slot, and could last a month
//!     Ok(format!("shipped with {receipt}"))
//! }
//!
//! async fn charge(cents: u64, idempotency_key: String) -> anyhow::Result<String> {
//!     Ok(format!("receipt {idempotency_key} for {cents} cents")) // call your payment provider here
//! }
//!
//! #[tokio::main]
//! async fn main() -> anyhow::Result<()> {
//!     let node = Node::builder().sqlite("work.db").open().await?;
//!     node.worker("shop").slots(8).task(ORDER, order).start().await?;
//!
//!     let task = node.client().submit_task(ORDER, &4200).await?; // the task is now stored
//!     println!("{}", task.result(Duration::from_secs(30)).await?);
//!
//!     node.shutdown_gracefully(Duration::from_secs(15)).await;
//!     Ok(())
//! }
//! ```
//!
//! # Actor messaging
//!
//! A [`LiveActor`] keeps the state of one key in memory, and runs one method at a time. Its first message starts it. It
//! can have timers, read streams, and publish to subscribers on any node. To keep state through a crash, put it into a
//! [`Stored`] value. If the messages must survive too, use a [`DurableActor`], which has the same [`Method`], `ask`
//! and `tell`.
//!
//! ```
//! use leasehold::{HookError, Live, LiveActor, LiveContext, Method};
//!
//! struct Counter {
//!     total: u64,
//! }
//!
//! const ADD: Method<Counter, u64, u64> = Method::new("add");
//!
//! impl LiveActor for Counter {
//!     const NAME: &str = "views";
//!
//!     async fn start(_: &mut LiveContext<Self>) -> Result<Self, HookError> {
//!         Ok(Counter { total: 0 })
//!     }
//! }
//!
//! async fn add(me: &mut Live<Counter>, amount: u64) -> anyhow::Result<u64> {
//!     me.total += amount;
//!     Ok(me.total)
//! }
//!
//! # #[tokio::main]
//! # async fn main() -> anyhow::Result<()> {
//! # let node = leasehold::Node::builder().memory().open().await?;
//! node.live_actor::<Counter>().method(ADD, add).start()?;
//!
//! let views = node.client().live(Counter::at("home-page"));
//! views.tell(ADD, 1).await?;
//! assert_eq!(views.ask(ADD, 2).await?, 3);
//! # Ok(())
//! # }
//! ```
//!
//! # Sharded clusters
//!
//! Open each copy of your program on the same PostgreSQL, Valkey or Redis, with a port for the other copies. The nodes
//! find each other through the store, divide the tasks and actor keys, and take over when one stops. The code above
//! stays the same, and any node accepts any call. See [`cluster`].
//!
//! ```no_run
//! use leasehold::{Node, PostgresOptions, cluster};
//!
//! # async fn example() -> anyhow::Result<()> {
//! let node = Node::builder()
//!     .postgres(PostgresOptions::new("postgres://shop@db/shop"))
//!     .cluster(cluster::listen("0.0.0.0:7421".parse()?, None).await?)
//!     .open()
//!     .await?;
//! # Ok(())
//! # }
//! ```
//!
//! # Where to look next
//!
//! | To | See |
//! |---|---|
//! | Give handlers a database pool or other shared state | [`Data`] |
//! | Choose which errors are retried | [`HandlerError`] |
//! | Delay, deduplicate or order tasks | [`Submission`] |
//! | Limit rates, concurrency or spending | [`Quota`], [`Budget`] |
//! | Run a task on a cron schedule | [`Schedule`] |
//! | Run child tasks, undo steps, or wait for an approval | [`steps`], [`Wait`] |
//! | Commit a step in your own sqlx transaction | [`Steps::transact`] |
//! | Wrap all handlers in middleware | [`worker::Next`] |
//! | Serve the API, dashboard, health checks and metrics from your axum router | [`HttpApi`] |
//! | Tune the engine, or mount only the dashboard | [`embed`] |
//! | Call an API operation that the client has no method for | [`contract`] |
//! | Use a separate server instead of an embedded node | [`RemoteClient`], [`RemoteWorker`] |
//! | Test a workflow without waiting for its sleeps | [`testing`] |
//!
//! The repository has a complete axum service in `examples/service`, and a chat on live actors in `examples/rooms`.
//!
//! # Cargo features
//!
//! The default features build the whole `leasehold` command. Turn them off and list what you need, to compile less.
//!
//! | Feature | Default | Adds |
//! |---|---|---|
//! | `anyhow` | no | `anyhow::Result` in handlers, steps and actor methods. The examples use it |
//! | `eyre` | no | The same for `eyre::Result` |
//! | `sqlite`, `postgres` | yes | That store, and [`Steps::transact`] for that database with sqlx 0.9 |
//! | `redis` | yes | The Valkey or Redis store |
//! | `memory` | yes | An in-memory store, and [`testing`] |
//! | `http` | yes | [`HttpApi`], for axum 0.8 |
//! | `dashboard` | yes | `http`, and the web dashboard |
//! | `remote` | yes | [`RemoteClient`] and [`RemoteWorker`] |
//! | `codecs`, `s3` | no | [Codecs](codec) that encrypt values, and store large ones in a folder or in S3 |
//! | `cli` | yes | The dependencies of the `leasehold` command |
//!
//! # Threads and logging
//!
//! Handlers and live actors run on your tokio runtime, and the engine on [its own threads](NodeBuilder::open). A node
//! logs through `tracing`. It installs no subscriber, panic hook or signal handler, and registers no global name, so
//! you can run several nodes in one process.

#![doc(test(attr(allow(unused))))]

pub mod cluster;
pub mod embed;
#[cfg(feature = "http")]
mod health;
#[cfg(feature = "http")]
mod http_api;
#[cfg(all(doctest, feature = "cli", feature = "memory", feature = "postgres"))]
mod manual;
#[cfg(feature = "http")]
mod metrics;
mod runtime;
#[cfg(feature = "cli")]
#[doc(hidden)]
pub mod store_move;
#[cfg(feature = "memory")]
pub mod testing;

// The front page lists only what most applications need. Document anything else in one of the modules.
#[doc(inline)]
pub use embed::{Node, NodeBuilder};
#[cfg(feature = "http")]
pub use http_api::HttpApi;
#[doc(inline)]
pub use leasehold_contract as contract;
#[cfg(feature = "postgres")]
pub use leasehold_postgres::PostgresOptions;
#[cfg(feature = "redis")]
pub use leasehold_redis::RedisOptions;
#[cfg(feature = "anyhow")]
pub use leasehold_sdk::ErrorContext;
pub use leasehold_sdk::live::{Later, Live, LiveActor, LiveContext, LiveError, LiveHandle, StopReason, Stored, Topic};
pub use leasehold_sdk::{ActorHandle, Address, AskError, DurableActor, HookError, Me, Method, Remind};
pub use leasehold_sdk::{Budget, Quota, StopWork};
pub use leasehold_sdk::{Cancel, Data, Frames, HandlerError, Spend, TaskInfo, Worker, WorkerBuilder};
pub use leasehold_sdk::{Child, Issued, OnBug, Step, StepDefaults, StepFailed, Steps, TimeoutBehavior, Wait};
pub use leasehold_sdk::{Client, EngineError, Failure, Flow, Schedule, Submission, TaskDef, TaskError, TaskHandle};
#[cfg(feature = "remote")]
pub use leasehold_sdk::{RemoteClient, RemoteError, RemoteWorker};
pub use leasehold_sdk::{client, codec, durable, ids, steps, worker};
#[cfg(feature = "sqlite")]
pub use leasehold_sqlite::SqliteOptions;
