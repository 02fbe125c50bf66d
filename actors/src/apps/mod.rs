//! Runs the application's code inside a node: its fleets and its live actors.
//!
//! A live actor runs on the node that owns its key's partition, for the length of one *ownership term*: the period in
//! which no other node can have owned that partition. A *single* fleet is started on every node, but claims only on the
//! owner of its name's partition. The others are on *standby*.

mod flag;
pub mod fleet;
pub mod fleet_control;
pub mod live;
pub(crate) mod ownership_term;
pub(crate) mod shutdown;
