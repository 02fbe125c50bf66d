//! Computes the expected state of a flow with a simple, slow reference algorithm, for tests and simulations.
//!
//! It shares no rule with the engine. After every change, it judges each member again from all its upstreams, until
//! nothing changes.
//!
//! A member can be cancelled by a downstream's join at the moment when its own join becomes impossible. Which happens
//! first affects no other member, so [`ExpectedState::agrees`] accepts either outcome.

use super::{EdgeGroupPolicy, Shape};
use crate::record::flow::CancellationPolicy;
use crate::state::TerminalOutcome;

/// The expected state of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ExpectedState {
    /// It waits for its dependencies.
    Blocked,
    /// It may run.
    Ready,
    /// It was claimed and has not ended.
    Running,
    /// It has ended with this outcome.
    Ended(TerminalOutcome),
}

impl ExpectedState {
    /// Returns true if the member has ended.
    pub const fn has_ended(self) -> bool {
        matches!(self, Self::Ended(_))
    }

    /// Returns true if two states are equivalent. Cancelled and skipped count as equal.
    pub fn agrees(self, other: Self) -> bool {
        let lost = |standing| matches!(standing, Self::Ended(TerminalOutcome::Cancelled | TerminalOutcome::Skipped));
        self == other || lost(self) && lost(other)
    }
}

/// A model of a flow, in which the test says when and how each member ends.
#[derive(Clone, Debug)]
pub struct Interpreter {
    shape: Shape,
    standings: Vec<ExpectedState>,
    /// True for each member whose join has been decided, as satisfied or as impossible.
    fired: Vec<bool>,
    /// True once the flow was cancelled.
    cancelled: bool,
}

impl Interpreter {
    /// A flow whose dependencies are all staged and applied. The shape is one
    /// that [`Shape::check`] accepts.
    pub fn new(shape: Shape) -> Self {
        let inbound = shape.inbound_counts();
        let standings =
            inbound.iter().map(|count| if *count == 0 { ExpectedState::Ready } else { ExpectedState::Blocked });
        Self { standings: standings.collect(), fired: vec![false; inbound.len()], cancelled: false, shape }
    }

    /// Returns the expected state of every member.
    pub fn standings(&self) -> &[ExpectedState] {
        &self.standings
    }

    /// The members that may run.
    pub fn ready(&self) -> Vec<u32> {
        self.at(ExpectedState::Ready)
    }

    /// The members that were claimed and have not ended.
    pub fn running(&self) -> Vec<u32> {
        self.at(ExpectedState::Running)
    }

    /// Returns the members that are in this state.
    fn at(&self, standing: ExpectedState) -> Vec<u32> {
        (0..self.standings.len() as u32).filter(|node| self.standings[*node as usize] == standing).collect()
    }

    /// A worker claims a member that may run.
    pub fn claim(&mut self, node: u32) {
        if self.standings[node as usize] == ExpectedState::Ready {
            self.standings[node as usize] = ExpectedState::Running;
        }
    }

    /// A member ends, unless it has ended before.
    pub fn end(&mut self, node: u32, outcome: TerminalOutcome) {
        if !self.standings[node as usize].has_ended() {
            self.standings[node as usize] = ExpectedState::Ended(outcome);
            self.settle();
        }
    }

    /// Ends a member while the flow is still being built. That affects no other member until [`Self::seal`].
    pub fn end_unsealed(&mut self, node: u32, outcome: TerminalOutcome) {
        if !self.standings[node as usize].has_ended() {
            self.standings[node as usize] = ExpectedState::Ended(outcome);
        }
    }

    /// Finishes building the flow, so that the outcomes so far take effect on the members that wait for them.
    pub fn seal(&mut self) {
        self.settle();
    }

    /// Cancels the flow. The members that the policy selects end, and from then on no join cancels its upstreams.
    pub fn cancel(&mut self, policy: CancellationPolicy) {
        self.cancelled = true;
        for standing in &mut self.standings {
            let selected = match policy {
                CancellationPolicy::CancelAll => !standing.has_ended(),
                CancellationPolicy::CancelPending => matches!(standing, ExpectedState::Blocked | ExpectedState::Ready),
                CancellationPolicy::FlowOnly => false,
            };
            if selected {
                *standing = ExpectedState::Ended(TerminalOutcome::Cancelled);
            }
        }
        self.settle();
    }

    /// Evaluates the joins until none of them changes anything more.
    fn settle(&mut self) {
        while (0..self.standings.len()).any(|node| self.judge(node)) {}
    }

    /// Fires the join of one member if its upstreams decide it. Returns true if it fired.
    fn judge(&mut self, node: usize) -> bool {
        if self.fired[node] {
            return false;
        }

        let upstreams: Vec<usize> = self
            .shape
            .edges
            .iter()
            .filter(|edge| edge.downstream as usize == node)
            .map(|edge| edge.upstream as usize)
            .collect();
        let all = upstreams.len();
        let of =
            |wanted: fn(ExpectedState) -> bool| upstreams.iter().filter(|node| wanted(self.standings[**node])).count();
        let succeeded = of(|standing| standing == ExpectedState::Ended(TerminalOutcome::Success));
        let ended = of(ExpectedState::has_ended);

        let (needed, waits_for_all) = match self.shape.policies[node] {
            EdgeGroupPolicy::AllOf => (all, false),
            EdgeGroupPolicy::AnyOf { .. } => (1, false),
            EdgeGroupPolicy::Always if ended < all => return false,
            EdgeGroupPolicy::Always => (0, false),
            // A quorum larger than the group is given up when all have ended.
            EdgeGroupPolicy::Quorum { k, .. } => (k as usize, k as usize > all),
        };
        let may_run = all > 0 && succeeded >= needed;
        let hopeless = all > 0 && if waits_for_all { ended == all } else { succeeded + (all - ended) < needed };
        if !may_run && !hopeless {
            return false;
        }

        self.fired[node] = true;
        if self.standings[node] == ExpectedState::Blocked && may_run {
            self.standings[node] = ExpectedState::Ready;
        } else if !self.standings[node].has_ended() && hopeless {
            self.standings[node] = ExpectedState::Ended(TerminalOutcome::Skipped);
        }

        if self.shape.policies[node].cancels_remaining() && !self.cancelled {
            for upstream in upstreams {
                if !self.standings[upstream].has_ended() {
                    self.standings[upstream] = ExpectedState::Ended(TerminalOutcome::Cancelled);
                }
            }
        }
        true
    }
}
