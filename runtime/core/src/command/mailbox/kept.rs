//! Finds the results that outlast a deadlock. Only they tie a message to the state that it has seen.

use crate::error::EngineError;
use crate::record::Execution;
use crate::steps::{EntryKind, StoredStep};
use crate::view::{Need, View};
use std::sync::Arc;

/// The most new entries that are searched for the results of bodies. A longer journal is taken to have one.
const ENTRIES_MAX: u64 = 1024;

/// Returns true if a body has stored a result after this entry, and no undo has reversed it.
pub(super) fn keeps_result(view: &mut View<'_>, front: &Execution, after: u64) -> Result<bool, EngineError> {
    let length = front.journal()?.map_or(0, |journal| journal.length);
    if length.saturating_sub(after) > ENTRIES_MAX || !front.kept_steps()?.is_empty() {
        return Ok(true);
    }
    let keys = || (after + 1..=length).map(|seq| StoredStep::key_of(front.id, seq));
    view.expect(keys().map(Need::Record));
    // The result of a choice or a wait has no duration.
    let is_kept = |stored: Arc<StoredStep>| {
        stored.kind() == EntryKind::Result && stored.entry.took_ms.is_some() && stored.entry.undo.is_none()
    };
    Ok(keys().filter_map(|key| view.named::<StoredStep>(&key)).any(is_kept))
}
