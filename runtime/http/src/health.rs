//! `GET /healthz`: whether the node can do its work. It does not require a token.
//!
//! A successful response includes the field `loading_partitions` while partitions are loading.

use crate::api::Server;
use crate::error::Refusal;
use axum::Json;
use axum::extract::State;
use leasehold_wire::HealthAnswer;
use serde_json::Map;
use std::time::Duration;

/// Time that the store and the node have to answer.
const PING_MAX: Duration = Duration::from_secs(5);

pub(crate) async fn handle(State(server): State<Server>) -> Result<Json<HealthAnswer>, Refusal> {
    // Check the node first, because its error names the cause, while a failed ping of the store is only a symptom.
    let node = tokio::time::timeout(PING_MAX, (server.options.health)()).await;
    node.unwrap_or_else(|_| Err("the node does not answer".to_owned()))
        .map_err(|reason| Refusal::unhealthy(&reason))?;
    ping(&server).await?;
    let details = match &server.options.health_details {
        Some(details) => details().await,
        None => Map::new(),
    };
    Ok(Json(HealthAnswer { status: "ok".to_owned(), details: details.into_iter().collect() }))
}

async fn ping(server: &Server) -> Result<(), Refusal> {
    let answered = tokio::time::timeout(PING_MAX, server.unguarded().ping()).await;
    let Err(error) = answered.map_err(|_| Refusal::unhealthy("the store does not answer"))? else { return Ok(()) };
    if let Some(repeats) = server.failures.admit("unhealthy") {
        tracing::warn!(%error, repeats, "health check failed: the store is not responding");
    }
    let cause = server.options.store_trouble.as_ref().and_then(|trouble| trouble());
    Err(Refusal::unhealthy(cause.as_deref().unwrap_or("the store")))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, json};
    use axum::http::{Method, StatusCode};
    use std::sync::Arc;

    #[tokio::test]
    async fn a_node_that_is_well_says_so() {
        let api = Harness::new().await;
        let answer = api.send(Method::GET, "/healthz", None).await;
        assert_eq!((answer.status, answer.body), (StatusCode::OK, json!({"status": "ok"})));
    }

    #[tokio::test]
    async fn a_node_that_is_not_well_says_why() {
        let api = Harness::with(|options| {
            options.health = Arc::new(|| Box::pin(async { Err("fleet mail has stopped".to_owned()) }));
        })
        .await;
        api.break_store();
        let answer = api.send(Method::GET, "/healthz", None).await;
        assert_eq!(answer.status, StatusCode::SERVICE_UNAVAILABLE);
        assert_eq!(
            answer.body,
            json!({
                "error": "unhealthy: fleet mail has stopped", "code": "unhealthy", "message": "fleet mail has stopped",
                "kind": "unhealthy", "retryable": true,
            })
        );
    }

    #[tokio::test]
    async fn a_store_that_is_gone_is_unhealthy() {
        let api = Harness::new().await;
        api.break_store();
        let answer = api.send(Method::GET, "/healthz", None).await;
        assert_eq!(answer.status, StatusCode::SERVICE_UNAVAILABLE);
        assert_eq!(answer.error(), "unhealthy: the store");
    }

    #[tokio::test]
    async fn a_node_that_is_still_reading_is_healthy_and_shows_it() {
        let api = Harness::with(|options| {
            options.health_details =
                Some(Arc::new(|| Box::pin(async { [("loading".into(), 3.into())].into_iter().collect() })));
        })
        .await;
        assert_eq!(api.send(Method::GET, "/healthz", None).await.body, json!({"status": "ok", "loading": 3}));
    }
}
