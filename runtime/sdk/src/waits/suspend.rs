//! Starts a wait: suspends the execution, and notifies the senders of signals.
//!
//! A wait without [`Wait::telling`] is one call to the engine. A wait with it has three stages, so that a crash cannot
//! lose the notification:
//!
//! 1. Open the suspension and keep the lease ([`Notification::Started`]).
//! 2. Run the user's function with the waitpoints.
//! 3. Report [`Notification::Sent`] to release the lease, or [`Notification::Failed`] to close the waitpoints.

use super::calls::ms;
use super::wait::Timeout;
use super::{Halt, Issued, Tell, Wait, WaitCalls};
use crate::worker::HandlerError;
use futures::future::{BoxFuture, FutureExt};
use leasehold_contract::{SuspendArgs, SuspendOutcome, SuspensionView};
use leasehold_core::ids::SuspensionId;
use leasehold_core::record::{Requester, ResumePolicy, TimeoutBehavior};
use leasehold_core::suspension::WaitpointBinding;
use leasehold_core::suspension::note::Notification;
use leasehold_core::time::TimestampMs;
use std::panic::AssertUnwindSafe;
use std::time::Duration;

/// The delay before a wait with several waitpoints starts again, after notifying the senders has failed.
const RESTART_DELAY: Duration = Duration::from_secs(5);

/// The function of [`Wait::telling`].
type Notify<'a> = Box<dyn FnOnce(Vec<Issued>) -> Notifying<'a> + Send + 'a>;

type Notifying<'a> = BoxFuture<'a, Result<(), HandlerError>>;

/// Suspends the execution and ends the run. If signals end the wait first, returns its suspension instead.
///
/// `pointer` is stored with the suspension, so that a later run recognises its wait. `interrupted` is a suspension that
/// an earlier run has opened for this step, and is continued.
pub(crate) async fn suspend<T: Tell>(
    calls: &WaitCalls,
    step: &str,
    pointer: String,
    interrupted: Option<SuspensionId>,
    wait: Wait<T>,
) -> Result<Option<SuspensionView>, Halt> {
    // First close any earlier wait that the handler has dropped during its notification. If that were still open, the
    // engine would postpone it, as if a crash had interrupted it.
    calls.0.close_dropped_wait().await;

    let now = calls.now().await?;
    let mut args = arguments(calls, step, pointer, now, &wait)?.for_step();
    let Wait { tell, subject, .. } = wait;

    let outcome = if T::TELLS || interrupted.is_some() {
        // With an idempotency key, a retry gets the first call's response. Without one, it only learns that the lease
        // has ended.
        args.idempotency_key = Some(args.suspension_id.to_string());
        args.suspension_id = interrupted.unwrap_or(args.suspension_id);
        let notifying = NotifyingWait { calls, step, subject: subject.as_deref() };
        notifying.run(args, Box::new(move |issued| tell.tell(issued).boxed())).await?
    } else {
        calls.suspend(with_subject(args, subject.as_deref())).await?
    };

    match outcome {
        SuspendOutcome::Suspended { .. } => match calls.0.leave().await {},
        SuspendOutcome::AlreadySatisfied { .. } => calls.read_suspension().await,
    }
}

/// Builds the engine's arguments for a wait, with a new id for the suspension and for each waitpoint.
fn arguments<T>(
    calls: &WaitCalls,
    step: &str,
    pointer: String,
    now: TimestampMs,
    wait: &Wait<T>,
) -> Result<SuspendArgs, Halt> {
    if let Some((Timeout::At(at), _)) = wait.timeout {
        leasehold_input::instant_ms(at.0).map_err(|error| Halt::Misused(format!("the time of {step}: {error}")))?;
    }

    let (keys, resume_condition) = wait.keys_and_condition(step);
    let fresh = |waitpoint_key| WaitpointBinding::Fresh { waitpoint_id: calls.uuid().into(), waitpoint_key };
    let args = SuspendArgs {
        waitpoints: keys.into_iter().map(fresh).collect(),
        suspension_id: calls.uuid().into(),
        resume_condition,
        resume_policy: ResumePolicy { resume_delay_ms: wait.resume_delay_ms, ..ResumePolicy::default() },
        reason_code: wait.reason.clone(),
        requested_by: Requester::Worker,
        timeout_at: wait.timeout.map(|(timeout, _)| timeout.at(now)),
        timeout_behavior: wait.timeout.map_or(TimeoutBehavior::Fail, |(_, behavior)| behavior),
        note: leasehold_contract::Note { pointer: Some(pointer), ..Default::default() },
        now,
        idempotency_key: None,
    };
    Ok(if wait.until_rejected { args.until_rejected() } else { args })
}

