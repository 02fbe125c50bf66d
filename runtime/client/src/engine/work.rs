//! Implements [`Work`] over HTTP: polls for tasks, and waits for an execution to finish.
//!
//! # Polls
//!
//! ```text
//! poll_tasks ─▶ poll_assignments ─▶ poll_once ─▶ offer_poll ─▶ a batch or the exchange
//!                      ▲                └─ otherwise ─▶ POST /v1/workers/{worker_id}/claim
//!                      │ fallback
//! poll_with_prefetch ──┴─▶ try_poll_with_prefetch ─▶ offer_poll, or else a batch of one call
//! ```
//!
//! An *assignment* is a task together with its journal, time limits and actor state. `poll_tasks` drops those extras.
//! `poll_assignments` splits a long wait into [shorter requests](super::waits), and `poll_once` sends one of them. Only
//! a poll that does not wait can share a [batch](super::batch) with other calls.
//!
//! `poll_with_prefetch` marks some of the poll's credits as *prefetch*: they are for tasks that may wait inside the
//! worker. Only a batch or an exchange can carry that number. If neither can, the poll is sent without those credits.
//!
//! # Waits
//!
//! `wait_terminal` returns the final state. `wait_result` also returns the result, in the same request. If the server
//! cannot do that, it fails with [`NO_WAITING_RESULT`].

use super::HttpEngine;
use super::batch::{Answered, Item, Sent, is_repeatable};
use crate::call::Call;
use hyper::{Method, StatusCode};
use leasehold_contract::{
    Assignment, Ending, EngineError, EngineResult, PollTasks, RefusalCause, Task, Work, check_result_not_erased,
};
use leasehold_core::erasure::result_erased;
use leasehold_core::ids::ExecutionId;
use leasehold_core::state::PublicState;
use leasehold_macros::async_impl;
use leasehold_wire::{
    AssignmentsAnswer, PollTasksRequest, PrefetchingPoll, ResultQuery, WaitTerminalAnswer, WaitTerminalQuery, millis,
    unreadable,
};
use std::time::Duration;

/// Tells the caller of `wait_result` to call `wait_terminal` and `get_execution_result` instead.
const NO_WAITING_RESULT: EngineError = EngineError::Unavailable { op: "wait_result" };

/// Converts a poll into an item of a batch.
fn poll_item(args: &PollTasks, prefetch: u32) -> Item {
    Item::Poll { poll_tasks: PrefetchingPoll::new(args.worker_id.to_string(), args.clone().into(), prefetch) }
}

#[async_impl]
impl Work for HttpEngine {
    async fn poll_tasks(&self, args: PollTasks) -> EngineResult<Vec<Task>> {
        Ok(self.poll_assignments(args).await?.into_iter().map(Task::from).collect())
    }

    async fn poll_assignments(&self, args: PollTasks) -> EngineResult<Vec<Assignment>> {
        for wait_ms in self.waits.of_poll(millis(args.max_wait)) {
            let tasks = self.poll_once(PollTasks { max_wait: Duration::from_millis(wait_ms), ..args.clone() }).await?;
            if !tasks.is_empty() {
                return Ok(tasks);
            }
        }
        Ok(Vec::new())
    }

    async fn poll_with_prefetch(&self, args: PollTasks, prefetch: u32) -> EngineResult<Vec<Assignment>> {
        if let Some(tasks) = self.try_poll_with_prefetch(&args, prefetch).await? {
            return Ok(tasks);
        }

        // If all credits were for the prefetch, there is nothing left to poll for.
        match args.without(prefetch) {
            Some(args) => self.poll_assignments(args).await,
            None => Ok(Vec::new()),
        }
    }

    async fn wait_result(&self, execution_id: ExecutionId, max_wait: Duration) -> EngineResult<Option<Ending>> {
        if !self.waiting_result.is_open() {
            return Err(NO_WAITING_RESULT);
        }

        for wait_ms in self.waits.filling(max_wait) {
            match self.wait_result_once(execution_id, wait_ms).await {
                Ok(None) => {}
                Err(error) if error.refusal_cause() == Some(RefusalCause::ResultErased) => return Err(error),
                // An older server rejects `wait_ms`, and a key without the scope `payloads` may not read results. In
                // both cases the caller can still use `wait_terminal`.
                Err(error) if error.root().code() == "invalid_input" => {
                    self.waiting_result.pause();
                    return Err(NO_WAITING_RESULT);
                }
                ending => return ending,
            }
        }
        Ok(None)
    }

    async fn wait_terminal(&self, execution_id: ExecutionId, max_wait: Duration) -> EngineResult<Option<PublicState>> {
        for wait_ms in self.waits.filling(max_wait) {
            let call = call!(wait_terminal, execution_id).query(&WaitTerminalQuery { timeout_ms: Some(wait_ms) });
            let ended: Option<WaitTerminalAnswer> = self.call(call.waiting(Duration::from_millis(wait_ms))).await?;
            if let Some(answer) = ended {
                return Ok(Some(answer.public_state));
            }
        }
        Ok(None)
    }
}

