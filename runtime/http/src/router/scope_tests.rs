//! Every route under every scope, and on a read-only server.
//!
//! `samples.txt` has a request for each route and each scope that opens it. It names that scope apart from the table.

use crate::HttpOptions;
use crate::testing::{Answer, Harness, json};
use axum::body::Body;
use axum::http::{Request, StatusCode};
use leasehold_operations::Scope;
use leasehold_wire::openapi::Endpoint;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

const UUID: &str = "00000000-0000-4000-8000-000000000001";

struct Sample {
    endpoint: Endpoint,
    /// All of them are needed.
    scopes: Vec<Scope>,
    reads: bool,
    /// True if the engine itself refuses it as invalid.
    is_invalid: bool,
    uri: String,
    body: String,
}

/// Gives the server the routes that only some servers have.
fn with_all_routes(options: &mut HttpOptions) {
    options.test_clock = Some(Arc::new(|_| Box::pin(async { Ok(json!({})) })));
}

/// Returns the samples of the routes of a server, and fails if a route has none.
async fn samples(execution: &str, handle: &str) -> Vec<Sample> {
    let mut endpoints = Vec::new();
    Harness::keyed(|options| {
        with_all_routes(options);
        endpoints = super::routes_with(options).endpoints;
    })
    .await;
    let text = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/src/router/samples.txt")).unwrap();
    let text = text.replace("$E", execution).replace("$H", handle).replace("$U", UUID);
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    let samples: Vec<_> = lines.map(|line| sample(line, &endpoints, execution)).collect();
    let mut missing = Vec::new();
    for endpoint in &endpoints {
        let own = samples.iter().filter(|sample| sample.endpoint.name == endpoint.name);
        let sampled: BTreeSet<_> = own.map(|sample| sample.scopes[0]).collect();
        let documented = BTreeSet::from_iter(endpoint.scopes());
        if sampled.is_empty() || sampled != documented && endpoint.name != "advance" {
            missing.push((endpoint.name, documented));
        }
    }
    assert!(missing.is_empty(), "samples.txt needs one line for each of these scopes: {missing:?}");
    samples
}

fn sample(line: &str, endpoints: &[Endpoint], execution: &str) -> Sample {
    let words: Vec<_> = line.splitn(4, ' ').chain([""]).collect();
    let endpoint = endpoints.iter().find(|endpoint| endpoint.name == words[0]).expect(line).clone();
    let segments = endpoint.path.split('/').map(|segment| match segment {
        "{execution_id}" => execution,
        "{partition}" | "{attempt_index}" => "0",
        "{key}" | "{name}" | "{owner}" => "a.b",
        other if other.starts_with('{') => UUID,
        other => other,
    });
    let (query, body) = if words[3].starts_with('?') { (words[3], "") } else { ("", words[3]) };
    Sample {
        scopes: words[1].split('+').map(|name| Scope::named(name).unwrap_or(Scope::Any)).collect(),
        reads: words[2].starts_with("reads"),
        is_invalid: words[2].ends_with('!'),
        uri: segments.collect::<Vec<_>>().join("/") + query,
        body: body.to_owned(),
        endpoint,
    }
}

impl Sample {
    async fn send(&self, api: &Harness, body: Body) -> Answer {
        let request = Request::builder().method(self.endpoint.method).uri(&self.uri);
        let answer = api.raw(request.header("content-type", "application/json").body(body).unwrap());
        tokio::time::timeout(Duration::from_mins(1), answer).await.expect(self.endpoint.name)
    }

    /// Returns the fault, unless the request gets to the engine.
    async fn passes(&self, api: &Harness) -> Option<String> {
        let answer = self.send(api, self.body.clone().into()).await;
        let is_denied = matches!(answer.status.as_u16(), 401 | 403 | 405);
        let is_invalid = matches!(answer.status.as_u16(), 400 | 415 | 422);
        (is_denied || is_invalid != self.is_invalid).then(|| format!("{} {}", answer.status, answer.body))
    }

