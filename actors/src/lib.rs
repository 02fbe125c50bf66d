//! Runs the engine as a tree of actors that a node supervises.
//!
//! # Model
//!
//! ```text
//! NodeActor                      registers, heartbeats, takes partitions
//!  ├── committer task            merges what partitions have staged
//!  ├── DispatcherActor           matches ready work with workers' credits
//!  ├── InboxActor                takes in what outside writers left
//!  └── PartitionActor × n        the only writers of their records
//!
//! EngineHandle → Router → PartitionActor → Slot → committer → Backend
//! ```
//!
//! A *life* is the period in which a node has one identity and one lease.
//!
//! # Authority
//!
//! Each partition has one writer, its actor. The store enforces this by checking the ownership epoch of every commit.
//!
//! # Failures
//!
//! A partition actor that panics restarts under a new epoch and loads as it does at start-up. If the
//! committer, the dispatcher or the inbox stops, the node begins a new life.
//!
//! A fleet survives that and registers with the new dispatcher. It stops with its node. Stopping a fleet
//! stops nothing else.
//!
//! In a [`cluster`] the router carries a command to the node that owns its partition. The application's
//! [`keyed`] actors run on the owner of their key.

mod admission;
mod cache;
pub mod cluster;
pub mod committer;
mod delivery;
pub mod dispatcher;
pub mod engine;
pub mod env;
pub mod events;
pub mod fleet;
pub mod fleet_control;
pub mod identity;
pub mod inbox;
mod journal;
pub mod keyed;
mod last_suspension;
pub mod lease;
mod log;
mod looking;
mod messages;
mod meters;
pub mod node;
pub mod partition;
pub mod permits;
mod questions;
mod reading;
mod retention;
pub mod router;
pub mod routes;
#[cfg(any(test, feature = "chaos"))]
pub mod sighting;
pub mod slot;
mod staffing;
mod store_error;
mod tails;
mod tenure;
pub mod time;
mod trouble;
mod watched;

pub use engine::EngineHandle;
#[cfg(any(test, feature = "chaos"))]
pub use env::Auditor;
pub use env::{EngineOptions, Env, WaitpointKey};