impl HttpEngine {
    /// Sends one request that waits for the result. Returns `None` if the execution has not finished in time.
    async fn wait_result_once(&self, id: ExecutionId, wait_ms: u64) -> EngineResult<Option<Ending>> {
        let mut query = ResultQuery::default();
        query.wait_ms = Some(wait_ms);
        let call = call!(get_execution_result, id).query(&query).waiting(Duration::from_millis(wait_ms));
        let response = self.servers.respond(&call.optional(), self.times, &self.error_map).await?;

        // "Not found" is ambiguous, because a server that ignores `wait_ms` also says that of a running execution.
        let response = response.ok_or(NO_WAITING_RESULT)?;
        let result = (response.status != StatusCode::NO_CONTENT).then_some(response.bytes);

        // Without the state header, either the wait has timed out, or the server or a proxy does not support it.
        let Some(state) = response.state else {
            return if result.is_some() { Err(NO_WAITING_RESULT) } else { Ok(None) };
        };
        let state =
            state.to_str().ok().and_then(PublicState::parse).ok_or_else(|| unreadable("unknown execution state"))?;

        match result {
            Some(bytes) => Ok(Some((state, Some(self.filter_response("get_execution_result", bytes).await?)))),
            None if response.is_erased == Some(true) => Err(result_erased(id)),
            // An older server does not say whether a missing result was erased, so that takes another read.
            None if response.is_erased.is_none() && state == PublicState::Completed => {
                check_result_not_erased(self, id).await?;
                Ok(Some((state, None)))
            }
            None => Ok(Some((state, None))),
        }
    }

    /// Sends a poll with its prefetch. Returns `None` if the caller must poll without the prefetch instead.
    async fn try_poll_with_prefetch(&self, args: &PollTasks, prefetch: u32) -> EngineResult<Option<Vec<Assignment>>> {
        let is_wanted = prefetch > 0 && args.max_wait.is_zero();
        let Some(batcher) = self.batcher.as_ref().filter(|batcher| is_wanted && batcher.prefetch.is_open()) else {
            return Ok(None);
        };

        let answered = match self.offer_poll(args, prefetch).await {
            Sent::Together(answered) => answered,
            // Use a batch even for this one call. The plain route would drop the prefetch credits, so a retried poll
            // could not recover all the tasks that its first try has claimed.
            Sent::Alone(_permit) => {
                let answers = self.send_together(vec![poll_item(args, prefetch)]).await;
                answers.and_then(|mut answers| answers.pop().ok_or_else(|| unreadable("expected a poll result")))
            }
        };

        match answered.and_then(|answered| self.tasks_from_batch(answered)) {
            Err(error) if !error.is_retryable() => {
                tracing::debug!(%error, "the server rejected a prefetch; temporarily polling without prefetch");
                batcher.prefetch.pause();
                Ok(None)
            }
            tasks => tasks.map(Some),
        }
    }

    /// Tries to send a poll in a batch or an exchange. A poll that waits for work would delay the other calls, so it is
    /// kept out of shared requests.
    async fn offer_poll(&self, args: &PollTasks, prefetch: u32) -> Sent {
        let batch_bytes = args.max_wait.is_zero().then_some(0);
        self.offer_compact("poll_tasks", batch_bytes, || poll_item(args, prefetch)).await
    }

    /// Returns the tasks that a poll has received in a batch or an exchange.
    fn tasks_from_batch(&self, answered: Answered) -> EngineResult<Vec<Assignment>> {
        match answered {
            Answered::Polled(tasks) => Ok(tasks),
            other => self.tasks_from_json(other.read("poll_tasks")?),
        }
    }

    /// Sends one poll without prefetch.
    async fn poll_once(&self, args: PollTasks) -> EngineResult<Vec<Assignment>> {
        let _permit = match self.offer_poll(&args, 0).await {
            Sent::Together(answered) => return self.tasks_from_batch(answered?),
            Sent::Alone(permit) => permit,
        };

        // This path is an alias of the poll route. Older servers, and proxies that were set up for them, know no other.
        let call = Call::route("poll_tasks", Method::POST, "/v1/workers/{worker_id}/claim", &[&args.worker_id]);
        let call = call.waiting(args.max_wait);
        let request = PollTasksRequest::from(args);
        self.tasks_from_json(self.call(call.json(&request).repeatable(is_repeatable(&request))).await?)
    }

    /// Converts the tasks of a JSON response. Their handles name the server's store, which is cached for
    /// `backend_label`.
    fn tasks_from_json(&self, answer: AssignmentsAnswer) -> EngineResult<Vec<Assignment>> {
        if let Some(first) = answer.tasks.first() {
            self.cached_capabilities().identity.family = first.task.lease.to_handle()?.backend.as_str();
        }
        answer.tasks.into_iter().map(TryInto::try_into).collect()
    }
}
