//! Finds out whether a deadlocked message has step results that its replay will reuse.
//!
//! Such results were computed from the actor's state, so the message may run again only if that state is unchanged.
//!
//! `give_way.rs` asks this when it replays the mailbox's first message, `front`, behind the messages that it blocked.

use crate::error::EngineError;
use crate::record::Execution;
use crate::steps::{EntryKind, StoredStep};
use crate::view::{Need, View};
use std::sync::Arc;

/// The maximum number of journal entries to search. With more, the message is assumed to have a result.
const ENTRIES_MAX: u64 = 1024;

/// Returns true if a step's code stored a result after entry `after`, and no undo reverses it.
pub(super) fn keeps_result(view: &mut View<'_>, front: &Execution, after: u64) -> Result<bool, EngineError> {
    let length = front.journal()?.map_or(0, |journal| journal.length);
    // `kept_steps` are the steps whose undo did not succeed, so their results remain.
    if length.saturating_sub(after) > ENTRIES_MAX || !front.kept_steps()?.is_empty() {
        return Ok(true);
    }

    let keys = || (after + 1..=length).map(|seq| StoredStep::key_of(front.id, seq));
    view.expect(keys().map(Need::Record));
    // Only a step that ran user code has a duration. The result of a choice or a wait has none.
    let is_kept = |stored: Arc<StoredStep>| {
        stored.kind() == EntryKind::Result && stored.entry.took_ms.is_some() && stored.entry.undo.is_none()
    };
    Ok(keys().filter_map(|key| view.named::<StoredStep>(&key)).any(is_kept))
}
