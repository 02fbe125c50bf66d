//! Implements the engine's operations, with one module for each topic.
//!
//! A service contains the operations of its topic, and their duty if they need one. It reads the store directly and
//! writes through the router, like any other caller. State that a service shares with the partitions is in `shared`.
//!
//! Some conventions hold throughout:
//!
//! * `id.home()` is the partition that stores a record.
//! * A place is a position in a sorted list or log, and a cursor is a place in text form.
//! * `OP` and `op` name the public operation, for error messages.
//! * A function named `here` or `*_here` uses only this node's partitions and memory. Peers call it too.
//! * `page.get(LIMIT - 1)` is the last item of a full page, so it is `None` at the end of a scan.
//! * `env.search.read(..)` limits how many expensive reads run at once, so that partitions still get connections.
//! * The flag beside each command for `submit_bulk` is true if the command's ids were generated for this call.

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
pub(crate) mod live_actors;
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
