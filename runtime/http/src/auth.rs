//! Resolves the caller of a request from its credentials.

use crate::api::Server;
use crate::error::Refusal;
use crate::guard;
use crate::read_token::take_from_query;
use axum::extract::{ConnectInfo, Request};
use axum::http::header::AUTHORIZATION;
use leasehold_access::Caller;
use std::net::SocketAddr;

const SCHEME: &[u8] = b"Bearer ";

/// Returns the caller. A cookie or a proxy's header counts for nothing here, because a browser sends them unasked.
pub(crate) async fn caller(server: &Server, request: &mut Request, takes_query: bool) -> Result<Caller, Refusal> {
    if !server.access.has_token() {
        guard::check(request, &server.extras.hosts, &server.cors)?;
    }
    let peer = request.extensions().get::<ConnectInfo<SocketAddr>>().map(|peer| peer.ip().to_canonical());
    if takes_query && let Some(token) = take_from_query(request)? {
        return Ok(Box::pin(server.access.resolve_read_token(&token, peer)).await?);
    }
    let presented = presented(request);
    Ok(server.access.resolve(presented, peer).await?)
}

/// Returns the bearer token of a request.
pub(crate) fn presented(request: &Request) -> Option<&[u8]> {
    bearer(request.headers().get(AUTHORIZATION)?.as_bytes())
}

/// Returns the token after the scheme, which is matched case-insensitively.
fn bearer(header: &[u8]) -> Option<&[u8]> {
    let (scheme, rest) = header.split_at_checked(SCHEME.len())?;
    scheme.eq_ignore_ascii_case(SCHEME).then_some(rest)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Secret;
    use crate::testing::{Harness, json};
    use axum::http::{Method, StatusCode};

    #[test]
    fn the_scheme_is_read_in_either_case() {
        assert_eq!(bearer(b"Bearer abc"), Some(&b"abc"[..]));
        assert_eq!(bearer(b"bearer abc"), Some(&b"abc"[..]));
        for other in ["Basic abc", "Bearer", "Bear", "", "abc"] {
            assert_eq!(bearer(other.as_bytes()), None, "{other}");
        }
    }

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
            let message = format!("{error}; send `Bearer` and the server's token in it");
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
