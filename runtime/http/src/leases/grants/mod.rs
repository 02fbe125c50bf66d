//! The routes for claiming in two steps.
//!
//! A worker first gets a *grant*, which permits it to claim one execution for a limited time. It then claims that
//! execution with a second request.

mod claim_from_resume_grant;

pub(crate) use claim_from_resume_grant::handle as claim_from_resume_grant;

use crate::answer::Maybe;
use crate::api::Api;
use crate::body::{Body, Requested};
use crate::error::Refusal;
use crate::path::Segments;
use crate::query::Query;
use axum::Json;
use axum::extract::State;
use leasehold_contract::{ClaimForWorker, ClaimGrant};
use leasehold_core::ids::{ExecutionId, LaneId};
use leasehold_core::partition::Partition;
use leasehold_wire::{
    ClaimForWorkerRequest, ScanEligibleExecutionsAnswer, ScanEligibleExecutionsQuery, fields, grant_ttl,
};

impl Requested for ClaimForWorkerRequest {}

/// Finds a ready execution and issues a grant for it. Despite the name, it does not claim the execution.
pub(crate) async fn claim_for_worker(
    State(api): State<Api>,
    Segments(worker_id): Segments<String>,
    Body(body): Body<ClaimForWorkerRequest>,
) -> Result<Maybe<ClaimGrant>, Refusal> {
    let claim = ClaimForWorker {
        lane_id: fields::parse("lane_id", &body.lane_id)?,
        worker_id: fields::worker("worker_id", &worker_id)?,
        worker_instance_id: fields::worker("worker_instance_id", &body.worker_instance_id)?,
        worker_capabilities: fields::offered(&body.capabilities)?,
        grant_ttl_ms: grant_ttl(body.grant_ttl_ms)?,
    };
    Ok(Maybe(api.engine.claim_for_worker(claim).await?))
}

pub(crate) async fn scan_eligible_executions(
    State(api): State<Api>,
    Segments((partition, lane)): Segments<(u16, String)>,
    Query(query): Query<ScanEligibleExecutionsQuery>,
) -> Result<Json<ScanEligibleExecutionsAnswer>, Refusal> {
    let lane_id: LaneId = fields::parse("lane_id", &lane)?;
    let limit = query.limit.unwrap_or(fields::PAGE_DEFAULT);
    let executions = api.engine.scan_eligible_executions(&lane_id, Partition::flow(partition), limit).await?;
    Ok(Json(ScanEligibleExecutionsAnswer { ids: executions.iter().map(ExecutionId::plain).collect(), executions }))
}

#[cfg(test)]
mod tests;
