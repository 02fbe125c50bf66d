//! Defines the `Clock` trait, so that tests and simulations can control time.
//!
//! There are three kinds of time. *Wall* time is stored in records, and may jump. *Monotonic* time never decreases, and
//! measures waits. *Uptime* also counts the time that the machine is suspended, and measures the node's lease.

use leasehold_core::time::TimestampMs;
use parking_lot::Mutex;
#[cfg(any(target_os = "linux", target_os = "macos"))]
use rustix::time::ClockId;
use std::future::Future;
use std::pin::Pin;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use tokio::sync::oneshot;

/// A wait on a clock.
pub type Sleep = Pin<Box<dyn Future<Output = ()> + Send>>;

/// A source of time.
pub trait Clock: Send + Sync + 'static {
    /// Wall time.
    fn now(&self) -> TimestampMs;

    /// Time since some fixed moment of this process; only grows.
    fn monotonic(&self) -> Duration;

    /// Time since some fixed moment, including the time that the machine slept.
    fn uptime(&self) -> Duration {
        self.monotonic()
    }

    /// Like [`Clock::monotonic`], but several times cheaper to read. On a real clock it moves in steps of 1 to 10 ms, and
    /// is behind by up to one step.
    fn coarse(&self) -> Duration {
        self.monotonic()
    }

    /// Ends when [`Clock::monotonic`] has reached `until`.
    fn sleep_until(&self, until: Duration) -> Sleep;

    /// Ends after `duration`.
    fn sleep(&self, duration: Duration) -> Sleep {
        self.sleep_until(self.monotonic() + duration)
    }

    /// Returns true for a test clock that skips ahead only while no handler runs. A backoff must then park the
    /// execution instead of sleeping in the handler.
    fn skips(&self) -> bool {
        false
    }

    /// Returns true if the clock follows real time. A sleep that ends late then means that the process was stalled.
    fn is_real(&self) -> bool {
        false
    }
}

/// The machine's clock, waiting on tokio's timer.
#[derive(Debug)]
pub struct SystemClock {
    started: Instant,
    /// The same moment on the kernel's monotonic clock.
    #[cfg(target_os = "linux")]
    started_in_kernel: Duration,
}

#[cfg(any(target_os = "linux", target_os = "macos"))]
fn kernel_time(clock: ClockId) -> Duration {
    let time = rustix::time::clock_gettime(clock);
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

#[expect(clippy::disallowed_methods, reason = "the one place that reads the machine's clock")]
mod ambient {
    use super::{Duration, Instant, SystemTime, UNIX_EPOCH};

    pub fn instant() -> Instant {
        Instant::now()
    }

    pub fn unix_ms() -> i64 {
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO);
        i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
    }

    pub async fn sleep(duration: Duration) {
        tokio::time::sleep(duration).await;
    }
}

impl Default for SystemClock {
    fn default() -> Self {
        Self {
            started: ambient::instant(),
            #[cfg(target_os = "linux")]
            started_in_kernel: kernel_time(ClockId::Monotonic),
        }
    }
}

impl Clock for SystemClock {
    fn is_real(&self) -> bool {
        true
    }

    fn now(&self) -> TimestampMs {
        TimestampMs(ambient::unix_ms())
    }

    fn monotonic(&self) -> Duration {
        self.started.elapsed()
    }

    #[cfg(any(target_os = "linux", target_os = "macos"))]
    fn uptime(&self) -> Duration {
        #[cfg(target_os = "linux")]
        let clock = ClockId::Boottime;
        #[cfg(target_os = "macos")]
        let clock = ClockId::Monotonic;
        kernel_time(clock)
    }

    #[cfg(target_os = "linux")]
    fn coarse(&self) -> Duration {
        kernel_time(ClockId::MonotonicCoarse).saturating_sub(self.started_in_kernel)
    }

    fn sleep_until(&self, until: Duration) -> Sleep {
        let wait = until.saturating_sub(self.monotonic());
        Box::pin(ambient::sleep(wait))
    }
}

/// A clock that stands still until it is moved, for tests and simulations.
#[derive(Debug)]
pub struct ManualClock {
    state: Mutex<Manual>,
}

#[derive(Debug)]
struct Manual {
    wall_ms: i64,
    monotonic: Duration,
    slept: Duration,
    sleepers: Vec<(Duration, oneshot::Sender<()>)>,
}

impl ManualClock {
    /// A clock that shows `wall` and has run for no time.
    pub fn new(wall: TimestampMs) -> Self {
        Self {
            state: Mutex::new(Manual {
                wall_ms: wall.0,
                monotonic: Duration::ZERO,
                slept: Duration::ZERO,
                sleepers: Vec::new(),
            }),
        }
    }

    fn with<T>(&self, f: impl FnOnce(&mut Manual) -> T) -> T {
        f(&mut self.state.lock())
    }

    /// Advances the clock, and wakes the sleepers that are due, earliest first.
    pub fn advance(&self, ms: u64) {
        let mut due = self.with(|state| {
            state.wall_ms = state.wall_ms.saturating_add(i64::try_from(ms).unwrap_or(i64::MAX));
            state.monotonic += Duration::from_millis(ms);

            let now = state.monotonic;
            let mut due: Vec<_> = Vec::new();
            let mut index = 0;
            while index < state.sleepers.len() {
                if state.sleepers[index].0 <= now {
                    due.push(state.sleepers.remove(index));
                } else {
                    index += 1;
                }
            }
            due
        });

        due.sort_by_key(|(until, _)| *until);
        for (_, wake) in due {
            // A sleeper that was dropped meanwhile needs no waking.
            wake.send(()).unwrap_or(());
        }
    }

    /// Moves wall time alone, as an operator or a time daemon does.
    pub fn step_wall(&self, by_ms: i64) {
        self.with(|state| state.wall_ms = state.wall_ms.saturating_add(by_ms));
    }

    /// Lets the machine sleep: wall time and uptime pass, monotonic time does not.
    pub fn suspend(&self, ms: u64) {
        self.with(|state| {
            state.wall_ms = state.wall_ms.saturating_add_unsigned(ms);
            state.slept += Duration::from_millis(ms);
        });
    }

    /// When the next sleeper wakes, in monotonic time, if anybody sleeps.
    pub fn next_wake(&self) -> Option<Duration> {
        self.with(|state| {
            state.sleepers.retain(|(_, wake)| !wake.is_closed());
            state.sleepers.iter().map(|(until, _)| *until).min()
        })
    }
}

impl Clock for ManualClock {
    fn now(&self) -> TimestampMs {
        TimestampMs(self.with(|state| state.wall_ms))
    }

    fn monotonic(&self) -> Duration {
        self.with(|state| state.monotonic)
    }

    fn uptime(&self) -> Duration {
        self.with(|state| state.monotonic + state.slept)
    }

    fn sleep_until(&self, until: Duration) -> Sleep {
        let receiver = self.with(|state| {
            if until <= state.monotonic {
                return None;
            }
            let (wake, receiver) = oneshot::channel();
            state.sleepers.retain(|(_, wake)| !wake.is_closed());
            state.sleepers.push((until, wake));
            Some(receiver)
        });

        Box::pin(async move {
            if let Some(receiver) = receiver {
                // Dropping the clock also ends the sleep.
                drop(receiver.await);
            }
        })
    }
}
