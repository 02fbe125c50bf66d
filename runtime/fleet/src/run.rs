//! Runs the handler of one execution, and reports its outcome to the engine.
//!
//! Handlers run on the application's Tokio runtime, and reports on the background runtime, which a handler cannot
//! block.
//!
//! If the handler returns a suspension that is already satisfied, it runs again under the same lease.

use crate::adaptive_prefetch::WAIT_MAX_MS;
use crate::dropped_wait;
use crate::lease::{Lease, Returned, means_lost};
use crate::outcome::{CATEGORY_PANIC, HandlerOutcome};
use crate::pausing::Pause;
use crate::pool::{Pool, Slot};
use crate::prefetch::Held;
use crate::settle::{self, Settled};
use crate::slow_polls;
use crate::starts::{self, StartDecision};
use crate::timing::Stage;
use crate::trace::{mark_failed, run_span};
use bytes::Bytes;
use futures::FutureExt;
use leasehold_contract::Task;
use leasehold_core::backoff::FailureClass;
use leasehold_core::envelope::readable;
use leasehold_core::handle::HandleKind;
use leasehold_core::mailbox::DEADLOCK;
use std::any::Any;
use std::collections::BTreeMap;
use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tracing::{Instrument, Span};

/// The interval between checks of a handler that has used its grace period, but is still storing finished work.
const STORING_PAUSE: Duration = Duration::from_secs(1);

/// The longest that a report waits for those of the next handlers, which may block or take long.
const BATCH_WAIT: Duration = Duration::from_millis(1);

/// A longer grace period, such as `Duration::MAX`, would overflow the clock.
pub(crate) const GRACE_MAX: Duration = Duration::from_hours(24 * 365);

impl Drop for Slot {
    fn drop(&mut self) {
        if self.lease.suspect.is_some() {
            self.pool.suspects.release(&self.lease);
            self.pool.end_isolation();
        }
        self.pool.release(&self.lease);
        advance(&self.pool);
    }
}

/// The way in which a handler's future ended.
enum Ended {
    Outcome(HandlerOutcome),
    Panicked(String),
    /// The run was ended before the handler returned, for example because its execution was suspended or parked.
    Left,
    /// The fleet has dropped the handler or discarded its outcome, after a shutdown, an outage or a lost lease.
    Abandoned,
}

/// Starts waiting tasks in the free slots, and gives back those that may no longer start.
pub(crate) fn advance(pool: &Arc<Pool>) {
    let (started, unwanted) = pool.turns();
    if started.len() > 1 && pool.background.handle().is_some() {
        // Each spawn from another runtime can cost a thread switch. So spawn one task on the application's runtime,
        // which then spawns all the handlers.
        let starter = pool.clone();
        pool.application.spawn(async move {
            spawn_runs(&starter, started);
            // Tokio runs the task that was spawned last ahead of the others. An empty one keeps the handlers in order.
            starter.application.spawn(async {});
        });
    } else {
        spawn_runs(pool, started);
    }
    give_back(pool, unwanted);
}

fn spawn_runs(pool: &Arc<Pool>, started: Vec<Held>) {
    for Held { lease, task } in started {
        // Tokio would copy the large future several times.
        pool.application.spawn(Box::pin(run(pool.clone(), lease, task)));
    }
}

/// Gives back automatically prefetched tasks that have waited too long behind slow handlers. Never returns.
pub(crate) async fn bound_waits(pool: Arc<Pool>) {
    loop {
        let since = pool.lock().waiting.since();
        match since.map(|since| since.plus(WAIT_MAX_MS).since(pool.host.steady_now())) {
            None => pool.queued.notified().await,
            Some(0) => give_back(&pool, pool.take_waiting()),
            Some(left_ms) => pool.sleep(Duration::from_millis(left_ms)).await,
        }
    }
}

