//! Holds the state of one run of a workflow, which its steps share with the [driver](super::driver).
//!
//! Each field's type is defined and explained in its own module. This file has the rules that involve several of them,
//! above all which step may go on next.

use super::Name;
use super::abandoned::Abandoned;
use super::actor_run::ActorRun;
use super::bodies::Bodies;
use super::failures::Failures;
use super::fallbacks::Fallbacks;
use super::holds::Holds;
use super::journal::Journal;
use super::names::Names;
use super::order::{Order, OutcomePosition, TurnKind};
use super::pending_choices::PendingChoices;
use super::saved_waits::SavedWaits;
use super::stale_output::StaleOutput;
use super::waiters::Waiters;
use super::writes::Writes;
use leasehold_core::steps::StepEntry;
use leasehold_fleet::HandlerOutcome;
use std::any::Any;

/// The way in which a run ends, once its bodies have ended and its entries are stored.
pub(super) enum Stop {
    /// Reports the handler's outcome to the engine.
    Report(HandlerOutcome),
    /// Resumes the handler's panic.
    Panic(Box<dyn Any + Send>),
    /// Parks for a mistake in the handler's code.
    Misuse(String),
    /// Parks for the bug of a step. `failed` has the failed steps that the handler has just seen.
    StepBug { reason: String, failed: Vec<String> },
    /// Parks without a timer, because a body has run and left no stored outcome. Another run would repeat it.
    Unstored(String),
    /// Starts the handler again with an empty journal, and carries this value over.
    Restart(bytes::Bytes),
    /// Ends without a report. If the run still has its lease, the task returns to the queue.
    Leave,
}

/// Everything that changes during one run.
#[derive(Default)]
pub(super) struct RunState {
    pub journal: Journal,
    /// The step names that this run has used.
    pub names: Names,
    /// The entries that are not stored yet.
    pub writes: Writes,
    /// The branches that are blocked in a step.
    pub waiters: Waiters,
    /// The steps that wait for their turn.
    pub order: Order,
    /// The bodies that are running.
    pub bodies: Bodies,
    /// The reasons not to park yet.
    pub holds: Holds,
    /// The results of `receive` and `first` that the handler has not received yet.
    pub choices: PendingChoices,
    /// The final errors of steps.
    pub failures: Failures,
    /// The steps that were started in place of a failed or dropped step.
    pub fallbacks: Fallbacks,
    /// The steps that the handler has dropped.
    pub abandoned: Abandoned,
    /// The run's extra state if it is an actor's method, or sends messages to actors.
    pub actor: ActorRun,
    /// The waits whose outcome this run stores.
    pub saved_waits: SavedWaits,
    /// The output of earlier attempts that readers must discard.
    pub stale_output: StaleOutput,
    /// Once this is set, no step returns or begins.
    stop: Option<Stop>,
}

impl RunState {
    pub fn new(journal: Journal) -> Self {
        Self { writes: Writes::new(journal.is_begun), fallbacks: Fallbacks::new(&journal), journal, ..Self::default() }
    }

    /// Ends the run. The first cause counts.
    pub fn stop(&mut self, stop: Stop) {
        self.stop.get_or_insert(stop);
        self.bodies.suspect_stall();
    }

    /// Parks until an operator promotes the execution, because a body has run and left no stored outcome. This replaces
    /// an earlier reason to stop, such as the handler's result, which does not account for that body's effect.
    pub fn stop_for_operator(&mut self, reason: String) {
        self.stop.take_if(|stop| !matches!(stop, Stop::Leave | Stop::Unstored(_)));
        self.stop(Stop::Unstored(reason));
    }

    /// Parks for a body whose result cannot be stored.
    pub fn stop_unstored(&mut self, step: &str, reason: &str) {
        self.stop_for_operator(format!(
            "step {step:?} has taken effect, but its result cannot be stored: {reason}; deploy a fix, then run \
             `leasehold promote ID --now` to repeat the step with the same key; cancelling will not undo the step"
        ));
    }

    /// Returns true if the run is about to park for a mistake that the handler cannot catch.
    pub const fn needs_fix(&self) -> bool {
        matches!(self.stop, Some(Stop::Misuse(_) | Stop::Unstored(_)))
    }

    pub const fn is_stopping(&self) -> bool {
        self.stop.is_some()
    }

    pub const fn stop_cause(&self) -> Option<&Stop> {
        self.stop.as_ref()
    }

    /// Takes the cause of the run's end, once no body runs.
    pub fn take_stop(&mut self) -> Option<Stop> {
        self.stop.take_if(|_| self.bodies.is_empty())
    }

    /// Adds entries to the journal, and wakes the branches that they concern.
    pub fn learn(&mut self, entries: &[StepEntry]) {
        let before = self.journal.length;
        for name in self.journal.extend(entries) {
            self.waiters.wake(Some(name));
        }
        if self.journal.length > before {
            self.waiters.wake(None);
        }
    }

    /// Notes that the handler starts this step, and so has handled the latest failures and dropped steps.
    ///
    /// Creating a step's future does not start it: a handler may prepare its fallback before the first step fails.
    pub fn note_start(&mut self, name: &Name) {
        if self.names.start(name) {
            self.record_abandoned();
            self.fallbacks.note_start(name, self.failures.seen(), &self.journal, &self.names);
            self.failures.note_handled();
        }
    }

    /// Gives the next step its [turn](super::order) to return or to start its body. Call it when no branch of the
    /// handler can move.
    ///
    /// If no step may go on, it checks for a [stalled body](super::bodies), which the handler no longer polls. Returns
    /// false if neither gave it anything to do.
    pub fn advance(&mut self) -> bool {
        if self.is_stopping() {
            return self.bodies.probe();
        }
        self.record_abandoned();

        let is_granted = self.order.grant(|turn| match turn.place {
            // A `receive` or `first` has had its turn, and its result is being stored. No other step may overtake it
            // meanwhile.
            _ if self.waiters.is_storing_choice() => false,
            // A body starts only once the entries that must precede it are stored.
            OutcomePosition::START => !self.writes.blocks_bodies() && !self.failures.is_holding_back(),
            // A handler that gets a failure may drop its other branches, so wait until no body is running.
            _ if turn.kind == TurnKind::Failure => self.bodies.is_empty(),
            // Any other outcome can also make it drop a branch. That matters only for a shielded body, one with an undo
            // or a transaction, whose result must be stored.
            _ => !self.bodies.has_shielded(),
        });
        if is_granted {
            // If anything else is waiting or running, the handler awaits several things at once.
            if !(self.waiters.is_empty() && self.bodies.is_empty()) {
                self.order.note_branch();
            }
            return true;
        }

        // A stalled body matters only if a park, a turn or an error is waiting for the bodies to end.
        let awaits_bodies = self.waiters.has_waits() || !self.order.is_empty() || self.failures.is_holding_back();
        awaits_bodies && self.bodies.probe()
    }

    /// Returns true if a branch waits for something from outside the run, such as a time, a message or a child.
    pub const fn is_waiting(&self) -> bool {
        self.waiters.has_waits() && !self.is_stopping()
    }

    /// Returns true if the run can only wait.
    pub fn is_idle(&self) -> bool {
        self.is_waiting() && !self.waiters.has_writers() && self.bodies.is_empty() && self.order.is_empty()
    }
}
