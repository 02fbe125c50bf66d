//! A router over a real engine on the memory store, for tests.
//!
//! Time stands still until it is advanced, and no timer fires by itself: each
//! step is driven by a request.

mod documented;
mod keys;

use crate::options::HttpOptions;
use crate::router::router;
use axum::Router;
use axum::body::Body;
use axum::http::{HeaderMap, Method, Request, StatusCode};
use axum::response::Response;
use base64::Engine as _;
use bytes::Bytes;
use http_body_util::BodyExt;
use leasehold_actors::{EngineHandle, EngineOptions, Env};
use leasehold_backend::{Clock, ManualClock, SeededEntropy};
use leasehold_core::partition::PartitionConfig;
use leasehold_core::time::TimestampMs;
use leasehold_memory::{CallFault, FaultPlan, MemoryBackend, MemoryStore};
use serde_json::Value;
pub(crate) use serde_json::json;
use std::sync::Arc;
use std::time::Duration;

/// Partitions of the engine under test.
pub(crate) const PARTITIONS: u16 = 4;

/// Bytes as requests carry them.
pub(crate) fn base64(bytes: &[u8]) -> String {
    base64::engine::general_purpose::STANDARD.encode(bytes)
}

/// Returns an execution id in its spelling without braces.
pub(crate) fn plain(id: &str) -> String {
    id.parse::<leasehold_core::ids::ExecutionId>().unwrap().plain()
}

/// Serves a router on a free port of loopback until the test ends.
pub(crate) async fn listen(router: Router, limits: crate::ConnectionLimits) -> std::net::SocketAddr {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(crate::serve_on(
        listener,
        None,
        router,
        limits,
        std::future::pending(),
        None::<std::future::Ready<()>>,
    ));
    address
}

/// The response to a request. The body is null where it is no JSON.
#[derive(Clone, Debug)]
pub(crate) struct Answer {
    pub status: StatusCode,
    pub headers: HeaderMap,
    pub body: Value,
    pub bytes: Bytes,
}

impl Answer {
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).and_then(|value| value.to_str().ok())
    }

    pub fn error(&self) -> &str {
        self.body["error"].as_str().unwrap_or_default()
    }

    async fn read(response: Response) -> Self {
        let (parts, body) = response.into_parts();
        let is_feed = parts.headers.get("content-type").is_some_and(|media| media == "text/event-stream");
        let bytes = if is_feed { Bytes::new() } else { body.collect().await.unwrap().to_bytes() };
        let body = serde_json::from_slice(&bytes).unwrap_or(Value::Null);
        Self { status: parts.status, headers: parts.headers, body, bytes }
    }
}

/// A suspended execution, with the waitpoint id and the token that are needed to send it a signal.
pub(crate) struct Waiting {
    pub id: String,
    pub waitpoint_id: String,
    pub handle: Value,
    token: Value,
}

impl Waiting {
    /// Builds the body of a signal that this waitpoint accepts.
    pub fn signal(&self, name: &str) -> Value {
        json!({"waitpoint_id": self.waitpoint_id, "waitpoint_token": self.token, "signal_name": name})
    }
}

/// A router over an engine of its own, and the clock of both.
#[derive(Clone)]
pub(crate) struct Harness {
    pub router: Router,
    /// The same router without the check of requests and responses against the OpenAPI document.
    unchecked: Router,
    /// The bearer token of its requests.
    bearer: Option<String>,
    clock: Arc<ManualClock>,
    faults: FaultPlan,
}

impl Harness {
    /// A well-formed id that no execution has.
    pub const UNKNOWN: &str = "{fp:0}:00000000-0000-0000-0000-000000000001";

    /// The duration of the leases of [`Harness::lease`].
    pub const LEASE_TTL_MS: i64 = 1000;

    pub async fn new() -> Self {
        Self::with(|_| {}).await
    }

    pub async fn with(change: impl FnOnce(&mut HttpOptions)) -> Self {
        Self::start(false, change).await
    }

    /// Starts a server whose engine fires timers, and offers executions with a lost lease to workers, by itself.
    pub async fn automatic() -> Self {
        Self::start(true, |_| {}).await
    }

