//! A node's routes in an application's own axum router.

use super::PATIENCE;
use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::State;
use axum::http::Request;
use axum::http::request::Builder;
use axum::response::Response;
use axum::routing::get;
use leasehold::worker::{Json, Payload};
use leasehold::{HttpApi, Node, RemoteClient, RemoteWorker};
use std::future::pending;
use std::io;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;
use tower::ServiceExt;

pub const TOKEN: &str = "hunter2";

const POLL: &str = r#"{"worker_instance_id": "w", "lanes": ["idle"], "credits": 1, "lease_ttl_ms": 30000}"#;

/// A plain `axum::serve` with a node under `/jobs`.
pub struct Application {
    pub url: String,
    shutdown: CancellationToken,
    server: JoinHandle<io::Result<()>>,
}

impl Application {
    pub async fn start(node: &Node) -> Self {
        let shutdown = CancellationToken::new();
        let app = nested(node, shutdown.clone().cancelled_owned());

        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/jobs", listener.local_addr().unwrap());
        let server = axum::serve(listener, app).with_graceful_shutdown(shutdown.clone().cancelled_owned());
        Self { url, shutdown, server: tokio::spawn(server.into_future()) }
    }
}

async fn node() -> Node {
    Node::builder().memory().open().await.unwrap()
}

fn nested(node: &Node, shutdown: impl Future<Output = ()> + Send + 'static) -> Router {
    Router::new().nest("/jobs", HttpApi::new(node, TOKEN).unwrap().router(shutdown))
}

fn authorized(request: Builder) -> Builder {
    request.header("authorization", format!("Bearer {TOKEN}")).header("content-type", "application/json")
}

async fn send(app: &Router, request: Builder, body: impl Into<Body>) -> Response {
    app.clone().oneshot(request.body(body.into()).unwrap()).await.unwrap()
}

/// Checks the status, reads the body to its end, and checks that it contains `part`.
async fn expect(response: Response, status: u16, part: &str) {
    let actual = response.status();
    let body = timeout(PATIENCE, to_bytes(response.into_body(), usize::MAX)).await.unwrap().unwrap();
    let body = String::from_utf8_lossy(&body);
    assert!(actual == status && body.contains(part), "expected {status} and {part:?}, got {actual}: {body}");
}

/// Logs in to the dashboard, and returns the session cookie.
async fn log_in(app: &Router, prefix: &str) -> String {
    let login = Request::post(format!("{prefix}/ui/login")).header("origin", "http://localhost");
    let response = send(app, login, format!("key={TOKEN}")).await;
    assert_eq!(response.headers()["location"], format!("{prefix}/ui"));

    let cookie = response.headers()["set-cookie"].to_str().unwrap();
    assert!(cookie.contains(&format!("; Path={prefix}/ui;")), "{cookie}");
    cookie.split(';').next().unwrap().to_owned()
}

