//! Serves the derived operations, whose arguments and outcomes are their own JSON.

use crate::api::Api;
use crate::body::{Body, IGNORED, Requested};
use crate::error::Refusal;
use crate::path::Segments;
use crate::query;
use crate::routes::Routes;
use axum::Json;
use axum::extract::{FromRequest, FromRequestParts, Request, State};
use leasehold_contract as contract;
use leasehold_operations::{Operation, named};
use leasehold_wire::openapi::Endpoint;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};
use std::collections::BTreeMap;

macro_rules! routes {
    ($($(#[$about:meta])* $concern:ident: $trait:ident {
        $($(#[doc = $doc:literal])* $kind:ident $name:ident($args:ident) -> $outcome:ident:
            $method:ident $path:literal $attributes:tt;)*
    })*) => {
        /// Adds the route of each row.
        pub(crate) fn mount(routes: &mut Routes) {$($(
            let row = const { named(stringify!($name)) };
            let handler = move |State(api): State<Api>, request: Request| async move {
                let args = arguments(row, request, &api).await?;
                Ok::<_, Refusal>(Json(api.engine.$name(args).await?))
            };
            routes.mount(Endpoint::of(row).typed::<contract::$args, contract::$outcome>(), handler);
        )*)*}
    };
}

leasehold_operations::derived_operations!(routes);

impl Requested for Map<String, Value> {
    fn when_empty() -> Option<Self> {
        Some(Self::new())
    }
}

/// Reads the arguments from the path, and from the query of a `GET` or else the body.
async fn arguments<A: DeserializeOwned>(row: &Operation, request: Request, api: &Api) -> Result<A, Refusal> {
    let (mut parts, body) = request.into_parts();
    let Segments::<BTreeMap<String, String>>(mut path) = Segments::from_request_parts(&mut parts, api).await?;
    // An application may nest the router under a prefix with parameters of its own.
    path.retain(|name, _| row.path_parameters().any(|own| own == name));
    if row.method == "GET" {
        let query = form_urlencoded::Serializer::new(parts.uri.query().unwrap_or_default().to_owned())
            .extend_pairs(path)
            .finish();
        let uri = format!("/?{query}").parse().map_err(|error| Refusal::invalid_input(format!("query: {error}")))?;
        return query::read(&uri).map(|read| read.0);
    }
    let Body::<Map<String, Value>>(mut fields) = Body::from_request(Request::from_parts(parts, body), api).await?;
    for (name, text) in path {
        if fields.insert(name.clone(), text.as_str().into()).is_some_and(|given| !given.is_null() && given != text) {
            return Err(Refusal::invalid_input(format!("{name}: the body differs from the path; leave it out")));
        }
    }
    let mut track = serde_path_to_error::Track::new();
    let fields = serde_path_to_error::Deserializer::new(Value::Object(fields), &mut track);
    let read = leasehold_input::known_fields(fields, "field", IGNORED)
        .map_err(|(_, unknown)| Refusal::invalid_input(unknown.to_string()))?;
    read.map_err(|error| Refusal::invalid_input(format!("{}: {error}", track.path())))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, json};
    use axum::http::{Method, StatusCode};

    #[tokio::test]
    async fn arguments_come_from_the_path_and_a_refusal_names_its_field() {
        let api = Harness::new().await;
        let id = api.create("mail").await;
        for (body, field) in
            [(json!({"execution_id": Harness::UNKNOWN}), "execution_id"), (json!({"reason": 1}), "reason")]
        {
            let answer = api.post(&id, "hold", body).await;
            assert_eq!(answer.status, StatusCode::BAD_REQUEST);
            assert!(answer.error().starts_with(&format!("invalid_input: {field}: ")), "{}", answer.body);
        }
        assert_eq!(api.send(Method::GET, "/v1/lanes/mail?limit=5", None).await.body["ready"], 1);
        for (action, outcome) in [("hold", "held"), ("release-hold", "released")] {
            let answer = api.send(Method::POST, &format!("/v1/executions/{id}/{action}"), None).await;
            assert_eq!(answer.body, json!({"outcome": outcome}));
        }
    }
}
