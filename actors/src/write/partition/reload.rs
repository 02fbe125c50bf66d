//! Reloads a partition whose index was mended. Callers wait meanwhile, and none fails.

use super::phase::Phase;
use super::state::State;

impl State {
    /// Stops deciding, and begins a new life once all staged changes are durable.
    pub(super) fn reload_if_asked(&mut self) {
        // A load that is under way may have read the index before it was mended.
        if self.reload_asked && self.serves() {
            self.reload_asked = false;
            self.phase = Phase::Reloading;
        }
        if self.phase == Phase::Reloading && self.commit.last_staged <= self.commit.durable {
            self.restart(None);
        }
    }
}
