//! Serves the *derived* operations, whose routes are generated from the table of operations.
//!
//! Their argument and outcome types are also their JSON. So every route does the same: [`given`] collects the arguments
//! from the path, query and body, [`Given::read`] converts them to the operation's type, and the outcome is returned as
//! JSON. Only `send_to_actor` and the feeds have their own handlers.

use crate::api::Api;
use crate::body::{Body, IGNORED, NoBody, Requested};
use crate::error::Refusal;
use crate::path::Segments;
use crate::query;
use crate::routes::Routes;
use crate::serve::feed::Seat;
use crate::serve::{Closing, blocks};
use crate::trace::Traced;
use crate::verbatim::{self, NewWork, RawFields};
use axum::extract::{FromRequest, FromRequestParts, Request, State};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use futures::TryStream;
use futures::future::{BoxFuture, Either, select};
use leasehold_contract as contract;
use leasehold_core::error::RefusedField;
use leasehold_operations::{Operation, named};
use leasehold_wire::openapi::{Endpoint, NamespaceQuery};
use leasehold_wire::{AddressQuery, SendToActorAnswer};
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};
use std::any::Any;
use std::collections::BTreeMap;
use std::pin::pin;

/// Mounts the route of one row.
macro_rules! route {
    (call send_to_actor($args:ident) -> $outcome:ident, $row:ident, $routes:ident) => {
        let handler = move |State(api): State<Api>, trace: Traced, request: Request| async move {
            let args = given($row, request, &api).await?.read()?;
            crate::actors::send(&api, &trace, args).await.map(Json)
        };
        $routes.mount($row, Endpoint::of($row).typed::<contract::$args, SendToActorAnswer>(), handler);
    };
    (feed $name:ident($args:ident) -> $outcome:ident, $row:ident, $routes:ident) => {
        let handler = move |State(api): State<Api>, request: Request| async move {
            let seat = Seat::take(&request)?;
            let mut args = given($row, request, &api).await?.read()?;
            seat.resume::<contract::$args, <contract::$outcome as TryStream>::Ok>(&mut args)?;
            seat.serve::<contract::$args, _>(api.engine.$name(args).await)
        };
        let endpoint = Endpoint::of($row).typed::<contract::$args, <contract::$outcome as TryStream>::Ok>();
        $routes.mount($row, endpoint.streamed(), handler);
    };
    ($kind:ident $name:ident($args:ident) -> $outcome:ident, $row:ident, $routes:ident) => {
        let endpoint = Endpoint::of($row).typed::<contract::$args, contract::$outcome>();
        mount_call($routes, $row, endpoint, |api, given| {
            Box::pin(async move {
                let mut args: contract::$args = given.read()?;
                prepare_policies(&mut args)?;
                Ok(Json(api.engine.$name(args).await?).into_response())
            })
        });
    };
}

