//! Runs `worker.py`, which follows the rules of `docs/workers.md`, behind a proxy that breaks connections.
//!
//! The test moves the engine's clock only while every slot runs a `long` job, and only after all their leases have been
//! renewed. So those jobs outlast their first lease without losing it, however fast or slow the machine is.

use crate::testing::{Harness, json, listen};
use crate::{ConnectionLimits, Secret};
use axum::extract::Request;
use axum::middleware::{self, Next};
use axum::response::IntoResponse;
use leasehold_services::{Connection, Kind, Tap, TcpProxy};
use rustix::process::{Pid, Signal, kill_process};
use std::collections::HashSet;
use std::io;
use std::net::SocketAddr;
use std::process::Stdio;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::{Child, ChildStderr, Command};
use tokio::sync::Notify;

const SLOTS: usize = 4;
const LEASE_MS: i64 = 150;

/// The worker's process, with the handlers of `jobs.py`.
fn start(server: SocketAddr, token: &str) -> Child {
    command(server, token, include_str!("jobs.py")).spawn().unwrap()
}

/// Builds the command that runs `worker.py` with the Python code `ending` appended, which supplies the handlers.
fn command(server: SocketAddr, token: &str, ending: &str) -> Command {
    let mut command = Command::new("python3");
    command.envs(Kind::Python.programs().unwrap().variables());
    command.arg("-c").arg([include_str!("worker.py"), ending].concat()).kill_on_drop(true);
    command.env("LEASEHOLD_URL", format!("http://{server}")).env("LEASEHOLD_TOKEN", token);
    command.env("LEASE_MS", LEASE_MS.to_string()).env("no_proxy", "*");
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

/// Collects the worker's log, and notifies when it has handled the signal.
async fn read_log(log: ChildStderr, stopping: Arc<Notify>) -> Vec<String> {
    let (mut lines, mut all) = (BufReader::new(log).lines(), Vec::new());
    while let Some(line) = lines.next_line().await.unwrap() {
        if line.contains("stopping after") {
            stopping.notify_one();
        }
        all.push(line);
    }
    all
}

/// Buffers the response of one connection. Of every 30 connections, one loses its response and one its last three
/// bytes.
struct Lossy {
    number: usize,
    answer: Mutex<Vec<u8>>,
}

impl Tap for Lossy {
    fn response(&self, _: &Connection, bytes: &[u8]) -> io::Result<()> {
        self.answer.lock().unwrap().extend(bytes);
        Ok(())
    }

    fn responses_ended(&self, connection: &Connection) -> io::Result<()> {
        let answer = self.answer.lock().unwrap();
        let length = match self.number % 30 {
            10 => 0,
            20 => answer.len().saturating_sub(3),
            _ => answer.len(),
        };
        drop(connection.reply(&answer[..length]));
        connection.cut()
    }
}

/// Serves the API behind the proxy, which also drops every 30th request. Notifies `answered` after each response.
///
/// The first claims get no tasks, which must not make the worker exit.
async fn serve_unreliably(api: &Harness, answered: Arc<Notify>) -> SocketAddr {
    let requests = Arc::new(AtomicUsize::new(0));
    let router = api.router.clone().layer(middleware::from_fn(move |request: Request, next: Next| {
        let (answered, is_early) = (answered.clone(), requests.fetch_add(1, Ordering::Relaxed) < 2 * SLOTS);
        async move {
            let response = if is_early { r#"{"tasks":[]}"#.into_response() } else { next.run(request).await };
            answered.notify_one();
            response
        }
    }));
    let server = listen(router, ConnectionLimits::default()).await;
    let mut number = 0_usize;
    let taps = move || {
        number += 1;
        let loses_request = number.is_multiple_of(30);
        (!loses_request).then(|| Lossy { number, answer: Mutex::default() })
    };
    TcpProxy::tapped(server.port(), taps).unwrap().detach()
}

/// Advances the clock by two lease durations in four steps. After each step, waits until all `held` have been renewed.
async fn outlast_leases(api: &Harness, held: &[String], answered: &Notify) {
    for _ in 0..4 {
        api.advance(LEASE_MS / 2);
        for id in held {
            while api.snapshot(id).await["current_lease"]["expires_at"].as_i64().unwrap() < api.now() + LEASE_MS {
                answered.notified().await;
            }
        }
    }
}

/// Returns the kind of an execution, and a part of its failure's reason if it must fail.
const fn job(number: usize) -> (&'static str, Option<&'static str>) {
    match number % 200 {
        1 => ("huge", Some("the result has 2097154 bytes")),
        2 => ("large", Some("bytes was refused: 413")),
        3 => ("raises", Some("ValueError")),
        4 => ("opaque", Some("the result is not JSON")),
        196.. => ("long", None),
        _ => ("plain", None),
    }
}

#[tokio::test]
async fn a_thousand_executions_are_done_once_and_reported_rightly_over_broken_connections() {
    let api = Harness::with(|options| options.limits.complete = 256 << 10).await;
    let (answered, stopping) = (Arc::new(Notify::new()), Arc::new(Notify::new()));
    let mut worker = start(serve_unreliably(&api, answered.clone()).await, "");
    let log = tokio::spawn(read_log(worker.stderr.take().unwrap(), stopping.clone()));
    let mut runs = BufReader::new(worker.stdout.take().unwrap()).lines();
    let mut ids = Vec::new();
    // Five rounds: short work, then long work for every slot.
    for count in [196, SLOTS].repeat(5) {
        let first = ids.len();
        for number in first..first + count {
            ids.push(api.create_with("default", json!({"execution_kind": job(number).0, "payload": number})).await);
        }
        // The worker prints the id of each execution that it runs.
        let mut open: HashSet<_> = ids[first..].iter().collect();
        while !open.is_empty() {
            let Some(id) = runs.next_line().await.unwrap() else { panic!("the worker ended: {:#?}", log.await) };
            assert!(open.remove(&id), "{id} ran twice");
        }

        // Stop the worker during the last long jobs, which it must still finish.
        if ids.len() == 1000 {
            kill_process(Pid::from_raw(worker.id().unwrap() as i32).unwrap(), Signal::TERM).unwrap();
            stopping.notified().await;
        }

        // Each long job returns when it reads a line from standard input.
        if count == SLOTS {
            outlast_leases(&api, &ids[first..], &answered).await;
            worker.stdin.as_mut().unwrap().write_all(&[b'\n'; SLOTS]).await.unwrap();
        }
    }
    assert_eq!(runs.next_line().await.unwrap(), None);

    let (repeats, others): (Vec<_>, Vec<_>) =
        log.await.unwrap().into_iter().partition(|line| line.contains("repeating"));
    assert!(worker.wait().await.unwrap().success() && others.len() == 1, "{others:#?}");
    assert!(repeats.len() >= 250, "only {} connections broke", repeats.len());

    // Every execution has ended as expected, in its first attempt.
    for (number, id) in ids.iter().enumerate() {
        let info = api.info(id).await;
        assert_eq!(info["current_attempt_index"], 0, "{info}");
        match job(number).1 {
            None => assert_eq!(api.result(id).await, number.to_string()),
            Some(reason) => assert!(info["failure_reason"].as_str().unwrap().contains(reason), "{info}"),
        }
    }
}

#[tokio::test]
async fn the_worker_runs_on_types_generated_from_the_document() {
    let (folder, packages) = (tempfile::tempdir().unwrap(), leasehold_services::python_packages().unwrap());
    std::os::unix::fs::symlink(concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs"), folder.path().join("docs")).unwrap();
    let mut generate = Command::new("sh");
    generate
        .arg("-c")
        .arg(super::blocks(&super::page("workers.md"), "sh").next().unwrap())
        .envs(Kind::Python.programs().unwrap().variables());
    let generated = generate.current_dir(&folder).env("PYTHONPATH", &packages).output().await.unwrap();
    assert!(generated.status.success(), "{generated:?}");

    let api = Harness::new().await;
    let done = api.create_with("default", json!({"execution_kind": "resize", "payload": {"id": 7}})).await;
    let failed = api.create("default").await;
    let server = listen(api.router.clone(), ConnectionLimits::default()).await;
    let ending = include_str!("typed.py");
    let ended = command(server, "", ending).current_dir(&folder).env("PYTHONPATH", &packages).output().await.unwrap();
    assert!(ended.status.success(), "{}", String::from_utf8_lossy(&ended.stderr));
    assert_eq!(api.result(&done).await, r#"{"resized": {"id": 7}}"#);
    assert_eq!(api.info(&failed).await["failure_reason"], "no handler for the kind 'send'");
}

#[tokio::test]
async fn a_wrong_token_ends_the_worker_with_the_reason() {
    let api = Harness::with(|options| options.token = Some(Secret::try_new("right").unwrap())).await;
    let server = listen(api.router.clone(), ConnectionLimits::default()).await;
    let ended = start(server, "hunter2").wait_with_output().await.unwrap();
    let log = String::from_utf8_lossy(&ended.stderr);
    assert_eq!(ended.status.code(), Some(1));
    assert!(log.contains("invalid Authorization") && !log.contains("hunter2"), "{log}");
}

#[tokio::test]
async fn the_suspension_of_the_page_is_accepted() {
    let api = Harness::new().await;
    api.seed().await;
    let id = api.create("mail").await;
    let mut body: serde_json::Value =
        serde_json::from_str(super::blocks(&super::page("workers.md"), "json").next().unwrap()).unwrap();
    body["handle"] = api.lease(&id).await["handle"].take();
    let answer = api.post(&id, "suspend", body).await;
    assert_eq!(api.state(&id).await, "suspended", "{}", answer.body);
}
