//! `POST /v1/test/advance`: moves the clock of a test server forward. Other servers do not have this route.

use crate::body::{Body, Requested};
use crate::error::Refusal;
use crate::options::{AdvanceRequest, TestClock};
use crate::routes::Routes;
use axum::Json;
use leasehold_operations::{Operation, row};
use leasehold_wire::fields;
use leasehold_wire::openapi::Endpoint;
use serde_json::Value;

static ROW: Operation = row!(maintenance advance: POST "/v1/test/advance" [needs(Admin, Server)]);

/// The largest `wait_ms`. It is shorter than the time after which clients give up on a call.
const WAIT_MAX_MS: u64 = 25_000;

impl Requested for AdvanceRequest {
    const MAY_BE_EMPTY: bool = true;
}

pub(crate) fn mount(routes: &mut Routes, clock: TestClock) {
    routes.mount(&ROW, Endpoint::of(&ROW), move |Body(request): Body<AdvanceRequest>| advance(clock, request));
}

async fn advance(clock: TestClock, request: AdvanceRequest) -> Result<Json<Value>, Refusal> {
    fields::within("wait_ms", request.wait_ms, 0, WAIT_MAX_MS)?;
    if request.by_ms.is_some() && request.to_ms.is_some() {
        return Err(Refusal::invalid_input("by_ms and to_ms: give only one of them"));
    }
    Ok(Json(clock(request).await?))
}
