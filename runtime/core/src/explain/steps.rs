//! Finds the blockers in the head of a journal.

use super::{APPLICATION, Blocker, ENGINE, OPERATOR, WORKER};
use crate::flow::name_list;
use crate::record::Execution;
use crate::steps::{EntryKind, NEVER, StepPark};
use crate::time::TimestampMs;

/// The kinds of waits, each with its cause, its owner and its words.
const WAITS: [(EntryKind, &str, &str, &str); 4] = [
    (EntryKind::Spawn, "waits_for_children", WORKER, "it waits for the children of the steps"),
    (EntryKind::Message, "waits_for_message", APPLICATION, "it waits for a message on"),
    (EntryKind::Error, "step_backoff", ENGINE, "it waits for the next try of"),
    (EntryKind::Sleep, "sleeping", ENGINE, "it sleeps in"),
];

/// Returns the waits of a parked execution, or `None` if it is not parked.
pub(super) fn parked(execution: &Execution) -> Option<Vec<Blocker>> {
    let journal = match execution.journal() {
        Ok(journal) => journal?,
        Err(error) => return Some(vec![Blocker::new("blocked", OPERATOR, error.to_string())]),
    };
    let park = journal.park.as_ref()?;
    // A hold outlasts a park whose length is reached.
    if journal.length >= park.until_length {
        return Some(Vec::new());
    }
    let (id, until) = (execution.id.plain(), execution.delay_until.filter(|at| *at < NEVER));
    let mut found: Vec<_> = WAITS.iter().filter_map(|wait| named(park, wait, &id, until)).collect();
    if found.is_empty() {
        let blocker = match (journal.open_children, until) {
            (0, None) => Blocker::new("waits_for_message", APPLICATION, "it waits for a message"),
            (0, Some(_)) => Blocker::new("sleeping", ENGINE, "it sleeps"),
            (open, _) => Blocker::new("waits_for_children", WORKER, format!("{open} of its children are open")),
        };
        found.push(blocker.until(until).help(&["steps", &id]));
    }
    Some(found)
}

fn named(
    park: &StepPark,
    wait: &(EntryKind, &str, &str, &str),
    id: &str,
    until: Option<TimestampMs>,
) -> Option<Blocker> {
    let &(kind, cause, owner, words) = wait;
    let names: Vec<_> = park.waits_for.iter().filter(|one| one.kind == kind).map(|one| one.name.as_str()).collect();
    let first = *names.first()?;
    // The pause after a misuse belongs to no step.
    if kind == EntryKind::Error && first.is_empty() {
        let detail = "its handler misuses steps or has a bug, and is tried again until its code is mended";
        return Some(Blocker::new(cause, APPLICATION, detail).until(until).help(&["steps", id]));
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
