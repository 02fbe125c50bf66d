//! Foreign origins and hosts, on every route.

use super::{Hosts, Listening};
use crate::router::tests::all_routes;
use crate::testing::Harness;
use crate::{Cors, Secret};
use axum::Extension;
use axum::http::{Method, StatusCode};

fn listening(mut api: Harness, address: &str) -> Harness {
    api.router = api.router.layer(Extension(Listening::On(address.parse().unwrap())));
    api
}

async fn passes(api: &Harness, headers: &[(&str, &str)]) -> bool {
    let status = api.send_with(Method::POST, "/v1/admin/prepare", headers, None).await.status;
    assert!(matches!(status, StatusCode::OK | StatusCode::FORBIDDEN), "{status}");
    status == StatusCode::OK
}

#[tokio::test]
async fn every_route_refuses_a_foreign_host_and_every_change_a_foreign_origin() {
    let api = listening(Harness::new().await, "127.0.0.1");
    let (host, origin) = (("host", "other.example:7420"), ("origin", "http://other.example:7420"));
    for (method, path) in all_routes() {
        let answer = api.send_with(method.clone(), &path, &[host, origin], None).await;
        assert_eq!(answer.body["code"], "host_not_allowed", "{method} {path}");
        let answer = api.send_with(method.clone(), &path, &[("host", "localhost:7420"), origin], None).await;
        assert_eq!(answer.body["code"] == "origin_not_allowed", method != Method::GET, "{method} {path}");
    }
    assert_eq!(api.send_with(Method::GET, "/healthz", &[host, origin], None).await.status, StatusCode::OK);
}

#[tokio::test]
async fn a_host_passes_if_it_is_loopback_or_listed() {
    for (listener, listed, accepted, refused) in [
        (
            "::1",
            "",
            &["LocalHost", "localhost.:80", "app.localhost", "127.0.0.2:7420", "[::1]", "[::1]:1"][..],
            &["localhost.example", "127.0.0.1.example", "notlocalhost", "0.0.0.0", "a@localhost", "ü", ""][..],
        ),
        ("127.0.0.1", "Jobs.example:443", &["jobs.example", "localhost"], &["a.jobs.example"]),
        ("127.0.0.1", "*", &["other.example"], &[]),
        ("0.0.0.0", "", &["other.example"], &[]),
        ("0.0.0.0", "jobs.example", &["jobs.example", "192.0.2.1:7420"], &["other.example"]),
    ] {
        let api = Harness::with(|options| options.hosts = Hosts::parse([listed]).unwrap()).await;
        let api = listening(api, listener);
        for host in accepted.iter().chain(refused) {
            assert_eq!(passes(&api, &[("host", host)]).await, accepted.contains(host), "{listener} {listed}: {host}");
        }
    }
    for entry in ["https://jobs.example", "*.example", "a b", "jobs.example/"] {
        assert!(Hosts::parse(["a", entry]).unwrap_err().to_string().starts_with("entry 2"), "{entry}");
    }
}

#[tokio::test]
async fn an_origin_passes_if_it_is_the_own_or_listed() {
    let api = Harness::with(|options| options.cors = Cors::parse(["https://app.example"]).unwrap()).await;
    for (origin, accepted) in [
        ("http://localhost:7420", true),
        ("https://app.example", true),
        ("http://localhost:3000", false),
        ("http://app.example", false),
        ("null", false),
        ("", false),
    ] {
        assert_eq!(passes(&api, &[("host", "localhost:7420"), ("origin", origin)]).await, accepted, "{origin}");
    }
}

#[tokio::test]
async fn a_token_replaces_both_checks_on_every_route() {
    let api = listening(Harness::with(|options| options.token = Some(Secret::try_new("t").unwrap())).await, "::1");
    assert!(passes(&api, &[("host", "a.example"), ("origin", "null"), ("authorization", "Bearer t")]).await);
    for (method, path) in all_routes() {
        assert_eq!(api.send(method, &path, None).await.status, StatusCode::UNAUTHORIZED, "{path}");
    }
}
