//! Tracks the bodies of a run, and finds those that the handler keeps without polling them.
//!
//! Such a *stalled* body, as in a `FuturesUnordered` whose first result was taken, cannot end. A run that waited
//! for it would neither park nor raise an error.

use std::collections::{BTreeMap, HashSet};
use std::task::Waker;

#[derive(Default)]
pub(super) struct Bodies {
    running: BTreeMap<u64, Waker>,
    stalled: HashSet<u64>,
    /// The body that was woken to see whether it is polled.
    probed: Option<u64>,
    /// False once a probe has found a body that is polled, until the handler moves on.
    pub may_have_stalled: bool,
}

impl Bodies {
    pub fn begin(&mut self, body: u64) {
        self.running.insert(body, Waker::noop().clone());
    }

    pub fn end(&mut self, body: u64) {
        self.running.remove(&body);
        self.stalled.remove(&body);
        self.may_have_stalled = true;
    }

    /// Returns true if no body can move.
    pub fn is_empty(&self) -> bool {
        self.running.is_empty()
    }

    pub fn has_stalled(&self) -> bool {
        !self.stalled.is_empty()
    }

    /// Judges the last probe of a quiet handler, and sends the next. Returns true if it has done either.
    pub fn probe(&mut self) -> bool {
        if let Some(body) = self.probed.take() {
            self.stalled.extend(self.running.remove(&body).map(|_| body));
            return true;
        }
        let Some((body, waker)) = self.running.first_key_value().filter(|_| self.may_have_stalled) else {
            return false;
        };
        self.probed = Some(*body);
        waker.wake_by_ref();
        true
    }

    pub fn polled(&mut self, body: u64, waker: &Waker) {
        if self.probed.take_if(|probed| *probed == body).is_some() {
            self.may_have_stalled = false;
        }
        if self.stalled.remove(&body) || self.running.contains_key(&body) {
            self.running.insert(body, waker.clone());
        }
    }
}
