//! Explains what a parked workflow is waiting for. Its state alone would only say `delayed`.
//!
//! The worker lists what it waits for when it parks, so this needs only the execution's record and no journal entry.

use super::{APPLICATION, Blocker, Cause, ENGINE, OPERATOR, WORKER};
use crate::flow::name_list;
use crate::record::Execution;
use crate::steps::{EntryKind, NEVER, StepPark};
use crate::time::TimestampMs;

/// One kind of thing that a workflow can wait for.
struct Wait {
    kind: EntryKind,
    cause: Cause,
    owner: &'static str,
    /// The start of the sentence. The names of the steps or topics follow it.
    words: &'static str,
}

/// All kinds of waits, in the order in which an explanation lists them.
const WAITS: [Wait; 4] = [
    Wait {
        kind: EntryKind::Spawn,
        cause: Cause::WaitsForChildren,
        owner: WORKER,
        words: "it is waiting for the children started by the steps",
    },
    Wait {
        kind: EntryKind::Message,
        cause: Cause::WaitsForMessage,
        owner: APPLICATION,
        words: "it waits for a message on",
    },
    Wait { kind: EntryKind::Error, cause: Cause::StepBackoff, owner: ENGINE, words: "it is waiting to retry the step" },
    Wait { kind: EntryKind::Sleep, cause: Cause::Sleeping, owner: ENGINE, words: "it is sleeping in the step" },
];

/// Returns the waits of a parked execution, or `None` if it is not parked.
pub(super) fn parked(execution: &Execution) -> Option<Vec<Blocker>> {
    let journal = match execution.journal() {
        Ok(journal) => journal?,
        Err(error) => return Some(vec![Blocker::new(Cause::Blocked, OPERATOR, error.to_string())]),
    };
    let park = journal.park.as_ref()?;
    // The park is over, and is still stored only because the execution is on hold.
    if journal.length >= park.until_length {
        return Some(Vec::new());
    }

    let id = execution.id.plain();
    let until = execution.delay_until.filter(|at| *at < NEVER);
    let mut found: Vec<_> = WAITS.iter().filter_map(|wait| named(park, wait, &id, until)).collect();
    // If the worker has named no wait, infer one from the journal.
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

/// Returns the main cause of a park without building any text, or `None` if the execution is not parked.
pub(super) fn cause(execution: &Execution) -> Option<Cause> {
    let Ok(journal) = execution.journal().transpose()? else { return Some(Cause::Blocked) };
    let park = journal.park.as_ref()?;
    Some(match WAITS.iter().find(|wait| park.waits_for.iter().any(|one| one.kind == wait.kind)) {
        _ if is_misuse(park) && park.wake_at.is_none() => Cause::StepUnstored,
        _ if is_misuse(park) => Cause::StepMisused,
        Some(wait) => wait.cause,
        None if journal.open_children > 0 => Cause::WaitsForChildren,
        None if execution.delay_until.is_some_and(|at| at < NEVER) => Cause::Sleeping,
        None => Cause::WaitsForMessage,
    })
}

/// Returns true if the worker parked because the handler misuses steps. It reports that as a backoff without a step
/// name.
fn is_misuse(park: &StepPark) -> bool {
    park.waits_for.iter().any(|one| one.kind == EntryKind::Error && one.name.is_empty())
}

/// Returns the blocker for the park's waits of one kind, if it has any.
fn named(park: &StepPark, wait: &Wait, id: &str, until: Option<TimestampMs>) -> Option<Blocker> {
    let &Wait { kind, cause, owner, words } = wait;
    let names: Vec<_> = park.waits_for.iter().filter(|one| one.kind == kind).map(|one| one.name.as_str()).collect();
    let first = *names.first()?;
    if kind == EntryKind::Error && is_misuse(park) && park.wake_at.is_none() {
        let detail = "a step has run but has no stored result, so cancelling will not undo its effect; \
                      deploy a fix, then promote the execution to repeat the step with the same key";
        return Some(Blocker::new(Cause::StepUnstored, APPLICATION, detail).help(&["steps", id]));
    }
    if kind == EntryKind::Error && is_misuse(park) {
        let detail = "its handler misuses steps or has a bug, and will be retried until you deploy a fix";
        return Some(Blocker::new(Cause::StepMisused, APPLICATION, detail).until(until).help(&["steps", id]));
    }

    let shown = names.iter().map(ToString::to_string);
    let blocker = Blocker::new(cause, owner, format!("{words} {}", name_list(shown, names.len())));
    Some(match kind {
        EntryKind::Spawn => blocker.help(&["steps", id]),
        // `JSON` is not valid JSON, so pasting the command unchanged fails. Leaving the value out would be risky,
        // because a handler may mistake a message without a value for its timeout.
        EntryKind::Message if first.starts_with('-') => blocker.help(&["send", id, "--value", "JSON", "--", first]),
        EntryKind::Message => blocker.help(&["send", id, first, "--value", "JSON"]),
        _ => blocker.until(until).help(&["promote", id, "--now"]),
    })
}
