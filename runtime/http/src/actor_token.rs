//! `POST /v1/actors/{name}/read-token`: issues a token with which a browser can watch the state of one durable actor.
//!
//! The response also has the `path` of the actor's `watch` route, which the browser calls with that token.

use crate::answer::Unstored;
use crate::api::Api;
use crate::body::{Body, Requested};
use crate::error::Refusal;
use crate::path::Segments;
use crate::query::Query;
use axum::Json;
use axum::extract::State;
use leasehold_contract::ReadActor;
use leasehold_core::time::Rfc3339;
use leasehold_operations::{Operation, row};
use leasehold_wire::{ActorTokenAnswer, ActorTokenRequest, AddressQuery};
use std::time::Duration;

pub(crate) static ROW: Operation = row!(streams issue_actor_token:
    POST "/v1/actors/{name}/read-token" [needs(Payloads, Filter), reads]);

impl Requested for ActorTokenRequest {}

pub(crate) async fn issue(
    State(api): State<Api>,
    Segments(name): Segments<String>,
    Query(query): Query<AddressQuery>,
    Body(request): Body<ActorTokenRequest>,
) -> Result<Unstored<Json<ActorTokenAnswer>>, Refusal> {
    let key = agreed("key", query.key, request.key)?.ok_or_else(|| Refusal::missing("key"))?;
    let namespace = api.namespace(agreed("namespace", query.namespace, request.namespace)?.as_deref())?;
    // Query encoding writes a space as `+`, which is wrong in a path. That is safe here: an actor's name has no spaces.
    let encoded = |text: &str| form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>();
    let path =
        format!("/v1/actors/{}/watch?key={}&namespace={}", encoded(&name), encoded(&key), encoded(namespace.as_str()));
    let actor = ReadActor::new(name, key).in_namespace(namespace);
    let ttl = request.ttl_ms.map(Duration::from_millis);
    let signed = api.access.actor_token(&api.caller, &actor, request.fields, ttl).await?;
    Ok(Unstored(Json(ActorTokenAnswer { token: signed.text, expires_at: Rfc3339(signed.expires_at), path })))
}

/// Returns a value that may be given in the query or in the body. Fails if both give it and the two differ.
fn agreed(name: &str, query: Option<String>, body: Option<String>) -> Result<Option<String>, Refusal> {
    if query.is_some() && body.is_some() && query != body {
        return Err(Refusal::invalid_input(format!(
            "{name}: the body and the query string have different values; give it in only one of them"
        )));
    }
    Ok(query.or(body))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, json};
    use axum::http::{Method, StatusCode};

    #[tokio::test]
    async fn a_token_opens_its_fields_at_its_path_to_every_origin() {
        let api = Harness::keyed(|_| {}).await;
        let route = |end| format!("/v1/actors/a%3Fb/{end}?key=c%20%26d&namespace=shop");
        api.send(Method::PUT, &route("state"), Some(json!({"state": {"board": 1, "cards": 2}}))).await;
        let issued = api.send(Method::POST, &route("read-token"), Some(json!({"fields": ["board"]}))).await.body;
        let url = format!("{}&token={}", issued["path"].as_str().unwrap(), issued["token"].as_str().unwrap());
        let get = async |url: &str| {
            api.bearing(None).send_with(Method::GET, url, &[("origin", "https://shop.example")], None).await
        };
        let watch = get(&url).await;
        assert_eq!((watch.status, watch.header("access-control-allow-origin")), (StatusCode::OK, Some("*")));
        assert_eq!(get(&url.replace("/watch?", "/state?")).await.body["state"], json!({"board": 1}));
        assert!(get(&url.replace("?key=c", "?key=x")).await.status.is_client_error());
    }
}