#[tokio::test]
async fn routes_and_access_rules_are_the_same_however_the_router_is_mounted() {
    for prefix in ["", "/jobs", "/service", "/v1/jobs"] {
        let jobs: Router = HttpApi::new(&node().await, TOKEN).unwrap().router(pending());
        let app = match prefix {
            "" => Router::new().merge(jobs),
            "/service" => Router::new().nest_service(prefix, jobs),
            "/v1/jobs" => Router::new().nest("/v1", Router::new().nest("/jobs", jobs)),
            _ => Router::new().nest(prefix, jobs),
        };
        let at = |path| Request::get(format!("{prefix}{path}"));

        for path in ["/healthz", "/livez", "/readyz"] {
            expect(send(&app, at(path), ()).await, 200, "ok").await;
        }
        for (path, status, part) in [
            ("/v1/whoami", 200, "root"),
            ("/v1/executions?partition=0", 200, "executions"),
            ("/v1/exchange", 405, "method_not_allowed"),
            ("/v1/executions/id/newer-route", 404, "route_not_found"),
            ("/metrics", 200, r#"{route="/v1/whoami",status="200"} 1"#),
        ] {
            expect(send(&app, at(path), ()).await, 401, "unauthorized").await;
            expect(send(&app, authorized(at(path)), ()).await, status, part).await;
        }
        assert_eq!(send(&app, at("/other"), ()).await.status(), 404);

        let redirect = send(&app, at("/ui"), ()).await;
        assert!(redirect.headers()["location"].to_str().unwrap().starts_with(&format!("{prefix}/ui/login")));
        let cookie = log_in(&app, prefix).await;
        let overview = send(&app, at("/ui").header("cookie", &cookie), ()).await;
        expect(overview, 200, &format!("LEASEHOLD_URL=http://localhost{prefix}\n")).await;
        assert_eq!(send(&app, at("/v1/whoami").header("cookie", &cookie), ()).await.status(), 401);
    }
}

#[tokio::test]
async fn a_merge_keeps_the_routes_state_and_fallback_of_the_application() {
    let app = Router::new()
        .route("/", get("home"))
        .route("/v1/orders", get(async |State(name): State<&'static str>| name))
        .fallback("fallback")
        .merge(HttpApi::new(&node().await, TOKEN).unwrap().router(pending()))
        .with_state("shop");

    for (path, body) in [("/", "home"), ("/v1/orders", "shop"), ("/other", "fallback")] {
        expect(send(&app, Request::get(path).header("accept", "text/html"), ()).await, 200, body).await;
    }
}

#[tokio::test]
async fn invalid_tokens_and_hosts_are_rejected() {
    let node = node().await;
    for (token, cause) in [("", "the token is empty"), ("secret\n", "only printable")] {
        assert!(HttpApi::new(&node, token).unwrap_err().to_string().contains(cause));
    }
    assert!(HttpApi::insecure(&node).hosts(&["http://shop"]).unwrap_err().to_string().contains("http://shop"));
}

#[tokio::test]
async fn an_insecure_router_still_checks_host_and_origin() {
    let api = HttpApi::insecure(&node().await);
    let named = api.clone().hosts(&["shop.test"]).unwrap().router(pending());
    let app = api.router(pending());

    for path in ["/v1/ping", "/ui"] {
        let at = |host| Request::get(path).header("host", host);
        for host in ["localhost:3000", "192.0.2.1:3000"] {
            assert_eq!(send(&app, at(host), ()).await.status(), 200);
        }
        expect(send(&app, at("shop.test"), ()).await, 403, "HttpApi::hosts").await;
        assert_eq!(send(&named, at("shop.test"), ()).await.status(), 200);
    }

    let cross_origin = Request::post("/v1/executions").header("origin", "http://other.test");
    expect(send(&app, cross_origin, ()).await, 403, "origin_not_allowed").await;
}

#[tokio::test]
async fn remote_clients_and_workers_use_the_prefix_and_do_not_block_a_graceful_shutdown() {
    let node = node().await;
    let app = Application::start(&node).await;
    let double = |Payload(number): Payload<u64>| async move { Json(number * 2) };
    let worker = RemoteWorker::new(&app.url, Some(TOKEN)).unwrap().worker_id("eu/1").on("double", double);
    tokio::spawn(worker.run(CancellationToken::new()));

    let client = RemoteClient::new(&app.url, Some(TOKEN)).unwrap();
    let id = client.submit_json("double", &21).await.unwrap().execution_id;
    assert_eq!(client.wait(id, PATIENCE).await.unwrap().json::<u64>().unwrap(), 42);

    let idle = client.submit_json("double", &1).lane("idle").await.unwrap().execution_id;
    let _stream = client.follow(idle).await.unwrap();
    app.shutdown.cancel();
    timeout(PATIENCE, app.server).await.unwrap().unwrap().unwrap();

    node.client().submit_json("double", &2).await.expect("the node outlives the server");
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_ends_polls_and_streams_at_once_and_other_requests_after_ten_seconds() {
    let node = node().await;
    let id = node.client().submit_json("unserved", &()).await.unwrap().execution_id.plain();
    let shutdown_at = Instant::now() + Duration::from_secs(2);
    let app = nested(&node, tokio::time::sleep_until(shutdown_at));
    let cookie = log_in(&app, "/jobs").await;
    let seconds = async |request, body: Body, status, part| {
        expect(send(&app, authorized(request).header("cookie", &cookie), body).await, status, part).await;
        Instant::now().checked_duration_since(shutdown_at).expect("it stays open until the shutdown").as_secs()
    };
    let poll = || seconds(Request::post("/jobs/v1/workers/w/poll-tasks"), POLL.into(), 200, r#""tasks":[]"#);
    let stalled_upload = Body::from_stream(futures::stream::pending::<io::Result<String>>());

    let ended = tokio::join!(
        poll(),
        seconds(Request::get(format!("/jobs/v1/executions/{id}/wait")), Body::empty(), 204, ""),
        seconds(Request::get("/jobs/v1/events"), Body::empty(), 200, "retry"),
        seconds(Request::get(format!("/jobs/ui/executions/{id}/follow")), Body::empty(), 200, ""),
        seconds(Request::post("/jobs/v1/executions"), stalled_upload, 503, "outcome_unknown"),
    );
    assert_eq!(ended, (0, 0, 0, 0, 10));

    assert_eq!(poll().await, 11, "a late poll waits for a second, so that its worker does not spin");
    expect(send(&app, Request::get("/jobs/readyz"), ()).await, 503, "shutting down").await;
    expect(send(&app, Request::get("/jobs/livez"), ()).await, 200, "ok").await;
}

#[tokio::test]
async fn stopping_the_node_ends_streams_without_the_signal() {
    let node = node().await;
    let app = nested(&node, pending());
    let events = send(&app, authorized(Request::get("/jobs/v1/events")), ()).await;
    assert_eq!(events.status(), 200);

    node.drain(PATIENCE).await.unwrap();
    node.shutdown().await;

    // An `end` or `refusal` event would keep the client from reconnecting.
    let body = timeout(PATIENCE, to_bytes(events.into_body(), usize::MAX)).await.unwrap().unwrap();
    assert!(!String::from_utf8_lossy(&body).contains("event:"), "{body:?}");
}
