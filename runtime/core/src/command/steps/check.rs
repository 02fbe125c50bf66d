//! Validates a `write_steps` request: its sizes, and the fields of each journal entry. It reads no stored state.
//!
//! A `forget` entry makes earlier steps run again, a `gave_up` entry says that the handler has stopped waiting for a
//! step, and a `close` entry rejects further messages on a topic.

use crate::error::{EngineError, ValidationKind};
use crate::steps::{
    AWAITED_MAX, ChildRequest, EntryKind, FORGET_NAMES_MAX, LINGER_MS_MAX, MESSAGE_BYTES_MAX, NewEntry,
    VALUE_BYTES_MAX, WRITE_ENTRIES_MAX, WRITE_SPAWNS_MAX, WriteSteps,
};
use crate::text;

fn invalid<T>(detail: impl Into<String>) -> Result<T, EngineError> {
    Err(EngineError::invalid_input(detail.into()))
}

fn at_most(what: &str, count: usize, max: usize) -> Result<(), EngineError> {
    if count > max { invalid(format!("{what}: got {count}, but the limit is {max} in one write")) } else { Ok(()) }
}

/// Refuses a value that has more than `max` bytes.
pub(in crate::command) fn size(what: &str, bytes: usize, max: usize) -> Result<(), EngineError> {
    if bytes <= max {
        return Ok(());
    }
    let detail = format!(
        "{what}: {bytes} bytes exceed the limit of {max} bytes; store large data elsewhere and pass a reference to it"
    );
    Err(EngineError::validation(ValidationKind::PayloadTooLarge, detail))
}

/// Refuses two fields that exclude each other.
pub(super) fn not_both(names: &str, first: bool, second: bool) -> Result<(), EngineError> {
    if first && second { invalid(format!("{names}: give only one of them")) } else { Ok(()) }
}

/// Names the entry that an error is about.
pub(super) fn at_entry(index: usize, error: EngineError) -> EngineError {
    error.at(&format!("entries[{index}]"))
}

/// Validates a whole write.
pub(super) fn write(write: &WriteSteps) -> Result<(), EngineError> {
    at_most("entries", write.entries.len(), WRITE_ENTRIES_MAX)?;
    at_most("spawns", write.spawns(), WRITE_SPAWNS_MAX)?;
    // `linger_ms` marks a write from a handler that still runs after a cancel or timeout. It extends the lingering
    // lease, so that the undos wait longer. Such a handler may only report the outcomes of its steps.
    if let Some(ms) = write.linger_ms {
        let is_outcome = |new: &NewEntry| matches!(new.kind, EntryKind::Result | EntryKind::Error | EntryKind::GaveUp);
        if ms > LINGER_MS_MAX || write.park.is_some() || !write.entries.iter().all(is_outcome) {
            return invalid(format!(
                "linger_ms: must be at most {LINGER_MS_MAX}, \
                 and is only allowed without `park` and with entries of kind result, error or gave_up"
            ));
        }
    }

    let mut bytes = 0;
    for (index, new) in write.entries.iter().enumerate() {
        entry(new, write.seen, index + 1 == write.entries.len()).map_err(|error| at_entry(index, error))?;
        bytes += new.bytes().map_or(0, bytes::Bytes::len);
        bytes += new.child.iter().chain(&new.undo).map(|child| child.size()).sum::<usize>();
    }
    size("the values of the write", bytes, VALUE_BYTES_MAX)?;

    let waits_for = write.park.as_ref().map_or(&[][..], |park| &park.waits_for);
    at_most("park.waits_for", waits_for.len(), AWAITED_MAX)?;
    waits_for.iter().try_for_each(|awaited| text::label("park.waits_for.name", &awaited.name))
}

