//! Avoids setting a timer for a live actor's call that is answered quickly.
//!
//! Setting and cancelling a Tokio timer costs more than a whole local call. So the first poll of a long [`Timeout`] only
//! makes sure that its task is woken within a second, by the tick that `observe.rs` sends. The second poll sets the
//! timer, and most calls never get there. A task that makes many calls is listed only once for each tick.

use foldhash::fast::RandomState;
use futures::FutureExt;
use leasehold_backend::{Clock, Sleep};
use parking_lot::Mutex;
use std::collections::HashSet;
use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use thread_local::ThreadLocal;

pub(super) const TICK: Duration = Duration::from_secs(1);

/// The longest step of a real [`Clock::coarse`].
const COARSE_STEP: Duration = Duration::from_millis(10);

/// A list with so many tasks wakes them early, because it keeps even those in memory that have ended.
const LISTED_MAX: usize = 1024;

/// The tasks that the next tick wakes.
#[derive(Default)]
pub(super) struct Ticks {
    /// True while a `Ticker` exists.
    is_running: AtomicBool,
    lists: ThreadLocal<List>,
}

/// The alignment keeps the lists of two threads on separate cache lines.
#[derive(Default)]
#[repr(align(128))]
struct List(Mutex<Listed>);

#[derive(Default)]
struct Listed {
    wakers: Vec<Waker>,
    /// The addresses that identify those wakers.
    known: HashSet<(usize, usize), RandomState>,
    /// The one that was looked up last, because a task often makes several calls in a row.
    last: Option<(usize, usize)>,
}

impl List {
    fn wake_all(&self) {
        let mut listed = self.0.lock();
        listed.known.clear();
        listed.last = None;
        let wakers = std::mem::take(&mut listed.wakers);
        drop(listed);
        wakers.into_iter().for_each(Waker::wake);
    }
}

impl Ticks {
    /// Returns the source of the ticks, unless there is one already.
    pub fn start(self: &Arc<Self>) -> Option<Ticker> {
        (!self.is_running.swap(true, Ordering::SeqCst)).then(|| Ticker(self.clone()))
    }

    /// Waits for `timeout` from now.
    pub fn sleep(&self, clock: &dyn Clock, timeout: Duration) -> impl Future<Output = ()> {
        let mut timeout = Timeout::new(clock.coarse(), timeout);
        poll_fn(move |context| timeout.poll(self, clock, context))
    }

    /// Wakes a task at the next tick or earlier. Returns false if there will be no tick.
    #[inline]
    fn wake_soon(&self, waker: &Waker) -> bool {
        let list = self.lists.get_or_default();
        let mut listed = list.0.lock();
        // Checked under the lock, so that the last tick cannot be missed.
        let is_running = self.is_running.load(Ordering::SeqCst);
        let identity = (waker.data().addr(), std::ptr::from_ref(waker.vtable()).addr());
        if is_running && listed.last.replace(identity) != Some(identity) && listed.known.insert(identity) {
            listed.wakers.push(waker.clone());
            if listed.wakers.len() >= LISTED_MAX {
                drop(listed);
                list.wake_all();
            }
        }
        is_running
    }
}

/// The time limit of a call. It must first be polled right after its creation.
pub(super) struct Timeout {
    /// The coarse time of its creation.
    pub began: Duration,
    length: Duration,
    was_polled: bool,
    timer: Option<Sleep>,
}

impl Timeout {
    #[inline]
    pub const fn new(began: Duration, length: Duration) -> Self {
        Self { began, length, was_polled: false, timer: None }
    }

    #[inline]
    pub fn poll(&mut self, ticks: &Ticks, clock: &dyn Clock, context: &mut Context<'_>) -> Poll<()> {
        let is_first = !std::mem::replace(&mut self.was_polled, true);
        // A shorter timeout could expire before the next tick.
        if is_first && self.length > 2 * TICK && ticks.wake_soon(context.waker()) {
            return Poll::Pending;
        }

        let timer = self.timer.get_or_insert_with(|| {
            // `began` may have been one step behind, and the timeout must not end early.
            let lag = if clock.is_real() { COARSE_STEP } else { Duration::ZERO };
            clock.sleep_until(self.began + lag + self.length)
        });
        timer.poll_unpin(context)
    }
}

/// Must tick after every [`TICK`]. Once it is dropped, all timeouts set their timers.
pub(super) struct Ticker(Arc<Ticks>);

impl Ticker {
    pub fn tick(&self) {
        self.0.lists.iter().for_each(List::wake_all);
    }
}

impl Drop for Ticker {
    fn drop(&mut self) {
        self.0.is_running.store(false, Ordering::SeqCst);
        self.tick();
    }
}
