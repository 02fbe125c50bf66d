//! Collects the arguments of a generated route from its path, query and body.
//!
//! These routes have no handwritten handler. `table.rs` generates each from its `row`, which is an entry in the table
//! of operations ([`leasehold_operations`]).

use crate::api::Api;
use crate::body::{self, Body, IGNORED, NoBody, Requested};
use crate::error::Refusal;
use crate::path::{Segments, segment};
use crate::query;
use crate::verbatim::{self, NewWork, RawFields};
use axum::extract::{FromRequest, FromRequestParts, Request};
use axum::http::request::Parts;
use leasehold_core::error::RefusedField;
use leasehold_operations::Operation;
use leasehold_wire::openapi::NamespaceQuery;
use leasehold_wire::{self as wire, AddressQuery, Route};
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};
use std::collections::BTreeMap;

impl Requested for Map<String, Value> {
    const MAY_BE_EMPTY: bool = true;
}

/// The arguments of a request, before they have a type.
pub(crate) enum Given {
    /// The parameters of a `GET` or `DELETE`.
    Query(axum::http::Uri),
    /// A parsed body.
    Fields(Value),
    /// A body that contains users' JSON, whose [exact text must be kept](crate::verbatim).
    Text(Vec<u8>),
}

impl Given {
    /// Deserializes the arguments. An unknown field is an error.
    pub fn read<A: DeserializeOwned>(self) -> Result<A, Refusal> {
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
            Err(unknown) => Err(Refusal::invalid_input(unknown.message).refusing(unknown.refused.as_deref())),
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
pub(crate) async fn given(row: &Operation, request: Request, api: &Api) -> Result<Given, Refusal> {
    let (mut parts, body) = request.into_parts();
    let Segments::<BTreeMap<String, String>>(mut path) = Segments::from_request_parts(&mut parts, api).await?;
    // An application may nest the router under a prefix with parameters of its own.
    path.retain(|name, _| row.path_parameters().any(|own| own == name));

    // Some routes with a body also take these parameters in the query. They are treated like those of the path.
    if row.in_namespace {
        path.extend(query::read::<NamespaceQuery>(&parts.uri)?.0.namespace.map(|name| ("namespace".to_owned(), name)));
    }
    if row.at_address {
        let AddressQuery { key, namespace } = query::read::<AddressQuery>(&parts.uri)?.0;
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
    let limit = api.options.limits.of_row(row.body_bytes);
    if row.is_verbatim {
        // A route that adds to a mailbox submits work. `NewWork` marks its body as such, so that it is among the first
        // to be rejected when the memory for bodies runs out (`bound.rs`).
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

/// Reads the query or the body as the wire type `R`, and converts it to the operation's parameters.
pub(crate) async fn converted<R, P>(row: &Operation, request: Request, api: &Api) -> Result<P, Refusal>
where
    R: wire::Request<P> + DeserializeOwned,
{
    let (mut parts, body) = request.into_parts();
    let route = route(row, &mut parts, api).await?;
    let given: R = if row.has_no_body() {
        query::read(&parts.uri)?.0
    } else {
        body::converted(Request::from_parts(parts, body), api).await?
    };
    Ok(given.read(&route)?)
}

/// Reads a request whose parameters are all in its path.
pub(crate) async fn in_path(row: &Operation, request: Request, api: &Api) -> Result<Route, Refusal> {
    let (mut parts, body) = request.into_parts();
    let route = route(row, &mut parts, api).await?;
    if row.method != "GET" {
        NoBody::from_request(Request::from_parts(parts, body), api).await?;
    }
    Ok(route)
}

/// Collects the parameters of the path, together with a generator for the ids that the request leaves out.
async fn route(row: &Operation, parts: &mut Parts, api: &Api) -> Result<Route, Refusal> {
    let mut path = Vec::new();
    for name in row.path_parameters() {
        path.push((name, segment(parts, api, name).await?));
    }

    let entropy = api.options.entropy.clone();
    Ok(Route::new(path, move || entropy.uuid())?)
}
