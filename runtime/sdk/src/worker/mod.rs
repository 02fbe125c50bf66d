//! Workers and their handlers: extractors, middleware, tracing and the control of running fleets.
//!
//! A [`WorkerBuilder`] collects its handlers in `handler::Handlers`. At the start, `fleets` plans one or two fleets from
//! them. A fleet claims tasks and renews their leases, and calls `Handlers::run` for each task. That builds the
//! handler's arguments (`extract`), runs it inside the `middleware`, and converts its return value (`outcome`).

#![cfg_attr(not(any(feature = "engine", feature = "remote")), allow(dead_code, reason = "no worker calls handlers"))]

#[cfg(feature = "engine")]
mod actor_handler;
#[cfg(any(feature = "engine", feature = "remote"))]
mod builder;
pub mod category;
mod coded;
#[cfg(feature = "engine")]
mod context;
#[cfg(any(feature = "engine", feature = "remote"))]
pub(crate) mod declarations;
mod defaults;
mod error_chain;
mod extract;
mod fleets;
mod frames;
mod handler;
mod middleware;
mod options;
mod outcome;
#[cfg(any(feature = "engine", feature = "remote"))]
mod plan;
mod running;
mod spend;
#[cfg(any(feature = "engine", feature = "remote"))]
mod start;
mod task_handler;
mod trace;
mod upstreams;

#[cfg(feature = "engine")]
pub use actor_handler::{ActorHandler, ActorTask};
#[cfg(any(feature = "engine", feature = "remote"))]
pub use builder::WorkerBuilder;
pub(crate) use coded::Coded;
#[cfg(feature = "codecs")]
pub(crate) use coded::TRANSFERRING;
#[cfg(feature = "engine")]
pub use context::Context;
#[cfg(feature = "anyhow")]
pub use error_chain::ErrorContext;
#[cfg(feature = "engine")]
pub(crate) use extract::DataMap;
pub use extract::{Call, Cancel, Data, FromCall, Payload, PayloadBytes, Rejection, TaskInfo};
pub use frames::Frames;
pub use handler::{IntoHandler, KindHandler};
#[cfg(feature = "engine")]
pub use leasehold_actors::apps::fleet_control::{FleetReport, FleetState, FleetView, SilentNode};
pub use leasehold_core::{backoff::FailureClass, trace::TraceContext};
pub use leasehold_fleet::{DrainReport, FleetHealth, FleetOptions, FleetStatus, HandlerOutcome, SLOTS_MAX};
pub use leasehold_fleet::{TraceBridge, set_trace_bridge};
pub(crate) use middleware::Middleware;
pub use middleware::Next;
pub use options::TaskOptions;
pub(crate) use outcome::with_raised;
pub use outcome::{HandlerError, IntoOutcome, Json};
pub use running::Worker;
pub use spend::{Reserved, Spend, SpendError};
pub use task_handler::TaskHandler;
pub use trace::Trace;
pub use upstreams::Upstreams;
#[cfg(feature = "remote")]
pub(crate) use {builder::Source, extract::Origin, handler::Handlers, plan::Plan};
