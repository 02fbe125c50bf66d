//! Creates executions: submits, inbox entries, duplicates of a key, and the seeds of idempotency keys.

pub(super) mod admit;
pub(super) mod create_execution;
pub(super) mod duplicates;
pub(super) mod earlier_holders;
mod named_limits;
pub(super) mod occurrences;
pub(super) mod seeds;
