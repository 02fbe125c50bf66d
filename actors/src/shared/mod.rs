//! Holds the state in memory that a node's services share with its partitions.
//!
//! It is the lowest layer of the crate: `Env` owns these values, so they name neither it nor any actor.

pub(crate) mod bulk_jobs;
pub(crate) mod commit_history;
pub(crate) mod finishes;
pub(crate) mod known_limits;
pub(crate) mod logs;
pub(crate) mod meters;
pub(crate) mod relays;
pub(crate) mod retention;
pub(crate) mod search;
pub(crate) mod shares;
pub(crate) mod tails;
pub(crate) mod unserved;
pub(crate) mod watched;
pub(crate) mod workers;
