//! The server's process: its start, its signals, its log, its limits.

use crate::serve::{Log, PATIENCE, Running, command, outcome, refused, serve};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde_json::{Value, json};
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{ConnectOptions, Executor};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};

#[tokio::test]
async fn a_hangup_ends_it_in_order_unless_it_was_ignored_at_the_start() {
    for (disposition, ends) in [("--default-signal=HUP", "SIGHUP"), ("--ignore-signal=HUP", "SIGTERM")] {
        let dir = tempfile::tempdir().unwrap();
        let mut server = Running::start(command(dir.path(), &["env", disposition], &["serve", "--json"]), None).await;
        server.signal("-HUP").await;
        if ends == "SIGTERM" {
            server.submit().await.unwrap();
            server.signal("-TERM").await;
        }
        assert!(server.log.until("stopping").await.contains(ends));
        assert!(server.child.wait().await.unwrap().success());
    }
}

#[tokio::test]
async fn the_log_names_start_and_stop_as_json() {
    let dir = tempfile::tempdir().unwrap();
    let mut command = serve(dir.path());
    command.env("LEASEHOLD_LOG_FORMAT", "json").env("LEASEHOLD_HTTP_TOKEN", "hunter2");
    let mut server = Running::start(command, None).await;
    let line = server.log.until("\"message\":\"started\"").await;
    let started: Value = serde_json::from_str(&line).unwrap();
    assert_eq!((&started["version"], &started["token_required"]), (&json!(env!("CARGO_PKG_VERSION")), &json!(true)));
    assert!(line.contains("/leasehold.db") && !line.contains("hunter2"), "{line}");
    if cfg!(debug_assertions) {
        server.log.until("\"message\":\"this server is unoptimised").await;
    }
    server.signal("-TERM").await;
    server.log.until("\"message\":\"stopped\"").await;
}

#[tokio::test]
async fn it_waits_for_a_store_that_is_not_ready() {
    let dir = tempfile::tempdir().unwrap();
    assert!(outcome(&mut command(dir.path(), &[], &["migrate"])).await.0);
    let mut other = SqliteConnectOptions::new().filename(dir.path().join("leasehold.db")).connect().await.unwrap();
    other.execute("BEGIN IMMEDIATE").await.unwrap();
    let mut child = serve(dir.path()).spawn().unwrap();
    let mut log = Log::of(&mut child);
    assert!(log.until("waiting for the store").await.contains("another program holds the SQLite file locked"));
    other.execute("ROLLBACK").await.unwrap();
    log.until("started").await;
}

#[tokio::test]
async fn the_wait_for_a_store_ends_with_its_time_or_a_signal() {
    let dir = tempfile::tempdir().unwrap();
    // Bound and not listening: the port is ours and refuses connections.
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    for kind in ["postgres", "redis"] {
        let mut command = serve(dir.path());
        let url = format!("{kind}://me:hunter2@{}", socket.local_addr().unwrap());
        command.env("LEASEHOLD_STORE__KIND", kind).env(format!("LEASEHOLD_STORE__{kind}__URL"), url);
        let mut child = command.spawn().unwrap();
        Log::of(&mut child).until("waiting for the store").await;
        crate::serve::signal(&child, "-TERM").await;
        assert!(child.wait().await.unwrap().success());
        command.env("LEASEHOLD_STORE__WAIT_MS", "1");
        let told = refused(command).await;
        assert!(told.contains("not ready within 1 ms (store.wait_ms)") && !told.contains("hunter2"), "{told}");
    }
}

/// Sends the head of a request and returns the connection with the first status.
async fn begin(server: &Running, head: &str) -> (TcpStream, String) {
    let mut stream = TcpStream::connect(server.client.url().trim_start_matches("http://")).await.unwrap();
    stream.write_all(head.as_bytes()).await.unwrap();
    let mut status = [0; "HTTP/1.1 100 Continue\r\n\r\n".len()];
    tokio::time::timeout(PATIENCE, stream.read_exact(&mut status)).await.unwrap().unwrap();
    (stream, String::from_utf8_lossy(&status[9..12]).into_owned())
}

#[tokio::test]
async fn configured_hosts_are_accepted_and_no_others() {
    let dir = tempfile::tempdir().unwrap();
    let mut command = serve(dir.path());
    command.env("LEASEHOLD_HTTP__HOSTS", "jobs.test");
    let server = Running::start(command, None).await;
    assert_eq!(begin(&server, "GET /v1/ping HTTP/1.1\r\nhost: jobs.test\r\n\r\n").await.1, "200");
    assert!(begin(&server, "GET /v1/ping HTTP/1.1\r\nhost: other.test\r\n\r\n").await.1.starts_with('4'));
}

#[tokio::test]
async fn three_thousand_workers_wait_at_a_soft_limit_of_1024_handles() {
    let own = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: own.maximum, ..own }).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let limited = ["sh", "-c", "ulimit -S -n 1024 && exec \"$0\" \"$@\""];
    let server = Running::start(command(dir.path(), &limited, &["serve", "--json"]), None).await;
    let mut workers = Vec::new();
    for number in 0..3000 {
        let asked = json!({"worker_instance_id": format!("w{number}"), "lanes": ["l"], "credits": 1, "lease_ttl_ms": 600_000, "max_wait_ms": 30_000});
        let body = asked.to_string();
        let head = format!(
            "POST /v1/workers/w/claim HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\n\
             connection: close\r\nexpect: 100-continue\r\ncontent-length: {}\r\n\r\n",
            body.len()
        );
        let (mut stream, status) = begin(&server, &head).await;
        assert_eq!(status, "100", "worker {number}");
        stream.write_all(body.as_bytes()).await.unwrap();
        workers.push(stream);
    }
    server.client.get("/healthz").await.unwrap();
    server.submit().await.unwrap();
    // The stop answers every worker that still waits.
    server.signal("-TERM").await;
    for mut worker in workers {
        let mut answer = String::new();
        tokio::time::timeout(PATIENCE, worker.read_to_string(&mut answer)).await.unwrap().unwrap();
        assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
    }
}
