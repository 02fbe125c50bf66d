//! Implements `replace` and `debounce`: what a create does to the *holder*, the execution that already owns its
//! idempotency key.
//!
//! `replace` cancels the holder, and a new execution takes over the key. `debounce` gives the new payload and start
//! date to a holder that has not started, or replaces that holder if its other options differ. If the holder has
//! started, it creates a new execution. In both modes, the latest create runs, with its own payload and options.
//!
//! The key alone cannot distinguish a retry from a new request in these modes, so a create may also carry a *submit
//! token*. This file stores those tokens, and restores the key of a replayed singleton, which gave its key up when it
//! finished.
//!
//! Neither mode can be combined with `refuse_different`. A debounce leaves an operator's hold in place.

use crate::access::{denial, lane_owner};
use crate::command::controls::replay_choice::Selection;
use crate::command::finish::groups;
use crate::command::leases::fencing::{FenceTriple, Source};
use crate::command::steps::succession;
use crate::command::{CancelExecution, ExecutionRule, HoldExecution, RescheduleExecution};
use crate::decision::{Context, Rejection};
use crate::error::EngineError;
use crate::full_policy::Policy;
use crate::full_policy::duplicates::Duplicates;
use crate::ids::{ExecutionId, LaneId};
use crate::log::Notice;
use crate::record::group::GROUP_TAG;
use crate::record::{BlobKey, BlobKind, Execution, Extension, Idempotency, IdempotencyKey, Kinded, Record, Tag};
use crate::retention::{CleanupMarker, Reminded};
use crate::state::{EligibilityState, PublicState};
use crate::time::TimestampMs;
use crate::view::View;
use bytes::Bytes;
use std::sync::Arc;

/// The `cancelled_by` value of a replaced holder.
const REPLACED_BY: &str = "replacement";

/// The lifetime of a stored submit token.
const TOKEN_MS: u64 = 600_000;

/// The time of the first in a series of submits that debounce one another. `debounce_max_ms` counts from it.
///
/// It is stored only on an execution that has replaced an earlier one of the series.
#[derive(bincode::Encode, bincode::Decode)]
pub(super) struct DebouncedSince(pub TimestampMs);

impl Extension for DebouncedSince {
    const TAG: u16 = Tag::DebouncedSince as u16;
}

impl Execution {
    /// Returns true if a debounce may still change it. A live grant counts as a start, because it has reserved the
    /// execution for a worker.
    pub(super) fn is_unstarted(&self, now: TimestampMs) -> bool {
        !self.vector().is_terminal() && self.total_attempt_count == 0 && self.live_grant(now).is_none()
    }

    /// Returns the time of the first submit that was debounced into this execution, which by default is its creation.
    pub(super) fn debounced_since(&self) -> Result<TimestampMs, EngineError> {
        Ok(self.extension()?.map_or(self.spec.created_at, |DebouncedSince(since)| since))
    }
}

impl Duplicates {
    /// Replaces or debounces the holder. `requested` is the execution that the create would store.
    ///
    /// Returns true if the holder has taken over the payload, in which case `requested` must not be stored.
    pub(crate) fn replace_or_debounce(
        self,
        view: &mut View<'_>,
        context: &Context,
        holder: &Execution,
        requested: &Execution,
        payload: &Bytes,
        confined: Option<&[LaneId]>,
    ) -> Result<bool, Rejection> {
        refuse_flow_member(holder)?;
        check_caller_scope(holder, confined)?;

        // Leave a finished holder alone. A debounce also leaves a holder alone once that has started.
        let debounces = self.debounces();
        if holder.vector().is_terminal() || (debounces && !holder.is_unstarted(context.now)) {
            return Ok(false);
        }

        // A debounce with the same options updates the holder in place.
        if debounces && has_same_options(holder, requested)? {
            postpone(view, context, holder, requested)?;
            let key = BlobKey { execution: holder.id.uuid(), kind: BlobKind::Payload };
            view.put_blob(key, Some(payload.clone()));
            return Ok(true);
        }

        // In all other cases the holder is cancelled, and the caller stores the new execution.
        let reason = format!("replaced by {}", requested.id);
        let source = Source::Custom(REPLACED_BY.to_owned());
        let notice = Notice::CancelRequested { reason: reason.clone(), source: REPLACED_BY.to_owned() };
        CancelExecution { execution_id: holder.id, reason, source, fence: FenceTriple::default(), if_replays: None }
            .decide(view, context)?;
        view.notify_of(holder.id, context.now, notice);
        Ok(false)
    }
}

/// Returns true if the holder differs from the request only in what [`postpone`] can change.
fn has_same_options(holder: &Execution, requested: &Execution) -> Result<bool, EngineError> {
    // `postpone` can change the group, so its tag is not compared.
    let is_compared = |(key, _): &(&String, &String)| *key != GROUP_TAG;
    let differing_options = Policy::of(requested)?.differences_from_record(holder)?;
    Ok(holder.lane_id == requested.lane_id
        && holder.priority == requested.priority
        && holder.spec.payload_encoding == requested.spec.payload_encoding
        && holder.tags.iter().filter(is_compared).eq(requested.tags.iter().filter(is_compared))
        && differing_options.iter().all(|option| ["group", "start_within_ms"].contains(option)))
}

