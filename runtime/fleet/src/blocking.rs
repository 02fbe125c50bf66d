//! Keeps handlers that block their thread from queueing in front of other work.
//!
//! Tokio runs ready tasks in order. Behind 64 handlers that each block for a second, a live actor or a web request
//! would wait for all of them. So after each slow `Future::poll`, the handlers of the task kinds that have blocked are
//! paused until the runtime has run its other ready tasks. Those then wait for one blocking call, not for the backlog.
//!
//! This does not limit concurrency, so a handler that uses `block_in_place` only loses a few milliseconds.

use crate::lease::Lease;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

/// A poll of this length is logged. A busy machine alone can cause shorter ones.
const LOGGED: Duration = Duration::from_millis(500);

/// The time between two warnings about one kind.
const LOG_EVERY: Duration = Duration::from_mins(1);

/// Which handlers of the blocking task kinds must wait. A pause goes from `All` to `Unstarted` to `None`.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Paused {
    #[default]
    None,
    /// Started handlers go first, because they cannot be returned to the queue.
    Unstarted,
    All,
}

/// The task kinds of one fleet that have blocked, and the current pause.
#[derive(Default)]
pub(crate) struct Blocking {
    /// Lets polls skip the lock while nothing is paused.
    is_paused: AtomicBool,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    paused: Paused,
    /// The kinds that have blocked, with the monotonic time from which each may be logged again.
    kinds: BTreeMap<Arc<str>, Duration>,
    /// Each waiting handler, with the lowest pause level that blocks it.
    waiting: Vec<(Paused, Waker)>,
}

impl Blocking {
    /// Waits until a handler of this kind may start.
    pub async fn before_start(&self, kind: &str) {
        poll_fn(|context| self.poll_turn(kind, Paused::Unstarted, context)).await;
    }

    /// Returns `Pending` if this kind has blocked before and the pause level is at least `held_by`.
    pub fn poll_turn(&self, kind: &str, held_by: Paused, context: &Context<'_>) -> Poll<()> {
        if self.is_paused.load(Ordering::Acquire) {
            let mut state = self.state.lock();
            if state.paused >= held_by && state.kinds.contains_key(kind) {
                state.waiting.push((held_by, context.waker().clone()));
                return Poll::Pending;
            }
        }
        Poll::Ready(())
    }

    /// Records a long poll. Returns true if it begins a new pause.
    pub fn pause(&self, kind: &Arc<str>) -> bool {
        let mut state = self.state.lock();
        state.kinds.entry(kind.clone()).or_default();
        self.is_paused.store(true, Ordering::Release);
        std::mem::replace(&mut state.paused, Paused::All) == Paused::None
    }

    /// Moves on to the next phase of a pause, and returns it.
    ///
    /// A task in [`crate::slow_polls`] calls this each time the runtime has had a turn to run other work.
    pub fn relax(&self) -> Paused {
        let mut state = self.state.lock();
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
    pub fn warn(&self, lease: &Lease, began: Duration, now: Duration) {
        let blocked = now.saturating_sub(began);
        if blocked < LOGGED {
            return;
        }

        let mut state = self.state.lock();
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
