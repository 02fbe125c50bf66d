//! Reports a handler's outcome to the engine.
//!
//! After a retryable error, the command is retried until the lease expires, and once more after that. The
//! engine recognises duplicates and applies the command at most once. An invalid result or a refused
//! suspension fails the attempt permanently.

use crate::Fault;
use crate::lease::{Lease, means_lost};
use crate::outcome::{CATEGORY_RESULT, CATEGORY_SUSPEND, HandlerOutcome};
use crate::pool::Pool;
use leasehold_contract::{
    CancelExecution, CommandSource, CompleteExecution, EngineError, EngineResult, FailExecution, GiveBack,
    SuspendOutcome,
};
use std::time::Duration;

/// The pause before the first repeat. It doubles each time.
const PAUSE_MIN: Duration = Duration::from_millis(10);

/// The longest pause.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// The result of reporting an outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Settled {
    /// The lease has ended, or is left to lapse.
    Ended,
    /// The lease is kept, because the suspension was already satisfied.
    Satisfied,
}

/// Repeats a call until the engine has answered or the lease is gone.
pub(crate) async fn repeat<T, F: Future<Output = EngineResult<T>>>(
    pool: &Pool,
    lease: &Lease,
    mut call: impl FnMut() -> F,
) -> EngineResult<T> {
    let mut pause = PAUSE_MIN;
    let is_gone = || lease.is_lost() && !lease.has_ended();
    let mut last = is_gone();
    loop {
        let error = match call().await {
            Ok(answer) => return Ok(answer),
            Err(error) => error,
        };
        lease.learn(&error);
        if pool.host.fault(&error) != Fault::Outage || last || pool.is_over() {
            return Err(error);
        }
        tracing::debug!(execution = %lease.claimed.execution_id, %error, "a call under a lease is repeated");
        let hint = error.retry_after_ms().map_or(Duration::ZERO, Duration::from_millis);
        let spread = pause.mul_f64(0.5 + pool.host.entropy().unit() / 2.0);
        pool.sleep(spread.max(hint.min(PAUSE_MAX))).await;
        pause = (pause * 2).min(PAUSE_MAX);
        // Once more after the lease is gone: if an earlier try was carried
        // out, that is what ended the lease, and this one is recognised.
        last = is_gone() || pool.host.steady_now() >= lease.lapses_at();
    }
}

/// Sends an outcome once.
async fn send(pool: &Pool, lease: &Lease, outcome: HandlerOutcome) -> EngineResult<Settled> {
    let (host, claimed) = (&pool.host, &lease.claimed);
    let (engine, execution_id, fence) = (host.engine(), claimed.execution_id, claimed.fence().into());
    let (attempt_index, source) = (Some(claimed.attempt_index), CommandSource::LeaseHolder);
    match outcome {
        HandlerOutcome::Complete(result_payload) => {
            let args =
                CompleteExecution { execution_id, fence, attempt_index, result_payload, result_encoding: None, source };
            engine.complete_execution(args).await?;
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
                .cancel_execution(CancelExecution { execution_id, reason, source: host.cancel_source(), fence })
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
    loop {
        outcome = outcome.storable();
        let error = match repeat(pool, lease, || send(pool, lease, outcome.clone())).await {
            Ok(settled) => return settled,
            Err(error) => error,
        };
        outcome = match (outcome, pool.host.fault(&error)) {
            _ if means_lost(&error) => return lost(lease, &error),
            (HandlerOutcome::Suspend(_), Fault::Content | Fault::State) => {
                HandlerOutcome::permanent(error.to_string(), CATEGORY_SUSPEND)
            }
            (HandlerOutcome::Complete(Some(result)), Fault::Content) => {
                let reason = format!("the result of {} bytes was refused: {error}", result.len());
                HandlerOutcome::permanent(reason, CATEGORY_RESULT)
            }
            (HandlerOutcome::Fail { .. }, _) | (_, Fault::Outage | Fault::Caller | Fault::State) => {
                return lost(lease, &error);
            }
            (_, Fault::Content) => HandlerOutcome::permanent(error.to_string(), CATEGORY_RESULT),
        };
    }
}

/// Returns an execution to its queue. `started` is true if its handler has begun.
pub(crate) async fn give_back(pool: &Pool, lease: &Lease, started: bool) {
    let (engine, claimed) = (pool.host.engine(), &lease.claimed);
    let mut args = GiveBack::new(claimed.execution_id, claimed.fence());
    args.started = started;
    let send = || async {
        match engine.give_back(args.clone()).await {
            // An older server, its proxy and a store of format 3 refuse the operation, each in its own way.
            Err(error) if !lease.has_ended() && !means_lost(&error) && !is_passing(&error) => {
                // The time of the claim is past on the engine's clock, whatever this one says.
                let claimed_at = claimed.lease_expires_at.minus(claimed.lease_ttl_ms);
                engine.delay(&pool.host.handle(claimed), claimed_at).await.map(drop)
            }
            other => other.map(drop),
        }
    };
    match repeat(pool, lease, send).await {
        // An engine that does not wait for an ended lease refuses it.
        _ if lease.has_ended() => {}
        Ok(()) => pool.gave_back(),
        Err(error) => {
            lost(lease, &error);
        }
    }
}

/// Returns true for a failure that says nothing about the operation itself.
fn is_passing(error: &EngineError) -> bool {
    match error.root() {
        EngineError::Timeout { .. } => true,
        EngineError::Transport { backend: "http", .. } => false,
        _ => error.is_retryable(),
    }
}

/// Logs an outcome that did not reach the engine.
fn lost(lease: &Lease, error: &EngineError) -> Settled {
    let execution = lease.claimed.execution_id;
    if means_lost(error) {
        tracing::debug!(%execution, %error, "a handler ended after its lease had");
    } else {
        tracing::warn!(%execution, %error, "the outcome of an attempt could not be reported; its lease lapses");
    }
    Settled::Ended
}
