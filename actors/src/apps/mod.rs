//! Runs the application's code inside a node: its fleets and its keyed actors.
//!
//! A keyed actor or a single fleet runs on the owner of a partition, for the length of one ownership term.

pub mod fleet;
pub mod fleet_control;
pub mod keyed;
pub(crate) mod ownership_term;
pub(crate) mod shutdown;
