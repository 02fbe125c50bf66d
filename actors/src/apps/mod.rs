//! Runs the application's code inside a node: its fleets and its live actors.
//!
//! A live actor runs on the node that owns its key's partition. It runs only while that node is certain that no other
//! node has taken the partition (`ownership_term.rs`). A fleet runs on every node that starts it, but [`fleet_control`]
//! can restrict its claims to one of those nodes.

mod flag;
pub mod fleet;
pub mod fleet_control;
pub mod live;
pub(crate) mod ownership_term;
pub(crate) mod shutdown;
