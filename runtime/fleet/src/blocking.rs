//! Detects handlers that block their thread, and keeps them from queueing in front of other work.
//!
//! Tokio runs ready tasks in order. Behind 64 handlers that each block for a second, a keyed actor or a web request
//! would wait for all of them. So after each long poll, the handlers of the kinds that have blocked step out of the
//! queue until the runtime has had a turn. Other work then waits for one blocking call, and not for the backlog.
//!
//! This limits no concurrency, so a handler that uses `block_in_place` only loses a few milliseconds.

use crate::lease::Lease;
use crate::pool::Pool;
use leasehold_core::time::TimestampMs;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

/// A poll of this length counts as blocking.
const BLOCKING: Duration = Duration::from_millis(50);

/// A poll of this length is logged. A busy machine alone can cause shorter ones.
const LOGGED: Duration = Duration::from_millis(500);

/// The time between two warnings about one kind.
const LOG_EVERY: Duration = Duration::from_mins(1);

/// The length of each phase of a pause. Waiting for a timer makes the runtime poll its sockets and other timers.
const TURN: Duration = Duration::from_millis(1);

/// The handlers of blocking kinds that have to wait.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Paused {
    #[default]
    None,
    /// Started handlers go first, because they cannot be returned to the queue.
    Unstarted,
    All,
}

/// The blocking that one fleet has seen.
#[derive(Default)]
pub(crate) struct Blocking {
    /// Spares the polls of a healthy fleet the lock.
    is_paused: AtomicBool,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    paused: Paused,
    /// The kinds that have blocked, with the monotonic time from which each may be logged again.
    kinds: BTreeMap<Arc<str>, Duration>,
    /// The steady time at which the last long poll ended.
    blocked_at: Option<TimestampMs>,
    /// Each handler that waits, with the least pause that holds it.
    waiting: Vec<(Paused, Waker)>,
}

impl Blocking {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns true if a long poll has ended after this steady time.
    pub fn has_blocked_since(&self, time: TimestampMs) -> bool {
        self.state().blocked_at > Some(time)
    }

    /// Waits until a handler of this kind may start.
    pub async fn before_start(&self, kind: &str) {
        poll_fn(|context| self.poll_turn(kind, Paused::Unstarted, context)).await;
    }

    fn poll_turn(&self, kind: &str, held_by: Paused, context: &Context<'_>) -> Poll<()> {
        if self.is_paused.load(Ordering::Acquire) {
            let mut state = self.state();
            if state.paused >= held_by && state.kinds.contains_key(kind) {
                state.waiting.push((held_by, context.waker().clone()));
                return Poll::Pending;
            }
        }
        Poll::Ready(())
    }

    /// Records a long poll. Returns true if it begins a new pause.
    fn pause(&self, kind: &Arc<str>, now: TimestampMs) -> bool {
        let mut state = self.state();
        state.kinds.entry(kind.clone()).or_default();
        state.blocked_at = Some(now);
        self.is_paused.store(true, Ordering::Release);
        std::mem::replace(&mut state.paused, Paused::All) == Paused::None
    }

    /// Moves on to the next phase of a pause, and returns it.
    fn relax(&self) -> Paused {
        let mut state = self.state();
        let paused = if state.paused == Paused::All { Paused::Unstarted } else { Paused::None };
        state.paused = paused;
        self.is_paused.store(paused != Paused::None, Ordering::Release);
        let released: Vec<_> = state.waiting.extract_if(.., |(held_by, _)| *held_by > paused).collect();
        drop(state);

        for (_, waker) in released {
            waker.wake();
        }
        paused
    }

    /// Logs a long poll, at most once a minute for each kind.
    fn warn(&self, lease: &Lease, began: Duration, now: Duration) {
        let blocked = now.saturating_sub(began);
        if blocked < LOGGED {
            return;
        }

        let mut state = self.state();
        let next_warning = state.kinds.entry(lease.kind.clone()).or_default();
        if now < *next_warning {
            return;
        }
        *next_warning = now + LOG_EVERY;
        drop(state);

        tracing::warn!(
            kind = &*lease.kind,
            execution = %lease.claimed.execution_id,
            ?blocked,
            "a handler blocks its thread and delays other work; move the blocking code into tokio::task::spawn_blocking"
        );
    }
}

/// Awaits a handler, measures its polls, and holds it back during a pause.
pub(crate) async fn watch<F: Future>(pool: &Arc<Pool>, lease: &Lease, mut handler: Pin<&mut F>) -> F::Output {
    let clock = pool.host.clock();
    // A jump of a test's clock says nothing about the handler, and a pause would never end on a clock that stands.
    if !clock.is_real() {
        return handler.await;
    }

    let mut has_started = false;
    poll_fn(|context| {
        if std::mem::replace(&mut has_started, true) {
            ready!(pool.blocking.poll_turn(&lease.kind, Paused::All, context));
        }

        let began = clock.monotonic();
        lease.timing().polled_since = Some(began);
        let polled = handler.as_mut().poll(context);
        lease.timing().polled_since = None;

        let now = clock.monotonic();
        if now >= began + BLOCKING {
            pool.blocking.warn(lease, began, now);
            if pool.blocking.pause(&lease.kind, pool.host.steady_now()) {
                pool.spawn(end_pause(pool.clone()));
            }
        }
        polled
    })
    .await
}

/// Ends a pause once the application's runtime has worked off its queue.
async fn end_pause(pool: Arc<Pool>) {
    loop {
        let sleeper = pool.clone();
        let turn = pool.application.spawn(async move { sleeper.sleep(TURN).await });
        // The task fails only if that runtime shuts down, together with all handlers.
        if turn.await.is_err() || pool.blocking.relax() == Paused::None {
            return;
        }
    }
}

/// Logs the handlers that are blocking right now, since their poll may never end.
pub(crate) fn warn_of_blocked(pool: &Pool) {
    let now = pool.host.clock().monotonic();
    let polled = |lease: &Arc<Lease>| Some((lease.timing().polled_since?, lease.clone()));
    let polled: Vec<_> = pool.lock().leases.values().filter_map(polled).collect();
    for (began, lease) in polled {
        pool.blocking.warn(&lease, began, now);
    }
}
