//! `POST /v1/executions/{execution_id}/suspend`: ends the lease, and suspends the execution until a condition is met.
//!
//! Missing ids, and the keys of new waitpoints, are generated. With an idempotency key, a retry gets the first call's
//! response.

use crate::answer::Unstored;
use crate::api::Api;
use crate::body::{Body, Requested};
use crate::error::Refusal;
use crate::lease::Proof;
use crate::path::Target;
use axum::Json;
use axum::extract::State;
use leasehold_contract::{Handle, SuspendArgs};
use leasehold_core::handle::HandleKind;
use leasehold_core::record::{Requester, SuspensionReason, TimeoutBehavior};
use leasehold_core::suspension::WaitpointBinding;
use leasehold_core::suspension::note::{Note, Notification};
use leasehold_core::time::TimestampMs;
use leasehold_wire::{Binding, SuspendAnswer, SuspendRequest, fields};
use std::fmt::Display;

impl Requested for SuspendRequest {}

/// Converts one waitpoint of the request. A new waitpoint gets a generated id and key unless the request has them.
fn binding(api: &Api, binding: Binding) -> Result<WaitpointBinding, Refusal> {
    match binding {
        Binding::Fresh { waitpoint_id, waitpoint_key } => {
            let given = fields::parse_optional("waitpoint_id", waitpoint_id.as_deref())?;
            let waitpoint_key = waitpoint_key.unwrap_or_else(|| format!("wpk:{}", api.options.entropy.uuid()));
            Ok(WaitpointBinding::Fresh {
                waitpoint_id: given.unwrap_or_else(|| api.options.entropy.uuid().into()),
                waitpoint_key,
            })
        }
        Binding::UsePending { waitpoint_id } => {
            Ok(WaitpointBinding::UsePending { waitpoint_id: fields::parse("waitpoint_id", &waitpoint_id)? })
        }
    }
}

/// Parses one of the words in `all`, or returns `default` if none is given.
fn word<T: Copy + Display>(
    field: &str,
    given: Option<&str>,
    read: fn(&str) -> Option<T>,
    all: &[T],
    default: T,
) -> Result<T, Refusal> {
    let unknown = |text: &str| {
        let words: Vec<String> = all.iter().map(T::to_string).collect();
        Refusal::invalid_input(format!(
            "{field}: {} is not a known value; use one of {}",
            text.escape_debug(),
            words.join(", ")
        ))
    };
    given.map_or(Ok(default), |text| read(text).ok_or_else(|| unknown(text)))
}

async fn args(api: &Api, request: SuspendRequest) -> Result<SuspendArgs, Refusal> {
    let suspension_id = fields::parse_optional("suspension_id", request.suspension_id.as_deref())?;
    let waitpoints = request.waitpoints.into_iter().map(|given| binding(api, given));
    let note = Note {
        pointer: request.continuation_metadata_pointer,
        subject: request.subject,
        until_rejected: request.until_rejected,
        notification: request.notification,
        is_step: request.is_step,
    };

    let now = api.engine.server_time_ms().await?;
    let mut timeout_at: Option<TimestampMs> = request.timeout_at.map(Into::into);
    if matches!(request.notification, Some(Notification::Sent | Notification::Failed)) {
        // A worker that notifies approvers suspends in two calls, one before and one after it sends the notification.
        // This is the second. The first call has validated the deadline, which may have passed in the meantime.
        timeout_at = timeout_at.map(|at| at.max(now));
    }

    Ok(SuspendArgs {
        suspension_id: suspension_id.unwrap_or_else(|| api.options.entropy.uuid().into()),
        waitpoints: waitpoints.collect::<Result<_, _>>()?,
        resume_condition: request.resume_condition.into(),
        resume_policy: request.resume_policy,
        reason_code: SuspensionReason::parse(request.reason_code.as_deref().unwrap_or("waiting_for_signal")),
        requested_by: word(
            "requested_by",
            request.requested_by.as_deref(),
            Requester::parse,
            Requester::ALL,
            Requester::Worker,
        )?,
        timeout_at,
        timeout_behavior: word(
            "timeout_behavior",
            request.timeout_behavior.as_deref(),
            TimeoutBehavior::read,
            TimeoutBehavior::ALL,
            TimeoutBehavior::Fail,
        )?,
        note,
        now,
        idempotency_key: request.idempotency_key,
    })
}

pub(crate) async fn handle(
    State(api): State<Api>,
    target: Target,
    Body(mut request): Body<SuspendRequest>,
) -> Result<Unstored<Json<SuspendAnswer>>, Refusal> {
    let execution_id = target.agreeing(request.execution_id.as_deref())?;
    // The caller proves its lease with either the handle that came with its task or a fence.
    let proof = api.proof(execution_id, request.handle.take(), request.fence.take().as_ref())?;
    let kind = request.handle_kind.unwrap_or(HandleKind::Fresh);
    let args = args(&api, request).await?;
    let outcome = match proof {
        Proof::Handle(held) => api.engine.suspend(&Handle { kind, ..held.handle }, args).await?,
        Proof::Fence(fence) => api.engine.suspend_by_triple(execution_id, fence, args).await?,
    };
    Ok(Unstored(Json(outcome.into())))
}

#[cfg(test)]
mod tests;
