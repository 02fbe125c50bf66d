//! Lets a create replace or debounce the *holder*, the execution that has its idempotency key.
//!
//! Whatever the holder does, the payload of the last create runs. A token tells a repeat from a later create.

use super::fencing::{FenceTriple, Source};
use super::replay_choice::Selection;
use super::steps::succession;
use super::{CancelExecution, Decide, RescheduleExecution, groups};
use crate::access::{denial, lane_owner};
use crate::decision::{Context, Rejection};
use crate::error::EngineError;
use crate::full_policy::duplicates::Duplicates;
use crate::ids::{ExecutionId, LaneId};
use crate::log::Notice;
use crate::record::{BlobKey, BlobKind, Execution, Idempotency, IdempotencyKey, Kinded, Record};
use crate::retention::{Reminded, Reminder};
use crate::state::{EligibilityState, PublicState};
use crate::time::TimestampMs;
use crate::view::View;
use bytes::Bytes;
use std::sync::Arc;

/// The source of the cancellation of a replaced holder.
const REPLACED_BY: &str = "replacement";

/// The time for which a repeat of a create is known by its token.
const TOKEN_MS: u64 = 600_000;

impl Duplicates {
    /// Acts on the holder. Returns true if it has taken the payload, so that `wanted` is not created.
    pub(super) fn meet(
        self,
        view: &mut View<'_>,
        context: &Context,
        holder: &Execution,
        wanted: &Execution,
        payload: &Bytes,
        confined: Option<&[LaneId]>,
    ) -> Result<bool, Rejection> {
        check_holder(holder, wanted)?;
        let is_within_limits = confine(holder, wanted, confined)?;
        let has_begun = holder.total_attempt_count > 0 || holder.live_grant(context.now).is_some();
        let debounces = self.debounces();
        if holder.vector().is_terminal() || (debounces && has_begun) {
            return Ok(false);
        }
        // The encoding and the limits of an execution never change, so a payload with others needs its own.
        if debounces && is_within_limits && holder.spec.payload_encoding == wanted.spec.payload_encoding {
            self.postpone(view, context, holder, wanted)?;
            let key = BlobKey { execution: holder.id.uuid(), kind: BlobKind::Payload };
            view.put_blob(key, Some(payload.clone()));
            return Ok(true);
        }
        let (reason, source) = (format!("replaced by {}", wanted.id), Source::Custom(REPLACED_BY.to_owned()));
        let notice = Notice::CancelRequested { reason: reason.clone(), source: REPLACED_BY.to_owned() };
        CancelExecution { execution_id: holder.id, reason, source, fence: FenceTriple::default() }
            .decide(view, context)?;
        view.notify_of(holder.id, context.now, notice);
        Ok(false)
    }

    /// Gives the holder the delay, the deadlines and the group of the later create. A hold stays.
    fn postpone(
        self,
        view: &mut View<'_>,
        context: &Context,
        holder: &Execution,
        wanted: &Execution,
    ) -> Result<(), Rejection> {
        let latest = self.latest(holder.spec.created_at);
        let delay_until = wanted.delay_until.map(|until| until.min(latest)).filter(|until| *until > context.now);
        let mut next = Execution { last_mutation_at: context.now, ..holder.clone() };
        next.take_deadlines(wanted)?;
        next.count_start_from(delay_until, context.now)?;
        groups::rejoin(view, &mut next, wanted)?;
        let vector = holder.vector();
        if vector.eligibility_state() == EligibilityState::BlockedByOperator {
            next.delay_until = delay_until;
        }
        // The record is always written, because the cache keeps a staged payload only together with it.
        view.put_execution(Arc::new(next));
        if vector.is_eligible() || vector.public_state() == PublicState::Delayed || holder.waiter().is_some() {
            RescheduleExecution { execution_id: holder.id, delay_until }.decide(view, context)?;
        }
        Ok(())
    }
}

/// Returns the execution that a key names. A key may outlive it, and its id may then return in another namespace.
pub(super) fn holder_of(view: &mut View<'_>, known: &Idempotency) -> Option<Arc<Execution>> {
    view.find_execution(known.execution_id).filter(|found| found.spec.namespace == known.key.namespace)
}

/// Stores the answer to the create of a token, with the reminder that removes it.
pub(super) fn remember(view: &mut View<'_>, key: IdempotencyKey, execution_id: ExecutionId, now: TimestampMs) {
    let expires_at = now.plus(TOKEN_MS);
    view.put_new(Arc::new(Reminder { due_at: expires_at, of: Reminded::Key(key.clone()) }).into_record());
    view.put(Record::Idempotency(Arc::new(Idempotency { key, execution_id, expires_at })));
}

/// Gives a singleton its key again before a replay. Refuses that while another holder has not settled.
pub(super) fn take_key_back(
    view: &mut View<'_>,
    execution: &Execution,
    selection: Selection,
) -> Result<(), EngineError> {
    let is_singleton = execution.spec.policy.as_ref().is_some_and(|policy| policy.dedup_window_ms == Some(1));
    let Some(key) = execution.held_key().filter(|_| is_singleton) else { return Ok(()) };
    let holder = view.idempotency(&key).and_then(|known| holder_of(view, &known));
    match holder {
        Some(holder) if holder.id == execution.id => return Ok(()),
        // The replay of a flow goes on in later commits, so its member waits instead.
        Some(holder) if selection == Selection::Included && execution.flow_id.is_some() => {
            succession::start_after(view, holder.id, execution.id)?;
        }
        Some(holder) if !holder.is_settled()? => {
            let detail = format!("{} now holds the key {:?}; replay after its end, or cancel it", holder.id, key.key);
            return Err(EngineError::invalid_input(detail));
        }
        _ => {}
    }
    let expires_at = execution.spec.created_at.plus(1);
    view.put(Record::Idempotency(Arc::new(Idempotency { key, execution_id: execution.id, expires_at })));
    Ok(())
}

/// Refuses a holder that only happens to have the key.
fn check_holder(holder: &Execution, wanted: &Execution) -> Result<(), EngineError> {
    let which = match holder.flow_id {
        _ if holder.spec.kind != wanted.spec.kind => format!("has the kind {}", holder.spec.kind),
        Some(flow_id) => format!("is a member of flow {flow_id}"),
        None => return Ok(()),
    };
    let detail = format!("idempotency_key: it stands for {}, which {which}; use another key", holder.id);
    Err(EngineError::invalid_input(detail))
}

/// Refuses a holder in a lane that a confined caller may not use. Returns false if it lacks that caller's limits.
///
/// The guard puts the caller's shared lanes into the policy, because only the partition knows the holder.
fn confine(holder: &Execution, wanted: &Execution, confined: Option<&[LaneId]>) -> Result<bool, EngineError> {
    let Some(shared) = confined else { return Ok(true) };
    let lane = &holder.lane_id;
    if lane_owner(lane) != Some(wanted.spec.namespace.as_str()) && !shared.contains(lane) {
        let detail = format!("idempotency_key: it stands for {} in the lane {lane}; use another key", holder.id);
        return Err(denial("lane_refused", detail));
    }
    Ok(wanted.budget_ids().iter().all(|id| holder.budget_ids().contains(id))
        && wanted.quota_policy_id().is_none_or(|id| holder.quota_policy_id() == Some(id)))
}
