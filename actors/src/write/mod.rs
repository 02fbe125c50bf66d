//! The write path: carries each command from its caller to the store, and its response back.
//!
//! ```text
//! router ─▶ permits ─▶ routes ─▶ partition ─▶ slot ─▶ committer ─▶ Backend
//!                                  ▲     │
//!                        dispatcher┘     └▶ delivery of claimed tasks
//! ```
//!
//! [`permits`] bound the commands in flight. Each partition buffers its staged changes in a [`slot`], and a
//! [`committer`] writes those of many partitions in one call to the store. The store applies a partition's changes only
//! if its owner and its number of commits are [as expected](leasehold_backend::Expected).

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
