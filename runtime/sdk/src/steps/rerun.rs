//! Implements a test mode that ends the run after each step, so that the handler starts again from its first line.
//!
//! Side effects outside steps then happen several times, which lets a test detect them.

use super::failed::StepFailed;
use super::site::{Shared, Site};
use super::state::Stop;
use std::sync::atomic::Ordering;

impl Shared {
    /// Makes this run end once it has stored the result of a body.
    pub fn enable_rerun(&self) {
        self.reruns.store(true, Ordering::Relaxed);
    }
}

impl Site {
    /// Ends the run and returns the task to the queue, if the worker is in this test mode. That uses no retry.
    pub async fn rerun_if_enabled(&self) -> Result<(), StepFailed> {
        let reruns = {
            let state = self.run.state();
            // Do not end while another step's body is unfinished. The next run would repeat that body, or let the loser
            // of a race finish.
            self.run.reruns.load(Ordering::Relaxed) && state.bodies.is_empty() && !state.bodies.has_stalled()
        };
        if reruns { Box::pin(self.end(Stop::Leave)).await } else { Ok(()) }
    }
}
