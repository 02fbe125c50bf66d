//! `leasehold serve` as a process: what it refuses, what it says, how it ends.

mod access;
mod dev;
mod file;
mod metrics;
mod process;
mod revocation;
mod tls;

use crate::cli::http::HttpClient;
use crate::embed::older_sqlite;
use leasehold::ids::ExecutionId;
use serde_json::{Value, json};
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::net::TcpStream;
use tokio::process::{Child, ChildStdout, Command};
use tokio::sync::mpsc;

const PATIENCE: Duration = Duration::from_mins(1);

fn serve(dir: &Path) -> Command {
    command(dir, &[], &["serve", "--json"])
}

/// Describes a run of the binary, started by `wrapper` unless that is empty.
fn command(dir: &Path, wrapper: &[&str], args: &[&str]) -> Command {
    let words = [wrapper, &[env!("CARGO_BIN_EXE_leasehold")], args].concat();
    let mut command = Command::new(words[0]);
    for (name, _) in std::env::vars_os() {
        if name.to_str().is_some_and(|name| name.starts_with("LEASEHOLD_")) {
            command.env_remove(name);
        }
    }
    // Few partitions: what is tested here does not depend on their number.
    command.env("LEASEHOLD_PARTITIONS__FLOW", "4").env("LEASEHOLD_HTTP__LISTEN", "127.0.0.1:0");
    command.env("LEASEHOLD_STORE__WAL_RESERVE_MIB", "1");
    command.current_dir(dir).args(&words[1..]).kill_on_drop(true);
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

/// Runs a server that should not start: its code and what it says.
async fn refused(mut command: Command) -> String {
    let output = tokio::time::timeout(PATIENCE, command.output()).await.unwrap().unwrap();
    let told = String::from_utf8(output.stderr).unwrap();
    assert_eq!((output.status.code(), output.stdout), (Some(1), Vec::new()), "{told}");
    told
}

/// Runs a command to its end. Returns its success and all that it printed.
async fn outcome(command: &mut Command) -> (bool, String) {
    let output = tokio::time::timeout(PATIENCE, command.output()).await.unwrap().unwrap();
    (output.status.success(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

async fn signal(child: &Child, signal: &str) {
    // The shell has `kill` built in, and a fresh Debian has no such program.
    let line = format!("kill {signal} {}", child.id().unwrap());
    assert!(Command::new("/bin/sh").args(["-c", &line]).status().await.unwrap().success());
}

/// A server's log, read as it comes so that the pipe never fills.
struct Log(mpsc::UnboundedReceiver<String>);

impl Log {
    fn of(child: &mut Child) -> Self {
        let mut lines = BufReader::new(child.stderr.take().unwrap()).lines();
        let (send, log) = mpsc::unbounded_channel();
        tokio::spawn(
            async move { while lines.next_line().await.unwrap().is_some_and(|line| send.send(line).is_ok()) {} },
        );
        Self(log)
    }

    /// Returns the next line that holds a text.
    async fn until(&mut self, text: &str) -> String {
        let mut others = Vec::new();
        while let Ok(Some(line)) = tokio::time::timeout(PATIENCE, self.0.recv()).await {
            if line.contains(text) {
                return line;
            }
            others.push(line);
        }
        panic!("no {text:?} in {others:#?}");
    }
}

struct Running {
    log: Log,
    child: Child,
    client: HttpClient,
    /// Kept open, so that the server can go on writing.
    _lines: Lines<BufReader<ChildStdout>>,
}

impl Running {
    async fn start(mut command: Command, token: Option<&str>) -> Self {
        let mut child = command.spawn().unwrap();
        let log = Log::of(&mut child);
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
        let line = tokio::time::timeout(PATIENCE, lines.next_line()).await.unwrap().unwrap().unwrap();
        let told: Value = serde_json::from_str(&line).unwrap();
        let client = HttpClient::new(told["url"].as_str().unwrap(), token).unwrap();
        Self { log, child, client, _lines: lines }
    }

    async fn submit(&self) -> Result<ExecutionId, String> {
        let body = json!({"namespace": "n", "lane_id": "l", "execution_kind": "k"});
        let created = self.client.post("/v1/executions", &body).await.map_err(|error| error.to_string())?;
        Ok(created.json().unwrap()["Created"]["execution_id"].as_str().unwrap().parse().unwrap())
    }

    async fn assert_states(&self, ids: &[ExecutionId], state: &str) {
        for id in ids {
            let path = crate::cli::http::execution_path(*id, "/state");
            assert_eq!(self.client.get(&path).await.unwrap().json().unwrap(), json!(state), "{id}");
        }
    }

    /// Runs a command against this server.
    async fn run(&self, dir: &Path, args: &[&str]) -> (bool, String) {
        outcome(command(dir, &[], args).args(["--url", self.client.url()])).await
    }

    async fn signal(&self, name: &str) {
        signal(&self.child, name).await;
    }

    /// Sends a signal; the code the server ends with.
    async fn end(mut self, signal: &str) -> Option<i32> {
        self.signal(signal).await;
        tokio::time::timeout(PATIENCE, self.child.wait()).await.unwrap().unwrap().code()
    }
}

#[tokio::test]
async fn it_serves_until_told_to_stop_and_goes_on_where_it_was() {
    let dir = tempfile::tempdir().unwrap();
    let server = Running::start(serve(dir.path()), None).await;
    let health = server.client.get("/healthz").await.unwrap().json().unwrap();
    assert_eq!(health, json!({"status": "ok"}));
    let body = json!({"namespace": "n", "lane_id": "l", "execution_kind": "k"});
    let created = server.client.post("/v1/executions", &body).await.unwrap().json().unwrap();
    let id = created["Created"]["execution_id"].as_str().unwrap().parse().unwrap();
    assert_eq!(server.end("-TERM").await, Some(0));

    let server = Running::start(serve(dir.path()), None).await;
    let path = crate::cli::http::execution_path(id, "/state");
    assert_eq!(server.client.get(&path).await.unwrap().json().unwrap(), json!("waiting"));
    assert_eq!(server.end("-INT").await, Some(0));
}

#[tokio::test]
async fn it_stops_although_a_caller_waits() {
    let dir = tempfile::tempdir().unwrap();
    let server = Running::start(serve(dir.path()), None).await;
    let wait = crate::cli::http::execution_path(server.submit().await.unwrap(), "/wait?timeout_ms=60000");
    let mut stream = TcpStream::connect(server.client.url().trim_start_matches("http://")).await.unwrap();
    // The server reads both requests at once, and begins the second before it looks for a stop.
    // So the first response signals the wait.
    let requests = ["/healthz", &wait].map(|path| format!("GET {path} HTTP/1.1\r\nhost: localhost\r\n\r\n"));
    stream.write_all(requests.concat().as_bytes()).await.unwrap();
    let (mut stream, mut health, mut answer) = (BufReader::new(stream), Vec::new(), String::new());
    tokio::time::timeout(PATIENCE, stream.read_until(b'}', &mut health)).await.unwrap().unwrap();

    assert_eq!(server.end("-TERM").await, Some(0));
    stream.read_to_string(&mut answer).await.unwrap();
    assert!(answer.starts_with("HTTP/1.1 204 "), "{answer:?}");
    assert!(answer.contains("connection: close\r\n"), "the wait ended before the stop: {answer:?}");
}

#[tokio::test]
async fn told_twice_it_ends_at_once() {
    let dir = tempfile::tempdir().unwrap();
    let mut server = Running::start(serve(dir.path()), None).await;
    // A request whose body never comes holds the server up for seconds.
    let address = server.client.url().trim_start_matches("http://").to_owned();
    let mut stream = TcpStream::connect(address).await.unwrap();
    let head = "POST /v1/executions HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\n\
                content-length: 9\r\nexpect: 100-continue\r\n\r\n";
    stream.write_all(head.as_bytes()).await.unwrap();
    // The server asks for the body, so that the request is under way.
    assert!(stream.read(&mut [0; 64]).await.unwrap() > 0);
    let code = loop {
        // Two signals in one moment may count as one.
        signal(&server.child, "-TERM").await;
        if let Ok(ended) = tokio::time::timeout(Duration::from_millis(50), server.child.wait()).await {
            break ended.unwrap().code();
        }
    };
    assert_eq!(code, Some(1), "it did not wait for the body");
}

#[tokio::test]
async fn other_machines_are_not_served_without_a_token() {
    let dir = tempfile::tempdir().unwrap();
    let mut command = serve(dir.path());
    command.env("LEASEHOLD_HTTP__LISTEN", "0.0.0.0:0");
    let told = refused(command).await;
    assert!(told.contains("http.listen: 0.0.0.0:0 can be reached from other machines"), "{told}");
    assert!(!dir.path().join("leasehold.db").exists(), "the store is not touched");

    let mut command = serve(dir.path());
    command.env("LEASEHOLD_HTTP__LISTEN", "0.0.0.0:0").env("LEASEHOLD_HTTP__ALLOW_INSECURE", "true");
    assert_eq!(Running::start(command, None).await.end("-TERM").await, Some(0));

    let mut command = serve(dir.path());
    command.env("LEASEHOLD_HTTP__LISTEN", "0.0.0.0:0").env("LEASEHOLD_HTTP__TOKEN", "hunter2");
    let server = Running::start(command, Some("hunter2")).await;
    assert!(server.client.get("/v1/ping").await.is_ok());
    let stranger = HttpClient::new(server.client.url(), None).unwrap();
    assert_eq!(stranger.get("/v1/ping").await.unwrap_err().refusal().unwrap().status.as_u16(), 401);
    assert_eq!(server.end("-TERM").await, Some(0));
}

#[tokio::test]
async fn an_unknown_key_is_named_with_its_line() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("cluster.toml"), "[store]\nkind = \"memory\"\n[http]\nporrt = 1\n").unwrap();
    let told = refused(serve(dir.path())).await;
    assert!(told.starts_with("error: cluster.toml:4: unknown field `porrt`"), "{told}");
}

#[tokio::test]
async fn what_it_cannot_use_is_told() {
    let dir = tempfile::tempdir().unwrap();
    for (variable, value, told) in [
        ("LEASEHOLD_CONFIG", "none.toml", "none.toml: "),
        ("LEASEHOLD_HTTP__TOKEN", "a b", "http.token: "),
        ("LEASEHOLD_HTTP__CORS_ORIGINS", "nowhere", "http.cors_origins: "),
        ("LEASEHOLD_LOG__FILTER", "a=b=c", "log.filter: "),
        ("LEASEHOLD_NODE__LEASE", "5", "LEASEHOLD_NODE__LEASE: unknown key"),
        ("LEASEHOLD_STORE__PATH", "none/work.db", "none"),
        ("LEASEHOLD_HTTP__LISTEN", "192.0.2.1:1", "http.listen: 192.0.2.1:1"),
    ] {
        let mut command = serve(dir.path());
        let refusal = refused({
            command.env(variable, value);
            command
        });
        let refusal = refusal.await;
        assert!(refusal.starts_with("error: ") && refusal.contains(told), "{variable}: {refusal}");
    }
}

#[tokio::test]
async fn a_store_that_is_open_elsewhere_is_refused_with_its_owner() {
    let dir = tempfile::tempdir().unwrap();
    let server = Running::start(serve(dir.path()), None).await;
    let told = refused(serve(dir.path())).await;
    assert!(told.contains("is in use (pid "), "{told}");
    assert_eq!(server.end("-TERM").await, Some(0));
}
