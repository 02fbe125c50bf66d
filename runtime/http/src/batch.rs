//! `POST /v1/batch`: runs several calls of a worker concurrently, in one request.
//!
//! A batch may contain completions, failures, renewals, writes of steps, finished actor messages and one poll for
//! tasks.
//!
//! Each call goes through the handler of its own route. The poll cannot wait for work, because that would delay the
//! other responses. For the same reason, [`in_time`] stops waiting for slow calls once the response has a lease to
//! deliver.

use crate::api::Api;
use crate::body::{Body, Requested};
use crate::error::Refusal;
use crate::leases::{complete, fail, renew};
use crate::options::BodyLimits;
use crate::path::Target;
use crate::verbatim::{self, RawFields};
use crate::work::poll_tasks;
use axum::Json;
use axum::extract::State;
use leasehold_contract::{
    Completed, EngineError, FailOutcome, FinishMessages, MessagesFinished, Renewed, StepsWritten, WriteSteps,
};
use leasehold_operations::{Operation, named};
use leasehold_wire::{
    AssignmentsAnswer, BATCH_MAX, BatchPoll, CompleteRequest, FailRequest, ItemError, PollTasksRequest, RenewRequest,
    fields,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::watch;
use utoipa::ToSchema;

/// The longest that a new or renewed lease waits for the other calls. That time is lost from the lease.
const LEASE_DELAY_MAX: Duration = Duration::from_millis(250);

/// Calls that run at the same time. Each succeeds or fails by itself.
///
/// Once one call has granted or renewed a lease, the server waits at most 250 ms for the other writes, so that the
/// lease reaches you in time. A slower write returns `outcome_unknown`, and you should retry it.
///
/// The body has the same size limit as `complete`. A call that fails has the outcome `refused`, with its status and its
/// error in `answer`. A write of steps has the outcome `written` even if it parks.
#[derive(Deserialize, ToSchema)]
pub(crate) struct BatchRequest {
    /// At most 512, with at most one poll.
    items: Vec<BatchCall>,
}

/// One call, with the body of its own route. `execution_id` is required.
#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum BatchCall {
    /// Completes an execution.
    Complete(CompleteRequest),
    /// Fails an attempt.
    Fail(FailRequest),
    /// Renews a lease.
    Renew(RenewRequest),
    /// Takes work that is ready.
    PollTasks(BatchPoll),
    /// Appends to the journal of an execution.
    #[schema(value_type = WriteSteps)]
    WriteSteps(RawFields),
    /// Finishes messages of an actor, like the `finish` route. Add a poll to the batch to claim the next message in the
    /// same commit. `"has_next": true` in the task's `actor` tells you that another message is waiting.
    #[schema(value_type = FinishMessages)]
    FinishMessages(RawFields),
}

/// The answers of a batch, in the order of its calls.
#[derive(Serialize, ToSchema)]
pub(crate) struct BatchAnswer {
    /// One for each call.
    items: Vec<BatchOutcome>,
}

/// The response of one call.
#[derive(Debug, Serialize, ToSchema)]
#[serde(tag = "outcome", content = "answer", rename_all = "snake_case")]
pub(crate) enum BatchOutcome {
    /// The execution has completed.
    Completed(Completed),
    /// The failure is recorded.
    Failed(FailOutcome),
    /// The lease is renewed.
    Renewed(Renewed),
    /// The tasks of the poll.
    Polled(AssignmentsAnswer),
    /// The error of the call.
    Refused(Box<ItemError>),
    /// The steps are stored.
    Written(StepsWritten),
    /// `finish_messages` was processed. Its own outcome says whether the changes were stored.
    Finished(MessagesFinished),
}

impl BatchCall {
    pub const fn is_poll(&self) -> bool {
        matches!(self, Self::PollTasks(_))
    }
}

impl BatchOutcome {
    pub fn refused(api: &Api, refusal: Refusal) -> Self {
        Self::Refused(Box::new(api.with_cause(refusal).into()))
    }

    /// Returns true if this response grants or renews a lease.
    pub const fn has_lease(&self) -> bool {
        matches!(self, Self::Renewed(_)) || matches!(self, Self::Polled(poll) if !poll.tasks.is_empty())
    }
}

impl Requested for BatchRequest {
    fn limit(limits: &BodyLimits) -> usize {
        limits.complete
    }
}

pub(crate) async fn handle(
    State(api): State<Api>,
    Body(BatchRequest { mut items }): Body<BatchRequest>,
) -> Result<Json<BatchAnswer>, Refusal> {
    let shift = arrange(&mut items, 0)?;
    let has_lease = watch::Sender::new(false);
    let calls =
        items.into_iter().map(|call| in_time(&has_lease, call.is_poll(), run(&api, call), BatchOutcome::has_lease));
    let mut answers = futures::future::join_all(calls).await;
    answers.rotate_right(shift);
    let refused = |refusal| BatchOutcome::refused(&api, refusal);
    Ok(Json(BatchAnswer { items: answers.into_iter().map(|answer| answer.unwrap_or_else(refused)).collect() }))
}

