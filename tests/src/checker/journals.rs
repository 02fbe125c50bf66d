//! Checks journals against their heads, their timers and their children.

use super::contents::{Contents, answer, listed};
use super::{Report, Rule};
use leasehold_backend::Backend;
use leasehold_core::ids::ExecutionId;
use leasehold_core::invariant::{check_child, check_journal};
use leasehold_core::partition::Partition;
use leasehold_core::record::{Execution, Intent, Named, Record, RecordKey, Timer};
use leasehold_core::steps::{ChildRole, EntryKind, Journal, PostedSpawn, StepBytes, StepEntry, StoredStep, timer_key};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use uuid::Uuid;

/// The stored entries of each execution, in order.
pub type Journals = BTreeMap<Uuid, Vec<StepEntry>>;

/// The tags of the spawns of posted children.
type Tags = BTreeMap<(ExecutionId, u64), PostedSpawn>;

async fn read(backend: &dyn Backend, contents: &Contents, report: &mut Report) -> (Journals, Tags) {
    let (mut journals, mut tags) = (Journals::new(), Tags::new());
    for step in listed::<StoredStep>(backend, contents.partition, report).await {
        let owner = step.key().kept().and_then(|(_, name)| Uuid::from_slice(name.get(1..17)?).ok());
        let Some(execution) = owner.and_then(|id| contents.executions.get(&id)).map(|stored| &stored.execution) else {
            report.add(None, Rule::Journal, format!("{:?} has no execution", step.key()));
            continue;
        };
        match step.posted() {
            Ok(tag) => tags.extend(tag.map(|tag| ((execution.id, step.seq()), tag))),
            Err(error) => report.add(Some(execution.id), Rule::Journal, error.to_string()),
        }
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
    (journals, tags)
}

async fn find(backend: &dyn Backend, id: ExecutionId, report: &mut Report) -> Option<Arc<Execution>> {
    let loaded = answer(backend.load(id.home(), &[RecordKey::Execution(id.uuid())], &[]).await, "load", report);
    loaded.records.iter().flatten().find_map(Record::as_execution).cloned()
}

/// Returns true if the partition of one execution holds a post for another.
async fn has_post(backend: &dyn Backend, from: ExecutionId, to: ExecutionId, report: &mut Report) -> bool {
    let intents = listed::<Intent>(backend, from.partition(), report).await;
    intents.iter().flat_map(|intent| &intent.effects).any(|effect| effect.as_post().is_some_and(|post| post.to == to))
}

/// Returns true if a child has not settled, and is tied to this spawn.
fn is_open_at(child: &Execution, parent: ExecutionId, seq: u64) -> bool {
    child.is_settled() == Ok(false) && matches!(child.parent(), Ok(Some(link)) if (link.id, link.seq) == (parent, seq))
}

/// Returns true if an open spawn gets its end. It looks in the order in which the posts travel, so it misses none.
async fn gets_end(
    backend: &dyn Backend,
    (parent, seq): (ExecutionId, u64),
    child: ExecutionId,
    report: &mut Report,
) -> bool {
    if has_post(backend, parent, child, report).await
        || find(backend, child, report).await.is_some_and(|child| child.is_posted() && is_open_at(&child, parent, seq))
        || has_post(backend, child, parent, report).await
    {
        return true;
    }
    let loaded = answer(backend.load(parent.home(), &[StoredStep::key_of(parent, seq)], &[]).await, "load", report);
    let spawn = loaded.records.iter().flatten().find_map(Record::named::<StoredStep>);
    spawn.is_none_or(|spawn| matches!(spawn.posted(), Ok(Some(tag)) if !tag.is_open()))
}

/// Checks a partition, and returns its journals.
pub async fn check(backend: &dyn Backend, contents: &Contents, timers: &[Arc<Timer>], report: &mut Report) -> Journals {
    if contents.executions.is_empty() {
        return Journals::new();
    }
    let (journals, tags) = read(backend, contents, report).await;
    let timers: BTreeSet<RecordKey> = timers.iter().map(|timer| timer.key()).collect();
    for (uuid, stored) in contents.executions.iter().filter(|(_, stored)| !stored.execution.is_being_removed()) {
        let (execution, entries) = (&*stored.execution, journals.get(uuid).map_or(&[][..], Vec::as_slice));
        let (id, seqs) = (execution.id, entries.iter().map(|entry| entry.seq).collect::<Vec<_>>());
        if let Err(violation) = check_journal(execution, &seqs, timers.contains(&timer_key(id))) {
            report.add(Some(id), Rule::Journal, violation.to_string());
        }
        let parent = match execution.parent().ok().flatten() {
            Some(link) if execution.is_posted() => find(backend, link.id, report).await,
            link => link.and_then(|link| Some(contents.executions.get(&link.id.uuid())?.execution.clone())),
        };
        if let Err(violation) = check_child(execution, parent.as_deref()) {
            report.add(Some(id), Rule::Children, violation.to_string());
        }
        if let Ok(Some(head)) = execution.journal() {
            let bytes: usize = entries.iter().filter(|entry| entry.seq >= head.floor).map(StepEntry::size).sum();
            report.ensure(bytes as u64 == head.bytes || execution.is_erased(), id, Rule::Journal, || {
                format!("{bytes} bytes under {head:?}")
            });
            let entries = &entries[entries.iter().rposition(|entry| entry.floor.is_some()).unwrap_or(0)..];
            if let Err(found) = children(contents, &tags, execution, &head, entries) {
                report.add(Some(id), Rule::Children, found);
            }
            let open = entries.iter().filter(|entry| tags.get(&(id, entry.seq)).is_some_and(PostedSpawn::is_open));
            for (seq, child) in open.filter_map(|entry| Some((entry.seq, entry.child_id?))).collect::<Vec<_>>() {
                let holds = gets_end(backend, (id, seq), child, report).await;
                report
                    .ensure(holds, id, Rule::Children, || format!("spawn {seq} has neither a post nor an open child"));
            }
        }
    }
    journals
}

/// Pairs each spawn since the last restart with its end, or else with a child that is open or unwinds.
fn children(
    contents: &Contents,
    tags: &Tags,
    parent: &Execution,
    head: &Journal,
    entries: &[StepEntry],
) -> Result<(), String> {
    let (mut open, mut undone) = (BTreeMap::new(), BTreeSet::new());
    for entry in entries {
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
    for entry in entries {
        if let Some(tag) = tags.get(&(parent.id, entry.seq)) {
            if open.remove(&entry.seq).is_some() != tag.is_open() {
                return Err(format!("the journal contradicts the tag of spawn {}: {tag:?}", entry.seq));
            }
            awaited += u64::from(tag.is_awaited());
        }
    }
    for (seq, id) in open {
        let child = id.and_then(|id| contents.executions.get(&id.uuid())).map(|stored| &stored.execution);
        match child.filter(|child| is_open_at(child, parent.id, seq)).map(|child| child.parent()) {
            Some(Ok(Some(link))) => awaited += u64::from(link.role != ChildRole::Detached),
            _ => return Err(format!("spawn {seq} has neither an end nor an open child")),
        }
    }
    if awaited == head.open_children { Ok(()) } else { Err(format!("{awaited} open children under {head:?}")) }
}
