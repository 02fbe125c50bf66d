//! Starts a wait: suspends the execution, and notifies the senders of signals.
//!
//! A wait without [`Wait::telling`] is one call to the engine. A wait with it has three stages, so that a crash cannot
//! lose the notification:
//!
//! 1. Open the suspension and keep the lease ([`Notification::Started`]).
//! 2. Run the user's function with the waitpoints.
//! 3. Report [`Notification::Sent`] to release the lease, or [`Notification::Failed`] to close the waitpoints.
//!
//! Stores before format 7 cannot do the first stage, and use [`NotifyingWait::run_before_format_7`].
//!
//! The *pointer* is a text that is stored with the suspension, by which a later run recognises its wait.

use super::calls::ms;
use super::wait::Timeout;
use super::{Halt, Issued, Tell, Wait, WaitCalls};
use crate::worker::HandlerError;
use futures::future::{BoxFuture, FutureExt};
use leasehold_contract::{SuspendArgs, SuspendOutcome, SuspensionView};
use leasehold_core::ids::SuspensionId;
use leasehold_core::record::{Requester, TimeoutBehavior};
use leasehold_core::suspension::WaitpointBinding;
use leasehold_core::suspension::note::Notification;
use leasehold_core::time::TimestampMs;
use std::panic::AssertUnwindSafe;
use std::time::Duration;

/// The lifetime of a waitpoint created before its suspension. It bounds the time for notifying the senders.
const PENDING: Duration = Duration::from_hours(1);

/// The delay before a wait with several waitpoints starts again, after notifying the senders has failed.
const RESTART_DELAY: Duration = Duration::from_secs(5);

/// The function of [`Wait::telling`].
type Notify<'a> = Box<dyn FnOnce(Vec<Issued>) -> Notifying<'a> + Send + 'a>;

type Notifying<'a> = BoxFuture<'a, Result<(), HandlerError>>;

