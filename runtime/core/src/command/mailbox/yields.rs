//! Lets a message that nobody waits for give way in a deadlock, instead of failing permanently. See
//! `docs/design/actors.md#deadlocks`.
//!
//! In a deadlock, the running message of a mailbox waits for an [ask](crate::mailbox) that it sent, while another ask
//! in the cycle is queued behind it. The running message can then *yield*:
//!
//! 1. The probe that searches for the cycle (`steps/probe.rs`) notes the queued ask on the message, with `note_ask`.
//! 2. The ask that the message sent fails as `deadlock`, which `note_deadlock` records.
//! 3. If the method does not catch that error, the message fails and runs its undos.
//! 4. `give_way` replays the message behind the noted asks, so that those run first.
//!
//! The mailbox pauses instead if the message has deadlocked five times. It also pauses if the message had finished a
//! step without an undo, and an ask that ran ahead has since changed the state. The reason is then `steps_outdated`, or
//! `state_changed` if the step is in a method that it called. A replay with `--keep-steps` keeps the step's result, and
//! one with `--from` runs the step again.

use super::open;
use crate::error::EngineError;
use crate::ids::ExecutionId;
use crate::mailbox::{Mailbox, OnFailure, Yields};
use crate::record::Execution;
use crate::view::View;
use std::sync::Arc;

/// The maximum number of asks that overtake a message in one yield.
const ASKS_MAX: usize = 32;

/// The maximum number of consecutive yields that let no ask pass. A method whose own asks form the cycle would
/// otherwise yield forever.
const FUTILE_MAX: u32 = 4;

impl Mailbox {
    /// Returns true for the message of a periodic reminder.
    pub(in crate::command) fn is_periodic_reminder(&self, id: ExecutionId) -> bool {
        self.reminders.iter().any(|reminder| reminder.message == Some(id) && reminder.every_ms.is_some())
    }
}

/// Returns true for a message whose failure would reach nobody.
fn may_yield(view: &mut View<'_>, execution: &Execution) -> Result<bool, EngineError> {
    let Some(message) = execution.message()? else { return Ok(false) };
    // `Pause` is the default for tells and one-time reminders, while an ask defaults to `Skip`.
    Ok(message.on_failure == OnFailure::Pause || open(view, &message.address).is_periodic_reminder(execution.id))
}

/// Ranks a message as the victim of a deadlock. The ask sent by the highest-ranked message in the cycle fails.
///
/// A client's ask ranks highest, because the client can handle the error. Next comes the youngest message that can
/// yield, so the oldest always finishes. An ask from another execution, its parent, ranks lowest.
pub(in crate::command) fn victim_rank(view: &mut View<'_>, front: &Execution) -> Result<i64, EngineError> {
    Ok(match may_yield(view, front)? {
        true => front.spec.created_at.0,
        false if front.has_parent() => i64::MIN,
        false => i64::MAX,
    })
}

/// Records that `front` blocks `ask`, so that the ask goes first if `front` yields.
pub(in crate::command) fn note_ask(
    view: &mut View<'_>,
    front: &Execution,
    ask: ExecutionId,
) -> Result<(), EngineError> {
    let mut yields = front.yields();
    if yields.asks.contains(&ask) || !may_yield(view, front)? {
        return Ok(());
    }

    // Drop the oldest. A cycle that persists is probed again, so its ask is among the newest.
    yields.asks.drain(..(yields.asks.len() + 1).saturating_sub(ASKS_MAX));
    yields.asks.push(ask);
    let mut next = front.clone();
    next.set_extension(&yields)?;
    view.put_execution(Arc::new(next));
    Ok(())
}

/// Notes that a child of this execution has ended by a deadlock, so that the execution yields if it fails by that too.
pub(in crate::command) fn note_deadlock(view: &mut View<'_>, parent: &mut Execution) -> Result<(), EngineError> {
    if parent.vector().is_terminal() || parent.yields().futile >= FUTILE_MAX || !may_yield(view, parent)? {
        return Ok(());
    }
    parent.set_extension(&Yields { has_deadlock: true, ..parent.yields() })
}
