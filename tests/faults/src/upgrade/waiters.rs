//! Waits until budgets have caught up with the executions that they suspend, so that the next call races with nothing.
//!
//! A hard breach suspends its execution before the call returns. But the budget is in another partition, so three
//! things can happen after a response: the budget counts a new waiter, drops a cancelled one, or wakes its waiters
//! once it has room. All three are over when the budget's `waiting` equals the number of blocked executions, and no
//! execution is blocked by an open budget. The background load uses no budgets, so it changes neither number.
//!
//! The compared calls attach no policies, and their reservations name no execution. So quotas have no waiters, and an
//! open budget wakes all its waiters at once.

use crate::Fallible;
use crate::rig::time::Patience;
use leasehold_client::HttpEngine;
use leasehold_contract::{Budgets, EngineError, EngineResult, GetBudgetStatus, Reads};
use leasehold_core::ids::{BudgetId, ExecutionId};
use leasehold_core::state::BlockingReason;
use leasehold_generators::Call;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const POLL_EVERY: Duration = Duration::from_millis(5);

/// The executions that may be waiting for each budget. It is usually empty, so most calls need no extra request.
#[derive(Default)]
pub(super) struct Waiters(BTreeMap<BudgetId, BTreeSet<ExecutionId>>);

impl Waiters {
    /// Starts to watch the budget of a successful call, if the call may have left it with a waiter.
    pub fn watch(&mut self, call: &Call) {
        let (budget_id, spender) = match call {
            Call::ReportUsage(args) => (args.budget_id, Some(args.execution_id)),
            Call::RecordSpend(args) => (args.budget_id, Some(args.execution_id)),
            // A deleted budget may still count a waiter that it woke. That only shows once it is created again.
            Call::CreateBudget(args) => (args.budget_id, None),
            _ => return,
        };
        self.0.entry(budget_id).or_default().extend(spender);
    }

    /// Waits until all watched budgets have caught up, and stops watching those without waiters.
    pub async fn catch_up(&mut self, engine: &HttpEngine) -> Fallible {
        for (budget_id, blocked) in &mut self.0 {
            let patience = Patience::every(POLL_EVERY);
            loop {
                let reason = match lag(engine, *budget_id, blocked).await {
                    Ok(None) => break,
                    Ok(Some(reason)) => reason,
                    Err(error) if error.is_retryable() => error.to_string(),
                    Err(error) => return Err(error.into()),
                };
                let what = format!("budget {budget_id} to count or wake its waiters: {reason}");
                patience.wait_for(&what).await?;
            }
        }
        self.0.retain(|_, blocked| !blocked.is_empty());
        Ok(())
    }
}

/// Removes the executions that are not blocked from `blocked`. Describes the budget if it has not caught up yet.
async fn lag(
    engine: &HttpEngine,
    budget_id: BudgetId,
    blocked: &mut BTreeSet<ExecutionId>,
) -> EngineResult<Option<String>> {
    // Read the executions first. In the other order, a waiter could be counted and woken between the two reads.
    for id in blocked.clone() {
        let reason = engine.describe_execution(id).await?.and_then(|execution| execution.blocking_reason);
        if reason != Some(BlockingReason::WaitingForBudget) {
            blocked.remove(&id);
        }
    }

    let (waiting, is_closed) = match engine.get_budget_status(GetBudgetStatus { budget_id }).await {
        Ok(status) => (status.waiting, status.spent_dimension.is_some() || status.stopped),
        Err(error) if matches!(error.root(), EngineError::NotFound { .. }) => (0, false),
        Err(error) => return Err(error),
    };
    let has_caught_up = waiting == blocked.len() as u64 && (is_closed || blocked.is_empty());
    Ok((!has_caught_up).then(|| format!("waiting is {waiting}, closed is {is_closed}, and {blocked:?} are blocked")))
}
