//! A key that is revoked at one node of three, on a clock that only moves when nothing else can.

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::http::{Request, StatusCode};
use axum::response::Response;
use leasehold::Node;
use leasehold::cluster::{ClusterOptions, Pipes};
use leasehold::embed::{EngineOptions, MemoryStore, dashboard};
use leasehold_backend::{Clock, SeededEntropy, Sleep};
use leasehold_core::partition::PartitionConfig;
use leasehold_core::time::TimestampMs;
use leasehold_http::{HttpOptions, Secret};
use leasehold_memory::MemoryBackend;
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};
use tower::ServiceExt;

const ROOT: &str = "hunter2";
const BOUND: Duration = Duration::from_secs(5);

struct PausedClock(Instant);

impl Clock for PausedClock {
    fn now(&self) -> TimestampMs {
        TimestampMs(1_700_000_000_000).plus(self.monotonic().as_millis() as u64)
    }

    fn monotonic(&self) -> Duration {
        self.0.elapsed()
    }

    fn sleep_until(&self, until: Duration) -> Sleep {
        Box::pin(sleep_until(self.0 + until))
    }
}

/// Returns the routers of a balanced cluster.
async fn cluster() -> Vec<Router> {
    let (store, clock) = (MemoryStore::new(), Arc::new(PausedClock(Instant::now())));
    let partitions = PartitionConfig { num_flow_partitions: 6, num_budget_partitions: 1, num_quota_partitions: 1 };
    let (pipes, mut nodes, mut routers) = (Pipes::new(clock.clone()), Vec::new(), Vec::new());
    for (name, seed) in ["a", "b", "c"].into_iter().zip(1..) {
        let (mut member, entropy) = (ClusterOptions::new(pipes.at(name), name), Arc::new(SeededEntropy::new(seed)));
        member.settle = Duration::from_secs(1);
        let builder = Node::builder().backend(Arc::new(MemoryBackend::new(store.clone(), clock.clone())));
        let builder = builder.options(EngineOptions { partitions, ..EngineOptions::default() }).cluster(member);
        let node = Box::pin(builder.clock(clock.clone()).entropy(entropy.clone()).open()).await.unwrap();
        let (token, pages) = (Secret::try_new(ROOT).ok(), Some(dashboard::pages(dashboard::Options::default())));
        let options = HttpOptions { token, entropy, pages, ..leasehold::embed::http_defaults(&node) };
        routers.push(leasehold_http::router(Arc::new(node.engine().clone()), options));
        nodes.push(node);
    }
    let has_share = |node: &Node| node.engine().cluster_report().is_some_and(|it| it.is_balanced && it.served > 0);
    while !nodes.iter().all(has_share) {
        assert!(clock.monotonic() < Duration::from_mins(2), "the cluster is not balanced");
        // tidy: sleep because the clock is paused, so no real time passes
        clock.sleep(Duration::from_secs(1)).await;
    }
    routers
}

async fn call(node: &Router, key: &str, method: &str, path: &str, body: Option<Value>) -> Response {
    let request = Request::builder().method(method).uri(path).header("authorization", format!("Bearer {key}"));
    let body = body.map_or_else(Body::empty, |body| body.to_string().into());
    node.clone().oneshot(request.header("content-type", "application/json").body(body).unwrap()).await.unwrap()
}

async fn text(response: Response) -> String {
    String::from_utf8(to_bytes(response.into_body(), usize::MAX).await.unwrap().into()).unwrap()
}

async fn post(node: &Router, key: &str, path: &str, body: Value) -> Value {
    serde_json::from_str(&text(call(node, key, "POST", path, Some(body)).await).await).unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_feed_a_poll_a_wait_and_a_page_at_other_nodes_end_within_five_seconds() {
    let nodes = cluster().await;
    // Each node revokes once, so it makes no difference which of them owns the keys.
    for turn in 0..3 {
        let [first, second, third] = [0, 1, 2].map(|place| &nodes[(turn + place) % 3]);
        let issued =
            post(first, ROOT, "/v1/api-keys", json!({"name": "w", "role": "worker", "namespace": "shop"})).await;
        let key = issued["secret"].as_str().unwrap();
        let created = post(second, key, "/v1/executions", json!({"kind": "k", "lane": "shop:other"})).await;
        let execution = format!("/v1/executions/{}", created["Created"]["execution_id"].as_str().unwrap());

        // The cookie of one node holds at another.
        let login = Request::post("/ui/login").header("origin", "http://localhost");
        let login = login.header("content-type", "application/x-www-form-urlencoded");
        let login = second.clone().oneshot(login.body(Body::from(format!("key={key}"))).unwrap()).await.unwrap();
        let cookie = login.headers()["set-cookie"].to_str().unwrap().split(';').next().unwrap();
        let page = async || {
            let request = Request::get("/ui/executions").header("cookie", cookie).body(Body::empty()).unwrap();
            let answer = third.clone().oneshot(request).await.unwrap();
            answer.status() == StatusCode::OK && !text(answer).await.contains("name=\"key\"")
        };
        assert!(page().await);

        let feed = async {
            let events = text(call(second, key, "GET", &format!("{execution}/follow"), None).await).await;
            assert!(events.contains("event: refusal\ndata: {\"status\":401"), "{events}");
            Instant::now()
        };
        let refused = async |method, path: &str, body| {
            assert_eq!(call(third, key, method, path, body).await.status(), StatusCode::UNAUTHORIZED);
            Instant::now()
        };
        let poll = json!({"worker_instance_id": "w-1", "lanes": ["shop:mail"], "credits": 1, "lease_ttl_ms": 30_000});
        let revoked = async {
            // All have been checked again once, and just now.
            sleep_until(Instant::now() + BOUND + Duration::from_millis(1)).await;
            assert_eq!(call(first, ROOT, "DELETE", "/v1/api-keys/w", None).await.status(), StatusCode::OK);
            let at = Instant::now();
            sleep_until(at + BOUND).await;
            assert!(!page().await);
            at
        };
        let wait = format!("{execution}/wait");
        let ends = async {
            tokio::join!(
                revoked,
                feed,
                refused("POST", "/v1/workers/w/poll-tasks", Some(poll)),
                refused("GET", &wait, None)
            )
        };
        let (at, feed, poll, wait) = tokio::time::timeout(Duration::from_mins(1), Box::pin(ends)).await.unwrap();
        for ended in [feed, poll, wait] {
            assert!((at..=at + BOUND).contains(&ended), "{:?}", ended - at);
        }
    }
}
