//! Delivers outcomes in the journal's order, so that a race has the same winner on every run.
//!
//! A step does not return as soon as it finds its outcome. It queues for a *turn*, the permission to return or to start
//! a body. The [driver](super::driver), the loop that polls the handler, grants one turn whenever the handler is quiet,
//! meaning that none of its branches can move. A step that is not polled in its turn loses the turn, and queues again
//! when it is next awaited.
//!
//! Waiting for a turn costs a second poll of the handler for each step, and is needless while the handler awaits only
//! one step at a time. So a cached journal notes the number of *sequential results*: those that its handler took before
//! it first awaited two things at once. Later runs on this worker take those results without a turn.

use std::collections::BTreeMap;
use std::task::Waker;

/// The position of an outcome: the position in the journal (`seq`) of the entry that decides it, and then the time of a
/// timer. Other outcomes have the greatest time, so timers win a tie.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct OutcomePosition(pub u64, pub i64);

impl OutcomePosition {
    /// The start of a body, which follows all stored outcomes.
    pub const START: Self = Self::of(u64::MAX);

    /// Returns the position of an outcome that is not a timer.
    pub const fn of(seq: u64) -> Self {
        Self(seq, i64::MAX)
    }
}

/// The purpose of a turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum TurnKind {
    /// The step returns a value, makes a choice, or starts a plain body.
    Normal,
    /// The step returns its final error.
    Failure,
    /// The step starts a [shielded](super::bodies::BodyKind::Shielded) body, whose result must be stored even after a
    /// cancellation.
    ShieldedStart,
}

/// One step in the queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Turn {
    pub place: OutcomePosition,
    /// Orders the steps of one place by their arrival.
    number: u64,
    pub kind: TurnKind,
}

/// The steps that wait for their turn.
#[derive(Default)]
pub(super) struct Order {
    queue: BTreeMap<Turn, Waker>,
    /// The turn whose step has been woken, and has not taken it yet.
    granted: Option<Turn>,
    last_number: u64,
    /// True once a step has had its turn while the handler awaited anything else.
    has_branched: bool,
    /// The number of results of bodies that this run has returned.
    results: u64,
    /// The length of the journal that earlier attempts may have written.
    inherited: u64,
}

impl Order {
    /// Returns the order of a later attempt, whose first `inherited` entries come from earlier attempts.
    pub fn inheriting(inherited: u64) -> Self {
        Self { inherited, ..Self::default() }
    }

    pub const fn new_turn(&mut self, place: OutcomePosition, kind: TurnKind) -> Turn {
        self.last_number += 1;
        Turn { place, number: self.last_number, kind }
    }

    /// Returns true if the turn has come. Otherwise queues it.
    pub fn take(&mut self, turn: Turn, waker: &Waker) -> bool {
        let has_come = self.granted.take_if(|granted| *granted == turn).is_some();
        if !has_come {
            self.queue.insert(turn, waker.clone());
        }
        has_come
    }

    /// Withdraws the turn of a step that was dropped.
    pub fn leave(&mut self, turn: Turn) {
        self.queue.remove(&turn);
    }

    /// Returns the turn that comes next.
    fn next(&self) -> Option<Turn> {
        let first = *self.queue.first_key_value()?.0;
        if first.place.0 > self.inherited {
            return Some(first);
        }

        // The outcome comes from an earlier attempt, whose worker may have died in the middle of a shielded body. If
        // such a body is waiting to start, it goes first, so that its undo gets stored. Its result comes later in the
        // journal than this outcome, so the winner of a race does not change.
        let starts = Turn { place: OutcomePosition::START, number: 0, kind: TurnKind::Normal }..;
        self.queue
            .range(starts)
            .map(|(turn, _)| *turn)
            .find(|turn| turn.kind == TurnKind::ShieldedStart)
            .or(Some(first))
    }

    /// Ends the last turn, and grants the next if it is allowed. Returns true if it has woken a step.
    pub fn grant(&mut self, is_allowed: impl FnOnce(&Turn) -> bool) -> bool {
        self.granted = self.next().filter(is_allowed);
        if let Some(waker) = self.granted.and_then(|turn| self.queue.remove(&turn)) {
            waker.wake();
        }
        self.has_branched |= self.granted.is_some() && !self.queue.is_empty();
        self.granted.is_some()
    }

    /// Notes that the handler awaited something else while a step had its turn.
    pub const fn note_branch(&mut self) {
        self.has_branched = true;
    }

    /// Returns true if the next result is among the sequential results that an earlier run has counted.
    pub const fn may_skip_turn(&self, sequential_results: u64) -> bool {
        self.results < sequential_results && !self.has_branched
    }

    /// Counts a result that the handler receives.
    pub const fn count_result(&mut self) {
        self.results += 1;
    }

    /// Returns the number of results so far, unless the handler has branched.
    pub fn sequential_results(&self) -> Option<u64> {
        (!self.has_branched).then_some(self.results)
    }

    pub fn is_empty(&self) -> bool {
        self.queue.is_empty() && self.granted.is_none()
    }
}
