//! Sends a client's creates in shared requests, and resends together those that a busy node has refused.

use super::HttpEngine;
use super::availability::NO_ROUTE;
use super::merge::{FRAME_BYTES, Mergeable, Merged, is_refused_unread};
use super::routes::is_identified;
use crate::overload::{TokioTimer, is_busy};
use crate::servers::is_a_move;
use futures::future::BoxFuture;
use leasehold_contract::retry::resend_refused;
use leasehold_contract::{EngineError, EngineResult};
use leasehold_wire::{
    Base64, CreateExecutionAnswer, CreateExecutionRequest, CreateExecutionsRequest, CreatedItem, unreadable,
};

type Results = Vec<EngineResult<CreateExecutionAnswer>>;

/// The creates of one call, which stay together and in order.
#[derive(Clone)]
pub(super) struct Creates {
    executions: Vec<CreateExecutionRequest>,
    is_repeatable: bool,
}

impl Mergeable for Creates {
    type Answer = Results;

    const OP: &'static str = "create_execution";

    fn size(&self) -> (usize, usize) {
        let bytes = |create: &CreateExecutionRequest| {
            let payload = create.input_payload.as_ref().map_or(0, Base64::size);
            let policy = create.policy.as_ref().map_or(0, |policy| policy.get().len());
            let tags: usize = create.tags.iter().map(|(key, value)| key.len() + value.len()).sum();
            FRAME_BYTES + payload + policy + tags
        };
        (self.executions.len(), self.executions.iter().map(bytes).sum())
    }

    /// A request is repeated only if all its creates may be.
    fn goes_with(&self, other: &Self) -> bool {
        self.is_repeatable == other.is_repeatable
    }

    fn send(engine: &HttpEngine, mut calls: Vec<Self>) -> BoxFuture<'_, Vec<Merged<Self>>> {
        Box::pin(async move {
            if calls.len() == 1 {
                return vec![Some(engine.create_unmerged(calls.remove(0).executions).await)];
            }

            let counts: Vec<_> = calls.iter().map(|call| call.executions.len()).collect();
            let executions = calls.into_iter().flat_map(|call| call.executions).collect();
            let engine = HttpEngine { error_map: engine.noticing_no_route(), ..engine.clone() };
            let mut results = match engine.create_bulk(executions).await {
                Ok(results) => results.into_iter(),
                Err(error) if is_refused_unread(&error) => {
                    engine.merger.iter().filter(|_| error == NO_ROUTE).for_each(|merger| merger.bulks.pause());
                    return vec![None; counts.len()];
                }
                Err(error) => return vec![Some(Err(error)); counts.len()],
            };
            counts.into_iter().map(|count| Some(Ok(results.by_ref().take(count).collect()))).collect()
        })
    }
}

/// The route of a single create tries other addresses. After a 429, single requests would only add load.
fn may_succeed_alone(create: &CreateExecutionRequest, error: &EngineError) -> bool {
    let lacks_capacity = is_busy(error) || error.code() == "resource_exhausted";
    is_a_move(error) || (error.is_retryable() && !lacks_capacity && is_identified(create))
}

impl HttpEngine {
    /// Returns one result for each create.
    pub(super) async fn create_merged(&self, executions: Vec<CreateExecutionRequest>) -> EngineResult<Results> {
        let Some(merger) = self.merger.as_ref().filter(|merger| merger.bulks.is_open()) else {
            return self.create_unmerged(executions).await;
        };
        let call = Creates { is_repeatable: executions.iter().all(is_identified), executions: executions.clone() };
        merger.creates.call(self, call, Box::pin(self.create_unmerged(executions))).await
    }

    async fn create_unmerged(&self, executions: Vec<CreateExecutionRequest>) -> EngineResult<Results> {
        if let [single] = &executions[..] {
            return Ok(vec![Ok(self.routes().create_execution(single).await?)]);
        }
        Box::pin(self.create_bulk(executions)).await
    }

    async fn create_bulk(&self, executions: Vec<CreateExecutionRequest>) -> EngineResult<Results> {
        let request = CreateExecutionsRequest { executions };
        let mut results = self.create_once(&request).await?;
        let resend = |executions| async move { self.create_once(&CreateExecutionsRequest { executions }).await };
        let limit = self.times.overload_limit();
        resend_refused(&TokioTimer::default(), limit, &request.executions, &mut results, is_busy, resend).await;
        self.retry_alone(&request.executions, &mut results).await;

        // As the error of the whole request, it tells the window that nothing gets through.
        match results.first() {
            Some(Err(first)) if results.iter().all(|result| result.as_ref().is_err_and(is_busy)) => Err(first.clone()),
            _ => Ok(results),
        }
    }

    /// Sends one create at a time, which keeps their order and needs no further connection.
    async fn retry_alone(&self, creates: &[CreateExecutionRequest], results: &mut Results) {
        for (create, result) in creates.iter().zip(results) {
            let Err(first) = &*result else { continue };
            if !may_succeed_alone(create, first) {
                // A message that is given up must not be overtaken.
                if first.is_retryable() {
                    return;
                }
                continue;
            }

            let had_no_effect = is_a_move(first);
            let second = self.routes().create_execution(create).await;
            let is_outage = second.as_ref().is_err_and(EngineError::is_retryable);
            if had_no_effect || !is_outage {
                *result = second;
            }
            if is_outage {
                return;
            }
        }
    }

    async fn create_once(&self, request: &CreateExecutionsRequest) -> EngineResult<Results> {
        let items = self.routes().create_executions(request).await?.0;
        if items.len() != request.executions.len() {
            return Err(unreadable("not one answer for each execution"));
        }
        let result = |item| match item {
            CreatedItem::Accepted(answer) => Ok(answer),
            CreatedItem::Refused { error } => Err(error.into_error(Creates::OP)),
        };
        Ok(items.into_iter().map(result).collect())
    }
}