/// Suspends the execution and ends the run. If signals end the wait first, returns its suspension instead.
///
/// `interrupted` is a suspension that an earlier run has opened for this step, and is continued. `is_step` is true for
/// `Steps::wait`, and false for the older `Waits`.
pub(crate) async fn suspend<T: Tell>(
    calls: &WaitCalls,
    step: &str,
    pointer: String,
    interrupted: Option<SuspensionId>,
    is_step: bool,
    wait: Wait<T>,
) -> Result<Option<SuspensionView>, Halt> {
    // The engine would postpone a dropped wait that is still open, as if a crash had interrupted it.
    calls.0.close_dropped_wait().await;

    let now = calls.now().await?;
    let mut args = arguments(calls, step, pointer, now, &wait)?;
    // From version 4 of the steps protocol, the engine is told that the wait is a step.
    if is_step && calls.0.steps().is_some_and(|steps| steps.version >= Some(4)) {
        args = args.for_step();
    }
    let Wait { tell, subject, .. } = wait;

    let outcome = if T::TELLS || interrupted.is_some() {
        // With a key, a retry gets the first call's response. Without one, it only learns that the lease has ended.
        args.idempotency_key = Some(args.suspension_id.to_string());
        args.suspension_id = interrupted.unwrap_or(args.suspension_id);
        let notifying = NotifyingWait { calls, step, subject: subject.as_deref() };
        notifying.run(args, Box::new(move |issued| tell.tell(issued).boxed())).await?
    } else {
        calls.suspend(args, subject.as_deref()).await?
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
    let shape = wait.shape(step);
    if let Some((Timeout::At(at), _)) = shape.timeout {
        leasehold_input::instant_ms(at.0).map_err(|error| Halt::Misused(format!("the time of {step}: {error}")))?;
    }

    let fresh = |waitpoint_key| WaitpointBinding::Fresh { waitpoint_id: calls.uuid().into(), waitpoint_key };
    let args = SuspendArgs {
        waitpoints: shape.keys.into_iter().map(fresh).collect(),
        suspension_id: calls.uuid().into(),
        resume_condition: shape.condition,
        resume_policy: shape.policy,
        reason_code: shape.reason,
        requested_by: Requester::Worker,
        timeout_at: shape.timeout.map(|(timeout, _)| timeout.at(now)),
        timeout_behavior: shape.timeout.map_or(TimeoutBehavior::Fail, |(_, behavior)| behavior),
        note: leasehold_contract::Note { pointer: Some(pointer), ..Default::default() },
        now,
        idempotency_key: None,
    };
    Ok(if wait.until_rejected { args.until_rejected() } else { args })
}

/// Turns a panic into a failed notification. As a failed step, it would let the run continue without its quota slot.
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
        let details = match self.calls.start_notification(args.clone(), self.subject).await? {
            // This outcome means that the worker has kept its lease. The details hold the waitpoints and their tokens.
            Some(SuspendOutcome::AlreadySatisfied { details }) => details,
            // A server that ignores unknown fields has suspended the execution.
            Some(suspended) => return self.notify_afterwards(suspended, notify).await,
            None => return self.run_before_format_7(args, notify).await,
        };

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

        let Err(error) = notified else {
            return self.calls.suspend(args.with_notification(Notification::Sent), None).await;
        };
        // A shutdown may have caused the failure. The next worker then continues with the same waitpoints.
        if self.calls.0.internal_token().is_cancelled() {
            return Err(Halt::Untold(error));
        }

        // With one waitpoint, the failure goes to the step. With several, the wait starts again after a delay.
        args.resume_policy.resume_delay_ms = (!has_one_waitpoint).then(|| ms(RESTART_DELAY));
        let outcome = self.calls.suspend(args.with_notification(Notification::Failed), None).await?;
        if has_one_waitpoint {
            return Err(Halt::Untold(error));
        }
        self.log_restart(&error);
        Ok(outcome)
    }

    /// Lets the workflow continue in another run, while this one finishes a notification that has outlasted its wait.
    async fn release_early(&self, args: SuspendArgs, notification: Notifying<'_>) -> Result<SuspendOutcome, Halt> {
        let outcome = self.calls.suspend(args.with_notification(Notification::Sent), None).await?;
        if let Err(error) = notification.await {
            let execution = self.calls.0.execution_id();
            tracing::warn!(%execution, step = self.step, ?error, "a notification failed after its wait had ended");
        }
        Ok(outcome)
    }

    /// Suspends in one call. Only a single waitpoint can be created and sent out before that call.
    async fn run_before_format_7(&self, mut args: SuspendArgs, notify: Notify<'_>) -> Result<SuspendOutcome, Halt> {
        let [WaitpointBinding::Fresh { waitpoint_key, .. }] = args.waitpoints.as_slice() else {
            return self.notify_afterwards(self.calls.suspend(args, self.subject).await?, notify).await;
        };

        let pending = self.calls.create_waitpoint(waitpoint_key.clone(), PENDING).await?;
        let issued = Issued {
            execution_id: self.calls.0.execution_id(),
            waitpoint_id: pending.waitpoint_id,
            waitpoint_key: waitpoint_key.clone(),
            token: pending.hmac_token,
        };
        if let Err(error) = notify(vec![issued]).await {
            self.calls.close_waitpoint(pending.waitpoint_id).await?;
            return Err(Halt::Untold(error));
        }

        args.waitpoints = vec![WaitpointBinding::UsePending { waitpoint_id: pending.waitpoint_id }];
        self.calls.suspend(args, self.subject).await
    }

    /// Notifies the senders after the execution is suspended. If that fails, resumes it so that the wait starts again.
    async fn notify_afterwards(&self, outcome: SuspendOutcome, notify: Notify<'_>) -> Result<SuspendOutcome, Halt> {
        if let SuspendOutcome::Suspended { details, .. } = &outcome
            && let Err(error) = notify(Issued::all(self.calls.0.execution_id(), details.clone())).await
        {
            self.log_restart(&error);
            self.calls.begin_anew(RESTART_DELAY).await?;
        }
        Ok(outcome)
    }

    /// Logs that a notification has failed.
    fn log_restart(&self, error: &HandlerError) {
        let execution = self.calls.0.execution_id();
        tracing::warn!(%execution, step = self.step, ?error, "a wait's notification failed; the wait starts again");
    }
}
