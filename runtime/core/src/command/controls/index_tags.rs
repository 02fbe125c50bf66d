//! Keeps the tag index in step with the executions, builds it after an upgrade, and repairs single entries.
//!
//! The index has one entry for each indexed tag of an execution, so that a search by tag needs no scan.
//!
//! The extension `TagsIndexed` marks an execution whose entries are stored. Building the index only sets that mark on
//! older executions, and `follow` then writes their entries.

use crate::command::flow::{FlowView, Halt, On};
use crate::command::{PartitionRule, Subject};
use crate::decision::Change;
use crate::error::EngineError;
use crate::ids::ExecutionId;
use crate::partition::Partition;
use crate::record::tag_index::{TagEntry, TagProgress, TagsIndexed};
use crate::record::{Execution, Kinded, Named, Record, RecordKey};
use crate::view::View;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// Stages the entries that follow from a decision. It must run after every rule that changes executions.
pub(crate) fn follow(view: &mut View<'_>) -> Result<(), EngineError> {
    let changes: Vec<_> = view.staged().filter(|change| may_change_entries(change)).cloned().collect();
    for change in &changes {
        let [old, new] = versions(change);
        let before = old.map_or_default(TagEntry::stored);
        let after = new.map_or_default(TagEntry::required);
        if let Some(new) = new.filter(|_| !after.is_empty()) {
            mark(view, new)?;
        }

        for entry in before.iter().filter(|entry| !after.contains(entry)) {
            view.set_derived(Some(record(entry)), None);
        }
        for entry in after.iter().filter(|entry| !before.contains(entry)) {
            view.set_derived(None, Some(record(entry)));
        }
    }
    Ok(())
}

/// Returns the execution before and after a change. Both are `None` for another kind of record.
fn versions(change: &Change) -> [Option<&Execution>; 2] {
    [&change.old, &change.new].map(|version| version.as_ref()?.as_execution().map(Arc::as_ref))
}

/// Rules out most changes cheaply, so that their entries need not be computed.
fn may_change_entries(change: &Change) -> bool {
    let is_marked = Execution::has_extension::<TagsIndexed>;
    match versions(change) {
        [Some(old), Some(new)] => match (is_marked(old), is_marked(new)) {
            (true, true) => !TagEntry::are_unchanged(old, new),
            // An unmarked execution has no indexed tag, or is so old that the index build has yet to reach it. Either
            // way, it needs entries now only if its tags have changed.
            (false, false) => !Arc::ptr_eq(&old.tags, &new.tags),
            _ => true,
        },
        [old, new] => old.or(new).is_some_and(|execution| !execution.tags.is_empty()),
    }
}

/// Marks an execution as indexed, unless it already is.
fn mark(view: &mut View<'_>, execution: &Execution) -> Result<(), EngineError> {
    if !execution.has_extension::<TagsIndexed>() {
        let mut marked = execution.clone();
        marked.set_extension(&TagsIndexed)?;
        view.put_execution(Arc::new(marked));
    }
    Ok(())
}

fn record(entry: &TagEntry) -> Record {
    Arc::new(entry.clone()).into_record()
}

/// Indexes executions from before format 7, and saves the build's progress in the same commit. It may be repeated.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct IndexTags {
    /// The partition.
    pub partition: Partition,
    /// The executions. Those that are gone or already indexed are skipped.
    pub ids: Vec<ExecutionId>,
    /// The build's stored progress at the time when the sender read these ids.
    pub from: Option<TagProgress>,
    /// The progress after these ids. It is saved only if the stored progress still equals `from`, because a failover
    /// may have lost the earlier work.
    pub to: Option<TagProgress>,
}

impl PartitionRule for IndexTags {
    fn subject(&self) -> Subject {
        Subject::Partition(self.partition)
    }

    fn keys(&self) -> Vec<RecordKey> {
        self.ids.iter().map(|id| RecordKey::Execution(id.uuid())).chain([TagProgress::only_key()]).collect()
    }

    fn decide(&self, view: &mut FlowView<'_>, _: &On<'_>) -> Result<(), Halt> {
        let view = &mut view.view;
        for id in &self.ids {
            if let Some(execution) = view.find_execution(*id) {
                mark(view, &execution)?;
            }
        }

        let stored = view.named::<TagProgress>(&TagProgress::only_key());
        if let Some(progress) = self.to.filter(|_| stored.as_deref() == self.from.as_ref()) {
            view.put_named(progress);
        }
        Ok(())
    }
}

/// Makes one entry agree with its execution. The outcome is true if the two differed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RepairTagEntry {
    /// The entry that seems to be missing or left over.
    pub entry: TagEntry,
    /// Only compare.
    pub dry_run: bool,
}

impl PartitionRule for RepairTagEntry {
    fn subject(&self) -> Subject {
        Subject::Partition(self.entry.place.1.home())
    }

    fn decide(&self, view: &mut FlowView<'_>, _: &On<'_>) -> Result<bool, Halt> {
        let view = &mut view.view;
        let key = self.entry.key();
        // `place.1` is the id of the entry's execution.
        let entries = view.find_execution(self.entry.place.1).as_deref().map_or_default(TagEntry::stored);
        let expected = entries.iter().find(|entry| entry.key() == key).map(record);

        let differs = view.get(&key) != expected;
        if differs && !self.dry_run {
            view.set(key, expected);
        }
        Ok(differs)
    }
}
