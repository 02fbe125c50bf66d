//! Reports a handler's outcome to the engine.
//!
//! "Settle" here means this report, and not that an execution has finished its undos.
//!
//! An invalid result or a refused suspension fails the attempt permanently.
//!
//! A handler that returns after its timeout or deadline has its steps stored, but no completion is sent: the worker
//! renews until the engine ends the attempt.
//!
//! If the lease expires during an outage, the handler is cancelled and its finished steps are stored. If it succeeds
//! without noticing, its result is reported. Otherwise the task is given back, or left to expire if `max_reclaim_count`
//! is 0.
//!
//! Unreported outcomes stay in memory, so the fleet stops claiming once it has a few of them for each task that it can
//! run or prefetch. If the worker stops first, those tasks run again.

use crate::Fault;
use crate::lease::{Lease, Returned, means_lost};
use crate::outcome::{CATEGORY_RESULT, CATEGORY_SUSPEND, HandlerOutcome};
use crate::pool::Pool;
use crate::renew::renewal;
use crate::retry::{Until, retry};
use bytes::Bytes;
use leasehold_contract::{
    CancelExecution, CommandSource, CompleteExecution, EngineError, EngineResult, FailExecution, GiveBack,
    SuspendOutcome,
};
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The time between two renewals that wait for the engine to end an overdue attempt.
const OVERDUE_PAUSE: Duration = Duration::from_millis(500);

/// The result of reporting an outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Settled {
    /// The lease has ended, or is left to expire.
    Ended,
    /// The lease is kept, because the suspension was already satisfied.
    Satisfied,
}

/// Fails if the handler has returned after its time limit. The engine cannot see that from the report.
///
/// The engine's clock decides. The lease is renewed until the engine ends the attempt, or shows that time is left.
pub(crate) async fn check_in_time(pool: &Pool, lease: &Lease) -> EngineResult<()> {
    let Returned::Overdue(limit) = lease.note_return(&*pool.host) else { return Ok(()) };
    let ttl_ms = lease.claimed.lease_ttl_ms;
    loop {
        let renewal = || pool.host.engine().renew_lease(renewal(lease, ttl_ms));
        // The new expiry minus the lease's duration is the engine's current time.
        let now = retry(pool, lease, Until::Refused, renewal).await?.expires_at.minus(ttl_ms);
        if now < limit {
            return Ok(());
        }
        if pool.abandon.run_until_cancelled(pool.sleep(OVERDUE_PAUSE)).await.is_none() {
            return Err(EngineError::Timeout { op: "attempt", elapsed_ms: now.since(limit) });
        }
    }
}

/// Returns the report of a success.
pub(crate) fn completion(lease: &Lease, result_payload: Option<Bytes>) -> CompleteExecution {
    let claimed = &lease.claimed;
    CompleteExecution {
        execution_id: claimed.execution_id,
        fence: claimed.fence().into(),
        attempt_index: Some(claimed.attempt_index),
        result_payload,
        result_encoding: None,
        source: CommandSource::LeaseHolder,
    }
}

/// Sends an outcome once.
async fn send(pool: &Pool, lease: &Lease, outcome: HandlerOutcome) -> EngineResult<Settled> {
    let host = &pool.host;
    let claimed = &lease.claimed;
    let engine = host.engine();
    let execution_id = claimed.execution_id;
    let fence = claimed.fence().into();
    let attempt_index = Some(claimed.attempt_index);
    let source = CommandSource::LeaseHolder;

    match outcome {
        HandlerOutcome::Complete(result) => {
            engine.complete_execution(completion(lease, result)).await?;
        }
        HandlerOutcome::Fail { reason, category, class } => {
            let args = FailExecution {
                execution_id,
                fence,
                attempt_index,
                failure_reason: reason,
                failure_category: category,
                failure_class: Some(class),
                retry_policy_json: None,
                source,
            };
            engine.fail_execution(args).await?;
        }
        HandlerOutcome::Delay(until) => {
            engine.delay(&host.handle(claimed), until).await?;
        }
        HandlerOutcome::Cancel(reason) => {
            engine
                .cancel_execution(CancelExecution {
                    execution_id,
                    reason,
                    source: host.cancel_source(),
                    fence,
                    if_replays: None,
                })
                .await?;
        }
        HandlerOutcome::Suspend(args) => {
            if let SuspendOutcome::AlreadySatisfied { .. } = engine.suspend(&host.handle(claimed), *args).await? {
                return Ok(Settled::Satisfied);
            }
        }
    }
    Ok(Settled::Ended)
}

