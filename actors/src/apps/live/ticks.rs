//! Avoids setting a timer for a live actor's call that is answered quickly.
//!
//! Setting a Tokio timer often wakes another thread, which costs more than a whole local call. So a long timeout first
//! waits for the next tick that the task in `observe.rs` sends once a second, and sets its timer only then.

use leasehold_backend::Clock;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::Notify;

pub(super) const TICK: Duration = Duration::from_secs(1);

/// Each thread has its own list of waiters, up to this number.
const LISTS: usize = 16;

/// The timeouts that wait for the next tick.
#[derive(Default)]
pub(super) struct Ticks {
    /// True while a `Ticker` exists.
    is_running: AtomicBool,
    lists: [Waiters; LISTS],
}

/// The alignment keeps the lists on separate cache lines.
#[derive(Default)]
#[repr(align(128))]
struct Waiters(Notify);

impl Ticks {
    /// Returns the source of the ticks, unless there is one already.
    pub fn start(self: &Arc<Self>) -> Option<Ticker> {
        (!self.is_running.swap(true, Ordering::SeqCst)).then(|| Ticker(self.clone()))
    }

    /// Waits until `timeout` after `now`.
    pub async fn sleep(&self, clock: &dyn Clock, now: Duration, timeout: Duration) {
        // A shorter timeout could expire before the next tick.
        if timeout > 2 * TICK {
            // Created before the check, so that it cannot miss the last tick.
            let tick = self.lists[thread_number() % LISTS].0.notified();
            if self.is_running.load(Ordering::SeqCst) {
                tick.await;
            }
        }
        clock.sleep_until(now + timeout).await;
    }
}

/// Must tick after every [`TICK`]. Once it is dropped, all timeouts set their timers.
pub(super) struct Ticker(Arc<Ticks>);

impl Ticker {
    pub fn tick(&self) {
        self.0.lists.iter().for_each(|waiters| waiters.0.notify_waiters());
    }
}

impl Drop for Ticker {
    fn drop(&mut self) {
        self.0.is_running.store(false, Ordering::SeqCst);
        self.tick();
    }
}

/// Returns a number that is unique to the current thread.
fn thread_number() -> usize {
    static THREADS: AtomicUsize = AtomicUsize::new(0);
    thread_local! {
        static NUMBER: usize = THREADS.fetch_add(1, Ordering::Relaxed);
    }
    NUMBER.with(|number| *number)
}
