//! Defines the error that a handler receives when a step has failed and will not be tried again.

use crate::worker::HandlerError;
use leasehold_core::mailbox::{REJECTED, is_rejection};
use std::fmt::{self, Display};

/// The final error of a step or a child. A handler may catch it and go on.
///
/// `?` fails the execution for good, under the error's category. A replay then runs the failed step again.
///
/// A final error is stored once the running bodies have finished, so a crash or a shutdown before then may run the
/// failed step again. Later runs get the stored error, even if you catch it and return a delay.
///
/// The exception is a handler that catches it and then fails before its next step. That discards the stored error, so a
/// retry of the task runs the step again with the same key. If the handler continues with another step, the step stays
/// failed, even if a deploy later removes that code.
///
/// ```
/// # use leasehold_sdk::{Steps, TaskDef};
/// # const MAIL: TaskDef<String> = TaskDef::new("mail");
/// # async fn charge(_cents: u64, key: String) -> anyhow::Result<String> { Ok(key) }
/// # async fn example(steps: Steps) -> anyhow::Result<()> {
/// match steps.run("charge", |step| charge(4900, step.idempotency_key())).await {
///     Ok(receipt) => println!("{receipt}"),
///     Err(failed) if failed.category == "declined" => steps.call_task("invoice", MAIL, &"ann".into()).await?,
///     Err(failed) => return Err(failed.into()),
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StepFailed {
    /// The name of the step, with its scopes.
    pub name: String,
    /// The message of the last try or of the child.
    pub reason: String,
    /// The category of the last try or of the child. A child that did not fail has its state here, such as `cancelled`.
    pub category: String,
    /// The further failures of [`Steps::all`](super::Steps::all), in the order of its children.
    pub others: Vec<StepFailed>,
    /// The names of the entries of a `first` step, if this failure won that race. A retry or a replay discards them
    /// together with the failure, and so runs the race again.
    pub(super) choice: Box<[String]>,
    /// The number of tries of a body, or 0.
    pub(super) tries: u32,
    /// True if the failure only refuses one message, and need not stop the mailbox.
    pub(super) is_rejection: bool,
}

impl StepFailed {
    pub(super) fn new(name: &str, reason: &str, category: &str) -> Self {
        let name = name.to_owned();
        let reason = reason.to_owned();
        let category = category.to_owned();
        Self { name, reason, category, others: Vec::new(), choice: Box::default(), tries: 0, is_rejection: false }
    }

    /// Returns true for a *rejection*: a permanent error from the actor method that this step asked, or from a step's
    /// body inside an actor method or an ordered task.
    ///
    /// In an actor method or an ordered task, `?` passes the rejection on. That fails only this message, and the next
    /// one in the mailbox runs.
    pub fn is_rejection(&self) -> bool {
        self.is_rejection && self.others.iter().all(Self::is_rejection)
    }

    /// Moves the `REJECTED` prefix of the stored category into `is_rejection`, so that the handler sees the plain
    /// category.
    pub(super) fn read_rejection(&mut self) {
        self.is_rejection |= is_rejection(&self.category);
        self.category = self.category.trim_start_matches(REJECTED).to_owned();
        self.others.iter_mut().for_each(Self::read_rejection);
    }

    /// Returns the names that a replay must run again.
    pub(super) fn names(&self) -> Vec<String> {
        let others = self.others.iter().map(|other| &other.name);
        std::iter::once(&self.name).chain(others).chain(&self.choice).cloned().collect()
    }

    fn summary(&self) -> String {
        match self.others.len() {
            0 => format!("step {:?} failed: {}", self.name, self.reason),
            more => format!("step {:?} and {more} more failed: {}", self.name, self.reason),
        }
    }
}

impl Display for StepFailed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // An application's error may wrap this one. When `?` converts that error, it takes the class of the first
        // `HandlerError` that gets displayed (see `worker/error_chain.rs`). Displaying one here keeps the failure
        // permanent.
        HandlerError::from(self.clone()).with_message(self.summary()).fmt(f)
    }
}

impl From<StepFailed> for HandlerError {
    fn from(failed: StepFailed) -> Self {
        let message = match failed.tries {
            0 | 1 => failed.summary(),
            tries => format!("{} (after {tries} tries; the task's retries do not apply to steps)", failed.summary()),
        };
        Self::permanent(message).raising(failed.names(), failed.is_rejection()).with_category(failed.category)
    }
}
