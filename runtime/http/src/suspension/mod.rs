//! Suspending executions, sending them signals, and the key ring.

pub(crate) mod deliver_approval;
pub(crate) mod deliver_signal;
pub(crate) mod list_suspended;
pub(crate) mod read_waitpoint_token;
pub(crate) mod rotate_waitpoint_hmac_secret_all;
pub(crate) mod seed_waitpoint_hmac_secret;
pub(crate) mod suspend;

// Operations that share the route of another.
pub(crate) use deliver_approval as deliver_approval_signal;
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

handlers! {
    api;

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

    create_waitpoint(Target(id = body.execution_id), Body<CreateWaitpointRequest>(body))
        calls(
            &api.handle_of_attempt(id, api.proof(id, body.handle, body.fence.as_ref())?).await?,
            body.waitpoint_key,
            body.expires_in_ms,
        )
        -> Unstored<Created<CreateWaitpointAnswer>> = |pending| Unstored(Created(pending.into()));

    expire_suspension(Target(id), NoBody) calls(id) -> Json<ExpireSuspensionAnswer>
        = |outcome| Json(ExpireSuspensionAnswer { outcome: outcome.as_str().to_owned() });

    list_pending_waitpoints(Target(execution_id), Query<ListPendingWaitpointsQuery>(query))
        calls(ListPendingWaitpoints {
            execution_id,
            after: ids::parse_optional("after", query.after.as_deref())?,
            limit: query.limit,
        })
        -> Json<ListPendingWaitpointsAnswer>
        = |page| Json(ListPendingWaitpointsAnswer { waitpoints: page.entries, next_cursor: page.next_cursor });

    list_waitpoint_hmac_kids(Query<ListWaitpointHmacKidsQuery>(query)) calls(Partition::flow(query.partition))
        -> Json<ListWaitpointHmacKidsAnswer>;

    observe_signals(Target(id = body.execution_id), Body<LeaseRequest>(body))
        calls(&api.handle_of_attempt(id, api.proof(id, body.handle, body.fence.as_ref())?).await?)
        -> Json<ObserveSignalsAnswer>
        = |signals| Json(ObserveSignalsAnswer { signals: signals.into_iter().map(Into::into).collect() });

    read_suspension(Target(id)) calls(id)
        -> Json<SuspensionAnswer> = |view| Json(view.ok_or_else(no_suspension)?.into());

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