    async fn start(automatic: bool, change: impl FnOnce(&mut HttpOptions)) -> Self {
        let clock = Arc::new(ManualClock::new(TimestampMs(1_700_000_000_000)));
        let faults = FaultPlan::new();
        let backend = MemoryBackend::with_faults(MemoryStore::new(), clock.clone(), faults.clone());
        let partitions = PartitionConfig { num_flow_partitions: PARTITIONS, ..PartitionConfig::default() };
        let options = EngineOptions {
            partitions,
            automatic,
            // Tests move the clock in large jumps, which must not make the node's lease expire.
            node_lease: Duration::from_hours(24),
            heartbeat_every: Duration::from_hours(1),
            ..EngineOptions::default()
        };
        let entropy = Arc::new(SeededEntropy::new(7));
        let env = Env::new(Arc::new(backend), clock.clone(), entropy.clone(), options);
        let engine = EngineHandle::start(env).await.unwrap();
        let mut options = HttpOptions::new(partitions, entropy);
        options.access.keystore = Some(Arc::new(engine.clone()));
        options.access.clock = Some(clock.clone());
        change(&mut options);
        let unchecked = router(Arc::new(engine), options);
        let router = unchecked.clone().layer(axum::middleware::from_fn(documented::check));
        Self { router, unchecked, bearer: None, clock, faults }
    }

    /// Store time, in ms.
    pub fn now(&self) -> i64 {
        self.clock.now().0
    }

    pub fn advance(&self, ms: i64) {
        self.clock.advance(ms.unsigned_abs());
    }

    /// Makes the next read of the store fail.
    pub fn break_store(&self) {
        self.faults.next_read(CallFault::Busy);
    }

    pub async fn raw(&self, request: Request<Body>) -> Answer {
        Answer::read(self.open(request).await).await
    }

    pub async fn send(&self, method: Method, path: &str, body: Option<Value>) -> Answer {
        self.send_with(method, path, &[], body).await
    }

    pub async fn send_with(&self, method: Method, path: &str, headers: &[(&str, &str)], body: Option<Value>) -> Answer {
        let mut request = Request::builder().method(method).uri(path);
        for (name, value) in headers {
            request = request.header(*name, value.as_bytes());
        }
        let body = match body {
            Some(body) => {
                request = request.header("content-type", "application/json");
                Body::from(body.to_string())
            }
            None => Body::empty(),
        };
        self.raw(request.body(body).unwrap()).await
    }

    /// Posts a body byte for byte.
    pub async fn post_bytes(&self, path: &str, headers: &[(&str, &str)], body: impl Into<Body>) -> Answer {
        let request = Request::post(path).header("content-type", "application/json");
        let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        self.raw(request.body(body.into()).unwrap()).await
    }

    /// Posts to `/v1/executions/{id}/{action}`.
    pub async fn post(&self, id: &str, action: &str, body: Value) -> Answer {
        self.send(Method::POST, &format!("/v1/executions/{id}/{action}"), Some(body)).await
    }

    async fn get(&self, path: &str) -> Value {
        let answer = self.send(Method::GET, path, None).await;
        assert_eq!(answer.status, StatusCode::OK, "{path}: {}", answer.body);
        answer.body
    }

    /// Sends a request to create an execution in a lane. The fields of `more` add to or replace those of the body.
    pub async fn try_create(&self, lane: &str, more: Value) -> Answer {
        let mut body = json!({"namespace": "tenant", "lane_id": lane, "execution_kind": "send"});
        for (field, value) in more.as_object().unwrap() {
            body[field] = value.clone();
        }
        self.send(Method::POST, "/v1/executions", Some(body)).await
    }

    pub async fn create_with(&self, lane: &str, more: Value) -> String {
        let answer = self.try_create(lane, more).await;
        assert_eq!(answer.status, StatusCode::CREATED, "{}", answer.body);
        answer.body["Created"]["execution_id"].as_str().unwrap().to_owned()
    }

    pub async fn create(&self, lane: &str) -> String {
        self.create_with(lane, json!({})).await
    }

    /// Claims an execution as an operator, and returns the lease.
    pub async fn lease(&self, id: &str) -> Value {
        let lane = self.info(id).await["lane_id"].clone();
        let body = json!({"lane_id": lane, "lease_duration_ms": Self::LEASE_TTL_MS});
        let answer = self.post(id, "operator-claim", body).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
        answer.body["Claimed"].clone()
    }

