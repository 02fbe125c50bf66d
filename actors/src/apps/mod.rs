//! Runs the application's code inside a node: its fleets and its live actors.
//!
//! A live actor or a single fleet runs on the owner of a partition, for the length of one ownership term.

mod flag;
pub mod fleet;
pub mod fleet_control;
pub mod keyed;
pub mod live;
pub(crate) mod ownership_term;
pub(crate) mod shutdown;
