//! Plants a marker in all that an execution stores, and looks for it in the answers and in a dump.

pub mod erase_executions;

use crate::case::Case;
use crate::frames;
use crate::journal::{self, Run};
use leasehold_contract::{
    AppendFrame, DeliverSignal, EraseExecutions, ErasedExecution, EventCursor, EventItem, ExplainExecution,
    FailExecution, Frame, HoldExecution, ListExecutionEvents, ListSteps, ReadStream, ReadSummary, ReleaseHold,
    ReplayExecution, RevokeLease, SendMessage, Subscribe,
};
use leasehold_core::ids::ExecutionId;
use leasehold_tests::harness::act;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// It has only letters, which the patterns of errors do not mask.
const MARKER: &str = "annexample";

const RETRIED: &str = r#"{"retry_policy":{"max_retries":2,"backoff":{"type":"fixed","delay_ms":500}}}"#;

fn read_as<T: DeserializeOwned>(members: &Value) -> T {
    serde_json::from_str(&members.to_string()).unwrap()
}

/// Returns a text that ends with the marker.
fn long(bytes: usize) -> String {
    format!("{}{MARKER}", "x".repeat(bytes))
}

/// Lets timers fire and posts travel by themselves.
async fn automatic(case: &mut Case) {
    case.options.engine.automatic = true;
    case.restart().await;
}

async fn erase(case: &Case, ids: &[ExecutionId]) -> Vec<ErasedExecution> {
    case.engine.erase_executions(EraseExecutions::new(ids.to_vec())).await.unwrap().items
}

fn outcomes(items: &[ErasedExecution]) -> Vec<&'static str> {
    items.iter().map(|item| item.outcome.as_str()).collect()
}

async fn fail(case: &Case, run: &Run, reason: &str) {
    let args = FailExecution { failure_reason: reason.to_owned(), ..act::failure(&run.task.claimed) };
    case.engine.fail_execution(args).await.unwrap();
}

/// Returns an execution that has failed once with steps and a stream, and has then completed.
async fn workflow(case: &Case) -> ExecutionId {
    let execution_id = case
        .created(|args| {
            args.input_payload = long(10).into();
            args.idempotency_key = Some("order".into());
            args.policy_json = act::policy(RETRIED);
        })
        .await;
    case.engine.hold_execution(HoldExecution { execution_id, reason: Some(long(1)) }).await.unwrap();
    case.engine.release_hold(ReleaseHold { execution_id }).await.unwrap();
    let mut run = journal::claim(case).await;
    let output = (0..70).map(|_| Frame::new(MARKER)).chain([Frame::summary(&json!({"to": MARKER}))]);
    case.engine.append_frame(AppendFrame::new(run.id, run.task.claimed.fence(), output)).await.unwrap();
    case.engine.send_message(SendMessage::new(run.id, "news").with_value(long(1))).await.unwrap();
    let steps = json!([
        {"kind": "error", "name": "charge", "reason": long(1)},
        {"kind": "error", "name": "send", "reason": long(2), "category": "step_refused"},
        {"kind": "result", "name": "charge", "value": long(70_000), "undo": {"kind": "refund", "payload": MARKER}},
    ]);
    run.write(case, steps).await;
    fail(case, &run, &long(3)).await;
    case.pass(600).await;
    let run = journal::claim(case).await;
    let mut end = act::completion(&run.task.claimed);
    end.result_payload = Some(long(300).into());
    case.engine.complete_execution(end).await.unwrap();
    execution_id
}

