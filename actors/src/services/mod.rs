//! Implements the operations, with one module for each topic.
//!
//! A service holds its operations and its duty. It reads the store directly and writes through the router, like any
//! caller. The state that it shares with the partitions lies in `shared`.

pub(crate) mod access;
pub(crate) mod actors;
pub(crate) mod bulk;
pub(crate) mod erase;
pub(crate) mod events;
pub(crate) mod executions;
mod flows;
mod grants;
pub(crate) mod groups;
pub(crate) mod inbox;
pub(crate) mod lanes;
pub(crate) mod leases;
pub(crate) mod limits;
mod maintenance;
mod repairs;
pub(crate) mod retention;
pub(crate) mod schedules;
pub(crate) mod search;
pub(crate) mod stats;
pub(crate) mod steps;
pub(crate) mod streams;
pub(crate) mod suspension;
pub(crate) mod tag_index;
pub(crate) mod upkeep;
pub(crate) mod workers;
