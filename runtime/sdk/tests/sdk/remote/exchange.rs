//! The compact exchange: its counts, and the rules that it shares with the JSON routes.

use super::PATIENCE;
use super::proxy::port;
use leasehold_actors::{EngineHandle, EngineOptions, Env};
use leasehold_backend::{SystemClock, SystemEntropy};
use leasehold_client::wire::exchange::{PATH, split};
use leasehold_client::{Client, HttpEngine, Request};
use leasehold_contract::{PollTasks, Reads, Work};
use leasehold_core::ids::ExecutionId;
use leasehold_core::partition::PartitionConfig;
use leasehold_http::{HttpOptions, Secret, router, serve};
use leasehold_memory::{MemoryBackend, MemoryStore};
use leasehold_sdk::{FleetOptions, RemoteWorker};
use leasehold_services::TcpProxy;
use serde_json::{Value, json};
use std::sync::Arc;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

const ROOT: &str = "hunter2";

/// A server of two partitions, for one key. Each partition takes one message of lease holders for each commit.
struct Site {
    engine: EngineHandle,
    client: Client,
}

impl Site {
    async fn start(store: MemoryStore) -> Self {
        let (clock, entropy) = (Arc::new(SystemClock::default()), Arc::new(SystemEntropy::default()));
        let backend = MemoryBackend::new(store, clock.clone());
        let partitions = PartitionConfig { num_flow_partitions: 2, ..PartitionConfig::default() };
        let options =
            EngineOptions { partitions, permits_holders: 1, permit_wait: PATIENCE, ..EngineOptions::default() };
        let env = Env::new(Arc::new(backend), clock, entropy.clone(), options);
        let engine = EngineHandle::start(env).await.unwrap();
        let mut options = HttpOptions::new(partitions, entropy);
        options.token = Some(Secret::try_new(ROOT).unwrap());
        options.access.keystore = Some(Arc::new(engine.clone()));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = Client::new(&format!("http://{}", listener.local_addr().unwrap()), Some(ROOT)).unwrap();
        tokio::spawn(serve(listener, router(Arc::new(engine.clone()), options), std::future::pending()));
        Self { engine, client }
    }

    /// Returns the answer, or its head.
    async fn post(&self, path: &str, body: impl ToString) -> Value {
        let response = self.client.send(Request::post(path).json(body.to_string())).await.unwrap();
        serde_json::from_slice(split(&response.bytes).0).unwrap()
    }

    async fn create(&self, executions: Vec<Value>) -> Vec<ExecutionId> {
        let items = self.post("/v1/executions/bulk", json!({"executions": executions})).await;
        items.as_array().unwrap().iter().map(|item| id(&item["Created"]["id"])).collect()
    }

    /// Creates executions in both partitions, and returns the rows of their tasks.
    async fn claimed(&self, namespace: &str, count: usize) -> Vec<Value> {
        let lane = format!("{namespace}:mail");
        let create = |at| json!({"kind": "k", "namespace": namespace, "lane": lane, "partition_id": at % 2});
        self.create((0..count).map(create).collect()).await;
        let mut rows = Vec::new();
        while rows.len() < count {
            let answer = self.post(PATH, json!({"items": [poll(&lane, 1000)]})).await;
            rows.extend_from_slice(answer["items"][0]["answer"].as_array().unwrap());
        }
        rows
    }

    async fn result(&self, row: &Value) -> Option<bytes::Bytes> {
        self.engine.get_execution_result(id(&row[0])).await.unwrap()
    }
}

fn id(text: &Value) -> ExecutionId {
    text.as_str().unwrap().parse().unwrap()
}

fn poll(lane: &str, max_wait_ms: u64) -> Value {
    let request = json!({
        "worker_instance_id": "w-1", "lanes": [lane], "credits": 64, "lease_ttl_ms": 60_000, "max_wait_ms": max_wait_ms,
    });
    json!({"poll_tasks": {"worker_id": "w", "request": request}})
}

#[tokio::test]
async fn beside_payload_and_result_a_task_costs_at_most_300_bytes_down_and_150_up() {
    let site = Site::start(MemoryStore::new()).await;
    let ids = site.create(vec![json!({"kind": "k", "payload": "x".repeat(1022)}); 512]).await;
    let proxy = TcpProxy::to(port(site.client.url())).unwrap();
    let worker = RemoteWorker::new(&format!("http://{}", proxy.address()), Some(ROOT)).unwrap();
    tokio::spawn(worker.slots(128).on("k", || async { "y".repeat(1024) }).run(CancellationToken::new()));
    for id in &ids {
        assert_eq!(site.engine.wait_outcome(*id, PATIENCE).await.unwrap().unwrap().1.unwrap().len(), 1024);
    }
    let down = proxy.response_bytes() / ids.len() - 1024;
    let up = proxy.request_bytes() / ids.len() - 1024;
    assert!(down <= 300 && up <= 150, "{down} down and {up} up");
}

#[tokio::test]
async fn completions_reach_each_partition_as_one_message() {
    let store = MemoryStore::new();
    let site = Site::start(store.clone()).await;
    let completions: Vec<_> = site.claimed("a", 32).await.iter().map(|row| json!([row[1], null, null])).collect();
    store.keep_commits();
    assert_eq!(site.post(PATH, json!({"completions": completions})).await["items"], json!(vec![0; 32]));
    assert_eq!(store.take_commits().iter().filter(|part| part.expected.partition.holds_executions()).count(), 2);
}

