//! Read tokens as a page of another origin uses them.

use crate::router::tests::all_routes;
use crate::testing::{Answer, Harness, json};
use crate::{Cors, Secret};
use axum::body::Body;
use axum::http::{Method, Request, StatusCode};
use futures::StreamExt;

const ORIGIN: (&str, &str) = ("origin", "https://shop.example");

async fn issue(api: &Harness, id: &str) -> String {
    let issued = api.post(id, "read-token", json!({"ttl_ms": 60_000})).await;
    assert_eq!((issued.status, issued.header("cache-control")), (StatusCode::OK, Some("no-store")), "{}", issued.body);
    issued.body["token"].as_str().unwrap().to_owned()
}

/// Sends a token in the query and as a bearer.
async fn both_ways(api: &Harness, path: &str, token: &str) -> [Answer; 2] {
    let in_query = format!("{path}{}token={token}", if path.contains('?') { '&' } else { '?' });
    [
        api.bearing(None).send_with(Method::GET, &in_query, &[ORIGIN], None).await,
        api.bearing(Some(token)).send_with(Method::GET, path, &[ORIGIN], None).await,
    ]
}

fn assert_open_to_all(answer: &Answer, status: u16) {
    let headers = (answer.header("access-control-allow-origin"), answer.header("cache-control"));
    assert_eq!((answer.status.as_u16(), headers), (status, (Some("*"), Some("no-store"))), "{}", answer.body);
}

#[tokio::test]
async fn a_token_opens_its_execution_to_every_origin_whatever_the_server_allows() {
    for (cors, token) in
        [(Cors::Off, true), (Cors::parse(["https://other.example"]).unwrap(), true), (Cors::Off, false)]
    {
        let token = token.then(|| Secret::try_new(Harness::ROOT).unwrap());
        let api =
            Harness::with(|options| (options.cors, options.token) = (cors, token)).await.bearing(Some(Harness::ROOT));
        let (id, other) = (api.create("mail").await, api.create("mail").await);
        api.post(&id, "complete", json!({"handle": api.lease(&id).await["handle"], "result": 42})).await;
        let token = issue(&api, &id).await;
        let streams = ["", "/tail", "/summary"].map(|rest| format!("attempts/0/stream{rest}"));
        for read in ["follow", "state", "result"].into_iter().chain(streams.iter().map(String::as_str)) {
            let path = format!("/v1/executions/{id}/{read}");
            both_ways(&api, &path, &token).await.iter().for_each(|answer| assert_open_to_all(answer, 200));
            let asks =
                [ORIGIN, ("access-control-request-method", "GET"), ("access-control-request-headers", "authorization")];
            let preflight = api.bearing(None).send_with(Method::OPTIONS, &path, &asks, None).await;
            assert_open_to_all(&preflight, 204);
            assert_eq!(preflight.header("access-control-allow-headers"), Some("authorization"));
        }
        for answer in both_ways(&api, &format!("/v1/executions/{other}/state"), &token).await {
            assert!(answer.status.is_client_error() && answer.header("access-control-allow-origin") == Some("*"));
        }
        let by_key = api.send_with(Method::GET, &format!("/v1/executions/{id}/state"), &[ORIGIN], None).await;
        assert_eq!((by_key.status, by_key.header("access-control-allow-origin")), (StatusCode::OK, None));
    }
}

#[tokio::test]
async fn a_token_opens_no_other_route_and_a_key_does_not_pass_in_the_query() {
    let api = Harness::keyed(|_| {}).await.unchecked();
    let id = api.create("mail").await;
    let token = issue(&api, &id).await;
    let mut opened = Vec::new();
    for (method, path) in all_routes() {
        let path = path.replace(Harness::UNKNOWN, &id);
        let as_bearer = api.bearing(Some(&token)).send(method.clone(), &path, None).await.status;
        let in_query = api.bearing(None).send(method, &format!("{path}?token={token}"), None).await.status;
        if (as_bearer, in_query) != (StatusCode::FORBIDDEN, StatusCode::UNAUTHORIZED) {
            opened.push(path.rsplit('/').next().unwrap().to_owned());
        }
    }
    assert_eq!(opened, ["state", "result", "stream", "tail", "summary", "follow", "state", "watch"]);
    // The last two take the token of an actor, and no other.
    for route in ["state", "watch"] {
        for answer in both_ways(&api, &format!("/v1/actors/cart/{route}?key=ann"), &token).await {
            assert!([403, 404].contains(&answer.status.as_u16()), "{route}: {}", answer.body);
        }
    }

    let key = api.key("app", json!({"role": "producer"})).await;
    let (path, forged) = (format!("/v1/executions/{id}/state"), format!("{token}0"));
    for (wrong, status) in [(key.bearer(), 401), (Harness::ROOT, 401), (&forged, 401), ("", 401), ("a&token=b", 400)] {
        let [answer, _] = both_ways(&api, &path, wrong).await;
        assert_open_to_all(&answer, status);
    }
    let [mistyped, _] = both_ways(&api, &format!("{path}?colour=red"), &token).await;
    assert_open_to_all(&mistyped, 400);
    assert!(!mistyped.body.to_string().contains(&token));
    assert_eq!(api.post(&id, "read-token", json!({"ttl_ms": 86_400_001})).await.status, StatusCode::BAD_REQUEST);
    assert_eq!(api.post(Harness::UNKNOWN, "read-token", json!({})).await.status, StatusCode::NOT_FOUND);
}

#[tokio::test]
async fn a_feed_ends_with_a_refusal_when_its_token_expires_or_its_key_is_revoked() {
    for (revokes, wait_ms, code) in [(false, 60_000, "token_expired"), (true, 5000, "unauthorized")] {
        let root = Harness::keyed(|_| {}).await;
        let id = root.create("mail").await;
        let token = issue(&root.key("app", json!({"role": "producer"})).await, &id).await;
        let path = format!("/v1/executions/{id}/follow");
        let request = Request::get(format!("{path}?token={token}")).body(Body::empty()).unwrap();
        let events = root.bearing(None).open(request).await.into_body().into_data_stream();
        if revokes {
            root.send(Method::DELETE, "/v1/api-keys/app", None).await;
        }
        root.advance(wait_ms);
        let events: Vec<_> = events.map(|bytes| String::from_utf8(bytes.unwrap().into()).unwrap()).collect().await;
        let last = events.last().unwrap().strip_prefix("event: refusal\ndata: ").unwrap();
        let last: serde_json::Value = serde_json::from_str(last).unwrap();
        assert_eq!((&last["status"], &last["code"]), (&json!(401), &json!(code)));
        for answer in both_ways(&root, &path, &token).await {
            assert_open_to_all(&answer, 401);
            assert_eq!(answer.body["code"], code);
        }
    }
}
