//! Reads the query of a request, and refuses parameters that its route does not know.

use crate::body::IGNORED;
use crate::error::Refusal;
use axum::extract::{FromRequestParts, MatchedPath, Request};
use axum::http::Uri;
use axum::http::request::Parts;
use leasehold_wire::openapi::Endpoint;
use serde::de::{DeserializeOwned, Error};
use serde::{Deserialize, Deserializer};

/// The query, read into `T`.
#[derive(Clone, Debug)]
pub(crate) struct Query<T>(pub T);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Query<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let read = leasehold_input::known_fields(deserializer, "parameter", IGNORED);
        read.map_err(|unknown| D::Error::custom(unknown.message))?.map(Self)
    }
}

impl<S: Send + Sync, T: DeserializeOwned> FromRequestParts<S> for Query<T> {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Refusal> {
        read(&parts.uri)
    }
}

pub(crate) fn read<T: DeserializeOwned>(uri: &Uri) -> Result<Query<T>, Refusal> {
    axum::extract::Query::try_from_uri(uri).map(|query| query.0).map_err(|rejection| {
        let text = rejection.body_text();
        Refusal::invalid_input(format!("query: {}", text.trim_start_matches("Failed to deserialize query string: ")))
    })
}

/// Refuses query parameters on a route that takes none. On the other routes, [`Query`] rejects the unknown ones.
pub(crate) fn refuse_unread(request: &Request, endpoints: &[Endpoint]) -> Result<(), Refusal> {
    #[derive(Deserialize)]
    struct NoParameters {}

    let Some(route) = request.uri().query().and_then(|_| request.extensions().get::<MatchedPath>()) else {
        return Ok(());
    };
    let method = if request.method().is_safe() { "GET" } else { request.method().as_str() };
    let mut readers = endpoints.iter().filter(|endpoint| endpoint.query.is_some() && endpoint.method == method);
    // An application may nest the router under a prefix.
    if readers.any(|reader| route.as_str().ends_with(reader.path)) {
        return Ok(());
    }
    read::<NoParameters>(request.uri()).map(drop)
}

#[cfg(test)]
mod tests {
    use crate::testing::Harness;
    use axum::http::{Method, StatusCode};

    #[tokio::test]
    async fn a_query_that_does_not_parse_is_invalid_input() {
        let api = Harness::new().await;
        for query in ["", "?partition=x", "?partition=65536", "?partition=0&limit=-1", "?partition=0&partition=1"] {
            let answer = api.send(Method::GET, &format!("/v1/executions{query}"), None).await;
            assert_eq!(answer.status, StatusCode::BAD_REQUEST, "{query}");
            assert!(answer.error().starts_with("invalid_input: query: "), "{}", answer.body);
        }
    }
}
