//! Turns the end of a handler into the end of its run, and logs what a completion leaves behind.
//!
//! Usually the run reports what the handler has returned. But if the failure is a programming error, the run can park
//! instead, so that a deployment can fix the execution. `Stop::Misuse` and `Stop::StepBug` both park.

use super::journal::{Record, Stored};
use super::options::{FAIL_ON_PURPOSE, OnBug};
use super::reaction::note_delay;
use super::site::Shared;
use super::state::{RunState, Stop};
use super::suspend::may_have_waited;
use crate::codec::Codec;
use crate::worker::{Coded, category, with_raised};
use futures::future::{BoxFuture, FutureExt};
use leasehold_contract::Task;
use leasehold_core::backoff::FailureClass;
use leasehold_core::command::PAYLOAD_BYTES_MAX;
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

    // Work out whether a bug may park this execution, and whether the failure is the bug of a step.
    let has_steps = has_waited || state.journal.is_begun || !state.writes.is_empty();
    let may_park = run.on_bug == OnBug::Park && has_steps;
    let is_final = |category: &str| !is_retried(&run.context, &run.task, category);
    // A child may park even without steps of its own, because its failure would start its parent's undos.
    let child_may_park = run.on_bug == OnBug::Park && run.context.terms().is_some_and(|terms| terms.is_child);
    // If the changes of an actor's method cannot be stored, none of them has taken effect, so it can simply fail.
    // Parking it would block its actor.
    let is_actor_method = run.context.actor().is_some_and(|actor| !actor.ordered);
    let is_step_bug = raised.uncaught_step().is_some_and(|step| state.is_uncaught_bug(step));

    // The first arms find the programming errors that park the execution. A failure that the engine will retry is
    // not `is_final`, and some arms leave it to that retry.
    let stop = match ended {
        Ok(HandlerOutcome::Fail { reason, category, .. }) if is_bad_deployment(&state, &category) => Stop::Misuse(
            format!("the handler's arguments no longer match this execution: {reason}; deploy compatible code"),
        ),
        Ok(HandlerOutcome::Fail { reason, .. }) if may_park && is_step_bug => Stop::StepBug {
            reason: format!("a step needs a code fix: {reason}; {FAIL_ON_PURPOSE}"),
            failed: state.failures.seen().to_vec(),
        },
        // An error whose class the handler has not chosen: `?` has converted it, or it stems from a panic.
        Ok(HandlerOutcome::Fail { reason, category, .. })
            if (may_park || child_may_park && category == category::HANDLER_PANIC)
                && raised.is_converted()
                && is_final(&category) =>
        {
            bug(&reason)
        }
        // A child whose arguments could not be built. Empty `names` mean that this run has called no step.
        Ok(HandlerOutcome::Fail { reason, category, .. })
            if child_may_park && cannot_start(&category) && state.names.is_empty() && is_final(&category) =>
        {
            Stop::Misuse(format!("the handler cannot start: {reason}; deploy a fix or cancel the execution"))
        }
        Err(panic) if (may_park || child_may_park) && is_final(category::HANDLER_PANIC) => bug(&panic_message(&*panic)),
        Ok(HandlerOutcome::Suspend(_)) => {
            Stop::Misuse("a handler that takes Steps cannot return Suspend; use Steps::wait".to_owned())
        }
        Ok(delay @ HandlerOutcome::Delay(_)) => {
            note_delay(&run, &mut state);
            Stop::Report(delay)
        }
        // If the handler has done its work but its result cannot be stored, park, because a failure would undo that
        // work. A child without steps parks until an operator promotes it, because each new run would repeat the work.
        Ok(outcome) => match unstorable_result(&outcome, &run.context.codec).filter(|_| raised.steps.is_empty()) {
            Some(reason) if child_may_park && state.names.is_empty() => Stop::Unstored(unstored_child(&reason)),
            Some(reason) if may_park && (child_may_park || !is_actor_method) => bug(&reason),
            _ => Stop::Report(outcome),
        },
        Err(panic) => Stop::Panic(panic),
    };

    // Record what the next run must know about the steps that failed or were dropped.
    match stop {
        Stop::Panic(_) | Stop::Report(HandlerOutcome::Fail { .. }) => {
            // Discard the failed steps, so that a retry runs them again. Also discard each `receive` or `first` whose
            // result the handler never got, so that the next attempt can take its message.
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
    Stop::Misuse(format!("the handler failed outside a step: {reason}; {FAIL_ON_PURPOSE}"))
}

/// Returns true if the engine is known to retry a failure.
pub(super) fn is_retried(context: &Coded, task: &Task, category: &str) -> bool {
    context.terms().is_some_and(|terms| terms.allow_retry(task.retry_count, FailureClass::Transient, category))
}

/// Returns true if the handler's arguments could not be built, although an earlier run has stored steps. That run
/// accepted the same task, so the new code is at fault.
fn is_bad_deployment(state: &RunState, failure: &str) -> bool {
    state.journal.is_begun && state.names.is_empty() && cannot_start(failure)
}

/// Returns true for the category of a failure to build the handler's arguments.
pub(super) fn cannot_start(failure: &str) -> bool {
    [category::EXTRACTOR_PAYLOAD_DECODE, category::EXTRACTOR_MISSING_STATE].contains(&failure)
}

/// Returns the reason why the result of a handler that has done its work cannot be stored.
pub(super) fn unstorable_result(outcome: &HandlerOutcome, codec: &Codec) -> Option<String> {
    match outcome {
        HandlerOutcome::Fail { reason, category, .. } if category == category::HANDLER_RESULT => Some(reason.clone()),
        HandlerOutcome::Complete(Some(result)) if codec.size(result.len()) > PAYLOAD_BYTES_MAX => {
            Some(format!("the result exceeds {PAYLOAD_BYTES_MAX} bytes; store it elsewhere and return a reference"))
        }
        _ => None,
    }
}

/// Returns the reason for which a child without steps parks if its result cannot be stored.
pub(super) fn unstored_child(reason: &str) -> String {
    format!(
        "the handler has run, but its result cannot be stored; deploy a fix, then run `leasehold promote ID --now` to \
         repeat it: {reason}"
    )
}

/// Turns a completion or a restart into a park if a step took effect after the handler had dropped it, and nothing has
/// reversed it. Its undo would never run. Call it when all entries of the run are stored.
pub(super) fn unless_effect_is_left(state: &RunState, stop: Stop) -> Stop {
    if !matches!(stop, Stop::Report(HandlerOutcome::Complete(_)) | Stop::Restart(_)) {
        return stop;
    }

    let journal = &state.journal;
    let dropped = state.abandoned.steps().map(|step| &step.name).chain(journal.given_up.keys());
    // A step has an effect if it has an undo and has not failed. That includes an ask that is still open, because it is
    // going to run.
    let has_effect = |record: &Record| {
        journal.undoable.contains(&record.seq) && !matches!(record.stored, Stored::Child { end: Some((_, Err(_))), .. })
    };
    let unreversed = dropped.filter(|name| journal.record(name).is_some_and(has_effect));
    unreversed.min().map_or(stop, |name| {
        Stop::Misuse(format!(
            "step {name:?} took effect after the handler stopped waiting for it; reverse it in a step with undoes, \
             or cancel the execution to run its undos"
        ))
    })
}

/// Logs the messages that a completing handler has never seen.
pub(super) fn warn_of_unread_messages(run: &Shared) {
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
}