/// Refuses an entry that lacks a field its kind requires, or has one its kind does not allow.
fn fields(new: &NewEntry) -> Result<(), EngineError> {
    const TIME: &str = "sleep_ms or wake_at";
    let (required, optional): (&[&str], &[&str]) = match new.kind {
        // A step that has itself reversed the steps in `names`, whose undos are dropped.
        EntryKind::Result if new.names.is_some() => (&["name", "names"], &["value", "took_ms"]),
        // `of` is always the sequence number of an earlier entry. Here it is the message that the step receives.
        EntryKind::Result => (&["name"], &["value", "took_ms", "undo", "of"]),
        EntryKind::Error => (&["reason"], &["name", "category", "took_ms", TIME]),
        EntryKind::Sleep => (&["name", TIME], &[]),
        // `of` is a forgotten spawn, whose child this one asks to adopt.
        EntryKind::Spawn => (&["name", "child"], &["of", "undo"]),
        EntryKind::GaveUp => (&["name"], &[]),
        EntryKind::Close => (&["name", "topic"], &[]),
        // Restarts the workflow, and deletes the entries below `floor`.
        EntryKind::Forget if new.floor.is_some() => (&["floor"], &["value", "from"]),
        // Forgets all steps from this sequence number on.
        EntryKind::Forget if new.from.is_some() => (&["from"], &[]),
        // Revokes one `gave_up` entry.
        EntryKind::Forget if new.of.is_some() => (&["of"], &[]),
        // Forgets steps by name.
        EntryKind::Forget => (&["names"], &[]),
        EntryKind::Woke => (&[], &[]),
        EntryKind::Ended | EntryKind::Message | EntryKind::Kept | EntryKind::Unknown => {
            return invalid("kind: must be result, error, sleep, spawn, forget, woke, gave_up or close");
        }
    };

    let given = [
        ("name", new.name.is_some()),
        ("value", new.bytes().is_some()),
        ("took_ms", new.took_ms.is_some()),
        ("undo", new.undo.is_some()),
        ("of", new.of.is_some()),
        ("reason", new.reason.is_some()),
        ("category", new.category.is_some()),
        (TIME, new.sleep_ms.is_some() || new.wake_at.is_some()),
        ("child", new.child.is_some()),
        ("names", new.names.is_some()),
        ("from", new.from.is_some()),
        ("topic", new.topic.is_some()),
        ("floor", new.floor.is_some()),
    ];

    for (field, is_given) in given {
        // Unless a field is optional, it must be given if it is required, and absent otherwise.
        if is_given != required.contains(&field) && !optional.contains(&field) {
            let verb = if is_given { "does not accept" } else { "needs" };
            return invalid(format!("this `{}` entry {verb} {field}", new.kind.as_str()));
        }
    }
    Ok(())
}

/// Validates one entry. `seen` is the sequence number of the last journal entry that the worker has read.
fn entry(new: &NewEntry, seen: u64, is_last: bool) -> Result<(), EngineError> {
    fields(new)?;
    not_both("value and value_base64", new.value.is_some(), new.value_base64.is_some())?;
    not_both("sleep_ms and wake_at", new.sleep_ms.is_some(), new.wake_at.is_some())?;
    text::optional(text::name, "name", new.name.as_deref())?;
    text::optional(text::name, "topic", new.topic.as_deref())?;
    text::optional(text::reason, "reason", new.reason.as_deref())?;
    text::optional(text::label, "category", new.category.as_deref())?;
    size("value", new.bytes().map_or(0, bytes::Bytes::len), VALUE_BYTES_MAX)?;
    size("undo", new.undo.as_deref().map_or(0, ChildRequest::size), MESSAGE_BYTES_MAX)?;

    if let (Some(child), Some(_)) = (&new.child, &new.undo)
        && (child.detached || !child.routing()?.is_posted())
    {
        return invalid(
            "this `spawn` entry cannot have an undo; only an attached child with `mailbox` or `spread` can have one",
        );
    }

    let names = new.names.as_deref().unwrap_or_default();
    if names.len() > FORGET_NAMES_MAX {
        return invalid(format!("names: got {}, but the limit is {FORGET_NAMES_MAX} in one entry", names.len()));
    }
    names.iter().try_for_each(|name| text::name("names", name))?;

    for (field, seq, max) in [("of", new.of, seen), ("from", new.from, seen.saturating_add(1))] {
        if let Some(seq) = seq.filter(|seq| !(1..=max).contains(seq)) {
            return invalid(format!(
                "{field}: {seq} is out of range, because `seen` covers only the entries 1 to {seen}"
            ));
        }
    }
    match new.floor {
        Some(floor) if floor.saturating_sub(1) > seen => invalid(format!(
            "floor: {floor} would delete entries after {seen}, which the worker has not read; \
             read the journal first"
        )),
        // `from: 1` means all steps, so it is redundant but not wrong.
        Some(_) if new.from.is_some_and(|from| from != 1) => {
            invalid("from: not allowed in a restart, which discards all steps; leave it out")
        }
        Some(_) if !is_last => invalid("a restart must be the last entry of its write"),
        _ => Ok(()),
    }
}
