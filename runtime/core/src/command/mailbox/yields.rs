//! Lets a message that nobody waits for give way in a deadlock, instead of failing for good.
//! See `docs/design/actors.md#deadlocks`.
//!
//! ```text
//! a probe passes ── the waiting ask is noted ──▶ an ask fails as `deadlock` ──▶ the method does not catch that
//!                                                                                        │
//! it runs again ◀── the noted asks run ◀── it goes behind them ◀── it unwinds ◀──────────┘
//! ```

use super::open;
use crate::error::EngineError;
use crate::format::Format;
use crate::ids::ExecutionId;
use crate::mailbox::{Mailbox, OnFailure, Yields};
use crate::record::Execution;
use crate::view::View;
use std::sync::Arc;

/// The most asks that pass a front in one yield.
const ASKS_MAX: usize = 32;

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
