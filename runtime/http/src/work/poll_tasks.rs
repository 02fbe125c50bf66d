//! `POST /v1/workers/{worker_id}/poll-tasks`: waits for work, and claims up to `credits` tasks for a worker.
//!
//! The response is `{"tasks": […]}`, and the list is empty if no work arrived in time. A retry with the same
//! `request_id` gets the same tasks, for as long as their leases last. If the caller disconnects, the request's future
//! is dropped together with the poll, and the tasks that could not be delivered return to their queue.

use crate::api::Api;
use crate::body::{Body, Requested};
use crate::error::Refusal;
use crate::path::Segments;
use crate::serve::Closing;
use axum::extract::State;
use axum::{Extension, Json};
use futures::StreamExt;
use leasehold_contract::{POLL_WAIT_MAX, PollTasks, Task};
use leasehold_wire::{AssignmentView, AssignmentsAnswer, PollTasksRequest, fields, millis};
use std::time::Duration;

/// The default time that a poll waits.
const WAIT_DEFAULT_MS: u64 = 30_000;

/// The most suspensions that one poll reads at once.
const READS_AT_ONCE: usize = 16;

impl Requested for PollTasksRequest {}

pub(crate) async fn handle(
    State(api): State<Api>,
    Segments(worker_id): Segments<String>,
    closing: Option<Extension<Closing>>,
    Body(request): Body<PollTasksRequest>,
) -> Result<Json<AssignmentsAnswer>, Refusal> {
    answer(&api, &worker_id, request, None, closing).await.map(Json)
}

/// Polls the engine and builds the response. `prefetch` is the part of `credits` for which the worker has no free slot.
pub(crate) async fn answer(
    api: &Api,
    worker_id: &str,
    request: PollTasksRequest,
    prefetch: Option<u32>,
    closing: Option<Extension<Closing>>,
) -> Result<AssignmentsAnswer, Refusal> {
    let with_json = request.payload_json.unwrap_or(true);
    let tasks = claim(api, worker_id, request, prefetch, closing).await?.into_iter();
    let tasks = tasks.map(|(task, is_unread)| AssignmentView::new(task, api.tag(), is_unread, with_json));
    Ok(AssignmentsAnswer { tasks: tasks.collect() })
}

/// Polls the engine. Returns each task with `is_unread`, which is true if the task may have a suspension that the
/// response lacks. The worker must then read that suspension itself, to learn the outcome of its wait.
pub(crate) async fn claim(
    api: &Api,
    worker_id: &str,
    request: PollTasksRequest,
    prefetch: Option<u32>,
    closing: Option<Extension<Closing>>,
) -> Result<Vec<(Task, bool)>, Refusal> {
    let wait_most = millis(POLL_WAIT_MAX);
    let wait_ms = fields::within("max_wait_ms", request.max_wait_ms.unwrap_or(WAIT_DEFAULT_MS), 0, wait_most)?;
    let poll = PollTasks {
        lanes: request.lanes.iter().map(|lane| fields::parse("lanes", lane)).collect::<Result<_, _>>()?,
        worker_id: fields::worker("worker_id", worker_id)?,
        worker_instance_id: fields::worker("worker_instance_id", &request.worker_instance_id)?,
        capabilities: fields::offered(&request.capabilities)?,
        credits: request.credits,
        prefetch: prefetch.unwrap_or(0),
        lease_ttl_ms: request.lease_ttl_ms,
        max_wait: Duration::from_millis(wait_ms),
        request_id: fields::parse_optional("request_id", request.request_id.as_deref())?,
    };

    // If the server stops during the wait, the poll ends without tasks.
    let tasks = tokio::select! {
        biased;
        tasks = api.engine.poll_tasks(poll) => tasks?,
        () = Closing::closed(closing) => Vec::new(),
    };

    // A claim does not always include the task's suspension. Find out whether there is one, so that workers need not
    // ask for each task.
    let mut tasks: Vec<_> = tasks.into_iter().map(|task| (task, false)).collect();
    let mut reads = Vec::new();
    for (task, is_unread) in &mut tasks {
        if task.suspension.is_none() && task.claimed.may_have_suspension() {
            let read = api.engine.read_suspension(task.claimed.execution_id);
            // If there is a suspension, or if this read fails, the worker reads the suspension itself.
            reads.push(async move { *is_unread = !matches!(read.await, Ok(None)) });
        }
    }
    futures::stream::iter(reads).buffer_unordered(READS_AT_ONCE).collect::<()>().await;
    Ok(tasks)
}

#[cfg(test)]
mod tests;
