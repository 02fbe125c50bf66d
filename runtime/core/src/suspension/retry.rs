//! Decides whether a retry keeps a wait and its signals, or starts the wait again.

use crate::backoff::UNDECODABLE_PAYLOAD;
use uuid::{Uuid, Version};

/// Returns true if the wait with this pointer still applies after a failure of this category.
///
/// A workflow's wait is a step, so a retry keeps it. Any other task waits again, unless it could not decode its input.
#[doc(hidden)]
pub fn survives_retry(pointer: Option<&str>, failure_category: Option<&str>) -> bool {
    failure_category == Some(UNDECODABLE_PAYLOAD) || pointer.is_some_and(is_step_key)
}

/// A workflow has no journal before its first step, and released SDKs do not mark their waits. Only the key shows it.
fn is_step_key(pointer: &str) -> bool {
    Uuid::try_parse(pointer).is_ok_and(|key| key.get_version() == Some(Version::Sha1))
}
