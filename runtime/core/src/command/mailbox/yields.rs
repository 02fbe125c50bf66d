//! Lets a message that nobody waits for give way in a deadlock, instead of failing for good (ADR 0085).
//!
//! ```text
//! a probe passes ── the waiting ask is noted ──▶ an ask fails as `deadlock` ──▶ the method does not catch that
//!                                                                                        │
//! it runs again ◀── the noted asks run ◀── it goes behind them ◀── it unwinds ◀──────────┘
//! ```

use super::open;
use crate::command::ReplayExecution;
use crate::command::replay_choice::Selection;
use crate::decision::{Context, Rejection};
use crate::error::EngineError;
use crate::format::Format;
use crate::ids::ExecutionId;
use crate::mailbox::{Mailbox, Message, OnFailure, YIELDED, Yields};
use crate::record::Execution;
use crate::steps::{EntryKind, StoredStep};
use crate::view::{Need, View};
use std::sync::Arc;

/// The most asks that pass a front in one yield.
const ASKS_MAX: usize = 32;

/// The most new entries that a yield searches for the results of bodies. A longer journal is taken to have one.
const ENTRIES_MAX: u64 = 1024;

/// The most yields in a row that no ask has used. A method whose own asks form the cycle would yield for ever.
const FUTILE_MAX: u32 = 4;

impl Mailbox {
    /// Returns true for the message of a reminder with a period.
    pub(in crate::command) fn is_period(&self, id: ExecutionId) -> bool {
        self.reminders.iter().any(|reminder| reminder.message == Some(id) && reminder.every_ms.is_some())
    }
}

/// Returns true for a message whose failure would reach nobody.
fn may_yield(view: &mut View<'_>, execution: &Execution) -> Result<bool, EngineError> {
    let Some(message) = execution.message()?.filter(|_| view.format() >= Format::SIX) else { return Ok(false) };
    Ok(message.on_failure == OnFailure::Pause || open(view, &message.address).is_period(execution.id))
}

/// Ranks a front for the break of a cycle. The ask of the highest fails.
///
/// A waiting client can react, so it comes first. Of those that yield it is the youngest, so the oldest always ends.
pub(in crate::command) fn stake(view: &mut View<'_>, front: &Execution) -> Result<i64, EngineError> {
    Ok(match may_yield(view, front)? {
        true => front.spec.created_at.0,
        false if front.has_parent() => i64::MIN,
        false => i64::MAX,
    })
}

/// Notes that an ask, which another message waits for, waits for this front.
pub(in crate::command) fn note_ask(
    view: &mut View<'_>,
    front: &Execution,
    ask: ExecutionId,
) -> Result<(), EngineError> {
    let mut yields = front.yields();
    if yields.asks.contains(&ask) || !may_yield(view, front)? {
        return Ok(());
    }
    // A cycle that stays is probed again, so the newest asks include its own.
    yields.asks.drain(..(yields.asks.len() + 1).saturating_sub(ASKS_MAX));
    yields.asks.push(ask);
    let mut next = front.clone();
    next.set_extension(&yields)?;
    view.put_execution(Arc::new(next));
    Ok(())
}

/// Notes that a child of this execution has ended by a deadlock.
pub(in crate::command) fn note_deadlock(view: &mut View<'_>, parent: &mut Execution) -> Result<(), EngineError> {
    if parent.vector().is_terminal() || parent.yields().futile >= FUTILE_MAX || !may_yield(view, parent)? {
        return Ok(());
    }
    parent.set_extension(&Yields { has_deadlock: true, ..parent.yields() })
}

/// Returns true if a body has stored a result after this entry, and no undo has reversed it.
fn keeps_result(view: &mut View<'_>, front: &Execution, after: u64) -> Result<bool, EngineError> {
    let length = front.journal()?.map_or(0, |journal| journal.length);
    if length.saturating_sub(after) > ENTRIES_MAX || !front.kept_steps()?.is_empty() {
        return Ok(true);
    }
    let keys = || (after + 1..=length).map(|seq| StoredStep::key_of(front.id, seq));
    view.expect(keys().map(Need::Record));
    // The result of a choice or a wait has no duration.
    let is_kept = |stored: Arc<StoredStep>| {
        stored.kind() == EntryKind::Result && stored.entry.took_ms.is_some() && stored.entry.undo.is_none()
    };
    Ok(keys().filter_map(|key| view.named::<StoredStep>(&key)).any(is_kept))
}

/// Moves those of some asks that still wait ahead of all other messages, in the order of their senders.
///
/// Returns false if none waits.
fn let_pass(view: &mut View<'_>, mailbox: &mut Mailbox, asks: &[ExecutionId]) -> Result<bool, EngineError> {
    view.expect(asks.iter().copied().map(Need::execution));
    let mut waiting = Vec::new();
    for id in asks {
        let Some(ask) = view.find_execution(*id).filter(|ask| ask.is_behind_in_mailbox()) else { continue };
        let Some(page) = ask.message()?.and_then(|message| message.page) else { continue };
        waiting.push((ask.spec.created_at, ask.parent()?.map(|link| link.seq), ask.id, page));
    }
    waiting.sort_unstable();
    for (place, (.., id, page)) in waiting.iter().enumerate() {
        mailbox.remove(view, *id, *page)?;
        mailbox.insert(place, *id);
    }
    Ok(!waiting.is_empty())
}

/// Puts a front that has unwound behind the asks that wait for it, and reopens it.
pub(in crate::command) fn give_way(view: &mut View<'_>, context: &Context, id: ExecutionId) -> Result<(), Rejection> {
    let mut next = Arc::unwrap_or_clone(view.execution(id)?);
    let Some(mut message) = next.message()? else { return Ok(()) };
    let yields = next.yields();
    let mut mailbox = open(view, &message.address);
    let is_bound = message.is_actor && (yields.keeps_result || keeps_result(view, &next, yields.length)?);
    message.version = is_bound.then(|| mailbox.version(view));
    let futile = if let_pass(view, &mut mailbox, &yields.asks)? { 0 } else { yields.futile + 1 };
    mailbox.is_free = false;
    mailbox.close(view, context.now)?;

    let length = next.journal()?.map_or(0, |journal| journal.length);
    let count = yields.count.saturating_add(1);
    next.set_extension(&Yields { length, count, futile, keeps_result: is_bound, ..Yields::default() })?;
    next.set_extension::<Message>(&message)?;
    let reason = Some(YIELDED.to_owned());
    let replay = ReplayExecution { execution_id: id, requested_by: Some("engine".to_owned()), reason };
    replay.reopen(view, context, &next, Selection::Included)?;
    // Unlike an operator's replay, it still has its deadline.
    let reopened = Execution { deadline_at: next.deadline_at, ..(*view.execution(id)?).clone() };
    view.put_execution(Arc::new(reopened));
    Ok(())
}