    pub async fn complete(&self, id: &str) {
        let lease = self.lease(id).await;
        let answer = self.post(id, "complete", json!({"handle": lease["handle"]})).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
    }

    pub async fn fail(&self, id: &str, reason: &str) {
        let handle = &self.lease(id).await["handle"];
        let body = json!({"handle": handle, "failure_class": "permanent", "failure_reason": reason});
        assert_eq!(self.post(id, "fail", body).await.body, "TerminalFailed");
    }

    /// Creates an execution, completes it, and returns its id.
    pub async fn completed(&self, lane: &str) -> String {
        let id = self.create(lane).await;
        self.complete(&id).await;
        id
    }

    /// Creates an execution in the state `resumable`, and returns its id.
    pub async fn interrupted(&self, lane: &str) -> String {
        let id = self.create(lane).await;
        let lease = self.lease(&id).await;
        let answer = self.post(&id, "wait-children", json!({"handle": lease["handle"]})).await;
        assert_eq!(answer.body["Delayed"]["public_state"], "resumable", "{}", answer.body);
        id
    }

    /// Installs the key that signs waitpoint tokens.
    pub async fn seed(&self) {
        let body = json!({"kid": "k1", "secret_hex": "5e".repeat(32)});
        let answer = self.send(Method::POST, "/v1/admin/seed-waitpoint-secret", Some(body)).await;
        assert!(matches!(answer.status, StatusCode::CREATED | StatusCode::OK), "{}", answer.body);
    }

    /// Creates an execution, and suspends it until any signal arrives.
    pub async fn suspended(&self, lane: &str) -> Waiting {
        self.suspended_with(lane, json!({})).await
    }

    /// Like `suspended`, with the fields of `more` in the request that creates the execution.
    pub async fn suspended_with(&self, lane: &str, more: Value) -> Waiting {
        self.suspended_as(lane, more, json!({})).await
    }

    /// Like `suspended_with`, with the fields of `how` in the request that suspends the execution.
    pub async fn suspended_as(&self, lane: &str, more: Value, how: Value) -> Waiting {
        let id = self.create_with(lane, more).await;
        let lease = self.lease(&id).await;
        let mut body = json!({
            "handle": lease["handle"],
            "waitpoints": [{"fresh": {"waitpoint_key": "approval"}}],
            "resume_condition": {"single": {"waitpoint_key": "approval", "matcher": "wildcard"}},
        });
        for (field, value) in how.as_object().unwrap() {
            body[field] = value.clone();
        }
        let answer = self.post(&id, "suspend", body).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
        let told = &answer.body["Suspended"];
        Waiting {
            id,
            waitpoint_id: told["waitpoint_id"].as_str().unwrap().to_owned(),
            handle: lease["handle"].clone(),
            token: told["waitpoint_token"].clone(),
        }
    }

    /// Lists the waitpoints at which an execution accepts signals.
    pub async fn pending_waitpoints(&self, id: &str) -> Value {
        self.get(&format!("/v1/executions/{id}/pending-waitpoints")).await["waitpoints"].clone()
    }

    /// Creates a flow without members, and returns its id.
    pub async fn flow(&self) -> String {
        let body = json!({"flow_kind": "deploy", "namespace": "tenant"});
        let answer = self.send(Method::POST, "/v1/flows", Some(body)).await;
        assert_eq!(answer.status, StatusCode::CREATED, "{}", answer.body);
        answer.body["Created"]["flow_id"].as_str().unwrap().to_owned()
    }

    /// Submits a whole flow. Returns its id and those of the named members.
    pub async fn submit_flow<const N: usize>(&self, members: Value, names: [&str; N]) -> (String, [String; N]) {
        let answer = self.send(Method::POST, "/v1/flows", Some(json!({"kind": "deploy", "members": members}))).await;
        assert_eq!(answer.status, StatusCode::CREATED, "{}", answer.body);
        let (flow, text) = (&answer.body["Submitted"], |value: &Value| value.as_str().unwrap().to_owned());
        (text(&flow["flow_id"]), names.map(|name| text(&flow["ids"][name])))
    }

