//! Turns the end of a handler into the end of its run, and logs what a completion leaves behind.
//!
//! Usually the run reports what the handler has returned. But if the failure is a programming error, the run can park
//! instead, so that a deployment can fix the execution. `Stop::Misuse` and `Stop::StepBug` both park.

use super::options::OnBug;
use super::reaction::note_delay;
use super::site::Shared;
use super::state::{RunState, Stop};
use super::suspend::may_have_waited;
use crate::worker::{category, with_raised};
use futures::future::{BoxFuture, FutureExt};
use leasehold_core::backoff::FailureClass;
use leasehold_fleet::{HandlerOutcome, panic_message};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

/// Calls the handler of a run.
pub(crate) type Start = Box<dyn FnOnce(Arc<Shared>) -> BoxFuture<'static, HandlerOutcome> + Send>;

/// Awaits the handler, and makes its end the end of the run.
pub(super) async fn handle(run: Arc<Shared>, start: Start) {
    // A bug parks only a workflow that has begun, with a step or a wait. A first wait leaves no journal entry until its
    // outcome is read, so ask the engine. Ask before the handler runs, because its end must stop the run at once.
    let is_begun = run.state().journal.is_begun;
    let has_waited = run.on_bug == OnBug::Park && !is_begun && may_have_waited(&run).boxed().await;

    // `raised` tells where the handler's error came from: an uncaught step, or a conversion by `?`.
    let (ended, raised) = with_raised(AssertUnwindSafe(async { start(run.clone()).await }).catch_unwind()).await;
    run.context.note_return();
    let mut state = run.state();
    if state.is_stopping() {
        return;
    }

    let has_steps = has_waited || state.journal.is_begun || !state.writes.is_empty();
    let may_park = run.on_bug == OnBug::Park && has_steps;
    let parks = |category: &str| may_park && !is_retried(&run, category);
    let is_step_bug = raised.uncaught_step().is_some_and(|step| state.is_uncaught_bug(step));

    let stop = match ended {
        Ok(HandlerOutcome::Fail { reason, category, .. }) if is_bad_deployment(&state, &category) => Stop::Misuse(
            format!("the handler's arguments no longer match this execution: {reason}; deploy compatible code"),
        ),
        Ok(HandlerOutcome::Fail { reason, .. }) if may_park && is_step_bug => Stop::StepBug {
            reason: format!("a step needs a code fix: {reason}"),
            failed: state.failures.seen().to_vec(),
        },
        Ok(HandlerOutcome::Fail { reason, category, .. }) if raised.is_converted() && parks(&category) => bug(&reason),
        Err(panic) if parks(category::HANDLER_PANIC) => bug(&panic_message(&*panic)),
        Ok(HandlerOutcome::Suspend(_)) => {
            Stop::Misuse("a handler that takes Steps cannot return Suspend; use Steps::wait".to_owned())
        }
        Ok(delay @ HandlerOutcome::Delay(_)) => {
            note_delay(&run, &mut state);
            Stop::Report(delay)
        }
        Ok(outcome) => Stop::Report(outcome),
        Err(panic) => Stop::Panic(panic),
    };

    match stop {
        Stop::Panic(_) | Stop::Report(HandlerOutcome::Fail { .. }) => {
            // A receive that was dropped during its write must leave its message to the next attempt.
            let unseen: Vec<_> = state.choices.steps().collect();
            state.failures.note_handler_failed(raised.steps.into_iter().chain(unseen));
        }
        // A dropped choice (`receive` or `first`) must be recorded, to free the message that it took. After a step's
        // bug that is not needed, because the next run awaits the dropped steps again.
        _ if state.choices.is_empty() || matches!(stop, Stop::StepBug { .. }) => {}
        _ => state.record_abandoned(),
    }
    state.stop(stop);
}

/// Returns the stop that parks the execution for a failure outside any step.
fn bug(reason: &str) -> Stop {
    Stop::Misuse(format!("the handler failed outside a step: {reason}; deploy a fix, or cancel the execution"))
}

/// Returns true if the engine is known to retry a failure.
fn is_retried(run: &Shared, category: &str) -> bool {
    run.context.terms().is_some_and(|terms| terms.allow_retry(run.task.retry_count, FailureClass::Transient, category))
}

/// Returns true if the handler's arguments could not be built, although an earlier run has stored steps. That run
/// accepted the same task, so the new code is at fault.
fn is_bad_deployment(state: &RunState, failure: &str) -> bool {
    let rejections = [category::EXTRACTOR_PAYLOAD_DECODE, category::EXTRACTOR_MISSING_STATE];
    state.journal.is_begun && state.names.is_empty() && rejections.contains(&failure)
}

/// Logs the messages and the effects that a completing handler has never seen.
pub(super) fn warn_of_leftovers(run: &Shared) {
    let execution = run.context.execution_id();
    let state = run.state();
    let journal = &state.journal;
    for topic in journal.untaken_topics() {
        let count = journal.untaken_of(topic).count();
        let topic = &**topic;
        tracing::warn!(
            %execution,
            topic,
            count,
            "the handler returned with unread messages; call Steps::close to receive them"
        );
    }

    for step in state.abandoned.steps().map(|step| &*step.name) {
        if journal.record(step).is_some_and(|record| journal.undoable.contains(&record.seq)) {
            tracing::warn!(
                %execution,
                step,
                "an abandoned step took effect; its undo will not run, because the workflow succeeded"
            );
        }
    }
}
