//! Tracks the bodies of a run, and finds those that the handler keeps without polling them.
//!
//! A future that is not polled cannot end. Such a body is *stalled*, as in a `FuturesUnordered` whose first result was
//! taken. A run waits for its bodies before it parks or raises an error, so it would wait for ever unless it noticed
//! the stall. To find out, the run *probes* a body: it wakes the body and checks whether the handler then polls it.

use std::collections::{BTreeMap, HashSet};
use std::task::Waker;

/// Decides what happens to a body when its execution is cancelled or its time is up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum BodyKind {
    /// The body is dropped.
    #[default]
    Plain,
    /// The body gets the worker's `cancel_grace` to end, because its result must be stored: it has an undo or a
    /// transaction, or it reverses a step.
    Shielded,
}

/// The bodies that have started and not ended, each under a number.
#[derive(Default)]
pub(super) struct Bodies {
    last_number: u64,
    /// The bodies that can still make progress, each with the waker of its last poll.
    running: BTreeMap<u64, Waker>,
    /// The bodies that a probe has woken and that the handler has not polled since.
    stalled: HashSet<u64>,
    /// The shielded bodies among `running` and `stalled`.
    shielded: HashSet<u64>,
    /// The body that was woken to see whether it is polled.
    probed: Option<u64>,
    /// False once a probe has found a body that is polled, until the handler moves on.
    may_have_stalled: bool,
}

impl Bodies {
    /// Returns the number of the new body.
    pub fn begin(&mut self, kind: BodyKind) -> u64 {
        self.last_number += 1;
        if kind == BodyKind::Shielded {
            self.shielded.insert(self.last_number);
        }
        self.running.insert(self.last_number, Waker::noop().clone());
        self.last_number
    }

    /// Notes that the handler has moved on, so it may no longer poll some body.
    pub const fn suspect_stall(&mut self) {
        self.may_have_stalled = true;
    }

    pub fn end(&mut self, body: u64) {
        self.running.remove(&body);
        self.stalled.remove(&body);
        self.shielded.remove(&body);
        self.may_have_stalled = true;
    }

    /// Returns true if no body can move.
    pub fn is_empty(&self) -> bool {
        self.running.is_empty()
    }

    /// Returns true if a shielded body can still move.
    pub fn has_shielded(&self) -> bool {
        self.shielded.iter().any(|body| self.running.contains_key(body))
    }

    pub fn has_stalled(&self) -> bool {
        !self.stalled.is_empty()
    }

    /// Looks for a stalled body. Call it when no branch of the handler can move. Returns false if there is nothing to
    /// do.
    ///
    /// One call wakes a body. If the body has not been polled by the next call, it is stalled.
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

    /// Notes that the handler polls a body, which proves that the body is not stalled.
    pub fn polled(&mut self, body: u64, waker: &Waker) {
        if self.probed.take_if(|probed| *probed == body).is_some() {
            self.may_have_stalled = false;
        }
        if self.stalled.remove(&body) || self.running.contains_key(&body) {
            self.running.insert(body, waker.clone());
        }
    }
}