    /// Adds a new execution to a flow, and returns the execution's id.
    pub async fn member(&self, flow: &str) -> String {
        let id = self.create_with("mail", json!({"partition_id": self.home(flow)})).await;
        let answer = self.post_flow(flow, "members", json!({"execution_id": id})).await;
        assert_eq!(answer.status, StatusCode::CREATED, "{}", answer.body);
        id
    }

    /// The partition of a flow.
    pub fn home(&self, flow: &str) -> u16 {
        let flow: leasehold_core::ids::FlowId = flow.parse().unwrap();
        leasehold_core::partition::crc16(flow.as_uuid().as_bytes()) % PARTITIONS
    }

    /// Posts to `/v1/flows/{flow}/{action}`.
    pub async fn post_flow(&self, flow: &str, action: &str, body: Value) -> Answer {
        self.send(Method::POST, &format!("/v1/flows/{flow}/{action}"), Some(body)).await
    }

    pub async fn describe_flow(&self, flow: &str) -> Value {
        self.get(&format!("/v1/flows/{flow}")).await
    }

    /// Makes `downstream` wait for `upstream`, and returns the dependency's id. One request declares the dependency,
    /// and a second one applies it.
    pub async fn depend(&self, flow: &str, upstream: &str, downstream: &str) -> String {
        let revision = self.describe_flow(flow).await["graph_revision"].clone();
        let mut edge = json!({
            "upstream_execution_id": upstream, "downstream_execution_id": downstream,
            "expected_graph_revision": revision,
        });
        let answer = self.post_flow(flow, "edges", edge.clone()).await;
        assert_eq!(answer.status, StatusCode::CREATED, "{}", answer.body);
        let id = answer.body["Staged"]["edge_id"].as_str().unwrap().to_owned();
        edge["edge_id"] = json!(id);
        edge["graph_revision"] = answer.body["Staged"]["new_graph_revision"].clone();
        let answer = self.post_flow(flow, "edges/apply", edge).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
        id
    }

    /// Creates and claims an execution, revokes its lease, and returns its id.
    pub async fn lost(&self, lane: &str, more: Value) -> String {
        let id = self.create_with(lane, more).await;
        self.lease(&id).await;
        let answer = self.post(&id, "revoke-lease", json!({})).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
        id
    }

    /// Builds the body with which `worker-1` requests a grant, which reserves an execution for that worker to claim.
    pub fn grant_body(lane: &str) -> Value {
        json!({
            "lane_id": lane, "worker_id": "worker", "worker_instance_id": "worker-1",
            "worker_capabilities": [], "grant_ttl_ms": 5000,
        })
    }

    /// Builds the body with which `worker-1` uses a grant.
    pub fn claim_body(lane: &str) -> Value {
        json!({
            "lane_id": lane, "worker_id": "worker", "worker_instance_id": "worker-1",
            "lease_ttl_ms": Self::LEASE_TTL_MS,
        })
    }

    pub async fn info(&self, id: &str) -> Value {
        self.get(&format!("/v1/executions/{id}")).await
    }

    pub async fn snapshot(&self, id: &str) -> Value {
        self.get(&format!("/v1/executions/{id}/snapshot")).await
    }

    pub async fn fields(&self, id: &str, names: &str) -> Value {
        self.get(&format!("/v1/executions/{id}/fields?names={names}")).await
    }

    pub async fn attempts(&self, id: &str) -> Value {
        self.get(&format!("/v1/executions/{id}/attempts")).await["attempts"].clone()
    }

    pub async fn state(&self, id: &str) -> String {
        self.get(&format!("/v1/executions/{id}/state")).await.as_str().unwrap().to_owned()
    }

    pub async fn result(&self, id: &str) -> Bytes {
        let answer = self.send(Method::GET, &format!("/v1/executions/{id}/result"), None).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
        answer.bytes
    }

    /// Returns the ids of all executions.
    pub async fn all(&self) -> Vec<String> {
        let mut ids = Vec::new();
        for partition in 0..PARTITIONS {
            let page = self.get(&format!("/v1/executions?partition={partition}&limit=1000")).await;
            let page = page["executions"].as_array().unwrap();
            ids.extend(page.iter().map(|id| id.as_str().unwrap().to_owned()));
        }
        ids
    }
}
