//! `leasehold dev`: the command that it runs, and the clock of `--test`.

use crate::cli::http::HttpClient;
use crate::serve::{Log, PATIENCE, Running, command, refused, signal};
use serde_json::{Value, json};
use std::path::Path;
use std::process::Stdio;
use tokio::io::{AsyncBufReadExt, BufReader, Lines};
use tokio::process::{Child, ChildStdout};

const START_MS: i64 = 1_000_000_000_000;

/// Starts a server whose clock stands, so that times are exact.
async fn test_server(dir: &Path, now_ms: i64, more: &[&str]) -> Running {
    let now_ms = now_ms.to_string();
    let mut command = command(dir, &[], &[&["dev", "--test", "--still", "--now-ms", &now_ms], more].concat());
    command.stdin(Stdio::piped());
    Running::start(command, None).await
}

async fn post(client: &HttpClient, path: &str, body: Value) -> Value {
    client.post(path, &body).await.unwrap().json().unwrap()
}

async fn advance(server: &Running, body: Value) -> Value {
    post(&server.client, "/v1/test/advance", body).await
}

async fn claim(client: &HttpClient) {
    let poll = json!({"worker_instance_id": "w-1", "lanes": ["l"], "credits": 1, "lease_ttl_ms": 600_000, "max_wait_ms": 30_000});
    let tasks = post(client, "/v1/workers/w/claim", poll).await;
    assert!(tasks.to_string().contains("execution_id"), "{tasks}");
}

#[tokio::test]
async fn a_test_server_waits_for_work_and_keeps_or_drops_the_leases_that_are_named() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("cluster.toml"), "not read").unwrap();
    let mut server = test_server(dir.path(), START_MS, &[]).await;
    let id = server.submit().await.unwrap();
    let ready = advance(&server, json!({"by_ms": 5, "wait_ms": 0})).await;
    assert_eq!((&ready["outcome"], &ready["ready"], &ready["to_ms"]), (&json!("busy"), &json!(["l"]), &Value::Null));
    assert_eq!(advance(&server, json!({"until": id, "lanes": []})).await["outcome"], "stuck");
    claim(&server.client).await;
    let held = advance(&server, json!({"by_ms": 5, "wait_ms": 0})).await;
    assert_eq!((&held["outcome"], &held["now_ms"]), (&json!("busy"), &json!(START_MS)));
    let lease = [&held["leases"][0]["lease_id"]];

    let kept = advance(&server, json!({"by_ms": 3_600_000, "keep": lease})).await;
    assert_eq!((&kept["now_ms"], &kept["leases"]), (&json!(START_MS + 3_600_000), &held["leases"]));
    let lapsed = advance(&server, json!({"by_ms": 3_600_000, "lapse": lease, "lanes": [], "max_jumps": 1})).await;
    assert_eq!((&lapsed["outcome"], &lapsed["leases"]), (&json!("limit"), &json!([])));
    assert!(lapsed["now_ms"].as_i64().unwrap() <= START_MS + 4_200_000, "{lapsed}");

    for (body, cause) in [
        (json!({"by": 1}), "by_ms"),
        (json!({"by_ms": 1, "to_ms": 1}), "give only one"),
        (json!({"by_ms": u64::MAX}), "clock cannot go past"),
        (json!({"wait_ms": 25_001}), "25000"),
        (json!({"until": "fp0-00000000-0000-0000-0000-000000000001"}), "not_found"),
    ] {
        let refusal = format!("{:?}", server.client.post("/v1/test/advance", &body).await.unwrap_err());
        assert!(refusal.contains(cause), "{refusal}");
    }
    drop(server.child.stdin.take());
    assert!(tokio::time::timeout(PATIENCE, server.child.wait()).await.unwrap().unwrap().success());
}

#[tokio::test]
async fn a_test_server_on_a_file_goes_on_after_a_kill() {
    let dir = tempfile::tempdir().unwrap();
    let server = test_server(dir.path(), START_MS, &["--db", "test.db"]).await;
    let body = json!({"execution_kind": "k", "delay_until": START_MS + 90_000_000});
    let id = post(&server.client, "/v1/executions", body).await["Created"]["execution_id"].clone();
    let now_ms = advance(&server, json!({"by_ms": 80_000_000})).await["now_ms"].as_i64().unwrap();
    server.end("-KILL").await;
    let server = test_server(dir.path(), now_ms, &["--db", "test.db"]).await;
    let stuck = advance(&server, json!({"until": id, "lanes": []})).await;
    assert_eq!((&stuck["outcome"], &stuck["now_ms"]), (&json!("stuck"), &json!(START_MS + 90_000_000)));
}

