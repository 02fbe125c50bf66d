//! Issues and consumes grants, and records capability mismatches.
//!
//! Claiming with a [grant](crate::record::Grant) takes two calls. Fleets use `claim` instead, which needs only one
//! call.
//!
//! A mismatch is recorded when a worker lacks a [capability](crate::capability) that the execution requires.

pub(super) mod claim_execution;
pub(super) mod claim_resumed_execution;
pub(super) mod issue_claim_grant;
pub(super) mod issue_grant_and_claim;
pub(super) mod issue_reclaim_grant;
pub(super) mod reclaim_execution;

use super::text;
use crate::capability::CapabilitySet;
use crate::decision::Rejection;
use crate::error::{ContentionKind, EngineError, ValidationKind};
use crate::ids::{WorkerId, WorkerInstanceId};
use crate::record::{Execution, Grant, GrantPurpose};
use crate::time::TimestampMs;
use crate::view::View;
use std::sync::Arc;

/// The minimum interval between recording two capability mismatches on an execution, so that many mismatches do not
/// cause as many commits.
pub const MISMATCH_STAMP_INTERVAL_MS: u64 = 1000;

/// The terms of a new grant.
pub(super) struct Terms<'a> {
    pub purpose: GrantPurpose,
    pub worker_id: &'a WorkerId,
    pub worker_instance_id: &'a WorkerInstanceId,
    /// A digest of the worker's capabilities, for logs.
    pub capability_hash: Option<&'a str>,
    /// The caller's record of its routing decision, stored but not interpreted.
    pub route_snapshot_json: Option<&'a str>,
    /// The caller's summary of its admission decision, stored but not interpreted.
    pub admission_summary: Option<&'a str>,
    pub grant_ttl_ms: u64,
}

impl Terms<'_> {
    /// Validates the text fields before they are stored.
    pub fn validate(&self) -> Result<(), EngineError> {
        text::optional(text::label, "capability_hash", self.capability_hash)?;
        text::optional(text::document, "route_snapshot_json", self.route_snapshot_json)?;
        text::optional(text::reason, "admission_summary", self.admission_summary)
    }
}

/// Stages a grant, replacing any expired one. Returns its expiry.
pub(super) fn issue(view: &mut View<'_>, execution: &Execution, terms: &Terms<'_>, now: TimestampMs) -> TimestampMs {
    let expires_at = now.plus(terms.grant_ttl_ms);
    let mut next = execution.clone();
    next.grant = Some(Box::new(Grant {
        purpose: terms.purpose,
        worker_id: terms.worker_id.clone(),
        worker_instance_id: terms.worker_instance_id.clone(),
        capability_hash: terms.capability_hash.map(str::to_owned),
        route_snapshot_json: terms.route_snapshot_json.map(str::to_owned),
        admission_summary: terms.admission_summary.map(str::to_owned),
        created_at: now,
        expires_at,
    }));
    next.last_mutation_at = now;
    view.put_execution(Arc::new(next));
    expires_at
}

/// The state of a worker's grant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum GrantStatus {
    /// A grant it may use.
    Live,
    /// An expired grant.
    Expired,
    /// None, or one for another worker or purpose.
    Absent,
}

/// Returns the state of the named worker's grant for this purpose.
pub(super) fn status(
    execution: &Execution,
    purpose: GrantPurpose,
    worker_id: &WorkerId,
    worker_instance_id: &WorkerInstanceId,
    now: TimestampMs,
) -> GrantStatus {
    match &execution.grant {
        Some(grant) if grant.purpose == purpose && grant.names(worker_id, worker_instance_id) => {
            if grant.is_live(now) {
                GrantStatus::Live
            } else {
                GrantStatus::Expired
            }
        }
        _ => GrantStatus::Absent,
    }
}

/// Stages the deletion of the grant.
pub(super) fn withdraw(view: &mut View<'_>, execution: &Execution, now: TimestampMs) {
    let mut next = execution.clone();
    next.grant = None;
    next.last_mutation_at = now;
    view.put_execution(Arc::new(next));
}

/// Checks that the worker holds a live claim grant. An expired one is deleted, although the call fails.
pub(super) fn require(
    view: &mut View<'_>,
    execution: &Execution,
    worker_id: &WorkerId,
    worker_instance_id: &WorkerInstanceId,
    now: TimestampMs,
) -> Result<(), Rejection> {
    match status(execution, GrantPurpose::Claim, worker_id, worker_instance_id, now) {
        GrantStatus::Live => Ok(()),
        GrantStatus::Absent => Err(ContentionKind::InvalidClaimGrant.into()),
        GrantStatus::Expired => {
            withdraw(view, execution, now);
            Err(Rejection::keeping(ContentionKind::ClaimGrantExpired))
        }
    }
}

/// Returns the capabilities that the worker lacks, as sorted text, or `None` if it has all. A mismatch is noted on the
/// execution.
pub(super) fn note_mismatch(
    view: &mut View<'_>,
    execution: &Execution,
    offered: &CapabilitySet,
    now: TimestampMs,
) -> Option<String> {
    if execution.spec.requirements.is_subset_of(offered) {
        return None;
    }

    let recent = execution.last_capability_mismatch_at.is_some_and(|at| now.since(at) < MISMATCH_STAMP_INTERVAL_MS);
    if !recent {
        let mut next = execution.clone();
        next.last_capability_mismatch_at = Some(now);
        next.last_mutation_at = now;
        view.put_execution(Arc::new(next));
    }
    Some(execution.spec.requirements.missing_from(offered))
}

/// Checks that a worker offers what the execution requires. A mismatch is
/// noted on the execution, although the call fails.
pub(super) fn require_capabilities(
    view: &mut View<'_>,
    execution: &Execution,
    offered: &CapabilitySet,
    now: TimestampMs,
) -> Result<(), Rejection> {
    match note_mismatch(view, execution, offered, now) {
        None => Ok(()),
        Some(missing) => Err(Rejection::keeping(EngineError::validation(ValidationKind::CapabilityMismatch, missing))),
    }
}
