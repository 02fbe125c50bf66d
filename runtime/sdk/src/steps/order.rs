//! Delivers outcomes in the journal's order, so that a race has the same winner on every run.
//!
//! No step returns when it finds its outcome. It queues for its turn, and the driver grants one turn whenever the
//! handler is quiet. A step that is not polled in its turn loses it, and queues again when it is next awaited.
//!
//! Only a quiet handler shows whether a step has siblings, and that costs a second poll. So a cached journal notes how
//! many results its handler took before its first branch, and later runs on this worker take those without a turn.

use std::collections::BTreeMap;
use std::task::Waker;

/// The position of an outcome: the `seq` that decides it, and then the time of a timer. Timers thus win a tie.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct OutcomePosition(pub u64, pub i64);

impl OutcomePosition {
    /// The start of a body, which follows all stored outcomes.
    pub const START: Self = Self::of(u64::MAX);

    pub const fn of(seq: u64) -> Self {
        Self(seq, i64::MAX)
    }
}

/// One step in the queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct QueuedStep {
    pub place: OutcomePosition,
    /// Orders the steps of one place by their arrival.
    pub number: u64,
    pub is_failure: bool,
    /// True for the start of a shielded body.
    pub is_shielded: bool,
}

#[derive(Default)]
pub(super) struct Order {
    queue: BTreeMap<QueuedStep, Waker>,
    granted: Option<QueuedStep>,
    /// True once a step has had its turn while the handler awaited anything else.
    pub has_branched: bool,
    /// The number of results of bodies that this run has returned.
    pub results: u64,
    /// The length of the journal that earlier attempts may have written.
    pub inherited: u64,
}

impl Order {
    /// Returns true if the turn has come. Otherwise queues it.
    pub fn take(&mut self, turn: QueuedStep, waker: &Waker) -> bool {
        let has_come = self.granted.take_if(|granted| *granted == turn).is_some();
        if !has_come {
            self.queue.insert(turn, waker.clone());
        }
        has_come
    }

    pub fn leave(&mut self, turn: QueuedStep) {
        self.queue.remove(&turn);
    }

    /// Returns the first turn. Shielded bodies precede an inherited failure: a lost worker may have cut them off, and
    /// they need their undos. Their results lie behind that failure, so it still wins its race.
    fn next(&self) -> Option<QueuedStep> {
        let first = *self.queue.first_key_value()?.0;
        let starts = QueuedStep { place: OutcomePosition::START, number: 0, is_failure: false, is_shielded: false }..;
        let shielded = || self.queue.range(starts).map(|(turn, _)| *turn).find(|turn| turn.is_shielded);
        (first.is_failure && first.place.0 <= self.inherited).then(shielded).flatten().or(Some(first))
    }

    /// Ends the last turn, and grants the next if it is allowed. Returns true if it has woken a step.
    pub fn grant(&mut self, is_alone: bool, is_allowed: impl FnOnce(&QueuedStep) -> bool) -> bool {
        self.granted = self.next().filter(is_allowed);
        if let Some(waker) = self.granted.and_then(|turn| self.queue.remove(&turn)) {
            waker.wake();
        }
        self.has_branched |= self.granted.is_some() && !(is_alone && self.queue.is_empty());
        self.granted.is_some()
    }

    pub fn is_empty(&self) -> bool {
        self.queue.is_empty() && self.granted.is_none()
    }
}
