//! `GET /livez` and `GET /readyz`: the probes of an orchestrator. They need no token.

use crate::api::Server;
use crate::error::Refusal;
use axum::Json;
use axum::extract::State;
use leasehold_wire::HealthAnswer;

fn ok() -> Json<HealthAnswer> {
    Json(HealthAnswer { status: "ok".to_owned(), details: std::iter::empty().collect() })
}

/// Always succeeds. If it checked the store or other nodes, one outage would make the orchestrator restart all nodes.
pub(crate) async fn live(State(_): State<Server>) -> Result<Json<HealthAnswer>, Refusal> {
    Ok(ok())
}

pub(crate) async fn ready(State(server): State<Server>) -> Result<Json<HealthAnswer>, Refusal> {
    if let Some(check) = &server.options.readiness {
        check().await.map_err(|reason| Refusal::unhealthy(&reason))?;
    }
    Ok(ok())
}

#[cfg(test)]
mod tests {
    use crate::Secret;
    use crate::testing::Harness;
    use axum::http::{Method, StatusCode};
    use std::sync::Arc;

    #[tokio::test]
    async fn the_probes_need_neither_token_nor_store() {
        let api = Harness::with(|options| {
            options.token = Some(Secret::try_new("hunter2").unwrap());
            options.readiness = Some(Arc::new(|| Box::pin(async { Err("it is leaving".to_owned()) })));
        })
        .await;
        api.break_store();
        assert_eq!(api.send(Method::GET, "/livez", None).await.status, StatusCode::OK);
        assert_eq!(api.send(Method::GET, "/readyz", None).await.error(), "unhealthy: it is leaving");
    }

    #[tokio::test]
    async fn without_a_check_the_paths_are_left_to_the_application() {
        let api = Harness::new().await;
        for path in ["/livez", "/readyz"] {
            assert_eq!(api.send(Method::GET, path, None).await.status, StatusCode::NOT_FOUND);
        }
    }
}
