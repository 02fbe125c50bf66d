//! Runs the handler of one execution and settles its outcome.
//!
//! If the handler returns a suspension that is already satisfied, it runs again under the same lease.

use crate::earned::WAIT_MAX_MS;
use crate::lease::{Lease, Returned};
use crate::outcome::{CATEGORY_PANIC, HandlerOutcome};
use crate::pausing::Pause;
use crate::pool::Pool;
use crate::prefetch::Held;
use crate::renew::renew;
use crate::settle::{self, Settled};
use futures::FutureExt;
use leasehold_contract::Task;
use leasehold_core::backoff::FailureClass;
use leasehold_core::handle::HandleKind;
use leasehold_core::trace::TraceContext;
use std::any::Any;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tracing::{Instrument, Span};

/// The wait after which a prefetched task is renewed before it starts.
const FRESH_MS: u64 = 1000;

/// Frees the slot at the latest when everything about an execution has ended,
/// in whatever way.
struct Slot {
    pool: Arc<Pool>,
    lease: Arc<Lease>,
}

impl Drop for Slot {
    fn drop(&mut self) {
        if self.lease.is_suspect {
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
    /// The handler left its run early, on purpose.
    Left,
    Abandoned,
}

/// Starts waiting tasks in the free slots, and gives back those that may no longer start.
pub(crate) fn advance(pool: &Arc<Pool>) {
    let (started, unwanted) = pool.turns();
    for Held { lease, task } in started {
        pool.runtime.spawn(run(pool.clone(), lease, task));
    }
    give_back(pool, unwanted);
}

/// Gives an earned prefetch back whenever its tasks have waited too long behind slow handlers. It never returns.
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

/// Runs the handler and settles what it says; again on the same lease, when
/// what it wanted to wait for is there already.
async fn run(pool: Arc<Pool>, lease: Arc<Lease>, task: Task) {
    let slot = Slot { pool: pool.clone(), lease: lease.clone() };
    if lease.is_suspect {
        pool.suspects.alone().await;
    }
    // It may have been cancelled or replaced while it waited.
    if pool.profile.prefetch > 0 && pool.host.steady_now() > lease.arrived_at.plus(FRESH_MS) {
        renew(&pool, lease.clone(), lease.claimed.lease_ttl_ms).await;
        if lease.token.is_cancelled() {
            return settle::give_back(&pool, &lease, false).await;
        }
    }
    lease.pausing.enter();
    let mut task = task;
    let span = span(&task, lease.trace.as_deref());
    loop {
        let ended = once(&pool, &lease, task.clone()).instrument(span.clone()).await;
        if let Ended::Panicked(message) = &ended {
            tracing::warn!(execution = %lease.claimed.execution_id, message, "a handler panicked");
            pool.panicked();
        }
        let ended = match ended {
            _ if lease.note_return(&*pool.host) == Returned::Lapsed => Ended::Abandoned,
            // The engine may still accept the report, and would blame the handler for the outage.
            Ended::Outcome(HandlerOutcome::Fail { .. }) | Ended::Panicked(_)
                if lease.is_cut_off.load(Ordering::Acquire) =>
            {
                Ended::Abandoned
            }
            ended => ended,
        };
        let outcome = match (lease.pausing.take(), ended) {
            (Pause::Done, ended) => {
                if matches!(ended, Ended::Outcome(_)) {
                    tracing::warn!(execution = %lease.claimed.execution_id, "a handler went on after it was suspended or parked");
                }
                break;
            }
            (Pause::Asked(args), _) => HandlerOutcome::Suspend(args),
            (Pause::None, Ended::Outcome(outcome)) => outcome,
            (Pause::None, Ended::Panicked(reason)) => {
                HandlerOutcome::Fail { reason, category: CATEGORY_PANIC.to_owned(), class: FailureClass::Transient }
            }
            (Pause::None, Ended::Left | Ended::Abandoned) => {
                pool.ended(&lease);
                advance(&pool);
                break settle::give_back(&pool, &lease, true).await;
            }
        };
        if !matches!(outcome, HandlerOutcome::Suspend(_)) {
            pool.ended(&lease);
            advance(&pool);
        }
        match settle::settle(&pool, &lease, outcome).await {
            Settled::Ended if lease.is_lingering() => break settle::give_back(&pool, &lease, true).await,
            Settled::Ended => break,
            Settled::Satisfied if pool.abandon.is_cancelled() || !lease.run_again() => {
                break settle::give_back(&pool, &lease, true).await;
            }
            Settled::Satisfied => {
                task.claimed.kind = HandleKind::Resumed;
                // The one that came with the claim is no longer the last.
                task.suspension = None;
            }
        }
    }
    drop(slot);
}

/// Opens the span of a run. It links to the submit and has no parent, because days may lie between the two.
fn span(task: &Task, trace: Option<&TraceContext>) -> Span {
    tracing::info_span!(
        parent: None,
        "run",
        otel.kind = "consumer",
        execution_id = %task.claimed.execution_id,
        attempt = task.claimed.attempt_index.0,
        kind = &*task.execution_kind,
        link.trace_id = trace.map(TraceContext::trace_id),
        link.span_id = trace.map(TraceContext::span_id),
    )
}

/// One run of the handler. Its future is gone when this ends.
async fn once(pool: &Arc<Pool>, lease: &Arc<Lease>, task: Task) -> Ended {
    let handler = AssertUnwindSafe(async { (pool.handler)(task, pool.clone(), lease.clone()).await }).catch_unwind();
    tokio::select! {
        biased;
        ended = handler => match ended {
            Ok(outcome) => Ended::Outcome(outcome),
            Err(panic) => Ended::Panicked(panic_message(&*panic)),
        },
        () = lease.pausing.left() => Ended::Left,
        () = pool.abandon.cancelled() => Ended::Abandoned,
    }
}

/// Gives back the leases of tasks whose handler was never started.
pub(crate) fn give_back(pool: &Arc<Pool>, leases: Vec<Arc<Lease>>) {
    for lease in leases {
        let slot = Slot { pool: pool.clone(), lease };
        pool.runtime.spawn(async move {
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