/// Prints its address and a signal. Its child ignores signals, and holds the output open for as long as it lives.
const WORKER: &str =
    "(trap '' INT TERM; exec tail -f /dev/null) & trap 'echo stopped; exit' TERM; echo $LEASEHOLD_URL; wait";

struct Dev {
    child: Child,
    log: Log,
    lines: Lines<BufReader<ChildStdout>>,
}

impl Dev {
    fn start(dir: &Path, flags: &[&str], script: &str) -> Self {
        let args = [&["dev", "--port", "0"], flags, &["--", "sh", "-c", script]].concat();
        let mut child = command(dir, &[], &args).spawn().unwrap();
        Self { log: Log::of(&mut child), lines: BufReader::new(child.stdout.take().unwrap()).lines(), child }
    }

    async fn line(&mut self) -> Option<String> {
        tokio::time::timeout(PATIENCE, self.lines.next_line()).await.unwrap().unwrap()
    }
}

#[tokio::test]
async fn a_change_restarts_the_command_and_frees_its_work() {
    let dir = tempfile::tempdir().unwrap();
    let mut dev = Dev::start(dir.path(), &["--watch", "."], WORKER);
    let url = dev.line().await.unwrap();
    let client = HttpClient::new(&url, None).unwrap();
    assert!(
        format!("{:?}", client.post("/v1/test/advance", &json!({})).await.unwrap_err()).contains("route_not_found")
    );
    post(&client, "/v1/executions", json!({"execution_kind": "k", "lane_id": "l"})).await;
    claim(&client).await;
    std::fs::write(dir.path().join("work.py"), "").unwrap();
    dev.log.until("work.py has changed").await;
    assert_eq!([dev.line().await.unwrap(), dev.line().await.unwrap()], ["stopped", &url]);
    claim(&client).await;
    signal(&dev.child, "-TERM").await;
    assert_eq!([dev.line().await, dev.line().await], [Some("stopped".to_owned()), None]);
    assert!(dev.child.wait().await.unwrap().success() && dir.path().join(".leasehold/dev.db").exists());
}

#[tokio::test]
async fn neither_an_ignored_file_nor_one_that_keeps_interrupting_work_restarts_the_command() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::create_dir(dir.path().join("out")).unwrap();
    let flags = ["--memory", "--watch", ".", "--ignore", "./out/", "--ignore", "*.pdf"];
    let mut dev = Dev::start(dir.path(), &flags, "echo $LEASEHOLD_URL; exec tail -f /dev/null");
    let client = HttpClient::new(&dev.line().await.unwrap(), None).unwrap();
    post(&client, "/v1/executions", json!({"execution_kind": "k", "lane_id": "l"})).await;
    // The note names the first changed file in the order of the alphabet.
    let files = ["a.pdf", "out/a", "report.csv", "work.py"];
    for (round, last) in [2, 2, 2, 3].into_iter().enumerate() {
        claim(&client).await;
        for file in &files[..=last] {
            std::fs::write(dir.path().join(file), "x".repeat(round)).unwrap();
        }
        let note = dev.log.until("has changed").await;
        assert!(note.contains(files[last]), "{round}: {note}");
        if round == 2 {
            dev.log.until("no longer watching ./report.csv").await;
        }
        dev.line().await.unwrap();
    }
}

#[tokio::test]
async fn the_command_and_the_server_end_with_each_other() {
    let dir = tempfile::tempdir().unwrap();
    let mut dev = Dev::start(dir.path(), &["--memory"], WORKER);
    dev.line().await.unwrap();
    signal(&dev.child, "-KILL").await;
    assert_eq!(dev.line().await, None);
    let mut dev = Dev::start(dir.path(), &["--memory"], "tail -f /dev/null & exit 7");
    assert_eq!((dev.line().await, dev.child.wait().await.unwrap().code()), (None, Some(7)));
    assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
}

#[tokio::test]
async fn a_busy_port_a_missing_folder_and_a_missing_command_are_named() {
    let dir = tempfile::tempdir().unwrap();
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = taken.local_addr().unwrap().port().to_string();
    for (args, cause) in [
        (&["--port", &port][..], "is in use; stop the server"),
        (&["--port", "0", "--watch", "nowhere", "--", "true"], "--watch nowhere: "),
        (&["--port", "0", "--memory", "--", "./absent"], "\"./absent\" was not found"),
    ] {
        let told = refused(command(dir.path(), &[], &[&["dev"], args].concat())).await;
        assert!(told.contains(cause), "{told}");
    }
    assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
}
