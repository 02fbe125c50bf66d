//! Extracts parameters from the path of a request.

use crate::error::Refusal;
use axum::extract::{FromRequestParts, Path, RawPathParams};
use axum::http::request::Parts;
use leasehold_core::ids::{ExecutionId, FlowId};
use leasehold_wire::{agreeing, fields};
use serde::de::DeserializeOwned;

/// The execution id in the path segment `{execution_id}`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Target(pub ExecutionId);

impl<S: Send + Sync> FromRequestParts<S> for Target {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Refusal> {
        Ok(Self(fields::parse("execution_id", &segment(parts, state, "execution_id").await?)?))
    }
}

impl Target {
    /// Returns the id from the path. The body may repeat it as `in_body`, but a different id is an error.
    pub fn agreeing(self, in_body: Option<&str>) -> Result<ExecutionId, Refusal> {
        Ok(agreeing("execution_id", self.0, in_body)?)
    }
}

/// The flow id in the path segment `{flow_id}`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FlowTarget(pub FlowId);

impl<S: Send + Sync> FromRequestParts<S> for FlowTarget {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Refusal> {
        Ok(Self(fields::parse("flow_id", &segment(parts, state, "flow_id").await?)?))
    }
}

impl FlowTarget {
    /// Returns the id from the path. The body may repeat it as `in_body`, but a different id is an error.
    pub fn agreeing(self, in_body: Option<&str>) -> Result<FlowId, Refusal> {
        Ok(agreeing("flow_id", self.0, in_body)?)
    }
}

/// Returns the path parameter with this name, or an empty string if the route has none.
pub(crate) async fn segment<S: Send + Sync>(parts: &mut Parts, state: &S, wanted: &str) -> Result<String, Refusal> {
    let params = RawPathParams::from_request_parts(parts, state)
        .await
        .map_err(|rejection| Refusal::invalid_input(format!("path: {}", rejection.body_text())))?;
    Ok(params.iter().find(|(name, _)| *name == wanted).map_or_else(String::new, |(_, text)| text.to_owned()))
}

/// Extracts the path parameters as axum's `Path` does, but fails with a [`Refusal`].
#[derive(Clone, Debug)]
pub(crate) struct Segments<T>(pub T);

impl<S: Send + Sync, T: DeserializeOwned + Send> FromRequestParts<S> for Segments<T> {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Refusal> {
        match Path::<T>::from_request_parts(parts, state).await {
            Ok(Path(segments)) => Ok(Self(segments)),
            Err(rejection) => Err(Refusal::invalid_input(format!("path: {}", rejection.body_text()))),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, plain};
    use axum::http::{Method, StatusCode};

    #[tokio::test]
    async fn an_execution_id_may_stand_as_it_is_percent_encoded_or_without_braces() {
        let api = Harness::new().await;
        let id = api.create("mail").await;
        let encoded = id.replace('{', "%7B").replace('}', "%7D").replace(':', "%3A");
        for spelling in [id.as_str(), &encoded, &plain(&id)] {
            let answer = api.send(Method::GET, &format!("/v1/executions/{spelling}/state"), None).await;
            assert_eq!(answer.status, StatusCode::OK, "{spelling}");
        }
    }

    #[tokio::test]
    async fn a_malformed_execution_id_is_invalid_input_on_every_route() {
        let api = Harness::new().await;
        for id in ["x", "%7Bfp:0%7D:xyz", "%7Bfp:00%7D:00000000-0000-0000-0000-000000000001", "%FF"] {
            for (method, rest) in [(Method::GET, ""), (Method::GET, "/state"), (Method::POST, "/replay")] {
                let answer = api.send(method, &format!("/v1/executions/{id}{rest}"), None).await;
                assert_eq!(answer.status, StatusCode::BAD_REQUEST, "{id}");
                assert!(answer.error().starts_with("invalid_input: "), "{}", answer.body);
            }
        }
    }
}
