//! Implements `Steps::wait`, which suspends the execution for a [`Wait`] and stores its outcome as a step.
//!
//! The engine keeps only the last suspension of an execution, so a later run needs the outcome from the journal. A
//! suspension carries a free text, its *pointer*. The SDK puts the step's key there, so that a later run can tell which
//! step the suspension belongs to.

use super::api::Steps;
use super::bodies::BodyKind;
use super::entries::SAVED_WAIT;
use super::failed::StepFailed;
use super::journal::Stored;
use super::keys::Step;
use super::names::StepName;
use super::options::StepDefaults;
use super::site::{Blocked, Shared, Site};
use super::state::Stop;
use super::tries::{Next, RENAME, result_entry, storable};
use super::waiters::Need;
use crate::waits::{Halt, Resumed, Tell, Wait, WaitCalls};
use futures::future::{BoxFuture, FutureExt};
use leasehold_contract::SuspensionView;
use leasehold_core::ids::SuspensionId;
use leasehold_core::steps::{EntryKind, NewEntry};
use uuid::Uuid;

/// Suspends the execution with this pointer. If an earlier run was interrupted while it suspended, the last argument is
/// its suspension, which is continued. Returns only if the signals arrived before the execution was suspended.
type Begin<'a> = Box<
    dyn FnOnce(WaitCalls, String, Option<SuspensionId>) -> BoxFuture<'a, Result<Option<SuspensionView>, Halt>>
        + Send
        + 'a,
>;

impl Steps {
    /// Suspends the execution until a [`Wait`] ends, and stores the outcome. A retry therefore does not ask again.
    ///
    /// The wait starts once no other step is running. It cannot run in parallel with a sleep, a child or another wait:
    /// move one of them into a child. With a single waitpoint, a failed notification is a failed try of this step.
    ///
    /// If new code adds a wait before the one at which the workflow is suspended, the original wait keeps its votes
    /// until the handler reaches it. Votes also survive a failure and a replay, but a workflow that was cancelled or
    /// expired before it read them asks again.
    ///
    /// ```
    /// # use leasehold_sdk::{Steps, TimeoutBehavior, Wait};
    /// # use std::time::Duration;
    /// # async fn example(steps: Steps) -> anyhow::Result<()> {
    /// let wait = Wait::approval().timeout(Duration::from_hours(48), TimeoutBehavior::AutoResumeWithTimeoutSignal);
    /// let is_approved = steps.wait("sign-off", wait).await?.is_approved();
    /// # Ok(())
    /// # }
    /// ```
    #[track_caller]
    pub fn wait<'a, T: Tell + 'a>(
        &self,
        name: impl Into<StepName>,
        wait: Wait<T>,
    ) -> BoxFuture<'a, Result<Resumed, StepFailed>> {
        let site = self.site(name.into());
        site.check_holds_key();
        let name = site.name.clone();
        let begin: Begin<'a> = Box::new(move |calls, pointer, interrupted| {
            async move { crate::waits::suspend(&calls, &name, pointer, interrupted, wait).await }.boxed()
        });
        async move { site.awaiting().await?.end(suspend(&site, begin).await) }.boxed()
    }
}

