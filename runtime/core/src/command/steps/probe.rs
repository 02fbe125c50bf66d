//! Detects and breaks deadlocks between durable actors.
//!
//! A queued message waits for the first message of its mailbox, the front. An execution that has not completed waits
//! for its open children and its undo. A *probe* is a post that follows these waits across partitions and records its
//! path. If it reaches an execution twice, it has found a cycle.
//!
//! Only a child that joins a mailbox can close a cycle, so a probe starts there and nothing polls. All probes of one
//! cycle choose the same queued message as the victim, which is failed to break the cycle.
//!
//! For example, a method of actor A asks B, and that method of B asks A. The second ask queues behind A's running
//! message, which waits for B, which waits for that ask.
//!
//! Each execution on the path is a `Hop`, and its *stake* is the number that ranks it when the victim is chosen.
//! `BlocksMailbox` marks a child for which a message waits, directly or through other children.

use super::writer;
use crate::command::mailbox::yields;
use crate::command::{REASON_BYTES_MAX, fitted, mailbox};
use crate::decision::{Context, Rejection};
use crate::error::EngineError;
use crate::ids::ExecutionId;
use crate::log::Notice;
use crate::mailbox::DEADLOCK;
use crate::record::{Execution, Hop, PostBody, Record};
use crate::state::PublicState;
use crate::steps::{BlocksMailbox, ChildRole, EntryKind, Parent, StoredStep};
use crate::time::TimestampMs;
use crate::view::{Need, View};
use std::sync::Arc;

/// The maximum number of executions on a probe's path.
const DEPTH_MAX: usize = 256;

/// The maximum number of journal entries that a probe and all its branches read.
const ENTRIES_MAX: u32 = 1024;

/// The number of journal entries loaded at once.
const PAGE_ENTRIES: usize = 16;

/// Returns the link of a child that a message still waits for.
fn awaited(child: &Execution) -> Result<Option<Parent>, EngineError> {
    Ok(child.parent()?.filter(|link| !link.is_reported && child.has_extension::<BlocksMailbox>()))
}

/// Returns the front that a message waits for.
fn front_before(view: &mut View<'_>, execution: &Execution) -> Result<Option<ExecutionId>, EngineError> {
    let Some(message) = execution.message()?.filter(|_| execution.is_behind_in_mailbox()) else { return Ok(None) };
    Ok(mailbox::open(view, &message.address).front().filter(|front| *front != execution.id))
}

/// Returns `NAME/KEY.METHOD` for a message, and otherwise the kind.
fn label(execution: &Execution) -> Result<String, EngineError> {
    let kind = &*execution.spec.kind;
    let Some(address) = execution.message()?.map(|message| message.address) else { return Ok(kind.to_owned()) };
    Ok(format!("{address}.{}", kind.strip_prefix(&format!("{}.", address.name)).unwrap_or(kind)))
}

/// Starts a probe for each awaited child that has just joined behind a front with open children.
pub(in crate::command) fn follow(view: &mut View<'_>, now: TimestampMs) -> Result<(), EngineError> {
    let changed = view.staged().filter_map(|change| Some((&change.old, change.new.as_ref()?.as_execution()?)));
    let waiting = changed.filter(|(_, new)| new.has_extension::<BlocksMailbox>() && new.is_behind_in_mailbox());
    let waited = |old: &Arc<Execution>| old.has_extension::<BlocksMailbox>() && old.is_behind_in_mailbox();
    let joined = waiting.filter(|(old, _)| !old.as_ref().and_then(Record::as_execution).is_some_and(waited));

    for child in joined.map(|(_, new)| Arc::clone(new)).collect::<Vec<_>>() {
        let front = front_before(view, &child)?.and_then(|front| view.find_execution(front));
        if front.is_some_and(|front| front.has_open_children()) {
            view.post(child.id, now, PostBody::Probe { path: Vec::new(), entries: ENTRIES_MAX });
        }
    }
    Ok(())
}

/// Returns the child of an entry, if that is a spawn which its execution waits for.
fn open_child(view: &mut View<'_>, stored: &StoredStep) -> Result<Option<ExecutionId>, EngineError> {
    let Some(id) = stored.entry.child_id.filter(|_| stored.kind() == EntryKind::Spawn) else { return Ok(None) };
    let is_open = match stored.posted()? {
        Some(tag) => tag.is_awaited(),
        None => {
            let link = view.find_execution(id).map_or(Ok(None), |child| awaited(&child))?;
            link.is_some_and(|link| link.seq == stored.seq())
        }
    };
    Ok(is_open.then_some(id))
}

