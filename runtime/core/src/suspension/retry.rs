//! Decides whether a retry keeps a wait and its signals, or starts the wait again. If it keeps them, people need not
//! approve the same thing twice.

use crate::backoff::UNDECODABLE_PAYLOAD;

/// Returns true if a wait still applies after a failure of this category. `is_valid_step` is true if the wait is a step
/// of a workflow that has discarded no step since.
///
/// A workflow's wait is a step, so a retry keeps it. Any other task waits again, unless it could not decode its input.
pub fn survives_retry(is_valid_step: bool, failure_category: Option<&str>) -> bool {
    is_valid_step || failure_category == Some(UNDECODABLE_PAYLOAD)
}