/// Runs the handler and reports its outcome. Repeats under the same lease while its suspension is already satisfied.
async fn run(pool: Arc<Pool>, lease: Arc<Lease>, mut task: Task) {
    match starts::begin(&pool, &lease).await {
        StartDecision::Start => {}
        StartDecision::GiveBack => return give_back(&pool, vec![lease]),
        StartDecision::Withdrawn => return,
    }

    let mut slot = Slot { pool: pool.clone(), lease: lease.clone() };
    lease.pausing.enter();
    let span = run_span(&task, &lease);
    loop {
        let ended = run_once(&pool, &lease, task.clone()).instrument(span.clone()).await;
        if let Ended::Panicked(message) = &ended {
            tracing::warn!(execution = %lease.claimed.execution_id, message, "a handler panicked");
            pool.panicked();
        }

        let ended = if is_outcome_valid(&pool, &lease, &ended) { ended } else { Ended::Abandoned };
        // A suspension or a park takes precedence over the way in which the handler ended. Without an outcome, the
        // task is given back.
        let outcome = match (lease.pausing.take(), ended) {
            (Pause::Done, ended) => {
                if matches!(ended, Ended::Outcome(_)) {
                    tracing::warn!(
                        execution = %lease.claimed.execution_id,
                        "a handler returned after its execution was suspended or parked; its outcome is ignored"
                    );
                }
                return;
            }
            (Pause::Asked(args), _) => Some(HandlerOutcome::Suspend(args)),
            (Pause::None, Ended::Outcome(outcome)) => Some(outcome),
            (Pause::None, Ended::Panicked(reason)) => {
                let category = CATEGORY_PANIC.to_owned();
                Some(HandlerOutcome::Fail { reason, category, class: FailureClass::Transient })
            }
            (Pause::None, Ended::Left | Ended::Abandoned) => None,
        };

        if let Some(outcome) = &outcome {
            log_failure(&span, &task, &lease, outcome);
        }

        // The next handler may block this thread, and must not make the report late.
        if !matches!(outcome, Some(HandlerOutcome::Suspend(_))) && pool.background.elsewhere().is_some() {
            return report_in_batch(&pool, slot, outcome);
        }
        // The slot comes back only if the suspension was already satisfied, and the handler then runs again.
        let Some(kept) = pool.background.run(Box::pin(report(slot, outcome))).await.flatten() else { return };
        slot = kept;
        task.claimed.kind = HandleKind::Resumed;
        // The suspension that came with the claim is no longer the latest.
        task.suspension = None;
    }
}

/// Logs a failure as a warning if the engine will retry it, and otherwise as an error.
fn log_failure(span: &Span, task: &Task, lease: &Lease, outcome: &HandlerOutcome) {
    let HandlerOutcome::Fail { reason, category, class } = outcome else { return };
    mark_failed(span);

    let _entered = span.enter();
    let execution = task.claimed.execution_id;
    let kind = &*task.execution_kind;
    let reason = readable(reason);
    if category == DEADLOCK && lease.actor.is_some() {
        // The engine runs the message again, or passes the error to its asker.
        tracing::info!(%execution, kind, reason, "an attempt was aborted to resolve a deadlock");
    } else if lease.terms.as_ref().is_some_and(|terms| terms.allow_retry(task.retry_count, *class, category)) {
        tracing::warn!(%execution, kind, category, reason, "an attempt failed, and will be retried");
    } else {
        tracing::error!(%execution, kind, category, reason, "a task failed");
    }
}

/// Returns false if an outage or a stop may have caused this end, so that the task must run again. `Returned`
/// explains the cases.
fn is_outcome_valid(pool: &Pool, lease: &Lease, ended: &Ended) -> bool {
    let has_failed = matches!(ended, Ended::Outcome(HandlerOutcome::Fail { .. }) | Ended::Panicked(_));
    match lease.note_return(&*pool.host) {
        Returned::Expired => false,
        // The handler may have stopped halfway. A delay or a suspension is still valid, because the handler runs again
        // after it anyway.
        Returned::Interrupted => matches!(ended, Ended::Outcome(HandlerOutcome::Delay(_) | HandlerOutcome::Suspend(_))),
        Returned::Unaware => !has_failed,
        // The engine may still accept the report, and would blame the handler for the outage.
        Returned::InTime | Returned::Overdue(_) => !(has_failed && lease.is_cut_off.load(Ordering::Acquire)),
    }
}

/// Hands a final report to the background runtime. A prefetched task gets the slot without waiting for that runtime.
fn report_in_batch(pool: &Arc<Pool>, slot: Slot, outcome: Option<HandlerOutcome>) {
    let mut state = pool.lock();
    state.free_slot(&slot.lease, pool.host.clock().monotonic());
    let is_last = state.scheduled == 0 && state.waiting.len() == 0;
    drop(state);

    if let Some(batch) = pool.reports.add((slot, outcome), is_last) {
        let reporter = pool.clone();
        pool.spawn(async move { report_all(&reporter, batch.collect(reporter.sleep(BATCH_WAIT)).await) });
    }
    advance(pool);
}

/// Sends the successes of each partition in one call, so that a slow partition delays no other. Each other outcome gets
/// its own call.
fn report_all(pool: &Arc<Pool>, reports: Vec<(Slot, Option<HandlerOutcome>)>) {
    let mut successes: BTreeMap<u16, Vec<_>> = BTreeMap::new();
    let may_batch = reports.len() > 1 && pool.host.wants_batches();
    let is_plain = |lease: &Lease| !lease.is_lost() && lease.note_return(&*pool.host) == Returned::InTime;
    for (slot, outcome) in reports {
        match outcome {
            Some(HandlerOutcome::Complete(result)) if may_batch && is_plain(&slot.lease) => {
                successes.entry(slot.lease.claimed.execution_id.partition()).or_default().push((slot, result));
            }
            outcome => pool.spawn(report(slot, outcome).map(drop)),
        }
    }

    if !successes.is_empty() {
        pool.ended(successes.values().flatten().map(|(slot, _)| &slot.lease));
        advance(pool);
    }
    for successes in successes.into_values() {
        pool.spawn(complete_together(pool.clone(), successes));
    }
}