/// Adds what approvers see. Only the call that opens a suspension needs it.
fn with_subject(args: SuspendArgs, subject: Option<&str>) -> SuspendArgs {
    match subject {
        Some(subject) => args.with_subject(subject),
        None => args,
    }
}

/// Turns a panic into a failed notification. A wait with several waitpoints does not count toward its quota while it
/// notifies. If the panic only failed the step, the run would continue outside the quota.
fn failing_on_panic(notify: Notify<'_>, issued: Vec<Issued>) -> Notifying<'_> {
    let caught = AssertUnwindSafe(async move { notify(issued).await }).catch_unwind();
    caught.map(|caught| caught.unwrap_or_else(|_| Err(HandlerError::transient("the notification panicked")))).boxed()
}

/// A wait that has senders to notify.
struct NotifyingWait<'a> {
    calls: &'a WaitCalls,
    step: &'a str,
    subject: Option<&'a str>,
}

impl NotifyingWait<'_> {
    /// Notifies the senders before it releases the lease, so that another worker takes over after a crash.
    async fn run(&self, mut args: SuspendArgs, notify: Notify<'_>) -> Result<SuspendOutcome, Halt> {
        // Stage 1: open the suspension.
        let opening = with_subject(args.clone(), self.subject).with_notification(Notification::Started);
        let details = match self.calls.suspend(opening).await? {
            // This outcome means that the worker has kept its lease. The details hold the waitpoints and their tokens.
            SuspendOutcome::AlreadySatisfied { details } => details,
            suspended @ SuspendOutcome::Suspended { .. } => return Ok(suspended),
        };

        // Stage 2: run the user's function.
        let issued = Issued::all(self.calls.0.execution_id(), details);
        let has_one_waitpoint = issued.len() == 1;
        args.resume_policy.resume_delay_ms = None;

        // If the handler drops this wait during the notification, a single waitpoint is closed. With several, the
        // execution waits anyway.
        let if_dropped = if has_one_waitpoint { Notification::Failed } else { Notification::Sent };
        let closing = args.clone().with_notification(if_dropped);
        let notifying = if has_one_waitpoint { notify(issued) } else { failing_on_panic(notify, issued) };
        let mut notification = self.calls.0.closing_on_drop(closing, notifying).boxed();
        let notified = tokio::select! {
            biased;
            notified = &mut notification => notified,
            () = self.calls.wait_ended(), if !has_one_waitpoint => return self.release_early(args, notification).await,
        };

        // Stage 3: report how the notification has ended.
        let Err(error) = notified else {
            return self.calls.suspend(args.with_notification(Notification::Sent)).await;
        };
        // A shutdown may have caused the failure. The next worker then continues with the same waitpoints.
        if self.calls.0.internal_token().is_cancelled() {
            return Err(Halt::NotificationFailed(error));
        }

        // With one waitpoint, the failure goes to the step. With several, the wait starts again after a delay.
        args.resume_policy.resume_delay_ms = (!has_one_waitpoint).then(|| ms(RESTART_DELAY));
        let outcome = self.calls.suspend(args.with_notification(Notification::Failed)).await?;
        if has_one_waitpoint {
            return Err(Halt::NotificationFailed(error));
        }
        let execution = self.calls.0.execution_id();
        tracing::warn!(%execution, step = self.step, ?error, "a wait's notification failed; the wait starts again");
        Ok(outcome)
    }

    /// Lets the workflow continue in another run, while this one finishes a notification that has outlasted its wait.
    async fn release_early(&self, args: SuspendArgs, notification: Notifying<'_>) -> Result<SuspendOutcome, Halt> {
        let outcome = self.calls.suspend(args.with_notification(Notification::Sent)).await?;
        if let Err(error) = notification.await {
            let execution = self.calls.0.execution_id();
            tracing::warn!(%execution, step = self.step, ?error, "a notification failed after its wait had ended");
        }
        Ok(outcome)
    }
}
