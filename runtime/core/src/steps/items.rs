//! Selects the journal entries that are sent with a claimed task or with the response to a write, which saves the
//! worker a separate read.
//!
//! It uses only entries that are already in memory, so that no claim waits for a load. The worker fetches the rest with
//! `list_steps`.

use super::{Journal, StepEntry, StoredStep, TaskSteps};
use crate::error::EngineError;
use crate::ids::ExecutionId;
use crate::record::{Execution, Record, RecordKey};
use crate::view::Source;
use std::ops::RangeInclusive;
use uuid::Uuid;

/// The most bytes of entries that one task or response carries.
const ITEMS_BYTES_MAX: usize = 64 << 10;

/// The most bytes of a journal that a task carries whole.
const WHOLE_BYTES_MAX: u64 = 16 << 10;

/// Returns the entries in `seqs`, up to the first that is not in memory or does not fit.
///
/// Unless `with_own_values` is set, the entries that the worker wrote itself come without their values.
pub(crate) fn items(
    id: ExecutionId,
    seqs: RangeInclusive<u64>,
    with_own_values: bool,
    find: &dyn Fn(&RecordKey) -> Option<Record>,
) -> Vec<StepEntry> {
    let mut items = Vec::new();
    let mut bytes = 0;
    for stored in seqs.map_while(|seq| find(&StoredStep::key_of(id, seq))?.named::<StoredStep>()) {
        let mut entry = stored.entry.clone();
        // News is what arrives from elsewhere: a child's end, a message or a wake-up.
        if !with_own_values && !entry.kind.is_news() {
            entry.value = None;
            entry.value_base64 = None;
        }
        // A value that continues in further parts already exceeds the limit here, so no partial value is sent.
        bytes += entry.size();
        if bytes > ITEMS_BYTES_MAX {
            break;
        }
        items.push(entry);
    }
    items
}

/// Returns the part of a claimed task that describes its journal.
pub fn task_steps(execution: &Execution, source: &dyn Source) -> Result<TaskSteps, EngineError> {
    let journal = execution.journal()?.unwrap_or_else(Journal::empty);
    // Gives `None` instead of an empty list if the journal has entries but none of them can be sent.
    let entries_from = |first: u64| {
        let items = items(execution.id, first..=journal.length, true, &|key| source.find(key).flatten());
        (!items.is_empty() || journal.entries() == 0).then_some(items)
    };

    // Send a small journal whole, and otherwise the entries since the last park. `floor` is the first entry that
    // still counts.
    let is_whole = |items: &Vec<StepEntry>| items.len() as u64 == journal.entries();
    let whole = if journal.bytes <= WHOLE_BYTES_MAX { entries_from(journal.floor).filter(is_whole) } else { None };
    let items = whole.or_else(|| entries_from(journal.parked_at.max(journal.floor)));

    let seed = execution.seed()?;
    Ok(TaskSteps {
        seed: seed.map(|seed| Uuid::from_bytes(seed.hash)),
        seed_lacks_payload: seed.is_some_and(|seed| seed.lacks_payload),
        ..TaskSteps::new(journal.floor, journal.length, items)
    })
}
