//! Spaces out the restarts of a subscription or a singleton that keeps ending.
//!
//! A *singleton* is a live actor that must always run. Without a pause, an actor that stops at once would be restarted
//! in a busy loop.

use crate::apps::ownership_term::LOOK_EVERY;
use std::time::Duration;

/// The longest pause. An attempt that lasts this long is followed by no pause.
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// The last pause. It doubles after each short attempt.
#[derive(Default)]
pub(super) struct Backoff(Duration);

impl Backoff {
    /// Returns the pause after an attempt that has run for `lasted`.
    pub fn after(&mut self, lasted: Duration) -> Duration {
        self.0 = if lasted >= PAUSE_MAX { Duration::ZERO } else { (self.0 * 2).clamp(LOOK_EVERY, PAUSE_MAX) };
        self.0
    }
}