/// Searches a journal backward for the children that it waits for. Each entry read decrements `entries`.
fn open_children(view: &mut View<'_>, parent: &Execution, entries: &mut u32) -> Result<Vec<ExecutionId>, EngineError> {
    let waits = parent.vector().public_state() != PublicState::Completed;
    let Some(journal) = parent.journal()?.filter(|journal| waits && journal.open_children > 0) else {
        return Ok(Vec::new());
    };

    let seqs: Vec<_> = (journal.restarted_at + 1..=journal.length).rev().take(*entries as usize).collect();
    let mut found = Vec::new();
    for page in seqs.chunks(PAGE_ENTRIES) {
        view.expect(page.iter().map(|seq| Need::Record(StoredStep::key_of(parent.id, *seq))));
        for seq in page {
            *entries -= 1;
            let stored = writer::read(view, parent.id, *seq)?;
            found.extend(open_child(view, &stored)?);
            if found.len() as u64 == journal.open_children {
                return Ok(found);
            }
        }
    }
    Ok(found)
}

/// Handles a probe at a child: follows its wait to the front of its mailbox, if any, and then to the open children.
///
/// `stakes` has the `yields::victim_rank` of each hop in `path`. `entries` is the remaining budget of journal reads.
pub(in crate::command) fn visit(
    view: &mut View<'_>,
    id: ExecutionId,
    (path, stakes): (&[Hop], &[i64]),
    mut entries: u32,
    now: TimestampMs,
) -> Result<(), EngineError> {
    let mut path = path.to_vec();
    let mut stakes = stakes.to_vec();
    // A probe from before format 6 carries no stakes.
    stakes.resize(path.len(), 0);

    let Some(mut current) = view.find_execution(id) else { return Ok(()) };
    let Some(link) = awaited(&current)? else { return Ok(()) };

    // Add the child to the path, and then the front that it waits behind. An execution that is already on the path
    // closes a cycle.
    loop {
        if let Some(first) = path.iter().position(|hop| hop.id == current.id) {
            choose_victim(view, &mut path[first..], &stakes[first..], now);
            return Ok(());
        }
        if path.len() >= DEPTH_MAX {
            return Ok(());
        }

        let behind = front_before(view, &current)?;
        path.push(Hop {
            id: current.id,
            label: label(&current)?,
            behind,
            is_undo: current.id == id && link.role == ChildRole::Undo,
        });
        stakes.push(yields::victim_rank(view, &current)?);
        let Some(front) = behind else { break };
        current = view.execution(front)?;
        if current.has_open_children() {
            yields::note_ask(view, &current, id)?;
        }
    }

    // Continue with one probe per child. They share the remaining read budget.
    let children = open_children(view, &current, &mut entries)?;
    for child in &children {
        let path = path.clone();
        let entries = entries / children.len() as u32;
        view.post(*child, now, PostBody::RankedProbe { path, stakes: stakes.clone(), entries });
    }
    Ok(())
}

/// Picks the queued message to fail, and posts `Break` to it: the one whose sender has the highest
/// `yields::victim_rank`. An undo is picked last.
///
/// A queued message's sender is the hop after the previous queued message in the cycle. The cycle is broken once that
/// sender has finished.
fn choose_victim(view: &mut View<'_>, cycle: &mut [Hop], stakes: &[i64], now: TimestampMs) {
    // The queued messages, each with its index in the cycle and the front that it waits behind.
    let waiting: Vec<_> = cycle.iter().enumerate().filter_map(|(at, hop)| Some((at, hop, hop.behind?))).collect();
    // Pair each with the queued message before it. For the first one, that is the last.
    let predecessors = waiting.iter().cycle().skip(waiting.len().saturating_sub(1));
    let ranked = waiting.iter().zip(predecessors).map(|((at, hop, front), (previous, ..))| {
        let sender_stake = stakes[(previous + 1) % stakes.len()];
        // The greatest tuple wins. The id breaks ties, so that every probe picks the same victim.
        (!hop.is_undo, sender_stake, hop.id.uuid(), hop.id, *front, *at)
    });

    if let Some((.., victim, front, at)) = ranked.max() {
        // Rotate the cycle so that its description ends with the victim.
        cycle.rotate_left(at + 1);
        let labels: Vec<_> = cycle.iter().map(|hop| hop.label.as_str()).collect();
        view.post(victim, now, PostBody::Break { front, cycle: fitted(&labels.join(" → "), REASON_BYTES_MAX / 2) });
    }
}

/// Fails a message that still waits behind this front. An undo must run, so its parent stops waiting instead.
pub(in crate::command) fn break_at(
    view: &mut View<'_>,
    context: &Context,
    id: ExecutionId,
    front: ExecutionId,
    cycle: &str,
) -> Result<(), Rejection> {
    let Some(victim) = view.find_execution(id) else { return Ok(()) };
    let still_waits = front_before(view, &victim)? == Some(front);
    let Some(link) = awaited(&victim)?.filter(|_| still_waits) else { return Ok(()) };

    view.notify_of(id, context.now, Notice::DeadlockBroken { cycle: cycle.to_owned() });
    if link.role != ChildRole::Undo {
        let reason = format!("deadlock: {cycle}; ask in a fixed order of keys, or tell instead");
        return mailbox::fail_unrun(view, context, id, DEADLOCK, reason);
    }

    let mut undo = Arc::unwrap_or_clone(victim);
    undo.remove_extension::<BlocksMailbox>();
    view.put_execution(Arc::new(undo));
    view.post(link.id, context.now, PostBody::Detach(link));
    Ok(())
}
