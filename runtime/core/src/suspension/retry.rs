//! Decides whether a retry keeps a wait and its signals, or starts the wait again. If it keeps them, people need not
//! approve the same thing twice.

use crate::backoff::UNDECODABLE_PAYLOAD;

/// Returns true if the retry after a failure of this category keeps the wait and its signals.
///
/// - In a workflow, the wait is a step, and a retry keeps finished steps. `is_valid_step` is true for such a wait, if
///   the workflow has discarded no step since.
/// - Any other task waits again, unless it failed because it could not decode its input.
pub fn survives_retry(is_valid_step: bool, failure_category: Option<&str>) -> bool {
    is_valid_step || failure_category == Some(UNDECODABLE_PAYLOAD)
}
