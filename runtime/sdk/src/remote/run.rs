//! One task of a remote worker: its handler, and what follows from how it
//! ends.

use super::door::{Remote, is_satisfied, suspend_body};
use super::lease::{RemoteLease, base64};
use crate::worker::{Call, Origin, category};
use crate::worker::{DataMap, KindHandler};
use futures::FutureExt;
use leasehold_actors::fleet::{HandlerOutcome, Pause};
use leasehold_contract::Task;
use leasehold_core::backoff::FailureClass;
use leasehold_core::command::{KIND_BYTES_MAX, PAYLOAD_BYTES_MAX, REASON_BYTES_MAX};
use leasehold_core::handle::HandleKind;
use serde_json::{Value, json};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use tokio_util::sync::CancellationToken;

/// The way in which a handler's future ended.
enum Ended {
    Outcome(HandlerOutcome),
    Panicked(String),
    /// The future was dropped mid-run, at the handler's own request.
    Left,
    Abandoned,
}

/// Runs a handler to its end; again on the same lease, when what it wanted to
/// wait for is there already.
pub(super) async fn run(
    lease: Arc<RemoteLease>,
    handler: Option<Arc<dyn KindHandler>>,
    data: Arc<DataMap>,
    abandon: CancellationToken,
) {
    lease.pausing.enter();
    let renewals = {
        let lease = lease.clone();
        tokio::spawn(async move { lease.keep().await })
    };
    let mut task = lease.task.clone();
    loop {
        let ended = once(&lease, handler.as_ref(), &data, task.clone(), &abandon).await;
        let outcome = match (lease.pausing.take(), ended) {
            (Pause::Done, _) => break,
            (Pause::Asked(args), _) => Some(HandlerOutcome::Suspend(args)),
            (Pause::None, Ended::Outcome(outcome)) => Some(outcome),
            (Pause::None, Ended::Panicked(reason)) => Some(HandlerOutcome::Fail {
                reason,
                category: category::HANDLER_PANIC.to_owned(),
                class: FailureClass::Transient,
            }),
            (Pause::None, Ended::Left | Ended::Abandoned) => None,
        };
        if !settle(&lease, outcome).await || abandon.is_cancelled() {
            break;
        }
        task.claimed.kind = HandleKind::Resumed;
    }
    renewals.abort();
}

async fn once(
    lease: &Arc<RemoteLease>,
    handler: Option<&Arc<dyn KindHandler>>,
    data: &Arc<DataMap>,
    task: Task,
    abandon: &CancellationToken,
) -> Ended {
    let Some(handler) = handler else {
        return Ended::Outcome(HandlerOutcome::Fail {
            reason: format!("no handler for {:?}", task.execution_kind),
            category: category::RUNTIME_NO_HANDLER.to_owned(),
            class: FailureClass::Transient,
        });
    };
    let origin = Origin::Remote { token: lease.token.clone(), door: Arc::new(Remote(lease.clone())) };
    let run = AssertUnwindSafe(async { handler.call(Call::new(task, origin, data.clone())).await }).catch_unwind();
    tokio::select! {
        biased;
        ended = run => ended.map_or_else(|panic| panicked(&*panic), Ended::Outcome),
        () = lease.pausing.left() => Ended::Left,
        () = abandon.cancelled() => Ended::Abandoned,
    }
}

fn panicked(panic: &(dyn std::any::Any + Send)) -> Ended {
    let message = panic.downcast_ref::<String>().map(String::as_str).or(panic.downcast_ref::<&str>().copied());
    Ended::Panicked(format!("the handler panicked: {}", message.unwrap_or("no message")))
}

/// Replaces NUL and cuts a text to what the engine stores, so that no body limit refuses it.
fn storable(text: &str, bytes_max: usize) -> String {
    let mut text = text[..text.floor_char_boundary(bytes_max)].replace('\0', "\u{fffd}");
    text.truncate(text.floor_char_boundary(bytes_max));
    text
}

fn permanent(reason: String, category: &str) -> HandlerOutcome {
    HandlerOutcome::Fail { reason, category: category.to_owned(), class: FailureClass::Permanent }
}

/// Turns a result over the engine's limit into a failure. A server may hang up on such a body instead of refusing it.
fn within_limit(outcome: HandlerOutcome) -> HandlerOutcome {
    match outcome {
        HandlerOutcome::Complete(Some(result)) if result.len() > PAYLOAD_BYTES_MAX => {
            let (size, remedy) = (result.len(), "store it elsewhere and return a reference");
            let reason = format!("the result has {size} bytes, at most {PAYLOAD_BYTES_MAX}; {remedy}");
            permanent(reason, category::HANDLER_RESULT)
        }
        other => other,
    }
}

/// Builds the route and body that report how a handler ended. `None` returns the execution to the queue.
fn word(lease: &RemoteLease, outcome: Option<&HandlerOutcome>) -> (&'static str, Value) {
    match outcome {
        Some(HandlerOutcome::Complete(result)) => {
            ("/complete", json!({"result_payload": result.as_deref().map(base64)}))
        }
        Some(HandlerOutcome::Fail { reason, category, class }) => {
            let reason = storable(reason, REASON_BYTES_MAX);
            let category = storable(category, KIND_BYTES_MAX);
            let class = class.as_str();
            ("/fail", json!({"failure_reason": reason, "failure_category": category, "failure_class": class}))
        }
        Some(HandlerOutcome::Delay(until)) => ("/delay", json!({"delay_until": until})),
        Some(HandlerOutcome::Suspend(args)) => ("/suspend", suspend_body(args)),
        Some(HandlerOutcome::Cancel(reason)) => ("/cancel", json!({"reason": storable(reason, REASON_BYTES_MAX)})),
        None => ("/delay", json!({"delay_until": lease.clock.now()})),
    }
}

/// Tells the server how a run ended. True when the lease is kept: what was to
/// be waited for is there.
async fn settle(lease: &RemoteLease, outcome: Option<HandlerOutcome>) -> bool {
    let mut outcome = outcome.map(within_limit);
    loop {
        let (rest, body) = word(lease, outcome.as_ref());
        let error = match lease.say(rest, body).await {
            Ok(answer) => return rest == "/suspend" && is_satisfied(&answer),
            Err(error) => error,
        };
        let id = lease.task.claimed.execution_id;
        if error.means_lost() {
            tracing::debug!(execution = %id, %error, "a handler ended after its lease had");
            return false;
        }
        if !error.refuses_content() || matches!(outcome, None | Some(HandlerOutcome::Fail { .. })) {
            tracing::warn!(execution = %id, %error, "how an attempt ended could not be told; its lease lapses");
            return false;
        }
        // The handler said what the engine never takes.
        outcome = Some(match outcome {
            Some(HandlerOutcome::Suspend(_)) => permanent(error.to_string(), category::HANDLER_SUSPEND),
            Some(HandlerOutcome::Complete(Some(result))) => permanent(
                format!("the result of {} bytes was refused: {error}", result.len()),
                category::HANDLER_RESULT,
            ),
            _ => permanent(error.to_string(), category::HANDLER_RESULT),
        });
    }
}
