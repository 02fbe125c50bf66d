//! Makes a workflow's child wait for a fix after a bug, even if the child's handler has no steps.
//!
//! A failed child fails its parent, and the parent's undos then run. So without this, one bug in a child could reverse
//! the work of every running parent, for example by refunding every open order.
//!
//! Such a child cannot park as a workflow does, because that writes to the journal. A handler without steps refuses a
//! task that has journal entries, since it would repeat their effects. So "park" in this file means a plain delay, with
//! a progress report that tells operators why.

use super::ending::{cannot_start, is_retried, unstorable_result, unstored_child};
use super::options::FAIL_ON_PURPOSE;
use super::plan::misuse_pause_ms;
use super::reads::engine_time;
use crate::worker::{Coded, category};
use futures::future::FutureExt;
use leasehold_contract::Task;
use leasehold_core::command::{REASON_BYTES_MAX, fitted};
use leasehold_core::steps::{BUG_PREFIX, NEVER};
use leasehold_fleet::{HandlerOutcome, panic_message};
use std::panic::AssertUnwindSafe;

/// Runs the handler of a child without steps, and turns a bug that the engine would not retry into a delay.
pub(crate) async fn park_on_bug(
    context: &Coded,
    task: &Task,
    handler: impl Future<Output = HandlerOutcome>,
) -> HandlerOutcome {
    let ended = AssertUnwindSafe(handler).catch_unwind().await;
    let is_final = |category: &str| !context.token().is_cancelled() && !is_retried(context, task, category);

    // The pause grows with the number of earlier parks. Each claim raises the lease epoch, but a claim after a park
    // begins no new attempt, so the difference between the two counts the parks.
    let parks = task.claimed.lease_epoch.0.saturating_sub(u64::from(task.claimed.attempt_index.0) + 1);
    let next_try = engine_time(context, task).plus(misuse_pause_ms(parks));

    // A panic, or a failure to build the handler's arguments, is tried again after the pause. A result that cannot be
    // stored waits for an operator instead, because the handler has already done its work.
    let (reason, until) = match ended {
        Err(panic) if is_final(category::HANDLER_PANIC) => {
            (format!("the handler panicked; {FAIL_ON_PURPOSE}: {}", panic_message(&*panic)), next_try)
        }
        Err(panic) => std::panic::resume_unwind(panic),
        Ok(HandlerOutcome::Fail { reason, category, .. })
            if (cannot_start(&category) || category == category::HANDLER_PANIC) && is_final(&category) =>
        {
            (format!("the handler failed; {FAIL_ON_PURPOSE}: {reason}"), next_try)
        }
        Ok(outcome) => match unstorable_result(&outcome, &context.codec) {
            Some(reason) => (unstored_child(&reason), NEVER),
            None => return outcome,
        },
    };

    let execution = context.execution_id();
    tracing::error!(%execution, reason, "a workflow's child has a bug; it is parked until you deploy a fix");
    let report = fitted(&format!("{BUG_PREFIX}{reason}"), REASON_BYTES_MAX);
    if let Err(error) = context.progress(None, Some(report)).await {
        tracing::warn!(%execution, %error, "could not report why a child is parked");
    }
    HandlerOutcome::Delay(until)
}
