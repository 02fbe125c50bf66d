//! The command line from end to end: the binary against a server of this
//! process.

mod access;
mod actor_upkeep;
mod actors;
mod backup;
mod budgets;
mod codec;
mod connection;
mod controls;
mod doctor;
mod erasure;
mod files;
mod flow_files;
mod flows;
pub mod front;
mod hints;
pub mod http;
mod inputs;
pub mod live_actors;
mod modes;
mod mounted;
mod outcomes;
mod profiles;
mod restarts;
mod schedule;
mod schedules;
mod search;
mod shell;
mod steps;
mod streams;
mod tail;
mod tasks;
mod tls;
mod trends;
mod waits;

use leasehold::Node;
use leasehold::embed::{EngineOptions, http_defaults};
use leasehold_core::partition::PartitionConfig;
use leasehold_http::{HttpOptions, Secret, serve};
use serde_json::Value;
use std::net::SocketAddr;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpListener;
use tokio::process::Command;

const PATIENCE: Duration = Duration::from_secs(30);

const ROOT: &str = "hunter2";

const PARTITIONS: u16 = 8;

/// The result of one run of the binary.
#[derive(Debug)]
struct Ended {
    code: Option<i32>,
    data: String,
    notes: String,
}

impl Ended {
    fn json(&self) -> Value {
        assert_eq!(self.code, Some(0), "{}", self.notes);
        serde_json::from_str(&self.data).unwrap_or_else(|error| panic!("{error}: {}", self.data))
    }

    /// Asserts the exit code and a part of the standard error output.
    #[track_caller]
    fn says(&self, code: i32, note: &str) {
        assert!(self.code == Some(code) && self.notes.contains(note), "expected {code} and {note:?}: {self:?}");
    }

    /// The envelope of a refusal, which is no data.
    fn refusal(&self) -> Value {
        assert_eq!((self.code, self.data.as_str()), (Some(1), ""), "{}", self.notes);
        serde_json::from_str(&self.notes).unwrap_or_else(|error| panic!("{error}: {}", self.notes))
    }
}

/// A command of the binary, without this process's own variables of it.
fn command(args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_leasehold"));
    for (name, _) in std::env::vars_os() {
        if name.to_str().is_some_and(|name| name.starts_with("LEASEHOLD_")) {
            command.env_remove(name);
        }
    }
    // The profiles of whoever runs the tests must not choose the server.
    command.env("XDG_CONFIG_HOME", concat!(env!("CARGO_TARGET_TMPDIR"), "/no-profiles"));
    command.env("XDG_STATE_HOME", concat!(env!("CARGO_TARGET_TMPDIR"), "/state"));
    command.args(args).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    command
}

async fn run(mut command: Command) -> Ended {
    end(command.spawn().unwrap()).await
}

/// Runs a command with this standard input.
async fn fed(mut command: Command, input: &[u8]) -> Ended {
    let mut child = command.stdin(Stdio::piped()).spawn().unwrap();
    child.stdin.take().unwrap().write_all(input).await.unwrap();
    end(child).await
}

/// Reserves a port on which nothing listens, and returns its address too.
fn nobody() -> (tokio::net::TcpSocket, String) {
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let url = format!("http://{}", socket.local_addr().unwrap());
    (socket, url)
}

fn utf16(text: &str) -> Vec<u8> {
    text.encode_utf16().flat_map(u16::to_le_bytes).collect()
}

async fn end(child: tokio::process::Child) -> Ended {
    let output = tokio::time::timeout(PATIENCE, child.wait_with_output()).await.unwrap().unwrap();
    Ended {
        code: output.status.code(),
        data: String::from_utf8(output.stdout).unwrap(),
        notes: String::from_utf8(output.stderr).unwrap(),
    }
}

/// A server of this process, on a node of its own in memory.
struct Server {
    node: Node,
    address: SocketAddr,
}

impl Server {
    async fn start() -> Self {
        Self::with(|_| {}).await
    }

    async fn with(change: impl FnOnce(&mut HttpOptions)) -> Self {
        Self::on_new_node(|full| {
            let mut bare = HttpOptions { health: full.health, ..HttpOptions::new(full.partitions, full.entropy) };
            change(&mut bare);
            bare
        })
        .await
    }

    /// Returns a server that knows API keys. [`ROOT`] is its token.
    async fn with_keys() -> Self {
        Self::on_new_node(|full| HttpOptions { token: Some(Secret::try_new(ROOT).unwrap()), ..full }).await
    }

    async fn on_new_node(change: impl FnOnce(HttpOptions) -> HttpOptions) -> Self {
        let partitions = PartitionConfig { num_flow_partitions: PARTITIONS, ..PartitionConfig::default() };
        let options = EngineOptions { partitions, ..EngineOptions::default() };
        let node = Node::builder().memory().options(options).open().await.unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let router = leasehold_http::router(Arc::new(node.engine().clone()), change(http_defaults(&node)));
        tokio::spawn(serve(listener, router, std::future::pending()));
        Self { node, address }
    }

    async fn with_token(token: &str) -> Self {
        Self::with(|options| options.token = Some(Secret::try_new(token).unwrap())).await
    }

    fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    /// Runs the binary against this server.
    async fn run(&self, args: &[&str]) -> Ended {
        run(self.command(args)).await
    }

    fn command(&self, args: &[&str]) -> Command {
        let mut command = command(args);
        command.env("LEASEHOLD_URL", self.url());
        command
    }

    /// As [`Self::run`], with JSON.
    async fn json(&self, args: &[&str]) -> Value {
        self.run(&[args, &["--json"]].concat()).await.json()
    }

    /// As [`Self::run`], with the refusal as JSON.
    async fn refused(&self, args: &[&str]) -> Value {
        self.run(&[args, &["--json"]].concat()).await.refusal()
    }

    async fn submit(&self, args: &[&str]) -> String {
        let told = self.json(&[&["submit"], args].concat()).await;
        told["execution_id"].as_str().unwrap().to_owned()
    }

    async fn state(&self, id: &str) -> Value {
        self.json(&["inspect", id]).await["execution"]["public_state"].clone()
    }

    /// Every execution there is.
    async fn all(&self) -> Vec<Value> {
        self.json(&["search", "--limit", "1000"]).await["items"].as_array().unwrap().clone()
    }
}
