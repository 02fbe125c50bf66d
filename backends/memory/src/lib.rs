//! The store for simulations and tests. It keeps everything in ordered maps, and injects faults on demand.
//!
//! This crate is an internal part of `leasehold`. Applications should use only the items that the stable crates need.
//!
//! [`MemoryStore`] is the data, and [`MemoryBackend`] is one node's connection to it. The data outlives the nodes, as a
//! disk outlives a process. To restart a node, give it a new backend on the same store.
//!
//! # How it resembles the real stores
//!
//! * Each partition's changes are checked against its [head](leasehold_backend::Expected), and then written atomically.
//! * Index entries are updated from the difference between a change's old and new record, and scans read only the
//!   indexes. So a change with a wrong old record corrupts the indexes as it would on Redis, and the checker finds it.
//!
//! Nothing depends on threads, real time or the order of a hash map, so a seed reproduces a run.
//!
//! # Faults
//!
//! A [`FaultPlan`] decides for each call what goes wrong, from a script or from seeded randomness. A *late* commit
//! stays in flight even if its sender is gone, like a packet in a network. When it arrives, it is applied if its heads
//! still match.
//!
//! # Capacity
//!
//! Calls take no time, and any number run at once, until [`MemoryBackend::wire`] gives them connections and [`Costs`].

mod audit;
mod backend;
mod call;
mod connection;
mod data;
mod entries;
mod fault;
pub mod inbox;
mod joint;
mod lists;
mod loads;
mod membership;
mod nodes;
mod partition;
mod plan;
mod size;

pub use backend::MemoryBackend;
pub use connection::{Costs, READERS, Traffic, Wire};
pub use data::{LateCommits, MemoryStore};
pub use fault::{CallFault, CommitFault, Crash, CrashPoint, Damage, HeartbeatFault, LateAfter, PartFault, Rates};
pub use plan::FaultPlan;
