//! Spaces out the restarts of a subscription, or of an actor that must always run.
//!
//! Without a pause, an actor that stops at once would be restarted in a busy loop.

use crate::apps::ownership_term::LOOK_EVERY;
use leasehold_backend::Backoff;
use std::time::Duration;

/// The longest pause. An attempt that lasts this long is followed by no pause.
const PAUSE_MAX: Duration = Duration::from_secs(5);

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
