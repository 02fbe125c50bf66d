//! Sends a client's creates in bulk requests, and retries the ones that fail.
//!
//! [`HttpEngine::create_bulk`] retries on three levels:
//!
//! 1. `post_bulk` sends the whole request again after a 429.
//! 2. `resend_refused` sends the items that a busy node has rejected again, together.
//! 3. `retry_alone` sends items with other temporary errors one by one.
//!
//! Every retry leaves out the creates whose callers have dropped their futures.

use super::{JSON_OVERHEAD_BYTES, Mergeable, Merged};
use crate::engine::HttpEngine;
use crate::engine::routes::is_safe_to_resend;
use crate::overload::{TokioTimer, is_busy};
use crate::servers::is_work_moving;
use futures::future::BoxFuture;
use leasehold_contract::retry::{Backoff, is_overload, resend_refused};
use leasehold_contract::{EngineError, EngineResult};
use leasehold_core::error::BackendErrorKind;
use leasehold_wire::{
    Base64, CreateExecutionAnswer, CreateExecutionRequest, CreateExecutionsRequest, CreatedItem, unreadable,
};
use serde_json::Value;
use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// The result of a create whose caller has left. Nobody receives it.
const CANCELLED: EngineError = EngineError::Timeout { op: Creates::OP, elapsed_ms: 0 };

type Results = Vec<EngineResult<CreateExecutionAnswer>>;

/// The creates of one call, which stay together and in order.
#[derive(Clone)]
pub(super) struct Creates {
    executions: Arc<[CreateExecutionRequest]>,
    is_repeatable: bool,
    /// Closes when the caller drops its future. A retry after that could replace the caller's next submission.
    caller: watch::Sender<()>,
}

impl Creates {
    fn items(&self) -> impl Iterator<Item = Item> {
        (0..self.executions.len()).map(|index| Item { call: self.clone(), index })
    }
}

/// One create in a bulk request.
#[derive(Clone)]
struct Item {
    call: Creates,
    index: usize,
}

impl Item {
    fn request(&self) -> &CreateExecutionRequest {
        &self.call.executions[self.index]
    }
}

impl Mergeable for Creates {
    type Answer = Results;

    const OP: &'static str = "create_execution";

    fn size(&self) -> (usize, usize) {
        let bytes = |create: &CreateExecutionRequest| {
            let payload = create.input_payload.as_ref().map_or(0, Base64::size);
            let policy = create.policy.as_ref().map_or(0, |policy| policy.get().len());
            let tags: usize = create.tags.iter().map(|(key, value)| key.len() + value.len()).sum();
            JSON_OVERHEAD_BYTES + payload + policy + tags
        };
        (self.executions.len(), self.executions.iter().map(bytes).sum())
    }

    /// Keeps creates that are safe to retry apart from the others, because a request is retried only as a whole.
    fn goes_with(&self, other: &Self) -> bool {
        self.is_repeatable == other.is_repeatable
    }

    fn errors(answer: &Results) -> impl Iterator<Item = Option<&EngineError>> {
        answer.iter().map(|result| result.as_ref().err())
    }

    fn send(engine: &HttpEngine, calls: Vec<Self>) -> BoxFuture<'_, Vec<Merged<Self>>> {
        Box::pin(async move {
            if calls.len() == 1 {
                return vec![Some(engine.create_unmerged(&calls[0]).await)];
            }

            let counts: Vec<_> = calls.iter().map(|call| call.executions.len()).collect();
            let mut results = match engine.create_bulk(&calls).await {
                Ok(results) => results.into_iter(),
                // The whole request was rejected. One call may be the cause, so each caller sends its own call alone.
                Err((_, true)) => return vec![None; counts.len()],
                Err((error, false)) => return vec![Some(Err(error)); counts.len()],
            };
            counts.into_iter().map(|count| Some(Ok(results.by_ref().take(count).collect()))).collect()
        })
    }
}

/// Returns true if a failed item should be retried on the single-create route, which also tries other addresses. After
/// a 429, single requests would only add load.
fn may_succeed_alone(create: &CreateExecutionRequest, error: &EngineError) -> bool {
    let lacks_capacity = is_busy(error) || error.code() == "resource_exhausted";
    is_work_moving(error) || (error.is_retryable() && !lacks_capacity && is_safe_to_resend(create))
}

/// Returns the ordered key or else the idempotency key. Creates that share one must keep their order.
fn order_key(create: &CreateExecutionRequest) -> Option<String> {
    let policy = create.policy.as_ref().and_then(|policy| serde_json::from_str::<Value>(policy.get()).ok());
    let ordered = policy.as_ref().and_then(|policy| policy["mailbox"]["key"].as_str());
    ordered.or(create.idempotency_key.as_deref()).map(str::to_owned)
}

impl HttpEngine {
    /// Returns one result for each create.
    pub(in crate::engine) async fn create_merged(
        &self,
        executions: Vec<CreateExecutionRequest>,
    ) -> EngineResult<Results> {
        let (caller, _waiting) = watch::channel(());
        let call =
            Creates { is_repeatable: executions.iter().all(is_safe_to_resend), executions: executions.into(), caller };
        let alone = Box::pin(self.create_unmerged(&call));
        match &self.merger {
            Some(merger) => merger.creates.call(self, call.clone(), alone).await,
            None => alone.await,
        }
    }

