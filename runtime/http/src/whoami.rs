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
    let mut answer = WhoamiAnswer::default();
    answer.kind = String::from(match caller.kind() {
        CallerKind::Root => "root",
        CallerKind::Key => "key",
        _ => "anonymous",
    });
    caller.name().clone_into(&mut answer.name);
    answer.key_id = caller.key_id().map(ToString::to_string);
    answer.scopes = caller.scopes().iter().map(ToString::to_string).collect();
    answer.namespace = caller.namespace().map(ToString::to_string);
    answer.lanes = caller.lanes().iter().map(ToString::to_string).collect();
    answer.limits = caller.limits();
    answer.expires_at = caller.expires_at().map(Rfc3339);
    answer.read_only = caller.is_read_only();
    answer.groups = caller.is_personal().then(|| caller.groups().to_vec());
    answer.max_priority = caller.max_priority();
    answer.max_retention_ms = caller.max_retention_ms();
    answer.store_id = engine.store_id().await?;
    Ok(Json(answer))
}
