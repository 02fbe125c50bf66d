//! Grants, claims of named executions, leases and what ends them.

pub(crate) mod block_execution_for_admission;
pub(crate) mod claim;
pub(crate) mod complete;
pub(crate) mod fail;
mod grants;
pub(crate) mod renew;
pub(crate) mod revoke_lease;

pub(crate) use grants::*;

// Operations that share the route of another.
pub(crate) use {
    block_execution_for_admission as block_route, complete as complete_execution, fail as fail_execution,
    renew as renew_lease,
};

use crate::body::Body;
use crate::handlers::{handlers, requests};
use crate::ids;
use crate::path::Target;
use crate::query::Query;
use axum::Json;
use leasehold_contract::{ListExpiredLeases, MarkExpiredOutcome, MarkLeaseExpired, UnblockExecution};
use leasehold_core::error::{EngineError, ValidationKind};
use leasehold_core::state::BlockingReason;
use leasehold_wire::{
    DelayAnswer, DelayRequest, LeaseRequest, ListExpiredLeasesAnswer, ListExpiredLeasesQuery,
    MarkLeaseExpiredIfDueAnswer, MarkLeaseExpiredIfDueRequest, UnblockExecutionAnswer, UnblockExecutionRequest,
};

requests!(DelayRequest, LeaseRequest);
requests!(optional: MarkLeaseExpiredIfDueRequest, UnblockExecutionRequest);

// Each row defines the handler of one operation: `name(extractors) calls(arguments) -> Response = |outcome| response;`.
// The extractors read the request, and `calls` has the arguments of the engine's method `name`. Without the closure,
// the response is the outcome as JSON. `Target` is the execution's id in the path. With `= body.field`, a body that
// names another id is refused.
handlers! {
    api;

    // Release a lease, and continue the same attempt at a later time.
    delay(Target(id = body.execution_id), Body<DelayRequest>(body))
        calls(&api.handle_of(id, api.proof(id, body.handle, body.fence.as_ref())?)?, body.delay_until.into())
        -> Json<DelayAnswer>;

    // List the running executions whose lease has expired.
    list_expired_leases(Query<ListExpiredLeasesQuery>(query))
        calls(ListExpiredLeases {
            as_of: query.as_of.map(Into::into),
            after: query.cursor.as_deref().map(leasehold_wire::read_lease_cursor).transpose()?,
            limit: query.limit,
            namespace: ids::parse_optional("namespace", query.namespace.as_deref())?,
        })
        -> Json<ListExpiredLeasesAnswer>;

    // Mark a lease as expired if its time has passed.
    mark_lease_expired_if_due(Target(execution_id = body.execution_id), Body<MarkLeaseExpiredIfDueRequest>(body))
        calls(MarkLeaseExpired { execution_id })
        -> Json<MarkLeaseExpiredIfDueAnswer> = |outcome| Json(match outcome {
            MarkExpiredOutcome::MarkedExpired => MarkLeaseExpiredIfDueAnswer::MarkedExpired,
            MarkExpiredOutcome::AlreadySatisfied { reason } => {
                MarkLeaseExpiredIfDueAnswer::AlreadySatisfied { reason: reason.to_owned() }
            }
        });

    // Make a blocked execution ready again.
    unblock_execution(Target(execution_id = body.execution_id), Body<UnblockExecutionRequest>(body))
        calls(UnblockExecution {
            execution_id,
            expected_reason: body.expected_reason.as_deref().map(reason).transpose()?,
        })
        -> Json<UnblockExecutionAnswer>;

    // Release a lease, and wait until the execution's dependencies have finished.
    wait_children(Target(id = body.execution_id), Body<LeaseRequest>(body))
        calls(&api.handle_of(id, api.proof(id, body.handle, body.fence.as_ref())?)?) -> Json<DelayAnswer>;
}

fn reason(text: &str) -> Result<BlockingReason, EngineError> {
    BlockingReason::parse(text).ok_or_else(|| {
        let shown: String = text.chars().take(64).collect();
        EngineError::validation(ValidationKind::InvalidBlockingReason, shown)
    })
}

#[cfg(test)]
mod tests;