/// Returns an execution that was signalled, revoked, cancelled, replayed, held and cancelled again.
async fn troubled(case: &Case) -> ExecutionId {
    let waiting = case.suspended(|args| args.note.pointer = Some(long(1))).await;
    let execution_id = waiting.id;
    let signal = case.signal_to(execution_id, waiting.primary());
    case.deliver(DeliverSignal { payload: Some(long(300).into()), correlation_id: Some(long(1)), ..signal }).await;
    let held = case.take_again(execution_id).await;
    case.engine.progress(&held.handle, Some(40), Some(long(1))).await.unwrap();
    frames::append(case, &held, [Frame::new(MARKER)]).await.unwrap();
    case.engine.revoke_lease(RevokeLease { reason: long(1), ..act::revocation(execution_id) }).await.unwrap();
    cancel(case, execution_id, MARKER).await;
    case.engine.replay_execution(ReplayExecution { reason: Some(long(1)), ..act::replay(execution_id) }).await.unwrap();
    case.engine.hold_execution(HoldExecution { execution_id, reason: Some(long(1)) }).await.unwrap();
    cancel(case, execution_id, MARKER).await;
    execution_id
}

async fn cancel(case: &Case, id: ExecutionId, reason: &str) {
    let mut args = act::cancellation(id);
    reason.clone_into(&mut args.reason);
    case.engine.cancel_execution(args).await.unwrap();
}

/// Returns the text of all answers about one execution, by operation.
async fn answers_about(case: &Case, id: ExecutionId) -> Vec<(&'static str, String)> {
    let engine = &case.engine;
    let mut answers = vec![
        ("context", format!("{:?}", engine.read_execution_context(id).await.unwrap())),
        ("result", format!("{:?}", engine.get_execution_result(id).await.unwrap())),
        ("description", format!("{:?}", engine.describe_execution(id).await.unwrap())),
        ("info", format!("{:?}", engine.read_execution_info(id).await.unwrap())),
        ("status", format!("{:?}", engine.read_execution_status(id).await.unwrap())),
        ("attempts", format!("{:?}", engine.list_attempts(id, None, 100).await.unwrap())),
        ("suspension", format!("{:?}", engine.read_suspension(id).await.unwrap())),
        ("steps", json!(engine.list_steps(ListSteps::new(id)).await.unwrap()).to_string()),
        ("explanation", json!(engine.explain_execution(ExplainExecution::new(id)).await.unwrap()).to_string()),
        ("history", json!(engine.list_execution_events(ListExecutionEvents::new(id)).await.unwrap()).to_string()),
    ];
    for attempt in 0..engine.read_total_attempt_count(id).await.unwrap() {
        answers.push(("stream", json!(engine.read_stream(ReadStream::new(id, attempt)).await.unwrap()).to_string()));
        answers.push(("summary", json!(engine.read_summary(ReadSummary::new(id, attempt)).await.unwrap()).to_string()));
    }
    answers
}

async fn whole_log(case: &Case) -> Vec<Value> {
    let mut feed = case.engine.subscribe_events(Subscribe::after(EventCursor::START)).await.unwrap();
    let mut events = Vec::new();
    loop {
        match feed.next().await.unwrap().unwrap() {
            EventItem::Event(event) => events.push(json!(event)),
            EventItem::Checkpoint { caught_up: true, .. } => return events,
            EventItem::Checkpoint { .. } => {}
        }
    }
}

/// Returns the answers, and the tables or keys of a dump, that hold a text.
async fn places_of(case: &Case, text: &str, ids: &[ExecutionId]) -> BTreeSet<String> {
    let (engine, all) = (&case.engine, json!({}));
    let mut answers = vec![
        ("log", json!(whole_log(case).await).to_string()),
        ("search", json!(engine.search_executions(read_as(&all)).await.unwrap()).to_string()),
        ("errors", json!(engine.list_errors(read_as(&all)).await.unwrap()).to_string()),
        ("findings", json!(engine.list_findings(read_as(&all)).await.unwrap()).to_string()),
        ("audit", json!(engine.list_audit(read_as(&all)).await.unwrap()).to_string()),
    ];
    for id in ids {
        answers.extend(answers_about(case, *id).await);
    }
    let holding = answers.into_iter().filter(|(_, answer)| answer.contains(text)).map(|(name, _)| name.to_owned());
    let dumped = case.holders_of(text).await.into_iter().flatten().map(|table| format!("dump of {table}"));
    holding.chain(dumped).collect()
}

async fn assert_gone(case: &Case, ids: &[ExecutionId]) {
    assert_eq!(places_of(case, MARKER, ids).await, BTreeSet::new());
}
