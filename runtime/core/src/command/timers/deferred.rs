//! Stores commands in timers and intents, and decides them when they are due or arrive.
//!
//! No caller waits for such a command, so a refusal ends it permanently. A fault, such as a bug or corrupt data, leaves
//! it stored for another try.

use crate::command::flow::{FlowView, Halt, On};
use crate::command::partition_rule::PartitionRule;
use crate::command::{Command, Decision, Reply, Subject};
use crate::decision::Change;
use crate::error::EngineError;
use crate::error::ValidationKind::Corruption;
use crate::partition::Partition;
use crate::record::{Kinded, Named, RecordKey, StoredCommand, Timer};
use crate::time::TimestampMs;
use std::sync::Arc;

/// Cancels timers, sets timers and sends commands in one commit, for a caller that has no rule of its own.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct Defer {
    /// The partition that decides.
    pub home: Partition,
    /// The times and names of the timers to cancel.
    pub cancels: Vec<(TimestampMs, Vec<u8>)>,
    /// The timers to set. Each replaces one of its time and name.
    pub timers: Vec<Timer>,
    /// The commands to send.
    pub sends: Vec<StoredCommand>,
}

impl Defer {
    /// Returns a command that changes nothing yet.
    pub const fn new(home: Partition) -> Self {
        Self { home, cancels: Vec::new(), timers: Vec::new(), sends: Vec::new() }
    }

    /// Adds the cancellation of a timer.
    #[must_use]
    pub fn cancel(mut self, at: TimestampMs, name: &[u8]) -> Self {
        self.cancels.push((at, name.to_vec()));
        self
    }

    /// Adds a timer.
    #[must_use]
    pub fn set(mut self, timer: Timer) -> Self {
        self.timers.push(timer);
        self
    }

    /// Adds a command to send.
    #[must_use]
    pub fn send(mut self, command: StoredCommand) -> Self {
        self.sends.push(command);
        self
    }
}

impl PartitionRule for Defer {
    fn subject(&self) -> Subject {
        Subject::Partition(self.home)
    }

    fn decide(&self, view: &mut FlowView<'_>, _: &On<'_>) -> Result<(), Halt> {
        let view = &mut view.view;
        for (at, name) in &self.cancels {
            view.cancel_timer(*at, name);
        }
        for timer in &self.timers {
            view.cancel_timer(timer.at, &timer.name);
            view.set_timer(timer.clone());
        }
        for command in &self.sends {
            view.send(command.clone());
        }
        Ok(())
    }
}

/// Decides the command of a timer or of an intent.
///
/// If the inner command is refused, this command succeeds with that refusal as its outcome. An error therefore always
/// means that the command must be sent again.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct RunDeferred {
    /// The decoded command.
    pub command: Command,
    /// The timer that contains the command, as it was read. The same commit deletes the timer.
    pub timer: Option<Arc<Timer>>,
}

/// The outcome of the command in [`RunDeferred`]. `None` if its timer is gone, replaced or not due.
pub type Ran = Option<Box<Result<Reply, EngineError>>>;

/// Returns true for a bug or corrupt data, as opposed to an ordinary refusal.
pub(crate) fn is_fault(error: &EngineError) -> bool {
    matches!(error.root(), EngineError::Bug { .. } | EngineError::Validation { kind: Corruption, .. })
}

impl RunDeferred {
    /// Returns the command.
    pub const fn new(command: Command, timer: Option<Arc<Timer>>) -> Self {
        Self { command, timer }
    }

    /// Turns a refusal into an outcome that deletes the timer. A fault stays an error, so that nothing is lost.
    pub(crate) fn conclude(&self, mut decision: Decision) -> Decision {
        let Err(error) = &decision.outcome else { return decision };
        if is_fault(error) {
            return decision;
        }

        decision.outcome = Ok(Reply::RunDeferred(Some(Box::new(Err(error.clone())))));
        let changes = &mut decision.changes.changes;
        if let Some(timer) = self.timer.clone().filter(|timer| changes.iter().all(|kept| kept.key != timer.key())) {
            changes.push(Change { key: timer.key(), old: Some(timer.into_record()), new: None });
        }
        decision
    }
}

impl PartitionRule for RunDeferred {
    fn subject(&self) -> Subject {
        self.command.subject()
    }

    fn keys(&self) -> Vec<RecordKey> {
        self.command.keys().into_iter().chain(self.timer.as_deref().map(Timer::key)).collect()
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<Ran, Halt> {
        if let Some(timer) = &self.timer {
            if view.view.named::<Timer>(&timer.key()).as_ref() != Some(timer) || timer.at > on.context.now {
                return Ok(None);
            }
            // Delete the timer first, because the command may set it again.
            view.view.set(timer.key(), None);
        }

        let reply = self.command.rule(view, on)?;

        // If the rule discarded the staged changes, the deletion must be staged again.
        if let Some(key) = self.timer.as_deref().map(Timer::key)
            && !view.view.staged().any(|change| change.key == key)
        {
            view.view.set(key, None);
        }
        Ok(Some(Box::new(Ok(reply))))
    }
}
