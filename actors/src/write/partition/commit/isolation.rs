//! Queues the commands of a failed commit. Each gets a commit of its own, so that only the cause fails.

use crate::write::messages::Submit;
use std::collections::VecDeque;
use std::time::Duration;

/// The progress of the command that runs alone.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Alone {
    #[default]
    Nobody,
    /// It waits for its records.
    Loading,
    /// It waits for this commit.
    Committing(u64),
}

#[derive(Default)]
pub(crate) struct Isolation {
    queue: VecDeque<Submit>,
    current: Alone,
}

impl Isolation {
    /// Returns true while commands are run one at a time.
    pub fn is_active(&self) -> bool {
        !self.queue.is_empty() || self.current != Alone::Nobody
    }

    pub fn push(&mut self, submit: Submit) {
        self.queue.push_back(submit);
    }

    /// Queues the commands of a failed commit before all others.
    pub fn retry(&mut self, submits: Vec<Submit>) {
        self.current = Alone::Nobody;
        for submit in submits.into_iter().rev() {
            self.queue.push_front(submit);
        }
    }

    /// Takes the next command, once the one before it has ended.
    pub fn begin_next(&mut self) -> Option<Submit> {
        if self.current != Alone::Nobody {
            return None;
        }
        self.queue.pop_front().inspect(|_| self.current = Alone::Loading)
    }

    /// Notes that the current command has its answer, with the commit that it still waits for.
    pub fn answered(&mut self, commit: Option<u64>) {
        if self.current == Alone::Loading {
            self.current = commit.map_or(Alone::Nobody, Alone::Committing);
        }
    }

    pub fn durable(&mut self, commit: u64) {
        if matches!(self.current, Alone::Committing(alone) if alone <= commit) {
            self.current = Alone::Nobody;
        }
    }

    /// Returns the deadline of the first queued command.
    pub fn first_deadline(&self) -> Option<Duration> {
        self.queue.front().map(|submit| submit.deadline)
    }

    pub fn pop_overdue(&mut self, now: Duration) -> Option<Submit> {
        self.queue.pop_front_if(|submit| submit.deadline <= now)
    }

    /// Ends the isolation and returns the queued commands.
    pub fn take_all(&mut self) -> VecDeque<Submit> {
        std::mem::take(self).queue
    }
}
