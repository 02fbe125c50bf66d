//! Spaces out the restarts of an actor or a subscription, which could otherwise follow each other in a busy loop.

use crate::apps::ownership_term::LOOK_EVERY;
use leasehold_backend::Backoff;
use std::time::Duration;

/// The longest pause. An attempt that lasts this long is followed by no pause.
const PAUSE_MAX: Duration = Duration::from_secs(5);
/// The least time from the start of an instance that crashes to the start of the next.
const AFTER_CRASH: Duration = Duration::from_millis(10);

/// A pause that doubles after each short attempt.
pub(super) struct RestartPause(Backoff);

impl RestartPause {
    pub const fn new() -> Self {
        Self(Backoff::new(LOOK_EVERY, PAUSE_MAX))
    }

    /// Returns the pause after an attempt that has run for `lasted`.
    pub fn after(&mut self, lasted: Duration) -> Duration {
        if lasted < PAUSE_MAX {
            return self.0.next_pause();
        }
        self.0.reset();
        Duration::ZERO
    }
}

/// The earliest times at which a key's next instance may start.
pub(super) struct Restarts {
    /// The earliest start for a message. Only a crash delays it: a panic, a method's timeout or a refused write.
    pub for_message: Duration,
    /// The earliest start for a subscriber or an always-running actor. Every stop delays it, because these would
    /// otherwise restart the actor at once.
    pub for_subscriber: Duration,
    /// The time of the first failed start in a row.
    pub failing_since: Option<Duration>,
    /// True if the last instance has crashed.
    pub has_crashed: bool,
    crash_pauses: Backoff,
    stop_pauses: RestartPause,
}

impl Restarts {
    pub const fn new() -> Self {
        Self {
            for_message: Duration::ZERO,
            for_subscriber: Duration::ZERO,
            failing_since: None,
            has_crashed: false,
            crash_pauses: Backoff::new(AFTER_CRASH, PAUSE_MAX),
            stop_pauses: RestartPause::new(),
        }
    }

    /// Records a failed start, and returns the pause before a retry.
    pub fn note_failed_start(&mut self, now: Duration) -> Duration {
        let pause = now.saturating_sub(*self.failing_since.get_or_insert(now)).clamp(LOOK_EVERY, PAUSE_MAX);
        self.for_subscriber = now + pause;
        pause
    }

    /// Records the end of an instance. `has_worked` means that it has finished a call without crashing.
    pub fn note_end(&mut self, started_at: Duration, now: Duration, has_crashed: bool, has_worked: bool) {
        // A few bad messages among good ones must not slow the actor down more and more.
        if has_worked {
            self.crash_pauses.reset();
        }
        if has_crashed {
            self.for_message = started_at + self.crash_pauses.next_pause();
        }
        self.has_crashed = has_crashed;
        self.for_subscriber = now + self.stop_pauses.after(now.saturating_sub(started_at));
    }
}