    /// Sends the creates of one call in a request of their own.
    async fn create_unmerged(&self, call: &Creates) -> EngineResult<Results> {
        if let [single] = &call.executions[..] {
            return Ok(vec![Ok(self.routes().create_execution(single).await?)]);
        }
        Box::pin(self.create_bulk(std::slice::from_ref(call))).await.map_err(|(error, _)| error)
    }

    /// Sends the creates of several calls in one request, with all three levels of retries.
    ///
    /// The boolean beside an error is true if the whole request was rejected, and so has had no effect.
    async fn create_bulk(&self, calls: &[Creates]) -> Result<Results, (EngineError, bool)> {
        let items: Vec<_> = calls.iter().flat_map(Creates::items).collect();
        let (engine, failures) = self.recording_failures();
        let mut response = engine.post_bulk(items.clone()).await;
        failures.correct(&mut response);
        // A refused retry says nothing about an earlier try whose answer was lost.
        let is_refused = failures.refused.get().is_some() && failures.unknown.get().is_none();
        let mut results = response.map_err(|error| (error, is_refused))?;

        // Retry the items that failed: first together, and then one by one.
        let resend = |refused| engine.post_bulk(refused);
        let limit = self.times.overload_limit();
        resend_refused(&TokioTimer::default(), limit, &items, &mut results, is_busy, resend).await;
        self.retry_alone(&items, &mut results).await;
        for result in &mut results {
            failures.correct(result);
        }
        self.blame_version(results.iter_mut().filter_map(|result| result.as_mut().err()).collect()).await;
        Ok(results)
    }

    /// Retries failed creates one at a time, which keeps their order and needs no further connection. Stops at the
    /// first retry that fails with a temporary error.
    async fn retry_alone(&self, items: &[Item], results: &mut Results) {
        let mut given_up = HashSet::new();
        for (item, result) in items.iter().zip(results) {
            let Err(first) = &*result else { continue };
            let key = order_key(item.request());
            // A create that is given up must not be overtaken by a later one with its key.
            if !may_succeed_alone(item.request(), first) || key.as_ref().is_some_and(|key| given_up.contains(key)) {
                if first.is_retryable() {
                    given_up.extend(key);
                }
                continue;
            }

            let had_no_effect = is_work_moving(first);
            let second = tokio::select! {
                biased;
                () = item.call.caller.closed() => continue,
                second = self.routes().create_execution(item.request()) => second,
            };
            let is_outage = second.as_ref().is_err_and(EngineError::is_retryable);
            // If the first try may have taken effect, keep its error unless the second try has a final outcome.
            if had_no_effect || !is_outage {
                *result = second;
            }
            if is_outage {
                return;
            }
        }
    }

    /// Sends a bulk request. It handles the retries after a 429 itself, so that each try can leave out cancelled
    /// creates.
    async fn post_bulk(&self, items: Vec<Item>) -> EngineResult<Results> {
        let is_repeatable = items.iter().all(|item| item.call.is_repeatable);
        let timer = TokioTimer::default();
        let mut backoff = Backoff::new(self.times.overload_limit());
        loop {
            let (engine, failures) = self.recording_failures();
            let error = match engine.retrying_overload(Duration::ZERO).create_once(&items).await {
                Err(error) if is_overload(&error) || is_work_moving(&error) || is_unsent(&error) => error,
                Err(error) if is_repeatable && error.is_retryable() => error,
                response => return response,
            };

            // With several addresses, the 429 need not be the last error.
            let Some(overload) = failures.overload.get() else { return Err(error) };
            if !backoff.wait(&timer, overload.retry_after_ms()).await {
                return Err(error);
            }
        }
    }

    /// Sends the items whose callers are still waiting. The others get [`CANCELLED`].
    async fn create_once(&self, items: &[Item]) -> EngineResult<Results> {
        let wanted: Vec<_> = (0..items.len()).filter(|at| !items[*at].call.caller.is_closed()).collect();
        let mut results = vec![Err(CANCELLED); items.len()];
        if wanted.is_empty() {
            return Ok(results);
        }

        let executions = wanted.iter().map(|at| items[*at].request().clone()).collect();
        let answers = self.routes().create_executions(&CreateExecutionsRequest { executions }).await?.0;
        if answers.len() != wanted.len() {
            return Err(unreadable("expected one result for each execution"));
        }
        for (at, answer) in wanted.into_iter().zip(answers) {
            results[at] = match answer {
                CreatedItem::Accepted(answer) => Ok(answer),
                CreatedItem::Refused { error } => Err(error.into_error(Creates::OP)),
            };
        }
        Ok(results)
    }
}

/// Returns true if a write got no connection. Once it is sent, its failure is an unknown outcome instead.
fn is_unsent(error: &EngineError) -> bool {
    matches!(error, EngineError::Transport { backend: "http", kind: BackendErrorKind::Transport, .. })
}