/// Checks the number of calls, counting `others` that the request has elsewhere, and puts them into starting order.
///
/// If the batch finishes messages, it is rotated left so that the poll starts first. Returns the length of that
/// rotation, which the caller must undo on the responses.
pub(crate) fn arrange(items: &mut [BatchCall], others: usize) -> Result<usize, Refusal> {
    fields::within("items", (items.len() + others) as u64, 0, BATCH_MAX as u64)?;
    fields::within("items with poll_tasks", items.iter().filter(|call| call.is_poll()).count() as u64, 0, 1)?;

    // The poll must already be open when a finish frees the next message, so that one commit does both.
    let finishes = items.iter().any(|call| matches!(call, BatchCall::FinishMessages(_)));
    let shift = items.iter().position(|call| finishes && call.is_poll()).unwrap_or(0);
    items.rotate_left(shift);
    Ok(shift)
}

/// Keeps a poll from waiting for work.
pub(crate) fn forbid_wait(request: &mut PollTasksRequest) -> Result<(), Refusal> {
    if *request.max_wait_ms.get_or_insert(0) > 0 {
        return Err(Refusal::invalid_input("max_wait_ms: a poll in a batch cannot wait; send it by itself"));
    }
    Ok(())
}

/// Awaits one call of a batch. The calls share `has_lease`, which is set when one of them gets a lease.
///
/// From then on, a call has [`LEASE_DELAY_MAX`] left before it fails with `outcome_unknown`. A poll is exempt, because
/// it has its own time limit.
pub(crate) async fn in_time<T>(
    has_lease: &watch::Sender<bool>,
    is_poll: bool,
    call: impl Future<Output = Result<T, Refusal>>,
    grants_lease: fn(&T) -> bool,
) -> Result<T, Refusal> {
    let mut call = std::pin::pin!(call);
    let mut leases = has_lease.subscribe();
    let early = tokio::select! {
        biased;
        answer = &mut call => Some(answer),
        _ = leases.wait_for(|has| *has), if !is_poll => None,
    };
    let answer = match early {
        Some(answer) => answer?,
        None => tokio::time::timeout(LEASE_DELAY_MAX, call)
            .await
            .map_err(|_| EngineError::OutcomeUnknown { op: "batch" })??,
    };

    if grants_lease(&answer) {
        has_lease.send_if_modified(|has| !std::mem::replace(has, true));
    }
    Ok(answer)
}

pub(crate) async fn run(api: &Api, call: BatchCall) -> Result<BatchOutcome, Refusal> {
    let state = State(api.clone());
    Ok(match call {
        BatchCall::Complete(mut request) => {
            let target = target(request.execution_id.take())?;
            BatchOutcome::Completed(complete(state, target, Body(request)).await?.0.into())
        }
        BatchCall::Fail(mut request) => {
            let target = target(request.execution_id.take())?;
            BatchOutcome::Failed(fail(state, target, Body(request)).await?.0)
        }
        BatchCall::Renew(mut request) => {
            let target = target(request.execution_id.take())?;
            BatchOutcome::Renewed(renew(state, target, Body(request)).await?.0.into())
        }
        BatchCall::PollTasks(BatchPoll { worker_id, mut request, prefetch }) => {
            forbid_wait(&mut request)?;
            BatchOutcome::Polled(poll_tasks::answer(api, &worker_id, request, prefetch, None).await?)
        }
        BatchCall::WriteSteps(fields) => {
            let write = arguments(const { named("write_steps") }, fields, api)?;
            BatchOutcome::Written(api.engine.write_steps(write).await?)
        }
        BatchCall::FinishMessages(fields) => {
            let finish = arguments(const { named("finish_messages") }, fields, api)?;
            BatchOutcome::Finished(api.engine.finish_messages(finish).await?)
        }
    })
}

/// Parses the body of a call as the generated route of the operation `row` would.
fn arguments<A: DeserializeOwned + 'static>(row: &Operation, fields: RawFields, api: &Api) -> Result<A, Refusal> {
    let mut args: A = verbatim::read(&verbatim::joined(row, BTreeMap::new(), fields, api)?)?;
    verbatim::check_policies(&mut args)?;
    Ok(args)
}

