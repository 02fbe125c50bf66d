//! Runs the application's code inside a node: its fleets and its keyed actors.
//!
//! A keyed actor or a single fleet runs on the owner of a partition, for the length of one tenure.

pub mod fleet;
pub mod fleet_control;
mod gate;
pub mod keyed;
pub(crate) mod shutdown;
pub(crate) mod tenure;
