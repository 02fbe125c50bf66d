//! Runs the engine as a tree of actors that a node supervises.
//!
//! This crate is an internal part of `leasehold`. Its docs show only what the stable crates need.
//!
//! # Model
//!
//! ```text
//! NodeActor                      registers, heartbeats, takes partitions
//!  ├── PartitionActor × n        the only writers of their records
//!  │    ├── reconcilers          delivery, upkeep of limits, stored timers
//!  │    ├╌╌ scanners             recovery, scans of queues and timers
//!  │    └╌╌ workers              attempts under leases, live actors under the ownership term
//!  ├── duties                    cluster, census, retention and others; they survive a new incarnation
//!  ├── DispatcherActor           matches ready work with workers' credits
//!  ├── InboxActor                turns the rows of outside writers into executions
//!  ├╌╌ tasks                     committers, heartbeat, joint reads, feeds
//!  └╌╌ fleets                    run the application's handlers
//!
//! ── a linked ractor actor       ╌╌ owned or watched, without a link
//!
//! EngineHandle → Router → PartitionActor → Slot → committer → Backend
//! ```
//!
//! A new incarnation means that the node registers again, under a new node id and with a new lease. A worker's
//! *credits* are the number of tasks that it has asked for. The *ownership term* is the period in which a node is
//! certain to be a partition's only owner. A `Slot` buffers a partition's staged changes until a committer takes them.
//!
//! # Authority
//!
//! Each partition has one writer, its actor. The store enforces this by checking the ownership epoch of every commit.
//!
//! # Failures
//!
//! A partition actor that panics restarts under a new epoch and loads as it does at start-up. If the
//! committer, the dispatcher or the inbox stops, the node begins a new incarnation. A reconciler, a duty or a live
//! actor that panics starts again alone. `supervision/` has the policy.
//!
//! A fleet survives a new incarnation and registers with the new dispatcher. It stops with its node. Stopping a fleet
//! stops nothing else.
//!
//! In a [`cluster`] the router carries a command to the node that owns its partition. The application's
//! [live](apps::live) actors run on the owner of their key.

pub mod apps;
pub mod cluster;
pub mod engine;
pub mod env;
#[doc(hidden)]
pub mod node;
mod reads;
mod repairs;
mod services;
mod shared;
mod supervision;
#[cfg(test)]
mod tests;
#[doc(hidden)]
pub mod write;

pub use apps::shutdown::ShutdownReport;
pub use engine::EngineHandle;
#[cfg(any(test, feature = "chaos"))]
pub use env::Auditor;
pub use env::{EngineOptions, Env, WaitpointKey};
pub use node::NodeStatus;
pub use services::actors::check::mailbox_flaw;
#[doc(hidden)]
pub use services::actors::live_record::LiveRecord;