#[tokio::test]
async fn tasks_arrive_as_on_the_json_route() {
    let site = Site::start(MemoryStore::new()).await;
    let trace = json!({"traceparent": "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"});
    let plain = json!({"kind": "a", "partition_id": 0});
    let rich = json!({
        "kind": "b", "partition_id": 0, "namespace": "shop", "payload": [1], "priority": 7, "tags": {"a.b": "c"},
        "policy": {"max_retries": 4, "trace_context": trace},
    });
    site.create(vec![rich.clone(), plain.clone(), plain, rich]).await;
    let options = FleetOptions::new("w".parse().unwrap(), "w-1".parse().unwrap(), vec!["default".parse().unwrap()]);
    let poll = PollTasks { request_id: Some(uuid::Uuid::from_u128(1).into()), ..options.poll(4, PATIENCE) };
    let (plain, mut seen) = (HttpEngine::new(site.client.clone()), Vec::new());
    for engine in [plain.clone().batching(), plain] {
        let mut tasks = engine.poll_tasks(poll.clone()).await.unwrap();
        assert_eq!(tasks.len(), 4);
        tasks.sort_by_key(|task| task.claimed.execution_id.uuid());
        seen.push(format!("{tasks:?}"));
    }
    assert_eq!(seen[0], seen[1]);
}

#[tokio::test]
async fn a_handle_is_short_and_works_on_other_routes() {
    let site = Site::start(MemoryStore::new()).await;
    let row = site.claimed("a", 1).await.remove(0);
    assert_eq!(row[1].as_str().unwrap().len(), 100);
    let renewed = site.post(&format!("/v1/executions/{}/renew", id(&row[0]).plain()), json!({"handle": row[1]})).await;
    assert_eq!(renewed["Renewed"]["lease_epoch"], 1, "{renewed}");
    assert_eq!(site.post(PATH, json!({"completions": [[row[1], null, null]]})).await["items"], json!([0]));
}

#[tokio::test]
async fn each_completion_is_checked_and_fenced_and_may_be_repeated() {
    let root = Site::start(MemoryStore::new()).await;
    let key = root.post("/v1/api-keys", json!({"name": "shop", "role": "worker", "namespace": "shop"})).await;
    let shop =
        Site { engine: root.engine.clone(), client: Client::new(root.client.url(), key["secret"].as_str()).unwrap() };
    let (foreign, own) = (root.claimed("bank", 1).await, root.claimed("shop", 4).await);
    root.post(&format!("/v1/executions/{}/revoke-lease", id(&own[0][0]).plain()), json!({})).await;
    let handles = [&foreign[0][1], &own[0][1], &json!("?"), &own[1][1], &own[2][1], &own[3][1]];
    let sizes = [1, 1, 1, 2, 0, (1 << 20) + 1];
    let completions: Vec<_> = handles.iter().zip(sizes).map(|(handle, size)| json!([handle, size, null])).collect();
    let head = json!({"completions": completions, "items": [poll("bank:mail", 0)]});
    for _ in 0..2 {
        let answer = shop.post(PATH, format!("{head}\x1eabc\x1ed{}", "e".repeat(sizes[5]))).await;
        let codes: Vec<_> = answer["items"].as_array().unwrap().iter().map(|item| &item["answer"]["code"]).collect();
        let expected = json!([
            "execution_not_found",
            "lease_revoked",
            "invalid_input",
            null,
            null,
            "payload_too_large",
            "lane_refused"
        ]);
        assert_eq!(json!(codes), expected, "{answer}");
    }
    for (row, result) in [(&foreign[0], None), (&own[0], None), (&own[1], Some("\x1ed")), (&own[2], Some(""))] {
        assert_eq!(root.result(row).await.as_deref(), result.map(str::as_bytes));
    }
    // Alone, a call has the status that makes a client try its next address.
    assert_eq!(shop.post(PATH, json!({"items": [poll("bank:mail", 0)]})).await["code"], "lane_refused");
}

#[tokio::test]
async fn a_request_beyond_its_bounds_changes_nothing() {
    let site = Site::start(MemoryStore::new()).await;
    let row = site.claimed("a", 1).await.remove(0);
    let with = |count, size: u64| format!("{}\x1eab", json!({"completions": vec![json!([row[1], size, null]); count]}));
    for (body, cause) in [
        (with(1, 1), "add up to 1 bytes"),
        (with(1, 3), "add up to 3 bytes"),
        (with(2, u64::MAX), "but 2 bytes were sent"),
        (with(513, 0), "items: must be from 0 to 512, but is 513"),
        (with(1, 2) + &"c".repeat(3 << 19), "payload_too_large"),
        (json!({"items": [poll("l", 0), poll("l", 0)]}).to_string(), "poll_tasks: must be from 0 to 1, but is 2"),
        (json!({"items": [poll("l", 1), {"renew": {}}]}).to_string(), "cannot wait"),
    ] {
        let answer = site.post(PATH, body).await.to_string();
        assert!(answer.contains(cause), "{cause}: {answer}");
    }
    assert_eq!(site.result(&row).await, None);
}