/// Gives the holder the start date, deadlines and group of the new request. An operator's hold stays in place.
fn postpone(
    view: &mut View<'_>,
    context: &Context,
    holder: &Execution,
    requested: &Execution,
) -> Result<(), Rejection> {
    let delay_until = requested.delay_until;
    let mut next = Execution { last_mutation_at: context.now, ..holder.clone() };
    next.take_deadlines(requested)?;
    next.count_start_from(delay_until, context.now)?;
    groups::rejoin(view, &mut next, requested)?;
    let vector = holder.vector();
    // A held execution cannot be rescheduled, so set the date that applies after its release.
    if vector.eligibility_state() == EligibilityState::BlockedByOperator {
        next.delay_until = delay_until;
    }

    // Write the record even if it is unchanged: the record cache only keeps a staged payload with its execution.
    view.put_execution(Arc::new(next));
    // A holder has a waiter while it is queued for a budget or a quota.
    if vector.is_eligible() || vector.public_state() == PublicState::Delayed || holder.waiter().is_some() {
        RescheduleExecution { execution_id: holder.id, delay_until }.decide(view, context)?;
    }
    Ok(())
}

/// Moves an operator's hold from a holder to the execution with which a debounce has replaced it.
pub(super) fn keep_hold(
    view: &mut View<'_>,
    context: &Context,
    replaced: &Execution,
    execution_id: ExecutionId,
) -> Result<(), Rejection> {
    if replaced.vector().eligibility_state() == EligibilityState::BlockedByOperator {
        HoldExecution { execution_id, reason: replaced.blocking_detail.clone() }.decide(view, context)?;
    }
    Ok(())
}

/// Returns the execution that owns an idempotency key.
///
/// The key record may outlive that execution, whose id another namespace may then reuse, so namespaces are compared.
pub(crate) fn holder_of(view: &mut View<'_>, record: &Idempotency) -> Option<Arc<Execution>> {
    view.find_execution(record.execution_id).filter(|found| found.spec.namespace == record.key.namespace)
}

/// Stores which execution a submit token resulted in, and a cleanup marker that lets retention delete the token.
pub(crate) fn store_submit_token(
    view: &mut View<'_>,
    key: IdempotencyKey,
    execution_id: ExecutionId,
    now: TimestampMs,
) {
    let expires_at = now.plus(TOKEN_MS);
    view.put_new(Arc::new(CleanupMarker { due_at: expires_at, of: Reminded::Key(key.clone()) }).into_record());
    view.put(Record::Idempotency(Arc::new(Idempotency { key, execution_id, expires_at })));
}

/// Makes a singleton the holder of its key again before a replay. Fails if another holder has not settled yet.
pub(crate) fn take_key_back(
    view: &mut View<'_>,
    execution: &Execution,
    selection: Selection,
) -> Result<(), EngineError> {
    // A singleton is expressed as a window of 1 ms: its key is free as soon as the execution finishes.
    let is_singleton = execution.spec.policy.as_ref().is_some_and(|policy| policy.dedup_window_ms == Some(1));
    let Some(key) = execution.held_key().filter(|_| is_singleton) else { return Ok(()) };

    let holder = view.idempotency(&key).and_then(|record| holder_of(view, &record));
    match holder {
        Some(holder) if holder.id == execution.id => return Ok(()),
        // A flow's replay continues over several commits, so its member waits for the holder instead of failing.
        Some(holder) if selection == Selection::Included && execution.flow_id.is_some() => {
            succession::start_after(view, holder.id, execution.id)?;
        }
        Some(holder) if !holder.is_settled()? => {
            let detail = format!(
                "{} now holds the idempotency key {:?}; wait for that execution to finish or cancel it, then replay",
                holder.id, key.key
            );
            return Err(EngineError::invalid_input(detail));
        }
        _ => {}
    }

    let expires_at = execution.spec.created_at.plus(1);
    view.put(Record::Idempotency(Arc::new(Idempotency { key, execution_id: execution.id, expires_at })));
    Ok(())
}

/// Refuses a create whose key or id belongs to another kind of task, which would otherwise run in its place.
///
/// The payload, lane and policy may differ, because a retry can contain a timestamp or come after a deploy.
pub(super) fn check_kind(existing: &Execution, kind: &str) -> Result<(), EngineError> {
    if &*existing.spec.kind == kind {
        return Ok(());
    }
    Err(EngineError::idempotency_conflict(existing.id, vec!["kind".to_owned()]))
}

/// Refuses to change a holder that belongs to a flow.
fn refuse_flow_member(holder: &Execution) -> Result<(), EngineError> {
    let Some(flow_id) = holder.flow_id else { return Ok(()) };
    Err(EngineError::invalid_input(format!(
        "idempotency_key: this key belongs to the execution {}, which is a member of flow {flow_id}; use another key",
        holder.id
    )))
}

/// Checks that a caller with a namespace-scoped API key may use the holder's lane.
///
/// `confined` lists the shared lanes that the caller may use, and is `None` for an unrestricted caller. The access
/// guard passes it in the policy, because only the partition knows the holder.
fn check_caller_scope(holder: &Execution, confined: Option<&[LaneId]>) -> Result<(), EngineError> {
    let lane = &holder.lane_id;
    if confined.is_none_or(|shared| lane_owner(lane) == Some(holder.spec.namespace.as_str()) || shared.contains(lane)) {
        return Ok(());
    }
    let detail = format!(
        "idempotency_key: this key belongs to the execution {} in the lane {lane}, which you cannot use; \
         use another key",
        holder.id
    );
    Err(denial("lane_refused", detail))
}
