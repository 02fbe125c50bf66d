//! Builds the journal entries that several modules write, and names those that the SDK stores for itself.
//!
//! A `forget` entry cancels the stored outcomes of the steps that it names, so that they run again. A `gave_up` entry
//! records that the handler dropped a step.

use crate::worker::category;
use leasehold_core::command::{KIND_BYTES_MAX, REASON_BYTES_MAX, fitted};
use leasehold_core::steps::{EntryKind, FORGET_NAMES_MAX, NewEntry};
use std::collections::BTreeSet;

/// The name of the `result` entry that stores the generated defaults of an input or an actor's state, such as an id.
pub(super) const DEFAULTS: &str = "leasehold.defaults";

/// The prefix of the name under which a wait's outcome is stored before the handler has reached that wait.
pub(super) const SAVED_WAIT: &str = "leasehold.wait/";

/// The name prefix of the entry which records that a [fallback](super::fallbacks), the step after a failure, has
/// started. It is under `leasehold.wait/`, because all SDKs ignore results with that prefix.
pub(super) const FALLBACK: &str = "leasehold.wait/fallback/";

/// Returns true if an entry with this name is a fallback's marker, which records that the fallback has started.
pub(crate) fn is_fallback_marker(name: &str) -> bool {
    name.starts_with(FALLBACK)
}

/// Returns true for an `error` entry after which the step is not retried. Other errors have a backoff in `sleep_ms`.
pub(super) fn is_final_error(entry: &NewEntry) -> bool {
    entry.kind == EntryKind::Error && entry.sleep_ms.is_none()
}

/// Returns an `error`, with its texts shortened to the engine's limits.
pub(super) fn error_entry(name: Option<&str>, reason: &str, category: &str) -> NewEntry {
    let mut entry = NewEntry::new(EntryKind::Error);
    entry.name = name.map(str::to_owned);
    entry.reason = Some(fitted(reason, REASON_BYTES_MAX));
    entry.category = Some(fitted(category, KIND_BYTES_MAX));
    entry
}

/// Returns the final error of a step whose entry cannot be stored.
pub(super) fn refusal_entry(name: &str, reason: &str) -> NewEntry {
    tracing::warn!(step = name, reason, "a step failed because it could not be stored");
    error_entry(Some(name), reason, category::STEP_REFUSED)
}

/// Returns the entries that make these steps run again.
pub(super) fn forget_entries(names: BTreeSet<String>) -> Vec<NewEntry> {
    let names: Vec<_> = names.into_iter().collect();
    names.chunks(FORGET_NAMES_MAX).map(|names| forget_entry(names.to_vec())).collect()
}

/// Returns the entry that lifts (cancels) the `gave_up` at `seq`, so that its step can return again.
pub(super) fn lift_entry(seq: u64) -> NewEntry {
    let mut entry = NewEntry::new(EntryKind::Forget);
    entry.of = Some(seq);
    entry
}

/// Returns one entry that makes these steps run again. It may name at most `FORGET_NAMES_MAX` steps.
pub(super) fn forget_entry(names: Vec<String>) -> NewEntry {
    let mut entry = NewEntry::new(EntryKind::Forget);
    entry.names = Some(names);
    entry
}
