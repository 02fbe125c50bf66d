//! Implements [`Work`] over HTTP.

use super::HttpEngine;
use super::batch::{Answered, Item, Sent, is_repeatable};
use crate::call::Call;
use hyper::Method;
use leasehold_contract::{Assignment, EngineResult, PollTasks, Task, Work};
use leasehold_core::ids::ExecutionId;
use leasehold_core::state::PublicState;
use leasehold_macros::async_impl;
use leasehold_wire::{
    AssignmentsAnswer, BatchCall, BatchPoll, PollTasksRequest, WaitTerminalAnswer, WaitTerminalQuery, millis,
};
use std::time::Duration;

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
    async fn poll_once(&self, args: PollTasks) -> EngineResult<Vec<Assignment>> {
        let (worker, wait) = (args.worker_id.clone(), args.max_wait);
        let request = PollTasksRequest::from(args);
        let alone = async {
            // Older servers, and proxies that were set up for them, know only this alias.
            let call = Call::route("poll_tasks", Method::POST, "/v1/workers/{worker_id}/claim", &[&worker]);
            self.call(call.json(&request).repeatable(is_repeatable(&request)).waiting(wait)).await
        };
        let call =
            || Item::Call(BatchCall::PollTasks(BatchPoll { worker_id: worker.to_string(), request: request.clone() }));
        match self.offer_compact("poll_tasks", wait.is_zero().then_some(0), call).await {
            Sent::Together(Ok(Answered::Polled(tasks))) => Ok(tasks),
            Sent::Together(answered) => self.tasks(answered?.read("poll_tasks")?),
            Sent::Alone(_permit) => self.tasks(alone.await?),
        }
    }

    /// Returns the tasks of an answer, and notes the store that their handles name.
    fn tasks(&self, answer: AssignmentsAnswer) -> EngineResult<Vec<Assignment>> {
        if let Some(first) = answer.tasks.first() {
            self.known().identity.family = first.task.lease.to_handle()?.backend.as_str();
        }
        answer.tasks.into_iter().map(TryInto::try_into).collect()
    }
}
