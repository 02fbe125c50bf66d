//! `POST /v1/test/advance`: skips time on a server for tests. Other servers lack the route.

use crate::api::Api;
use crate::body::{Body, Requested};
use crate::error::Refusal;
use crate::ids;
use axum::Json;
use axum::routing::{MethodRouter, post};
use futures::future::BoxFuture;
use leasehold_core::error::EngineError;
use leasehold_core::ids::{ExecutionId, LaneId, LeaseId};
use serde::Deserialize;
use serde_json::Value;
use std::sync::Arc;

pub(crate) const PATH: &str = "/v1/test/advance";

/// Stays below the time after which clients give a call up.
const WAIT_MAX_MS: u64 = 25_000;

/// The request of the route. `docs/testing.md` describes it.
#[derive(Clone, Debug, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct AdvanceRequest {
    /// Skips so long.
    pub by_ms: Option<u64>,
    /// Skips up to this Unix time.
    pub to_ms: Option<i64>,
    /// Stops once this execution has ended.
    pub until: Option<ExecutionId>,
    /// Stops after so many jumps to a timer.
    pub max_jumps: Option<u32>,
    /// The lanes that have a worker.
    pub lanes: Option<Vec<LaneId>>,
    /// The most real time that the call takes.
    pub wait_ms: u64,
    /// Leases that are renewed as time passes.
    pub keep: Vec<LeaseId>,
    /// Leases that expire as time passes.
    pub lapse: Vec<LeaseId>,
}

impl Default for AdvanceRequest {
    fn default() -> Self {
        let (by_ms, to_ms, until, max_jumps, lanes, keep, lapse) = Default::default();
        Self { by_ms, to_ms, until, max_jumps, lanes, wait_ms: 10_000, keep, lapse }
    }
}

impl Requested for AdvanceRequest {
    fn when_empty() -> Option<Self> {
        Some(Self::default())
    }
}

/// Skips time, and returns the answer of the route.
pub type TestClock = Arc<dyn Fn(AdvanceRequest) -> BoxFuture<'static, Result<Value, EngineError>> + Send + Sync>;

pub(crate) fn route(clock: TestClock) -> MethodRouter<Api> {
    post(move |Body(request): Body<AdvanceRequest>| advance(clock, request))
}

async fn advance(clock: TestClock, request: AdvanceRequest) -> Result<Json<Value>, Refusal> {
    ids::within("wait_ms", request.wait_ms, 0, WAIT_MAX_MS)?;
    if request.by_ms.is_some() && request.to_ms.is_some() {
        return Err(Refusal::invalid_input("by_ms and to_ms: both name the goal; send one of them"));
    }
    Ok(Json(clock(request).await?))
}
