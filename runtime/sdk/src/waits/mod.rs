//! Waits for approvals and signals. Pass a [`Wait`] to [`Steps::wait`](crate::Steps::wait), which returns [`Resumed`].
//!
//! A ractor actor that handles tasks has no steps. It replies with
//! [`HandlerOutcome::Suspend`](crate::HandlerOutcome::Suspend), and receives the task again when it is resumed.

mod calls;
mod cursor;
mod halt;
mod resumed;
mod suspend;
mod wait;

pub(crate) use calls::WaitCalls;
pub use halt::Halt;
pub use resumed::{Answer, How, Resumed};
pub(crate) use suspend::suspend;
pub use wait::{Issued, Silent, Tell, Telling, Wait};

use crate::worker::{Call, FromCall, Rejection, category};
use cursor::StepCursor;
use leasehold_contract::Task;
use leasehold_core::backoff::FailureClass;
use leasehold_core::time::TimestampMs;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeSet;

/// The extractor with which a handler without steps waits. Use [`Steps::wait`](crate::Steps::wait) in new code.
///
/// It is not deprecated, because executions that are waiting would ask again after the switch. A handler that takes
/// both `Steps` and `Waits` is parked. If a handler with `Waits` fails, its postponed waits are closed.
///
/// # What happens
///
/// The call ends the run of the handler where it stands: its future is
/// dropped, its slot is free, and the execution costs no memory while it
/// waits. When what it waits for has come, the handler is run **anew, from
/// its first line**, on the same attempt, and the same call returns at once
/// with what resumed it. Signals that came before the call, to a waitpoint
/// that was made before, let it return without ending the run.
///
/// No code is replayed and no journal kept. What stands before a wait is done
/// once more after it, so:
///
/// * What must happen once for each wait, such as sending out its link, goes
///   into the wait ([`Wait::telling`]), not before it.
/// * What else stands before a wait is repeatable, or done under a key that
///   the other side recognises.
/// * What is known before a wait and needed behind it comes from the payload,
///   or is kept by a step ([`Waits::step`]).
///
/// # Several waits
///
/// Each wait has a name, the *step*. A suspension carries its step's name and
/// what earlier steps kept in its `continuation_metadata_pointer`: at most
/// 16 KiB of JSON, written with the suspension and with nothing else. On each
/// run the steps that were passed return at once what they kept, the step
/// that was just resumed returns what resumed it, and the next one suspends.
/// [`Waits::wait`] keeps all that its signals brought; where that is much,
/// [`Waits::step`] keeps what a closure makes of it. Renaming a step makes
/// executions that wait at it ask again under the new name. If new code adds a
/// wait before the one that has just ended, the pointer also carries that result
/// until the handler reaches it. That needs the pointer to stay within 10 KiB:
/// otherwise the worker logs a warning, and the original wait asks again.
///
/// If a worker crashes or cannot decode the payload, the next worker continues
/// after the wait. If the handler fails, the retry asks again. To keep a result
/// across failures, use [`Steps::wait`](crate::Steps::wait).
///
/// # Mistakes
///
/// * *Swallowing the suspension* is not possible: the call does not return.
/// * *Two waits at once* do not compile, since a wait borrows `Waits` mutably.
///   Two extractors `Waits` in one handler fail the attempt before it runs.
/// * *The same step twice in a run*, and *waiting in a spawned task*, which the
///   call could not end, are [`Halt::Misused`]: the attempt fails for good
///   with the category `wait_misused` and a reason that says so.
/// * *A timeout around the call* ends the run all the same once the wait has
///   begun; a deadline is part of the wait ([`Wait::timeout`]).
///
/// ```compile_fail,E0499
/// # use leasehold_sdk::Waits;
/// async fn both(mut waits: Waits) {
///     let legal = waits.wait_for_approval("legal");
///     let budget = waits.wait_for_approval("budget");
///     futures::join!(legal, budget).0.unwrap();
/// }
/// ```
#[doc(hidden)]
pub struct Waits {
    calls: WaitCalls,
    task: Task,
    /// Steps named in this run.
    named: BTreeSet<String>,
    /// The execution's position among the steps; read on first use.
    cursor: Option<StepCursor>,
}

impl FromCall for Waits {
    fn from_call(call: &Call) -> Result<Self, Rejection> {
        if let Some(run) = &call.steps {
            run.misuse("a handler takes Steps or Waits, not both; wait with Steps::wait".to_owned());
        }
        if call.steps.is_some() || !call.take_waits() {
            return Err(Rejection {
                reason: "a handler takes Waits once at most, and not together with Steps; remove one argument"
                    .to_owned(),
                category: category::WAIT_MISUSED,
                class: FailureClass::Permanent,
            });
        }
        Ok(Self::new(WaitCalls(call.erased()), call.task.clone()))
    }
}