/// Reports an outcome. One that the engine can never accept fails the attempt instead.
pub(crate) async fn settle(pool: &Pool, lease: &Lease, mut outcome: HandlerOutcome) -> Settled {
    if matches!(outcome, HandlerOutcome::Complete(_))
        && let Err(error) = check_in_time(pool, lease).await
    {
        return log_unreported(lease, &error);
    }

    loop {
        outcome = outcome.storable();
        let error = match retry(pool, lease, Until::Refused, || send(pool, lease, outcome.clone())).await {
            Ok(settled) => return settled,
            Err(error) => error,
        };

        // Replace a rejected outcome with a permanent failure. A rejected failure ends the loop.
        outcome = match (outcome, pool.host.fault(&error)) {
            _ if means_lost(&error) => return log_unreported(lease, &error),
            (HandlerOutcome::Suspend(_), Fault::Content | Fault::State) => {
                HandlerOutcome::permanent(error.to_string(), CATEGORY_SUSPEND)
            }
            (HandlerOutcome::Complete(Some(result)), Fault::Content) => {
                let reason = format!("the engine rejected the result of {} bytes: {error}", result.len());
                HandlerOutcome::permanent(reason, CATEGORY_RESULT)
            }
            (HandlerOutcome::Fail { .. }, _) | (_, Fault::Outage | Fault::Caller | Fault::State) => {
                return log_unreported(lease, &error);
            }
            (_, Fault::Content) => HandlerOutcome::permanent(error.to_string(), CATEGORY_RESULT),
        };
    }
}

/// Returns an execution to its queue. `started` is true if its handler has begun.
pub(crate) async fn give_back(pool: &Pool, lease: &Lease, started: bool) {
    // A task that allows no reclaims must not run again because of an outage, so its lease is left to expire.
    let runs_once = lease.terms.as_ref().is_some_and(|terms| terms.max_reclaim_count == 0);
    let is_cut_off = lease.is_presumed_lost() || lease.is_cut_off.load(Ordering::Acquire);
    if started && runs_once && is_cut_off && !lease.is_lingering() {
        return;
    }

    let engine = pool.host.engine();
    let claimed = &lease.claimed;
    let mut args = GiveBack::new(claimed.execution_id, claimed.fence());
    args.started = started;

    // A lease *lingers* if the engine has ended it, and only waits for its handler to stop. That wait ends when the
    // lease expires, so there is no need to retry for longer.
    let until = if lease.is_lingering() { Until::Expired } else { Until::Refused };
    match retry(pool, lease, until, || engine.give_back(args.clone())).await {
        // Ignore the result: an engine that is not waiting for this lease rejects the call.
        _ if lease.is_lingering() => {}
        Ok(_) => pool.gave_back(),
        Err(error) => {
            log_unreported(lease, &error);
        }
    }
}

/// Logs an outcome that did not reach the engine.
pub(crate) fn log_unreported(lease: &Lease, error: &EngineError) -> Settled {
    let execution = lease.claimed.execution_id;
    if means_lost(error) {
        tracing::debug!(%execution, %error, "a handler finished after its lease was lost");
    } else {
        tracing::warn!(%execution, %error, "could not report the outcome of an attempt; its lease will expire");
    }
    Settled::Ended
}
