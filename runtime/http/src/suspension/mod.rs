//! Serves the routes that suspend executions, send them signals, and manage the keys that sign waitpoint tokens.
//!
//! Those keys are HMAC secrets, and a `kid` is the id of one. A request proves its lease (`Proof`) with either a
//! *handle*, the opaque value that the claim returned, or a *fence*, the *triple* of ids that identifies the lease.
//! `Unstored` marks a response that contains a token, and which no cache may keep.

pub(crate) mod deliver_approval_signal;
pub(crate) mod deliver_signal;
pub(crate) mod list_suspended;
pub(crate) mod read_waitpoint_token;
pub(crate) mod rotate_waitpoint_hmac_secret_all;
pub(crate) mod seed_waitpoint_hmac_secret;
pub(crate) mod suspend;

// Operations that share the route of another.
pub(crate) use suspend as suspend_by_triple;

use crate::answer::{Created, Unstored};
use crate::api::Api;
use crate::body::{Body, NoBody};
use crate::error::Refusal;
use crate::handlers::{handlers, requests};
use crate::ids;
use crate::lease::Proof;
use crate::path::{Segments, Target};
use crate::query::Query;
use axum::Json;
use leasehold_contract::{CloseWaitpoint, GiveUp, ListPendingWaitpoints, ResumeExecution};
use leasehold_core::handle::{Handle, HandleKind};
use leasehold_core::ids::ExecutionId;
use leasehold_core::partition::Partition;
use leasehold_core::record::ResumeTrigger;
use leasehold_wire::{
    Because, CloseWaitpointAnswer, CloseWaitpointRequest, CreateWaitpointAnswer, CreateWaitpointRequest,
    ExpireSuspensionAnswer, LeaseRequest, ListPendingWaitpointsAnswer, ListPendingWaitpointsQuery,
    ListWaitpointHmacKidsAnswer, ListWaitpointHmacKidsQuery, ObserveSignalsAnswer, ResumeExecutionAnswer,
    ResumeExecutionRequest, SuspensionAnswer,
};

requests!(CreateWaitpointRequest);
requests!(optional: CloseWaitpointRequest, ResumeExecutionRequest);

// Each row defines the handler of one operation: `name(extractors) calls(arguments) -> Response = |outcome| response;`.
// The extractors read the request, and `calls` has the arguments of the engine's method `name`. Without the closure,
// the response is the outcome as JSON. `Target` is the execution's id in the path. With `= body.field`, a body that
// names another id is refused.
handlers! {
    api;

    // Close a waitpoint that no suspension uses yet.
    close_waitpoint(
        Target(execution_id = body.execution_id),
        Segments<(String, String)>((_, waitpoint_id)),
        Body<CloseWaitpointRequest>(body),
    )
        calls(CloseWaitpoint {
            execution_id,
            waitpoint_id: ids::parse("waitpoint_id", &waitpoint_id)?,
            because: match body.because {
                Because::Abandonment => GiveUp::Abandonment,
                Because::Expiry => GiveUp::Expiry,
            },
        })
        -> Json<CloseWaitpointAnswer>;

    // Create a waitpoint before a suspension, to hand out its token first.
    create_waitpoint(Target(id = body.execution_id), Body<CreateWaitpointRequest>(body))
        calls(
            &api.handle_of_attempt(id, api.proof(id, body.handle, body.fence.as_ref())?).await?,
            body.waitpoint_key,
            body.expires_in_ms,
        )
        -> Unstored<Created<CreateWaitpointAnswer>> = |pending| Unstored(Created(pending.into()));

    // Apply the timeout of a suspension if it has passed.
    expire_suspension(Target(id), NoBody) calls(id) -> Json<ExpireSuspensionAnswer>
        = |outcome| Json(ExpireSuspensionAnswer { outcome: outcome.as_str().to_owned() });

    // List the open waitpoints of an execution.
    list_pending_waitpoints(Target(execution_id), Query<ListPendingWaitpointsQuery>(query))
        calls(ListPendingWaitpoints {
            execution_id,
            after: ids::parse_optional("after", query.after.as_deref())?,
            limit: query.limit,
        })
        -> Json<ListPendingWaitpointsAnswer>
        = |page| Json(ListPendingWaitpointsAnswer { waitpoints: page.entries, next_cursor: page.next_cursor });

    // List the ids of the keys that sign and verify waitpoint tokens.
    list_waitpoint_hmac_kids(Query<ListWaitpointHmacKidsQuery>(query)) calls(Partition::flow(query.partition))
        -> Json<ListWaitpointHmacKidsAnswer>;

    // List the signals that resumed the running attempt.
    observe_signals(Target(id = body.execution_id), Body<LeaseRequest>(body))
        calls(&api.handle_of_attempt(id, api.proof(id, body.handle, body.fence.as_ref())?).await?)
        -> Json<ObserveSignalsAnswer>
        = |signals| Json(ObserveSignalsAnswer { signals: signals.into_iter().map(Into::into).collect() });

    // Show the current or the last suspension of an execution.
    read_suspension(Target(id)) calls(id)
        -> Json<SuspensionAnswer> = |view| Json(view.ok_or_else(no_suspension)?.into());

    // Resume a suspended execution, whatever its condition.
    resume_execution(Target(execution_id = body.execution_id), Body<ResumeExecutionRequest>(body))
        calls(ResumeExecution {
            execution_id,
            trigger: body.trigger_type.as_deref().map_or(Ok(ResumeTrigger::Signal), trigger)?,
            resume_delay_ms: body.resume_delay_ms,
        })
        -> Json<ResumeExecutionAnswer>;
}

impl Api {
    /// Like `handle_of`, for operations that also use the attempt's index. A fence has only the attempt's id, so the
    /// current index is read from the engine.
    async fn handle_of_attempt(&self, target: ExecutionId, proof: Proof) -> Result<Handle, Refusal> {
        let by_fence = matches!(proof, Proof::Fence(_));
        let handle = self.handle_of(target, proof)?;
        if !by_fence {
            return Ok(handle);
        }
        // The tag identifies the store, and is part of every handle.
        let mut payload = handle.decode(self.tag())?;
        payload.attempt_index = self.engine.read_current_attempt_index(target).await?;
        Ok(Handle::encode(self.tag(), HandleKind::Fresh, &payload))
    }
}

fn no_suspension() -> Refusal {
    Refusal::not_found("suspension_not_found", "no such execution, or no suspension applies to its attempt")
}

fn trigger(text: &str) -> Result<ResumeTrigger, Refusal> {
    let unknown = || {
        Refusal::invalid_input(format!(
            "trigger_type: {} is not a known trigger; use signal, operator or auto_resume",
            text.escape_debug()
        ))
    };
    ResumeTrigger::parse(text).ok_or_else(unknown)
}

#[cfg(test)]
mod tests;