/// Reports successes in one call. One that fails is sent again alone and gets its retries there, unless its lease is
/// lost.
async fn complete_together(pool: Arc<Pool>, successes: Vec<(Slot, Option<Bytes>)>) {
    let completions = successes.iter().map(|(slot, result)| settle::completion(&slot.lease, result.clone()));
    // If the whole call fails, each single one meets the cause again and handles it.
    let mut replies =
        pool.host.engine().complete_executions(completions.collect()).await.unwrap_or_default().into_iter();

    for (slot, result) in successes {
        match replies.next() {
            Some(Ok(_)) => {}
            Some(Err(error)) if means_lost(&error) => {
                slot.lease.learn(&error);
                settle::log_unreported(&slot.lease, &error);
            }
            _ => {
                pool.spawn(report(slot, Some(HandlerOutcome::Complete(result))).map(drop));
                continue;
            }
        }

        // Giving a lingering lease back tells the engine that its handler has stopped.
        if slot.lease.is_lingering() {
            pool.spawn(report(slot, None).map(drop));
        }
    }
}

/// Reports an outcome, or gives the task back if there is none. Returns the slot if the handler must run again.
async fn report(slot: Slot, outcome: Option<HandlerOutcome>) -> Option<Slot> {
    let Slot { pool, lease } = &slot;
    // A suspension keeps its slot for now, because it may turn out to be satisfied already.
    if !matches!(outcome, Some(HandlerOutcome::Suspend(_))) {
        pool.ended([lease]);
        advance(pool);
    }

    if let Some(outcome) = outcome {
        // The handler may have dropped a `suspend` call that frees its quota slot, and which is now sent as its
        // outcome. It then needs a new claim to get that slot back, and cannot run again under this lease.
        let has_freed_slot = matches!(&outcome, HandlerOutcome::Suspend(args) if dropped_wait::frees_quota_slot(args));
        match settle::settle(pool, lease, outcome).await {
            // A lingering lease is given back even after a report, which tells the engine that the handler has
            // stopped.
            Settled::Ended if !lease.is_lingering() => return None,
            Settled::Satisfied if !has_freed_slot && !pool.abandon.is_cancelled() && lease.run_again() => {
                return Some(slot);
            }
            Settled::Ended | Settled::Satisfied => {}
        }
    }
    settle::give_back(pool, lease, true).await;
    None
}

/// Runs the handler once. Its future has been dropped when this returns.
async fn run_once(pool: &Arc<Pool>, lease: &Arc<Lease>, task: Task) -> Ended {
    let handler = AssertUnwindSafe(async { (pool.handler)(task, pool.clone(), lease.clone()).await }).catch_unwind();
    let handler = pin!(handler);
    let run = async {
        let ended = slow_polls::watch(pool, lease, handler).await;
        dropped_wait::close(pool, lease).await;
        ended
    };
    tokio::select! {
        biased;
        ended = run => match ended {
            Ok(outcome) => Ended::Outcome(outcome),
            Err(panic) => Ended::Panicked(panic_message(&*panic)),
        },
        () = lease.pausing.left() => Ended::Left,
        () = pool.abandon.cancelled() => Ended::Abandoned,
        never = dropped_wait::watch(pool, lease) => match never {},
        () = outlived_lease(pool, lease) => {
            tracing::warn!(
                kind = &*lease.kind,
                execution = %lease.claimed.execution_id,
                "a handler was dropped because it still ran after its lease was lost; if it needs longer to stop, \
                 raise cancel_grace"
            );
            Ended::Abandoned
        }
    }
}

/// Waits until the lease is lost and the handler has used its grace period.
async fn outlived_lease(pool: &Pool, lease: &Lease) {
    let grace = pool.options.cancel_grace.max(pool.options.lease_ttl).min(GRACE_MAX);
    lease.loss.notified().await;
    let mut wait = grace;
    loop {
        tokio::select! {
            biased;
            // The engine has confirmed a presumed loss. Steps that are shielded from cancellation count their grace
            // period from now, so restart the wait.
            () = lease.loss.notified() => wait = grace,
            () = pool.sleep(wait) => {
                // Finished work is stored however long an outage lasts.
                if !lease.has_returned() && !lease.timing.lock().is_calling() {
                    return;
                }
                wait = STORING_PAUSE;
            }
        }
    }
}

/// Gives back the leases of tasks whose handler was never started.
pub(crate) fn give_back(pool: &Arc<Pool>, leases: Vec<Arc<Lease>>) {
    for lease in leases {
        lease.timing.lock().stage = Stage::Withdrawn;
        let slot = Slot { pool: pool.clone(), lease };
        pool.spawn(async move {
            settle::give_back(&slot.pool, &slot.lease, false).await;
            drop(slot);
        });
    }
}

/// Returns the text of a panic.
pub fn panic_message(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().copied().or_else(|| panic.downcast_ref::<String>().map(String::as_str));
    text.unwrap_or("a panic without a message").to_owned()
}
