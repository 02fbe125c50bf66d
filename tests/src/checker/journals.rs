//! Checks journals against their heads, their timers and their children.

use super::contents::{Contents, answer, listed};
use super::{Report, Rule};
use leasehold_backend::Backend;
use leasehold_core::invariant::{check_child, check_journal};
use leasehold_core::partition::Partition;
use leasehold_core::record::{Execution, Named, Record, RecordKey, Timer};
use leasehold_core::steps::{ChildRole, EntryKind, Journal, StepBytes, StepEntry, StoredStep, timer_key};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use uuid::Uuid;

/// The stored entries of each execution, in order.
pub type Journals = BTreeMap<Uuid, Vec<StepEntry>>;

async fn read(backend: &dyn Backend, contents: &Contents, report: &mut Report) -> Journals {
    let mut journals = Journals::new();
    for step in listed::<StoredStep>(backend, contents.partition, report).await {
        let owner = step.key().kept().and_then(|(_, name)| Uuid::from_slice(name.get(1..17)?).ok());
        let Some(execution) = owner.and_then(|id| contents.executions.get(&id)).map(|stored| &stored.execution) else {
            report.add(None, Rule::Journal, format!("{:?} has no execution", step.key()));
            continue;
        };
        let (keys, mut parts) = (step.part_keys(), Vec::new());
        if !keys.is_empty() {
            let loaded = answer(backend.load(Partition::flow(contents.partition), &keys, &[]).await, "load", report);
            parts.extend(loaded.records.iter().flatten().filter_map(Record::named::<StepBytes>));
        }
        match step.shown(&parts) {
            Ok(entry) => journals.entry(execution.id.uuid()).or_default().push(entry),
            Err(error) => {
                report.ensure(execution.is_being_removed(), execution.id, Rule::Journal, || error.to_string());
            }
        }
    }
    journals
}

/// Checks a partition, and returns its journals.
pub async fn check(backend: &dyn Backend, contents: &Contents, timers: &[Arc<Timer>], report: &mut Report) -> Journals {
    if contents.executions.is_empty() {
        return Journals::new();
    }
    let journals = read(backend, contents, report).await;
    let timers: BTreeSet<RecordKey> = timers.iter().map(|timer| timer.key()).collect();
    for (uuid, stored) in contents.executions.iter().filter(|(_, stored)| !stored.execution.is_being_removed()) {
        let (execution, entries) = (&*stored.execution, journals.get(uuid).map_or(&[][..], Vec::as_slice));
        let (id, seqs) = (execution.id, entries.iter().map(|entry| entry.seq).collect::<Vec<_>>());
        if let Err(violation) = check_journal(execution, &seqs, timers.contains(&timer_key(id))) {
            report.add(Some(id), Rule::Journal, violation.to_string());
        }
        let parent = execution.parent().ok().flatten().and_then(|link| contents.executions.get(&link.id.uuid()));
        if let Err(violation) = check_child(execution, parent.map(|parent| &*parent.execution)) {
            report.add(Some(id), Rule::Children, violation.to_string());
        }
        if let Ok(Some(head)) = execution.journal() {
            let bytes: usize = entries.iter().filter(|entry| entry.seq >= head.floor).map(StepEntry::size).sum();
            report.ensure(bytes as u64 == head.bytes, id, Rule::Journal, || format!("{bytes} bytes under {head:?}"));
            if let Err(found) = children(contents, execution, &head, entries) {
                report.add(Some(id), Rule::Children, found);
            }
        }
    }
    journals
}

/// Pairs each spawn since the last restart with its end, or else with a child that is open or unwinds.
fn children(contents: &Contents, parent: &Execution, head: &Journal, entries: &[StepEntry]) -> Result<(), String> {
    let restart = entries.iter().rposition(|entry| entry.floor.is_some()).unwrap_or(0);
    let (mut open, mut undone) = (BTreeMap::new(), BTreeSet::new());
    for entry in &entries[restart..] {
        let fits = match entry.kind {
            EntryKind::Spawn => {
                open.remove(&entry.of.unwrap_or(0));
                open.insert(entry.seq, entry.child_id);
                entry.undoes.is_none_or(|result| undone.insert(result))
            }
            EntryKind::Ended => entry.of.and_then(|spawn| open.remove(&spawn)) == Some(entry.child_id),
            EntryKind::Kept => entry.undoes.is_some_and(|result| undone.remove(&result)),
            _ => true,
        };
        if !fits {
            return Err(format!("a second undo, or an end without an open spawn: {entry:?}"));
        }
    }
    let mut awaited = 0;
    for (seq, id) in open {
        let child = id.and_then(|id| contents.executions.get(&id.uuid())).map(|stored| &stored.execution);
        let link = child.filter(|child| matches!(child.is_settled(), Ok(false))).map(|child| child.parent());
        match link {
            Some(Ok(Some(link))) if (link.id, link.seq) == (parent.id, seq) => {
                awaited += u64::from(link.role != ChildRole::Detached);
            }
            _ => return Err(format!("spawn {seq} has neither an end nor an open child")),
        }
    }
    if awaited == head.open_children { Ok(()) } else { Err(format!("{awaited} open children under {head:?}")) }
}