/// Returns the outcome of a wait, and suspends if there is none yet.
///
/// The step's key is the suspension's pointer. That is how the next run knows that the last suspension is this step's.
async fn suspend(site: &Site, begin: Begin<'_>) -> Result<Resumed, StepFailed> {
    let mut queued = None;
    let mut begin = Some(begin);
    let calls = || WaitCalls(site.run.context.clone());
    let key = site.step(&site.run.state().journal, 0).key();
    site.run.state().saved_waits.add(key.clone(), site.name.clone());

    loop {
        let step = match site.next_try(queued, BodyKind::Plain).await? {
            Next::Return(value) => return site.decode(value, RENAME).await,
            Next::Try(step) => step,
        };
        // A try consumes the `Wait`, so a second try needs another run, in which the handler builds it again.
        let Some(begin) = begin.take() else { return site.end(Stop::Leave).await };

        // Get the execution's last suspension, from the claim or else from the engine.
        let last = match site.run.task.suspension.as_deref() {
            Some(last) => Ok(Some(last.clone())),
            None => site.as_body(BodyKind::Plain, calls().read_suspension()).await,
        };
        // A suspension of this step that is still open is continued instead of being begun again.
        let is_interrupted =
            |last: &&SuspensionView| last.closed.is_none() && last.continuation_metadata_pointer == Some(step.key());
        let interrupted = last.iter().flatten().find(is_interrupted).map(|last| last.suspension_id);

        // The outcome may already exist: saved by an earlier run, or in the last suspension.
        let saved = site.run.state().journal.stored(&saved_name(&key)).cloned();
        let known = match (saved, last) {
            (Some(Stored::Result { value, .. }), _) => Some(Ok(site.decode(value, RENAME).await?)),
            (_, Ok(Some(last))) => {
                // The last suspension may be that of another step, which this run has not reached. Save its outcome
                // before a new suspension replaces it.
                let saved = saved_outcome(&site.run, &last);
                site.run.state().writes.extend(saved);
                resumed(Some(last), &step).map(Ok)
            }
            // If the last suspension could not be read, that error is the outcome of this try.
            (_, last) => last.err().map(Err),
        };
        // A suspension ends the lease, so wait until the driver has seen that nothing else is running or waiting.
        if known.is_none() {
            let not_alone_yet = || Blocked::Need(Need::Suspension(site.name.clone()));
            site.until(|state| state.waiters.take_suspension().then_some(()).ok_or_else(not_alone_yet)).await?;
        }

        // The try stores the known outcome, or else suspends, which normally ends the run.
        let tried = async {
            let outcome = match known {
                Some(known) => known,
                None => begin(calls(), step.key(), interrupted).await.and_then(|last| {
                    let message = "the signals that ended the wait are no longer stored".to_owned();
                    resumed(last, &step).ok_or(Halt::Refused { message, retryable: true })
                }),
            };
            if let Err(Halt::Misused(reason)) = &outcome {
                site.misuse(&mut site.run.state(), reason);
            }
            result_entry(&step, &outcome?, &site.run.context.codec).map_err(|reason| site.unstored(&reason))
        };
        queued = Some(site.try_once(&step, StepDefaults::new(), BodyKind::Plain, tried.boxed()).await?);
    }
}

/// Returns the wait of an earlier run, if one still applies.
async fn earlier_wait(run: &Shared) -> Result<Option<SuspensionView>, Halt> {
    if run.task.suspension.is_some() || !run.task.claimed.may_have_suspension() {
        return Ok(run.task.suspension.as_deref().cloned());
    }
    WaitCalls(run.context.clone()).read_suspension().await
}

/// Returns true if an earlier run has begun a wait that still applies, or if the engine cannot say.
pub(super) async fn may_have_waited(run: &Shared) -> bool {
    match earlier_wait(run).await {
        Ok(last) => last.is_some(),
        Err(error) => {
            let execution = run.context.execution_id();
            tracing::warn!(%execution, %error, "could not read the last wait; a bug will park the workflow");
            true
        }
    }
}

/// Returns the entry that keeps the votes of a wait which the handler has failed to reach, as after a bad deploy.
pub(super) async fn unread_wait(run: &Shared) -> Option<NewEntry> {
    let last = match earlier_wait(run).await {
        Ok(last) => {
            // The handler may have failed after it reached the wait, and before the outcome was stored.
            let state = &mut *run.state();
            state.saved_waits.keep_only_stored(&state.journal);
            last
        }
        Err(error) => {
            let execution = run.context.execution_id();
            tracing::warn!(%execution, %error, "could not read the last wait; a replay may start it again");
            None
        }
    };
    saved_outcome(run, &last?)
}

/// Returns the outcome of the last suspension, if this step has begun it.
fn resumed(last: Option<SuspensionView>, step: &Step) -> Option<Resumed> {
    Resumed::of(last.filter(|last| last.continuation_metadata_pointer == Some(step.key()))?)
}

/// Returns the name under which the outcome of a suspension waits for the step with this key.
fn saved_name(key: &str) -> String {
    format!("{SAVED_WAIT}{key}")
}

/// Returns the entry that saves the outcome of a suspension whose step this run has not reached. The next suspension or
/// a replay would otherwise discard that outcome.
fn saved_outcome(run: &Shared, last: &SuspensionView) -> Option<NewEntry> {
    // The pointer of a wait that is not a step holds something else.
    let key = last.continuation_metadata_pointer.as_ref().filter(|key| Uuid::try_parse(key).is_ok())?;
    let mut state = run.state();
    let name = saved_name(key);
    // An outcome from before the last restart, or the last replay from a step, no longer counts.
    let is_unread = state.journal.reset_at < Some(last.closed?.at)
        && state.journal.stored(&name).is_none()
        && !state.saved_waits.contains(key);

    let resumed = Resumed::of(last.clone()).filter(|_| is_unread)?;
    state.saved_waits.add(key.clone(), name.as_str().into());
    let value = storable(&resumed, &run.context.codec).ok()?;
    Some(NewEntry::named(EntryKind::Result, name).with_value(value))
}
