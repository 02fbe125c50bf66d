//! The shop's own HTTP routes. Any copy of the service can serve any request.

use crate::orders::{CHECKOUT, Order};
use crate::views::{ADD, GET, Views};
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use leasehold::ids::ExecutionId;
use leasehold::{Client, EngineError, LiveActor, LiveError, TaskError};
use serde_json::{Value, json};
use std::time::Duration;

const WAIT: Duration = Duration::from_secs(4);

pub fn router(client: Client) -> Router {
    Router::new()
        .route("/orders", post(place_order))
        .route("/orders/{id}", get(order_status))
        .route("/products/{product}/views", post(add_view).get(total_views))
        .with_state(client)
}

/// Responds as soon as the order is stored. Sending the same order again returns the same id.
async fn place_order(State(client): State<Client>, Json(order): Json<Order>) -> Result<Json<ExecutionId>, ApiError> {
    let key = format!("order:{}", order.number);
    let checkout = client.submit_task(CHECKOUT, &order).idempotency_key(key).keep_key().refuse_different().await?;
    Ok(Json(checkout.id()))
}

async fn order_status(State(client): State<Client>, Path(id): Path<ExecutionId>) -> Result<Json<Value>, ApiError> {
    let status = match client.task_handle(CHECKOUT, id).result(WAIT).await {
        Ok(shipment) => json!({"status": "shipped", "tracking_code": shipment.tracking_code}),
        Err(TaskError::Failed { reason, .. }) => json!({"status": "failed", "reason": reason}),
        Err(TaskError::Engine(error)) => return Err(error.into()),
        Err(_) => json!({"status": "pending"}),
    };
    Ok(Json(status))
}

async fn add_view(State(client): State<Client>, Path(product): Path<String>) -> Result<StatusCode, ApiError> {
    client.live(Views::at(product)).tell(ADD, ()).await?;
    Ok(StatusCode::ACCEPTED)
}

async fn total_views(State(client): State<Client>, Path(product): Path<String>) -> Result<Json<i64>, ApiError> {
    Ok(Json(client.live(Views::at(product)).ask(GET, ()).timeout(WAIT).await?))
}

/// The code of an error.
struct ApiError(&'static str);

impl From<EngineError> for ApiError {
    fn from(error: EngineError) -> Self {
        tracing::warn!(%error, "a request failed");
        Self(error.code())
    }
}

impl From<LiveError> for ApiError {
    fn from(error: LiveError) -> Self {
        if let LiveError::NotRun(error) | LiveError::Unknown(error) = error {
            return error.into();
        }
        tracing::warn!(%error, "an actor failed");
        Self("actor_failed")
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let status = match self.0 {
            "invalid_input" => StatusCode::BAD_REQUEST,
            "idempotency_conflict" => StatusCode::CONFLICT,
            "execution_not_found" => StatusCode::NOT_FOUND,
            _ => StatusCode::SERVICE_UNAVAILABLE,
        };
        (status, self.0).into_response()
    }
}
