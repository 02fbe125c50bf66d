//! The Rust SDK of Leasehold: typed tasks, durable workflows and actors.
//!
//! Use this crate directly if your program talks to a Leasehold server. To run the engine inside your program, use the
//! crate `leasehold`, which re-exports everything here.
//!
//! ```no_run
//! # #[cfg(all(feature = "anyhow", feature = "remote"))]
//! # mod example {
//! use leasehold_sdk::{RemoteClient, RemoteWorker, TaskDef};
//! use std::time::Duration;
//! use tokio_util::sync::CancellationToken;
//!
//! const SERVER: &str = "http://127.0.0.1:7420";
//! const PARSE: TaskDef<String, u64> = TaskDef::new("parse").retries(3);
//!
//! async fn parse(text: String) -> anyhow::Result<u64> {
//!     Ok(text.parse()?)
//! }
//!
//! // In the worker's process:
//! async fn work(stop: CancellationToken) -> anyhow::Result<()> {
//!     Ok(RemoteWorker::new(SERVER, None)?.task(PARSE, parse).run(stop).await?)
//! }
//!
//! // In your application:
//! async fn submit() -> anyhow::Result<u64> {
//!     let task = RemoteClient::new(SERVER, None)?.submit_task(PARSE, &"42".into()).await?;
//!     Ok(task.result(Duration::from_secs(30)).await?)
//! }
//! # }
//! ```
//!
//! Start with [`TaskDef`]. A handler that takes [`Steps`] is a workflow, which keeps its progress through a crash.
//! A [`DurableActor`] has a stored state and a mailbox. [`HandlerError`] decides which failures are retried.
//!
//! # Cargo features
//!
//! | Feature | Adds |
//! |---|---|
//! | `engine` (default) | Clients, workers and live actors of an embedded engine. Turn it off if you use a server |
//! | `remote` | Clients and workers of a server, also named `RemoteClient` and `RemoteWorker` |
//! | `anyhow` | `anyhow::Result` in handlers, steps and actor methods. The examples use it |
//! | `eyre` | The same for `eyre::Result` |
//! | `transact-postgres`, `transact-sqlite` | `Steps::transact`, which commits a step in your own sqlx transaction |
//! | `codecs`, `s3` | [Codecs](codec) that encrypt values, and store large ones in a folder or in S3 |

#[cfg(any(feature = "engine", feature = "remote"))]
pub mod client;
pub mod codec;
mod decoding;
pub mod durable;
mod hook;
mod json;
#[cfg(feature = "engine")]
pub mod live;
mod once;
mod queueing;
#[cfg(feature = "remote")]
pub mod remote;
mod results;
pub mod steps;
mod task_def;
mod task_defaults;
pub mod waits;
pub mod worker;

#[cfg(any(feature = "engine", feature = "remote"))]
pub use client::{
    Client, Flow, Message, Outcome, Schedule, ScheduleHandle, Signal, Submission, Submitted, SubmittedFlow,
};
#[cfg(feature = "anyhow")]
pub use worker::ErrorContext;
#[cfg(any(feature = "engine", feature = "remote"))]
pub use worker::WorkerBuilder;
#[cfg(feature = "engine")]
pub use worker::{ActorHandler, ActorTask, Context};
pub use worker::{
    Call, Cancel, Data, Frames, FromCall, HandlerError, IntoHandler, IntoOutcome, Json, Payload, PayloadBytes,
    Rejection, Reserved, Spend, SpendError, TaskHandler, TaskInfo, TaskOptions, Trace, Upstreams, category,
};
pub use worker::{Next, Worker};

#[cfg(any(feature = "engine", feature = "remote"))]
pub use client::{ActorHandle, AskError, Asked, Budget, CancelAll, Quota, TaskError, TaskHandle};
pub use durable::{Address, DurableActor, Me, Method, Remind};
pub use hook::Hook;
pub use leasehold_contract::FindExecution;
pub use leasehold_core::hook::Failure;
pub use leasehold_core::mailbox::OnFailure;
pub use task_def::TaskDef;

#[cfg(any(feature = "transact-postgres", feature = "transact-sqlite"))]
pub use steps::transact;
pub use steps::{Branch, Child, OnBug, OnError, Spawned, SpawnedTask, Step, StepDefaults, StepFailed, Steps, Won};
pub use waits::{Answer, How, Issued, Resumed, Wait};
#[cfg(feature = "remote")]
pub use {client::RemoteClient, remote::RemoteError, remote::RemoteWorker};

#[cfg(feature = "engine")]
pub use leasehold_actors::apps::fleet_control::{FleetReport, FleetState, FleetView, SilentNode};
#[cfg(feature = "engine")]
pub use leasehold_actors::apps::live::{ActorOptions, HookError};
pub use leasehold_contract as contract;
pub use leasehold_contract::{CatchUp, Overlap, ScheduleOutcome, ScheduledExecution, ScheduledFlow, ScheduledMember};
pub use leasehold_contract::{
    CursorRolledBack, CursorTooOld, EventCursor, EventFamily, EventStream, EventView, Notice, Subscribe,
};
pub use leasehold_contract::{EngineError, StopWork, Task};
pub use leasehold_contract::{FollowItem, Frame, Transcript};
pub use leasehold_core::backoff::FailureClass;
pub use leasehold_core::flow::OnSatisfied;
pub use leasehold_core::record::TimeoutBehavior;
pub use leasehold_core::trace::TraceContext;
pub use leasehold_core::{ids, policy, state, time};
pub use leasehold_fleet::{DrainReport, FleetHealth, FleetOptions, FleetStatus, HandlerOutcome, SLOTS_MAX};
pub use leasehold_fleet::{TraceBridge, set_trace_bridge};

/// The lane of submissions and workers that name none.
pub const DEFAULT_LANE: &str = "default";
