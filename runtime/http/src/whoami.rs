//! `GET /v1/whoami`: the caller, as the server sees it.

use crate::api::Api;
use crate::error::Refusal;
use axum::Json;
use axum::extract::State;
use leasehold_access::CallerKind;
use leasehold_core::time::Rfc3339;
use leasehold_operations::{Operation, row};
use leasehold_wire::WhoamiAnswer;

pub(crate) static ROW: Operation = row!(maintenance whoami: GET "/v1/whoami" [needs(Any, Nothing)]);

pub(crate) async fn handle(State(Api { caller, engine, .. }): State<Api>) -> Result<Json<WhoamiAnswer>, Refusal> {
    let store_id = engine.store_id().await?;
    let kind = match caller.kind() {
        CallerKind::Root => "root",
        CallerKind::Key => "key",
        _ => "anonymous",
    };
    Ok(Json(WhoamiAnswer {
        kind: kind.to_owned(),
        name: caller.name().to_owned(),
        key_id: caller.key_id().map(ToString::to_string),
        scopes: caller.scopes().iter().map(ToString::to_string).collect(),
        namespace: caller.namespace().map(ToString::to_string),
        lanes: caller.lanes().iter().map(ToString::to_string).collect(),
        limits: caller.limits(),
        expires_at: caller.expires_at().map(Rfc3339),
        read_only: caller.is_read_only(),
        groups: caller.is_personal().then(|| caller.groups().to_vec()),
        max_priority: caller.max_priority(),
        max_retention_ms: caller.max_retention_ms(),
        store_id,
    }))
}