impl Waits {
    fn new(calls: WaitCalls, task: Task) -> Self {
        Self { calls, task, named: BTreeSet::new(), cursor: None }
    }

    /// Suspends the execution until the wait ends. The handler then runs again from its first line, and this call
    /// returns the signals. `step` names the wait within the handler.
    ///
    /// # Errors
    ///
    /// [`Halt`].
    pub async fn wait<T: Tell>(&mut self, step: &str, wait: Wait<T>) -> Result<Resumed, Halt> {
        self.step(step, wait, |resumed| resumed).await
    }

    /// Waits at a step for the first vote of an approver, whatever it says.
    ///
    /// # Errors
    ///
    /// [`Halt`].
    pub async fn wait_for_approval(&mut self, step: &str) -> Result<Resumed, Halt> {
        self.wait(step, Wait::approval()).await
    }

    /// Waits at a step for any signal to any one of several waitpoints.
    ///
    /// # Errors
    ///
    /// [`Halt`].
    pub async fn wait_for_any<K: Into<String>>(
        &mut self,
        step: &str,
        keys: impl IntoIterator<Item = K>,
    ) -> Result<Resumed, Halt> {
        self.wait(step, Wait::any_of(keys)).await
    }

    /// Waits at a step until a time; only an operator resumes it before.
    ///
    /// # Errors
    ///
    /// [`Halt`].
    pub async fn wait_until(&mut self, step: &str, at: TimestampMs) -> Result<Resumed, Halt> {
        self.wait(step, Wait::until(at)).await
    }

    /// Acts as [`Self::wait`], but stores only the value that `keep` makes of the outcome. `keep` is called in the run
    /// that the wait resumes, and later runs get the stored value.
    ///
    /// # Errors
    ///
    /// [`Halt`].
    pub async fn step<T: Tell, V: Serialize + DeserializeOwned>(
        &mut self,
        step: &str,
        wait: Wait<T>,
        keep: impl FnOnce(Resumed) -> V,
    ) -> Result<V, Halt> {
        if !self.named.insert(step.to_owned()) {
            return Err(Halt::Misused(format!("step {step:?} is named twice in one run; give each wait its own name")));
        }

        if self.cursor.is_none() {
            self.cursor = Some(self.read_cursor().await?);
        }
        let cursor = self.cursor.get_or_insert_default();
        if let Some(kept) = cursor.kept(step) {
            return kept;
        }

        let resumed = match cursor.resumed(step) {
            Some(resumed) => resumed,
            None => self.begin(step, wait).await?,
        };
        let value = keep(resumed);
        self.cursor.get_or_insert_default().keep(step, &value)?;
        Ok(value)
    }

    /// Reads which waits earlier runs have passed. After a failure of the handler, the waits start from the beginning.
    async fn read_cursor(&self) -> Result<StepCursor, Halt> {
        if !self.task.claimed.may_have_suspension() {
            return Ok(StepCursor::default());
        }
        let last = match self.task.suspension.as_deref() {
            Some(last) => Some(last.clone()),
            None => self.calls.read_suspension().await?,
        };
        let Some(last) = last else { return Ok(StepCursor::default()) };
        // A server of 0.1.0 also returns a suspension from before a retry or a replay.
        if last.attempt_index != self.task.claimed.attempt_index && !self.calls.still_applies(&last).await? {
            return Ok(StepCursor::default());
        }
        Ok(StepCursor::after(last))
    }

    /// Suspends the execution at a step, which ends the run. Returns only if signals have already ended the wait.
    async fn begin<T: Tell>(&mut self, step: &str, wait: Wait<T>) -> Result<Resumed, Halt> {
        let cursor = self.cursor.get_or_insert_default();
        let pointer = self.calls.encode(cursor.pointer(step)?)?;

        // Passing an id makes `suspend` use its two-call form, which first opens the suspension and then releases the
        // lease. Only then does the engine postpone an interrupted wait whose pointer is encrypted.
        let suspension_id =
            cursor.interrupted(step).or_else(|| cursor.has_interrupted().then(|| self.calls.uuid().into()));
        let last = suspend(&self.calls, step, pointer, suspension_id, false, wait).await?;
        let resumed = last.map(StepCursor::after).and_then(|mut cursor| cursor.resumed(step));
        resumed.ok_or_else(|| Halt::Misused(format!("the wait {step:?} has ended, but its signals cannot be found")))
    }
}

impl std::fmt::Debug for Waits {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Waits")
            .field("execution", &self.task.claimed.execution_id)
            .field("named", &self.named)
            .finish_non_exhaustive()
    }
}
