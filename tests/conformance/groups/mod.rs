//! Groups of executions.

pub mod cancel_group;