fn target(execution_id: Option<String>) -> Result<Target, Refusal> {
    let text = execution_id.ok_or_else(|| Refusal::invalid_input("execution_id: required in a batch"))?;
    Ok(Target(fields::parse("execution_id", &text)?))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, json};
    use axum::http::{Method, StatusCode};
    use serde_json::Value;

    #[tokio::test]
    async fn a_stalled_call_does_not_hold_a_lease_back() {
        let api = Harness::new().await;
        api.create("mail").await;
        let sent = api.send(Method::POST, "/v1/batch", Some(json!({"items": [poll(None)]}))).await;
        let polled =
            super::BatchOutcome::Polled(serde_json::from_str(&sent.body["items"][0]["answer"].to_string()).unwrap());
        let has_lease = tokio::sync::watch::Sender::new(false);
        let stalled = super::in_time(&has_lease, false, std::future::pending(), super::BatchOutcome::has_lease);
        let polled = super::in_time(&has_lease, true, async { Ok(polled) }, super::BatchOutcome::has_lease);
        let (stalled, polled) = tokio::join!(stalled, polled);
        assert!(polled.is_ok());
        assert!(format!("{stalled:?}").contains("outcome_unknown"), "{stalled:?}");
    }

    fn poll(max_wait_ms: Option<u64>) -> Value {
        let request = json!({
            "worker_instance_id": "w-1", "lanes": ["mail"], "credits": 2, "lease_ttl_ms": 1000,
            "max_wait_ms": max_wait_ms,
        });
        json!({"poll_tasks": {"worker_id": "w", "request": request}})
    }

    #[tokio::test]
    async fn each_call_has_its_own_answer_in_order() {
        let api = Harness::new().await;
        let mut items = vec![json!({"complete": {}})];
        for call in ["complete", "fail", "renew"] {
            let id = api.create("mail").await;
            items.push(json!({call: {"execution_id": id, "handle": api.lease(&id).await["handle"]}}));
        }
        items[2]["fail"]["failure_class"] = json!("permanent");
        let ready = api.create("mail").await;
        items.push(poll(None));
        let answer = api.send(Method::POST, "/v1/batch", Some(json!({"items": items}))).await.body;
        let outcomes: Vec<_> = answer["items"].as_array().unwrap().iter().map(|item| &item["outcome"]).collect();
        assert_eq!(outcomes, ["refused", "completed", "failed", "renewed", "polled"], "{answer}");
        assert_eq!(answer["items"][4]["answer"]["tasks"][0]["execution_id"], ready);
    }

    #[tokio::test]
    async fn the_prefetch_of_a_poll_gets_only_tasks_that_may_wait() {
        let late = 4_000_000_000_000_i64;
        for (more, count) in [
            (json!({}), 2),
            (json!({"policy": {"retry_policy": {"max_retries": 3}}}), 2),
            (json!({"policy": {"timeout_policy": {"attempt_timeout_ms": 1000}}}), 1),
            (json!({"policy": {"max_reclaim_count": 9}}), 1),
            (json!({"policy": {"start_within_ms": 1000}}), 1),
            (json!({"policy": {"budget_ids": ["00000000-0000-4000-8000-000000000001"]}}), 1),
            (json!({"policy": {"group": "acme"}}), 1),
            (json!({"execution_deadline_at": late}), 1),
        ] {
            let api = Harness::new().await;
            api.send(Method::POST, "/v1/budgets", Some(json!({"budget_id": "00000000-0000-4000-8000-000000000001"})))
                .await;
            for _ in 0..2 {
                api.create_with("mail", more.clone()).await;
            }
            let mut poll = poll(None);
            poll["poll_tasks"]["prefetch"] = json!(1);
            let answer = api.send(Method::POST, "/v1/batch", Some(json!({"items": [poll]}))).await.body;
            assert_eq!(answer["items"][0]["answer"]["tasks"].as_array().map(Vec::len), Some(count), "{more}: {answer}");
        }
    }

    #[tokio::test]
    async fn more_prefetch_than_credits_is_refused() {
        let mut poll = poll(None);
        poll["poll_tasks"]["prefetch"] = json!(3);
        let answer = Harness::new().await.send(Method::POST, "/v1/batch", Some(json!({"items": [poll]}))).await.body;
        assert_eq!(answer["items"][0]["answer"]["error"], "invalid_input: prefetch: must not exceed credits, but is 3");
    }

    #[tokio::test]
    async fn a_batch_is_bounded_and_never_waits_for_work() {
        let api = Harness::new().await;
        let send = |items: Vec<Value>| api.send(Method::POST, "/v1/batch", Some(json!({"items": items})));
        assert_eq!(send(vec![json!({"renew": {}}); 512]).await.status, StatusCode::OK);
        assert_eq!(send(vec![json!({"renew": {}}); 513]).await.status, StatusCode::BAD_REQUEST);
        assert_eq!(send(vec![poll(None); 2]).await.status, StatusCode::BAD_REQUEST);
        assert_eq!(send(vec![poll(Some(1))]).await.body["items"][0]["answer"]["status"], 400);
        assert_eq!(send(vec![poll(None)]).await.body["items"][0]["answer"]["tasks"], json!([]));
    }
}
