//! Completes or fails one message through the ordinary rules, even if the message was never claimed.
//!
//! Those rules need an attempt and a fence, so `begin` creates both for a message without a lease.
//!
//! This is needed for a message that a worker has run in a batch, under the lease of the mailbox's first message. It is
//! also needed for a message that the engine fails without running it.

use crate::backoff::FailureClass;
use crate::command::leases::leasing::{self, FreshAttempt, Grantee};
use crate::command::{CommandSource, CompleteExecution, ExecutionRule, FailExecution, FenceTriple};
use crate::decision::{Context, Rejection};
use crate::error::EngineError;
use crate::handle::HandleKind;
use crate::ids::{ExecutionId, WorkerId, WorkerInstanceId};
use crate::mailbox::{FinishedMessage, REJECTED, digest, is_rejection};
use crate::record::{Execution, Holder, Lease};
use crate::view::View;

/// Starts an attempt that the same decision will finish, and returns its fence.
///
/// The attempt is attributed to the worker that holds the `front` lease, or else to the engine.
pub(super) fn begin(
    view: &mut View<'_>,
    context: &Context,
    id: ExecutionId,
    front: Option<&Lease>,
) -> Result<FenceTriple, EngineError> {
    let waiting = Execution { blocked_at: None, delay_until: None, ..(*view.execution(id)?).clone() };
    // A rule has no source of random ids, so derive them from the message and its number of attempts.
    let uuid = digest(&[id.uuid().as_bytes(), &waiting.total_attempt_count.to_be_bytes()]);
    let grantee = Grantee {
        worker_id: front.map_or_else(|| WorkerId::new("engine"), |lease| lease.worker_id.clone()),
        worker_instance_id: front
            .map_or_else(|| WorkerInstanceId::new("engine"), |lease| lease.worker_instance_id.clone()),
        holder: Holder::Remote,
        request_id: None,
        lease_id: uuid.into(),
        lease_ttl_ms: 1,
    };
    let fresh = FreshAttempt {
        attempt_id: uuid.into(),
        policy_json: None,
        attempt_timeout_ms: None,
        execution_deadline_at: None,
    };

    Ok(leasing::start_attempt(view, &waiting, &grantee, fresh, HandleKind::Fresh, None, context.now).fence().into())
}

/// Completes a message, or fails it permanently if its method rejected it.
pub(super) fn end(
    view: &mut View<'_>,
    context: &Context,
    message: &FinishedMessage,
    fence: FenceTriple,
) -> Result<(), Rejection> {
    let execution_id = message.execution_id;
    let source = CommandSource::LeaseHolder;
    let Some(rejected) = &message.rejected else {
        let result_payload = message.result.as_ref().map(|json| json.bytes().clone());
        let result_encoding = message.result.as_ref().map(|_| "json".to_owned());
        let complete =
            CompleteExecution { execution_id, fence, attempt_index: None, result_payload, result_encoding, source };
        return complete.decide(view, context).map(drop);
    };

    // The category's prefix marks a rejection, which is the method's answer and not a fault.
    let prefix = if is_rejection(&rejected.category) { "" } else { REJECTED };
    fail(view, context, (execution_id, fence), format!("{prefix}{}", rejected.category), rejected.reason.clone())
}

fn fail(
    view: &mut View<'_>,
    context: &Context,
    (execution_id, fence): (ExecutionId, FenceTriple),
    failure_category: String,
    failure_reason: String,
) -> Result<(), Rejection> {
    let fail = FailExecution {
        execution_id,
        fence,
        attempt_index: None,
        failure_reason,
        failure_category,
        failure_class: Some(FailureClass::Permanent),
        retry_policy_json: None,
        source: CommandSource::LeaseHolder,
    };
    fail.decide(view, context).map(drop)
}

/// Fails an execution that has no lease. It gets an attempt, which is where readers find the category.
pub(in crate::command) fn fail_unrun(
    view: &mut View<'_>,
    context: &Context,
    id: ExecutionId,
    category: &str,
    reason: String,
) -> Result<(), Rejection> {
    let fence = begin(view, context, id, None)?;
    fail(view, context, (id, fence), category.to_owned(), reason)
}