    /// Returns the fault, unless the request is refused with this code and word. The gate must not read the body.
    async fn is_refused(&self, api: &Harness, at_gate: bool, code: &str, words: &[&str]) -> Option<String> {
        let unread = futures::stream::poll_fn(|_| -> std::task::Poll<Option<std::io::Result<String>>> {
            panic!("the body of a refused request was read")
        });
        let answer = self.send(api, if at_gate { Body::from_stream(unread) } else { self.body.clone().into() }).await;
        let status = if code == "unauthorized" { StatusCode::UNAUTHORIZED } else { StatusCode::FORBIDDEN };
        let is_named = words.iter().any(|word| answer.error().contains(word));
        (answer.status != status || answer.body["code"] != code || !is_named)
            .then(|| format!("not {code}: {} {}", answer.status, answer.body))
    }
}

#[tokio::test]
async fn every_route_opens_to_its_scopes_and_to_no_other() {
    let root = Harness::keyed(with_all_routes).await.unchecked();
    root.seed().await;
    let id = root.create("mail").await;
    let samples = samples(&id, root.lease(&id).await["handle"].as_str().unwrap()).await;
    // Each scope alone, all but each, and each set that a sample needs.
    let mut sets: BTreeSet<Vec<_>> = samples.iter().map(|sample| sample.scopes.clone()).collect();
    sets.remove(&vec![Scope::Any]);
    for scope in Scope::ALL {
        sets.extend([vec![scope], Scope::ALL.into_iter().filter(|other| *other != scope).collect()]);
    }
    let mut keys = BTreeMap::new();
    for (set, number) in sets.into_iter().zip(0..) {
        let names: Vec<_> = set.iter().map(|scope| scope.name()).collect();
        keys.insert(set, root.key(&format!("k{number}"), json!({"scopes": names})).await);
    }
    let (mut faults, stranger) = (Vec::new(), root.bearing(None));
    for sample in &samples {
        let mut note = |who: &dyn std::fmt::Debug, fault: Option<String>| {
            faults.extend(fault.map(|fault| format!("{} as {who:?}: {fault}", sample.endpoint.name)));
        };
        note(&"nobody", sample.is_refused(&stranger, true, "unauthorized", &["Authorization"]).await);
        for (set, key) in &keys {
            let has = |scope: &Scope| *scope == Scope::Any || set.contains(scope);
            let own = samples.iter().filter(|other| other.endpoint.name == sample.endpoint.name);
            let at_gate = !own.clone().any(|other| has(&other.scopes[0]));
            let lacking: Vec<_> =
                own.flat_map(|other| &other.scopes).filter(|it| !has(it)).map(|it| it.name()).collect();
            let fault = if sample.scopes.iter().all(has) {
                sample.passes(key).await
            } else {
                sample.is_refused(key, at_gate, "scope_missing", &lacking).await
            };
            note(set, fault);
        }
        note(&"root", sample.passes(&root).await);
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

#[tokio::test]
async fn a_read_only_server_refuses_every_change_with_and_without_a_token() {
    let read_only = |options: &mut HttpOptions| {
        with_all_routes(options);
        options.access.read_only = true;
    };
    let writable = Harness::new().await;
    let id = writable.create("mail").await;
    let samples = samples(&id, writable.lease(&id).await["handle"].as_str().unwrap()).await;
    let mut faults = Vec::new();
    for api in [Harness::keyed(read_only).await, Harness::with(read_only).await] {
        let api = api.unchecked();
        for sample in &samples {
            let fault = if sample.reads {
                // This store is empty, which the engine may call invalid.
                sample.passes(&api).await.filter(|fault| !fault.starts_with("400"))
            } else {
                sample.is_refused(&api, true, "read_only", &["read-only"]).await
            };
            faults.extend(fault.map(|fault| format!("{}: {fault}", sample.endpoint.name)));
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}
