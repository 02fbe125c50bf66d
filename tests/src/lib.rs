//! Code shared by the tests of Leasehold.

pub mod checker;
pub mod differential;
pub mod harness;
pub mod sim;
