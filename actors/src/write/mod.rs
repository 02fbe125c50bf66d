//! The write path: carries each command from its caller to the store, and its response back.
//!
//! ```text
//! router ─▶ permits ─▶ routes ─▶ partition ─▶ slot ─▶ committer ─▶ Backend
//!                                  ▲     │
//!                        dispatcher┘     └▶ delivery of claimed tasks
//! ```
//!
//! A *permit* bounds the commands in flight. A *slot* here is a partition's buffer of staged changes, and is unrelated
//! to the slots of workers and quotas. A *committer* writes the slots of many partitions in one call to the store. Each
//! partition's share of that batch is a *part*, which applies only if the partition's stored *head* (its epoch, nonce
//! and commit count) is as expected.

mod admission_order;
pub(crate) mod admission_queue;
pub(crate) mod commit_queue;
pub mod committer;
mod deferred;
pub(crate) mod delivery;
pub mod dispatcher;
pub(crate) mod failover;
pub(crate) mod gather;
pub(crate) mod last_suspension;
pub(crate) mod limits;
pub(crate) mod messages;
mod owner_reads;
pub mod partition;
pub mod permits;
mod poll_budget;
pub mod router;
pub mod routes;
pub mod slot;
pub(crate) mod task_steps;
