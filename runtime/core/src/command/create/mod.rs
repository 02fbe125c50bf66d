//! The rules that create executions, from a submit or from an inbox entry.
//!
//! They also handle a submit whose idempotency key is already in use (`duplicates.rs`), and compute the hash from which
//! the idempotency keys of an execution's steps derive (`seeds.rs`).

pub(super) mod admit;
pub(super) mod create_execution;
pub(super) mod duplicates;
pub(super) mod earlier_holders;
mod named_limits;
pub(super) mod occurrences;
pub(super) mod seeds;
