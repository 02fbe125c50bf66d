//! Workers and clients of an engine in the same process, or of a server.
//!
//! The feature `remote` adds `RemoteClient` and `RemoteWorker`. Without the default feature `engine`, the crate links
//! no engine. `transact-postgres` and `transact-sqlite` add `Steps::transact`.
//!
//! A [`WorkerRuntime`] runs async functions whose arguments are extracted from
//! the task; an application's own actor can be a handler too
//! ([`ActorHandler`]). A handler that takes [`Steps`] keeps its progress. A [`Client`] submits executions, waits for their
//! results and listens to events. A [`DurableActor`] has a stored state and a mailbox.
//!
//! ```no_run
//! # use leasehold_actors::EngineHandle;
//! # use leasehold_sdk::{Client, Json, Payload, WorkerRuntime};
//! # use std::time::Duration;
//! # async fn example(engine: EngineHandle) -> Result<(), leasehold_contract::EngineError> {
//! async fn double(Payload(number): Payload<u64>) -> Json<u64> {
//!     Json(number * 2)
//! }
//!
//! let worker = WorkerRuntime::builder(engine.clone()).on("double", double).start().await?;
//! let client = Client::new(engine);
//! let id = client.submit_json("double", &21).await?.execution_id;
//! let outcome = client.wait(id, Duration::from_secs(5)).await?;
//! assert_eq!(outcome.result.as_deref(), Some(&b"42"[..]));
//! worker.drain(Duration::from_secs(5)).await;
//! # Ok(())
//! # }
//! ```

#[cfg(any(feature = "engine", feature = "remote"))]
pub mod client;
pub mod codec;
pub mod durable;
#[cfg(any(feature = "engine", feature = "remote"))]
mod fair;
mod hook;
mod json;
mod once;
mod queueing;
#[cfg(feature = "remote")]
pub mod remote;
pub mod steps;
pub mod waits;
pub mod worker;

#[cfg(feature = "engine")]
pub use client::{Client, forward_events};
#[cfg(any(feature = "engine", feature = "remote"))]
pub use client::{Flow, Message, Outcome, Schedule, ScheduleHandle, Signal, Submission, Submitted, SubmittedFlow};
#[cfg(feature = "engine")]
pub use worker::{ActorHandler, ActorTask, Context, Worker, WorkerBuilder, WorkerRuntime};
pub use worker::{
    Call, Cancel, Data, FenceOf, Frames, FromCall, HandlerError, IntoHandler, IntoOutcome, Json, Payload, PayloadBytes,
    Rejection, Reserved, Spend, SpendError, TaskInfo, TaskOptions, Trace, Upstreams, category,
};

#[cfg(any(feature = "engine", feature = "remote"))]
pub use client::{ActorHandle, AskError, Asked, CancelAll};
pub use durable::{Address, DurableActor, Me, Method, Remind};
pub use hook::Hook;
pub use leasehold_contract::FindExecution;
pub use leasehold_core::hook::Failure;
pub use leasehold_core::mailbox::OnFailure;

#[cfg(any(feature = "transact-postgres", feature = "transact-sqlite"))]
pub use steps::transact;
pub use steps::{Branch, Child, OnBug, OnError, Spawned, Step, StepDefaults, StepFailed, Steps, Won};
pub use waits::{Answer, Halt, How, Issued, Resumed, Wait, Waits};
#[cfg(feature = "remote")]
pub use {client::RemoteClient, remote::RemoteError, remote::RemoteWorker};

#[cfg(feature = "engine")]
pub use leasehold_actors::events::{Received, Subscription};
#[cfg(feature = "engine")]
pub use leasehold_actors::fleet::HandlerContext;
#[cfg(feature = "engine")]
pub use leasehold_actors::fleet_control::{FleetControl, FleetReport, FleetState, FleetView, SilentNode};
#[cfg(feature = "engine")]
pub use leasehold_actors::keyed::{ActorAddress, ActorContext, ActorMessage, ActorOptions, Actors, KeyedActor};
pub use leasehold_contract as contract;
pub use leasehold_contract::{CatchUp, Overlap, ScheduleOutcome, ScheduledExecution, ScheduledFlow, ScheduledMember};
pub use leasehold_contract::{
    CursorRolledBack, CursorTooOld, EventCursor, EventFamily, EventStream, EventView, Notice, Subscribe,
};
pub use leasehold_contract::{EngineError, Task};
pub use leasehold_contract::{FollowItem, Frame, Transcript};
pub use leasehold_core::backoff::FailureClass;
pub use leasehold_core::flow::OnSatisfied;
pub use leasehold_core::record::TimeoutBehavior;
pub use leasehold_core::trace::TraceContext;
pub use leasehold_core::{ids, policy, state, time};
pub use leasehold_fleet::{DrainReport, FleetHealth, FleetOptions, FleetStatus, HandlerOutcome, SLOTS_MAX};

/// The lane of submissions and workers that name none.
pub const DEFAULT_LANE: &str = "default";
