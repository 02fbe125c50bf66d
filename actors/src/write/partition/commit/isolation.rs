//! Queues the commands of a failed commit, to retry them one at a time.
//!
//! A commit contains many commands, and the store does not say which of them it rejected. Each therefore gets a commit
//! of its own, so that only the one that caused the failure fails. New commands queue behind them.

use crate::write::messages::Submit;
use std::collections::VecDeque;
use std::time::Duration;

/// The progress of the command that runs alone.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Progress {
    /// No command is running.
    #[default]
    Idle,
    /// It waits for its records.
    Loading,
    /// It waits for this commit.
    Committing(u64),
}

/// The commands that must run alone, and the progress of the current one.
#[derive(Default)]
pub(crate) struct Isolation {
    queue: VecDeque<Submit>,
    current: Progress,
}

impl Isolation {
    /// Returns true while commands are run one at a time.
    pub fn is_active(&self) -> bool {
        !self.queue.is_empty() || self.current != Progress::Idle
    }

    pub fn push(&mut self, submit: Submit) {
        self.queue.push_back(submit);
    }

    /// Queues the commands of a failed commit before all others.
    pub fn retry(&mut self, submits: Vec<Submit>) {
        self.current = Progress::Idle;
        for submit in submits.into_iter().rev() {
            self.queue.push_front(submit);
        }
    }

    /// Takes the next command, once the one before it has ended.
    pub fn begin_next(&mut self) -> Option<Submit> {
        if self.current != Progress::Idle {
            return None;
        }
        self.queue.pop_front().inspect(|_| self.current = Progress::Loading)
    }

    /// Notes that the current command has its answer, with the commit that it still waits for.
    pub fn answered(&mut self, commit: Option<u64>) {
        if self.current == Progress::Loading {
            self.current = commit.map_or(Progress::Idle, Progress::Committing);
        }
    }

    /// Lets the next command start, if the current one was waiting for this commit or an earlier one.
    pub fn durable(&mut self, commit: u64) {
        if matches!(self.current, Progress::Committing(alone) if alone <= commit) {
            self.current = Progress::Idle;
        }
    }

    /// Returns the deadline of the first queued command.
    pub fn first_deadline(&self) -> Option<Duration> {
        self.queue.front().map(|submit| submit.deadline)
    }

    /// Removes the first queued command if its deadline has passed.
    pub fn pop_overdue(&mut self, now: Duration) -> Option<Submit> {
        self.queue.pop_front_if(|submit| submit.deadline <= now)
    }

    /// Ends the isolation and returns the queued commands.
    pub fn take_all(&mut self) -> VecDeque<Submit> {
        std::mem::take(self).queue
    }
}
