//! Finds the blockers in the head of a journal.

use super::{APPLICATION, Blocker, Cause, ENGINE, OPERATOR, WORKER};
use crate::flow::name_list;
use crate::record::Execution;
use crate::steps::{EntryKind, NEVER, StepPark};
use crate::time::TimestampMs;

/// The kinds of waits, each with its cause, its owner and its words.
const WAITS: [(EntryKind, Cause, &str, &str); 4] = [
    (EntryKind::Spawn, Cause::WaitsForChildren, WORKER, "it is waiting for the children started by the steps"),
    (EntryKind::Message, Cause::WaitsForMessage, APPLICATION, "it waits for a message on"),
    (EntryKind::Error, Cause::StepBackoff, ENGINE, "it is waiting to retry the step"),
    (EntryKind::Sleep, Cause::Sleeping, ENGINE, "it is sleeping in the step"),
];

/// Returns the waits of a parked execution, or `None` if it is not parked.
pub(super) fn parked(execution: &Execution) -> Option<Vec<Blocker>> {
    let journal = match execution.journal() {
        Ok(journal) => journal?,
        Err(error) => return Some(vec![Blocker::new(Cause::Blocked, OPERATOR, error.to_string())]),
    };
    let park = journal.park.as_ref()?;
    // A hold outlasts a park whose length is reached.
    if journal.length >= park.until_length {
        return Some(Vec::new());
    }
    let (id, until) = (execution.id.plain(), execution.delay_until.filter(|at| *at < NEVER));
    let mut found: Vec<_> = WAITS.iter().filter_map(|wait| named(park, wait, &id, until)).collect();
    if found.is_empty() {
        let blocker = match cause(execution)? {
            Cause::WaitsForMessage => Blocker::new(Cause::WaitsForMessage, APPLICATION, "it waits for a message"),
            Cause::Sleeping => Blocker::new(Cause::Sleeping, ENGINE, "it is sleeping"),
            cause => {
                Blocker::new(cause, WORKER, format!("{} of its children have not finished", journal.open_children))
            }
        };
        found.push(blocker.until(until).help(&["steps", &id]));
    }
    Some(found)
}

/// Returns the first cause of [`parked`], without the cost of its words. A misuse goes before all.
pub(super) fn cause(execution: &Execution) -> Option<Cause> {
    let Ok(journal) = execution.journal().transpose()? else { return Some(Cause::Blocked) };
    let park = journal.park.as_ref()?;
    Some(match WAITS.iter().find(|wait| park.waits_for.iter().any(|one| one.kind == wait.0)) {
        _ if is_misuse(park) => Cause::StepMisused,
        Some(wait) => wait.1,
        None if journal.open_children > 0 => Cause::WaitsForChildren,
        None if execution.delay_until.is_some_and(|at| at < NEVER) => Cause::Sleeping,
        None => Cause::WaitsForMessage,
    })
}

/// The pause after a misuse belongs to no step.
fn is_misuse(park: &StepPark) -> bool {
    park.waits_for.iter().any(|one| one.kind == EntryKind::Error && one.name.is_empty())
}

fn named(
    park: &StepPark,
    wait: &(EntryKind, Cause, &str, &str),
    id: &str,
    until: Option<TimestampMs>,
) -> Option<Blocker> {
    let &(kind, cause, owner, words) = wait;
    let names: Vec<_> = park.waits_for.iter().filter(|one| one.kind == kind).map(|one| one.name.as_str()).collect();
    let first = *names.first()?;
    if kind == EntryKind::Error && is_misuse(park) {
        let detail = "its handler misuses steps or has a bug, and will be retried until you deploy a fix";
        return Some(Blocker::new(Cause::StepMisused, APPLICATION, detail).until(until).help(&["steps", id]));
    }
    let shown = names.iter().map(ToString::to_string);
    let blocker = Blocker::new(cause, owner, format!("{words} {}", name_list(shown, names.len())));
    Some(match kind {
        EntryKind::Spawn => blocker.help(&["steps", id]),
        // The placeholder is refused as it stands. A handler may take a message without a value for its timeout.
        EntryKind::Message if first.starts_with('-') => blocker.help(&["send", id, "--value", "JSON", "--", first]),
        EntryKind::Message => blocker.help(&["send", id, first, "--value", "JSON"]),
        _ => blocker.until(until).help(&["promote", id, "--now"]),
    })
}
