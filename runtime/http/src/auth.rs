//! Resolves the caller of a request from its credentials.

use crate::api::Server;
use crate::credentials::{presented, take_from_query};
use crate::error::Refusal;
use crate::guard;
use axum::extract::{ConnectInfo, Request};
use leasehold_access::Caller;
use std::net::SocketAddr;

/// Returns the caller. With `accepts_query_token`, a read token may also come from the query string.
///
/// Cookies and a proxy's headers are ignored here, because a browser sends them even for another site's requests.
pub(crate) async fn caller(
    server: &Server,
    request: &mut Request,
    accepts_query_token: bool,
) -> Result<Caller, Refusal> {
    // Without a token anybody may call, so requests from foreign web pages must be rejected.
    if !server.access.has_token() {
        guard::check(request, &server.options.hosts, &server.options.cors)?;
    }
    let peer = request.extensions().get::<ConnectInfo<SocketAddr>>().map(|peer| peer.ip().to_canonical());
    if accepts_query_token && let Some(token) = take_from_query(request)? {
        return Ok(Box::pin(server.access.resolve_read_token(&token, peer)).await?);
    }
    let presented = presented(request);
    // An API key that scrapes `/metrics` regularly keeps working during a store outage. An application's router has
    // already removed its prefix from this path.
    if request.uri().path() == "/metrics" {
        return Ok(Box::pin(server.access.resolve_scraper(presented, peer)).await?);
    }
    Ok(server.access.resolve(presented, peer).await?)
}

#[cfg(test)]
mod tests {
    use crate::Secret;
    use crate::testing::{Harness, json};
    use axum::http::{Method, StatusCode};

    #[tokio::test]
    async fn every_route_but_healthz_asks_for_the_token() {
        let api = Harness::with(|options| options.token = Some(Secret::try_new("hunter2").unwrap())).await;
        for (method, path) in [
            (Method::GET, "/v1/executions?partition=0"),
            (Method::POST, "/v1/executions"),
            (Method::GET, "/v1/capabilities"),
            (Method::GET, "/v1/no-such-route"),
            (Method::DELETE, "/v1/executions"),
        ] {
            let answer = api.send(method.clone(), path, None).await;
            assert_eq!(answer.status, StatusCode::UNAUTHORIZED, "{method} {path}");
            let error = "missing or invalid Authorization header";
            let message = format!(
                "{error}; send `Authorization: Bearer KEY` with an API key that has not expired \
                 and was not revoked or rotated"
            );
            assert_eq!(answer.body, json!({"error": error, "code": "unauthorized", "message": message}));
            assert_eq!(answer.header("www-authenticate"), Some("Bearer"));
        }
        assert_eq!(api.send(Method::GET, "/healthz", None).await.status, StatusCode::OK);
    }

    #[tokio::test]
    async fn the_right_token_opens_and_a_wrong_one_does_not() {
        let api = Harness::with(|options| options.token = Some(Secret::try_new("hunter2").unwrap())).await;
        for (header, status) in [
            ("Bearer hunter2", StatusCode::OK),
            ("bearer hunter2", StatusCode::OK),
            ("Bearer hunter3", StatusCode::UNAUTHORIZED),
            ("Bearer ", StatusCode::UNAUTHORIZED),
            ("Basic hunter2", StatusCode::UNAUTHORIZED),
            ("hunter2", StatusCode::UNAUTHORIZED),
        ] {
            let answer = api.send_with(Method::GET, "/v1/time", &[("authorization", header)], None).await;
            assert_eq!(answer.status, status, "{header}");
        }
    }
}
