//! `POST /v1/workers/{worker_id}/poll-tasks`: waits for work and takes as much of it as there are credits.
//!
//! The answer is `{"tasks": […]}`, empty when none came in time. A repeat with
//! the same `request_id` is given the same tasks again while their leases
//! live. A caller that hangs up gives back what could not be delivered: its
//! request's future is dropped, and the poll with it.

use crate::api::Api;
use crate::body::{Body, Requested};
use crate::error::Refusal;
use crate::ids;
use crate::path::Segments;
use crate::serve::Closing;
use axum::extract::State;
use axum::{Extension, Json};
use leasehold_contract::{POLL_WAIT_MAX, PollTasks};
use leasehold_wire::{PollTasksAnswer, PollTasksRequest, TaskView, millis};
use std::time::Duration;

/// The default time that a poll waits.
const WAIT_DEFAULT_MS: u64 = 30_000;

impl Requested for PollTasksRequest {}

pub(crate) async fn handle(
    State(api): State<Api>,
    Segments(worker_id): Segments<String>,
    closing: Option<Extension<Closing>>,
    Body(request): Body<PollTasksRequest>,
) -> Result<Json<PollTasksAnswer>, Refusal> {
    answer(&api, &worker_id, request, closing).await.map(Json)
}

pub(crate) async fn answer(
    api: &Api,
    worker_id: &str,
    request: PollTasksRequest,
    closing: Option<Extension<Closing>>,
) -> Result<PollTasksAnswer, Refusal> {
    let wait_most = millis(POLL_WAIT_MAX);
    let wait_ms = ids::within("max_wait_ms", request.max_wait_ms.unwrap_or(WAIT_DEFAULT_MS), 0, wait_most)?;
    let poll = PollTasks {
        lanes: request.lanes.iter().map(|lane| ids::parse("lanes", lane)).collect::<Result<_, _>>()?,
        worker_id: ids::worker("worker_id", worker_id)?,
        worker_instance_id: ids::worker("worker_instance_id", &request.worker_instance_id)?,
        capabilities: ids::offered(&request.capabilities)?,
        credits: request.credits,
        lease_ttl_ms: request.lease_ttl_ms,
        max_wait: Duration::from_millis(wait_ms),
        request_id: ids::parse_optional("request_id", request.request_id.as_deref())?,
    };
    let tasks = tokio::select! {
        biased;
        tasks = api.engine.poll_tasks(poll) => tasks?,
        () = Closing::closed(closing) => Vec::new(),
    };
    let (tag, with_json) = (api.tag(), request.payload_json.unwrap_or(true));
    Ok(PollTasksAnswer { tasks: tasks.into_iter().map(|task| TaskView::new(task, tag, with_json)).collect() })
}

#[cfg(test)]
mod tests;