macro_rules! routes {
    ($($(#[$about:meta])* $concern:ident: $trait:ident {
        $($(#[doc = $doc:literal])* $kind:ident $name:ident($args:ident) -> $outcome:ident:
            $method:ident $path:literal $attributes:tt;)*
    })*) => {
        /// Adds the route of each row.
        pub(crate) fn mount(routes: &mut Routes) {$($(
            let row = const { named(stringify!($name)) };
            route!($kind $name($args) -> $outcome, row, routes);
        )*)*}
    };
}

leasehold_operations::derived_operations!(routes);

impl Requested for Map<String, Value> {
    fn when_empty() -> Option<Self> {
        Some(Self::new())
    }
}

/// Reads the arguments of one operation, and calls the engine.
type Call = fn(&Api, Given) -> BoxFuture<'_, Result<Response, Refusal>>;

/// Adds a route with one response. All such routes share this handler, so it is compiled once.
fn mount_call(routes: &mut Routes, row: &'static Operation, endpoint: Endpoint, call: Call) {
    routes.mount(row, endpoint, move |State(api): State<Api>, request: Request| async move {
        let closing = request.extensions().get::<Closing>().filter(|_| blocks(request.uri())).cloned();
        let given = given(row, request, &api).await?;
        match select(call(&api, given), pin!(stopped(closing))).await {
            Either::Left((response, _)) => response,
            Either::Right((refusal, _)) => Err(refusal),
        }
    });
}

/// Checks and expands the policies among the arguments.
fn prepare_policies(args: &mut dyn Any) -> Result<(), Refusal> {
    crate::schedules::check_policies(args)?;
    verbatim::check_policies(args)?;
    verbatim::expand_policies(args);
    Ok(())
}

/// Waits until the server stops, and returns the error that ends a waiting read.
async fn stopped(closing: Option<Closing>) -> Refusal {
    Closing::closed(closing.map(Extension)).await;
    contract::EngineError::ResourceExhausted { pool: "draining", max: 0, retry_after_ms: Some(1000) }.into()
}

/// The arguments of a request, before they have a type.
enum Given {
    /// The parameters of a `GET` or `DELETE`.
    Query(axum::http::Uri),
    /// A parsed body.
    Fields(Value),
    /// A body that contains users' JSON, whose [exact text must be kept](crate::verbatim).
    Text(Vec<u8>),
}

impl Given {
    fn read<A: DeserializeOwned>(self) -> Result<A, Refusal> {
        let fields = match self {
            Self::Query(uri) => return query::read(&uri).map(|read| read.0),
            Self::Text(json) => return verbatim::read(&json),
            Self::Fields(fields) => fields,
        };
        let mut track = serde_path_to_error::Track::new();
        let fields = serde_path_to_error::Deserializer::new(fields, &mut track);
        match leasehold_input::known_fields(fields, "field", IGNORED) {
            Ok(Ok(args)) => Ok(args),
            Ok(Err(error)) => Err(invalid_field(&track.path(), &error)),
            Err(unknown) => Err(Refusal::invalid_input(unknown.message).refusing(unknown.refused.as_ref())),
        }
    }
}

fn invalid_field(path: &serde_path_to_error::Path, error: &serde_json::Error) -> Refusal {
    let detail = match path.to_string().as_str() {
        "." => error.to_string(),
        path => format!("{path}: {error}"),
    };
    Refusal::invalid_input(detail).refusing(RefusedField::unknown_to_serde(error).as_ref())
}

/// Returns the query of a `GET` or `DELETE`, or else the body, joined with the parameters of the path.
async fn given(row: &Operation, request: Request, api: &Api) -> Result<Given, Refusal> {
    let (mut parts, body) = request.into_parts();
    let Segments::<BTreeMap<String, String>>(mut path) = Segments::from_request_parts(&mut parts, api).await?;
    // An application may nest the router under a prefix with parameters of its own.
    path.retain(|name, _| row.path_parameters().any(|own| own == name));

    // Some routes with a body also take these parameters in the query. They are treated like those of the path.
    if row.in_namespace {
        path.extend(query::read::<NamespaceQuery>(&parts.uri)?.0.namespace.map(|name| ("namespace".to_owned(), name)));
    }
    if row.at_address {
        let AddressQuery { key, namespace, .. } = query::read::<AddressQuery>(&parts.uri)?.0;
        path.extend(
            [("key", key), ("namespace", namespace)]
                .into_iter()
                .filter_map(|(name, text)| Some((name.to_owned(), text?))),
        );
    }

    if row.has_no_body() {
        let query = form_urlencoded::Serializer::new(parts.uri.query().unwrap_or_default().to_owned())
            .extend_pairs(path)
            .finish();
        let uri = format!("/?{query}").parse().map_err(|error| Refusal::invalid_input(format!("query: {error}")))?;
        if row.method == "DELETE" {
            // Reject a body instead of ignoring it. If it named a namespace, the wrong thing would be deleted.
            NoBody::from_request(Request::from_parts(parts, body), api).await?;
        }
        return Ok(Given::Query(uri));
    }

    let request = Request::from_parts(parts, body);
    let limit = api.limits.of_row(row.body_bytes);
    if row.is_verbatim {
        // A route that adds to a mailbox submits work, which lowers its body's rank.
        let fields = if row.at_address && row.grows {
            Body::<NewWork>::within(limit, request, api).await?.0.0
        } else {
            Body::<RawFields>::within(limit, request, api).await?.0
        };
        return verbatim::joined(row, path, fields, api).map(Given::Text);
    }
    let Body(mut fields) = Body::<Map<String, Value>>::within(limit, request, api).await?;
    api.complete_fields(row, path, &mut fields)?;
    Ok(Given::Fields(fields.into()))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, json};
    use axum::http::{Method, StatusCode};

    #[tokio::test]
    async fn a_whole_number_may_have_a_fraction_of_zero() {
        let api = Harness::new().await;
        let set = |ms| api.send(Method::PUT, "/v1/retention", Some(json!({"max_age_ms": ms})));
        assert_eq!(set(60_000.0).await.body["executions"]["max_age_ms"], 60_000);
        assert_eq!(set(60_000.5).await.status, StatusCode::BAD_REQUEST);
    }

    #[tokio::test]
    async fn a_row_may_raise_the_limit_of_its_body() {
        let api = Harness::new().await;
        for (action, limit) in [("hold", 64 << 10), ("frames", 1 << 20)] {
            let answer = api.post(Harness::UNKNOWN, action, json!({"reason": "x".repeat(1 << 20)})).await;
            assert_eq!(answer.body["limit_bytes"], limit);
        }
    }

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
        let respelled = json!({"execution_id": crate::testing::plain(&id)});
        assert_eq!(api.post(&id, "hold", respelled).await.body["outcome"], "held");
    }
}
