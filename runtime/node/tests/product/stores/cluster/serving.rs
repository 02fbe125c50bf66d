//! Calls that reach any node, and a node that stops.

use super::{Member, PARTITIONS, balanced, owners, postgres, steer, valkey};
use crate::stores::{PATIENCE, assert_found};
use leasehold::{Node, RedisOptions};
use leasehold_http::{ConnectionLimits, serve_on};
use leasehold_services::Authority;
use serde_json::json;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

fn poll(lane: &str) -> serde_json::Value {
    json!({"worker_instance_id": "w1", "lanes": [lane], "credits": 4, "lease_ttl_ms": 60_000, "max_wait_ms": 60_000})
}

#[tokio::test]
async fn over_tls_work_submitted_at_one_node_reaches_a_worker_at_the_other() {
    let ((_server, plain), authority) = (valkey(), Authority::new().unwrap());
    let files = [("CERT", authority.server_certificate()), ("KEY", authority.server_key())];
    let store = files
        .into_iter()
        .chain([("CA", authority.certificate())])
        .fold(plain.clone(), |store, (key, file)| store.with(&format!("CLUSTER__TLS_{key}"), file.to_str().unwrap()));
    let (a, b) = (Member::start(&store, "a").await, Member::start(&store, "b").await);
    balanced(&store, 2).await;

    let partitions = steer(&store, &["partitions"]).await;
    let minted: leasehold::ids::ExecutionId = b.create(None).await.parse().unwrap();
    assert_eq!(owners(&partitions)[usize::from(minted.partition())], "b", "a minted id stays at home");
    let mut waiting = BTreeSet::from_iter(a.create_everywhere().await);
    waiting.insert(minted.to_string());
    while !waiting.is_empty() {
        let answer = b.client.post("/v1/workers/w/poll-tasks", &poll("l")).await.unwrap().json().unwrap();
        assert_ne!(answer["tasks"], json!([]), "{waiting:?}");
        for task in answer["tasks"].as_array().unwrap() {
            assert!(waiting.remove(task["execution_id"].as_str().unwrap()), "{task}");
        }
    }
    assert_eq!((a.status("/healthz").await, b.status("/healthz").await), (200, 200));
    assert!(plain.done(&["cluster", "why"]).await.contains("only one of the two nodes has a certificate"));

    assert_found(&store.diagnosis("cluster", &[]).await, "ok", "members: 2");
    let open = plain.with("CLUSTER__LISTEN", ":7421");
    assert_found(&open.diagnosis("cluster listener", &[]).await, "ok", "with TLS and the node's own keys");
    let worker = json!({"worker_id": "w", "worker_instance_id": "w1", "lanes": ["l"], "liveness_ttl_ms": 60_000});
    b.client.post("/v1/workers", &worker).await.unwrap();
    let report = store.run(&["doctor", "--url", a.client.url()]).await.data;
    assert!(report.contains("worker w has a lease of about 6") && report.contains("at least 90000 ms"), "{report}");
}

async fn connect(member: &Member) -> TcpStream {
    TcpStream::connect(member.client.url().trim_start_matches("http://")).await.unwrap()
}

/// Reads until the server closes the connection.
async fn rest(mut stream: TcpStream) -> String {
    let mut answer = String::new();
    timeout(PATIENCE, stream.read_to_string(&mut answer)).await.unwrap().unwrap();
    answer
}

#[tokio::test]
async fn a_stopped_node_hands_over_and_forwards_while_it_is_not_ready() {
    let (_server, store) = postgres();
    let mut a = Member::start(&store.with("CLUSTER__LINGER_MS", "60000"), "a").await;
    let mut b = Member::start(&store, "b").await;
    balanced(&store, 2).await;
    assert_eq!(a.status("/readyz").await, 200);

    let (mut pooled, mut worker, body) = (connect(&a).await, connect(&a).await, poll("idle").to_string());
    let head = format!(
        "POST /v1/workers/w/poll-tasks HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\n\
         expect: 100-continue\r\ncontent-length: {}\r\n\r\n",
        body.len()
    );
    worker.write_all(head.as_bytes()).await.unwrap();
    worker.read_exact(&mut [0; "HTTP/1.1 100 Continue\r\n\r\n".len()]).await.unwrap();
    worker.write_all(body.as_bytes()).await.unwrap();

    let pid = rustix::process::Pid::from_raw(a.child.id().unwrap() as i32).unwrap();
    rustix::process::kill_process(pid, rustix::process::Signal::TERM).unwrap();
    let answer = rest(worker).await;
    assert!(answer.contains("connection: close") && answer.ends_with(r#"{"tasks":[]}"#), "{answer}");
    assert_eq!((a.status("/readyz").await, a.status("/livez").await), (503, 200));
    pooled.write_all(b"GET /v1/ping HTTP/1.1\r\nhost: localhost\r\n\r\n").await.unwrap();
    let answer = rest(pooled).await;
    assert!(answer.starts_with("HTTP/1.1 200") && answer.contains("connection: close"), "{answer}");

    a.logged("left the cluster").await;
    assert_eq!(owners(&steer(&store, &["partitions"]).await), ["b"; PARTITIONS as usize]);
    a.create_everywhere().await;

    // The last node has no heir, and does not wait for one.
    crate::stores::fixtures::terminate(&mut b.child).await;
    assert!(b.logged("left the cluster").await.contains("kept=8"));
}

#[tokio::test]
async fn an_old_connection_is_closed_and_a_programs_router_keeps_its_probe_paths() {
    let node = Box::pin(Node::builder().memory().open()).await.unwrap();
    let mut options = leasehold::embed::http_defaults(&node);
    options.readiness = None;
    let router = leasehold_http::router(Arc::new(node.engine().clone()), options);
    let (listener, mut limits) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), ConnectionLimits::default());
    limits.max_age = Some(Duration::ZERO);
    let mut stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    tokio::spawn(serve_on(listener, None, router, limits, std::future::pending(), None::<std::future::Ready<()>>));
    stream.write_all(b"GET /readyz HTTP/1.1\r\nhost: localhost\r\n\r\n").await.unwrap();
    let answer = rest(stream).await;
    assert!(answer.starts_with("HTTP/1.1 404") && answer.contains("connection: close"), "{answer}");
}

#[tokio::test]
async fn heartbeats_have_a_thread_that_ends_with_the_node() {
    let (server, _) = valkey();
    let node = Box::pin(Node::builder().redis(RedisOptions::new(server.url())).open()).await.unwrap();
    let runtime = node.engine().env().heartbeat_runtime.clone().unwrap();
    let name = runtime.spawn(async { std::thread::current().name().map(str::to_owned) });
    assert_eq!(name.await.unwrap().as_deref(), Some("heartbeat"));
    let endless = runtime.spawn(std::future::pending::<()>());
    node.engine().shutdown().await;
    assert!(timeout(PATIENCE, endless).await.unwrap().unwrap_err().is_cancelled());
}

#[tokio::test]
async fn a_member_has_the_series_of_the_alerts_on_a_cluster() {
    let (_server, store) = valkey();
    let (a, b) = (Member::start(&store, "a").await, Member::start(&store, "b").await);
    balanced(&store, 2).await;
    let text = String::from_utf8(b.client.get("/metrics").await.unwrap().bytes.clone()).unwrap();
    let link = format!("link_up{{peer=\"{}\"}} 1", a.address);
    for sample in [&link, "held_callers 0", "takeovers_total{reason=\"given\"} ", "node_lease_left_seconds "] {
        assert!(text.contains(&format!("\nleasehold_{sample}")), "{sample}: {text}");
    }
}
