//! Polls for tasks, and waits for an execution to finish. A long wait is split into [shorter requests](super::waits).
//!
//! A poll's `credits` is the number of tasks that it asks for. Of those, `prefetch` are beyond the worker's free slots.
//!
//! A batching engine sends its polls to the [exchange](super::exchange), where a poll that does not wait can share a
//! request with other calls. Only such a poll supports prefetching. Any other poll asks only for the free slots.

use super::HttpEngine;
use super::batch::{Answered, Item, is_repeatable};
use hyper::StatusCode;
use leasehold_contract::{Ending, EngineError, EngineResult, PollTasks, Task};
use leasehold_core::erasure::result_erased;
use leasehold_core::ids::ExecutionId;
use leasehold_core::state::PublicState;
use leasehold_wire::{
    AssignmentsAnswer, BatchPoll, PollTasksRequest, ResultQuery, WaitTerminalAnswer, WaitTerminalQuery, millis,
    unreadable,
};
use std::time::Duration;

/// Tells the caller of `wait_result` to call `wait_terminal` instead.
const NO_WAITING_RESULT: EngineError = EngineError::Unavailable { op: "wait_result" };

pub(super) async fn poll_tasks(engine: &HttpEngine, mut args: PollTasks) -> EngineResult<Vec<Task>> {
    if args.prefetch > 0 {
        if args.max_wait.is_zero() && engine.is_batching() {
            return poll_exchange(engine, &args, Some(args.prefetch)).await;
        }
        // If all credits were for the prefetch, there is nothing left to poll for.
        args.credits = args.credits.saturating_sub(std::mem::take(&mut args.prefetch));
        if args.credits == 0 {
            return Ok(Vec::new());
        }
    }

    for wait_ms in engine.waits.of_poll(millis(args.max_wait)) {
        let args = PollTasks { max_wait: Duration::from_millis(wait_ms), ..args.clone() };
        let tasks = if engine.is_batching() {
            poll_exchange(engine, &args, None).await
        } else {
            poll_route(engine, args).await
        }?;
        if !tasks.is_empty() {
            return Ok(tasks);
        }
    }
    Ok(Vec::new())
}

async fn poll_exchange(engine: &HttpEngine, args: &PollTasks, prefetch: Option<u32>) -> EngineResult<Vec<Task>> {
    // A poll that waits for work would delay the other calls, so it is kept out of shared requests.
    let batch_bytes = args.max_wait.is_zero().then_some(0);
    let item =
        || Item::PollTasks(BatchPoll { worker_id: args.worker_id.to_string(), request: args.clone().into(), prefetch });
    match engine.exchanged("poll_tasks", batch_bytes, item).await? {
        Answered::Polled(tasks) => Ok(tasks),
        // Any other readable answer is the poll's error.
        other => other.read("poll_tasks").and_then(|()| Err(unreadable("expected the tasks of a poll"))),
    }
}

async fn poll_route(engine: &HttpEngine, args: PollTasks) -> EngineResult<Vec<Task>> {
    let call = call!(poll_tasks, args.worker_id).waiting(args.max_wait);
    let request = PollTasksRequest::from(args);
    let answer: AssignmentsAnswer = engine.call(call.json(&request).repeatable(is_repeatable(&request))).await?;

    // A handle names the server's store, which is cached for `backend_label`.
    if let Some(first) = answer.tasks.first() {
        engine.known.lock().identity.family = first.task.lease.to_handle()?.backend.as_str();
    }
    answer.tasks.into_iter().map(TryInto::try_into).collect()
}

pub(super) async fn wait_terminal(
    engine: &HttpEngine,
    execution_id: ExecutionId,
    max_wait: Duration,
) -> EngineResult<Option<PublicState>> {
    for wait_ms in engine.waits.filling(max_wait) {
        let call = call!(wait_terminal, execution_id).query(&WaitTerminalQuery { timeout_ms: Some(wait_ms) });
        let ended: Option<WaitTerminalAnswer> = engine.call(call.waiting(Duration::from_millis(wait_ms))).await?;
        if let Some(answer) = ended {
            return Ok(Some(answer.public_state));
        }
    }
    Ok(None)
}

pub(super) async fn wait_result(
    engine: &HttpEngine,
    execution_id: ExecutionId,
    max_wait: Duration,
) -> EngineResult<Option<Ending>> {
    for wait_ms in engine.waits.filling(max_wait) {
        match wait_result_once(engine, execution_id, wait_ms).await {
            Ok(None) => {}
            // A key without the scope `payloads` may not read results, but may still wait for the state.
            Err(EngineError::Contextual { context, .. }) if context == "scope_missing" => {
                return Err(NO_WAITING_RESULT);
            }
            ending => return ending,
        }
    }
    Ok(None)
}

/// Sends one request that waits for the result. Returns `None` if the execution has not finished in time.
async fn wait_result_once(engine: &HttpEngine, id: ExecutionId, wait_ms: u64) -> EngineResult<Option<Ending>> {
    let query = ResultQuery { wait_ms: Some(wait_ms) };
    let call = call!(get_execution_result, id).query(&query).waiting(Duration::from_millis(wait_ms));
    let response = engine.servers.respond(&call, engine.times, &engine.error_map).await?;
    let response = response.ok_or_else(EngineError::execution_not_found)?;
    let result = (response.status != StatusCode::NO_CONTENT).then_some(response.bytes);

    // Without the state header, either the wait has timed out, or a proxy has removed the header.
    let Some(state) = response.state else {
        return if result.is_some() { Err(NO_WAITING_RESULT) } else { Ok(None) };
    };
    let state =
        state.to_str().ok().and_then(PublicState::parse).ok_or_else(|| unreadable("unknown execution state"))?;

    match result {
        Some(bytes) => Ok(Some((state, Some(engine.filter_response("get_execution_result", bytes).await?)))),
        None if response.is_erased => Err(result_erased(id)),
        None => Ok(Some((state, None))),
    }
}
