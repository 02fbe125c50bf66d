//! Starts `leasehold dev --test` or the nodes of a cluster, and calls them without the proxy.

use super::process::Log;
use super::{Options, Verdict, brief, within};
use leasehold_client::{Client, Method, Request, encoded};
use serde_json::Value;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};

/// The settings of a cluster's node. Its lease outlasts the stalls of a busy machine.
const NODE: [(&str, &str); 9] = [
    ("LEASEHOLD_STORE__KIND", "postgres"),
    ("LEASEHOLD_HTTP__LISTEN", "127.0.0.1:0"),
    ("LEASEHOLD_CLUSTER__LISTEN", "127.0.0.1:0"),
    ("LEASEHOLD_CLUSTER__SETTLE_MS", "500"),
    ("LEASEHOLD_NODE__LEASE_MS", "120000"),
    ("LEASEHOLD_NODE__HEARTBEAT_MS", "1000"),
    ("LEASEHOLD_PARTITIONS__FLOW", "6"),
    ("LEASEHOLD_PARTITIONS__BUDGET", "3"),
    ("LEASEHOLD_PARTITIONS__QUOTA", "3"),
];

/// A server's process. Dropping it kills it.
pub struct Server {
    pub log: Log,
    client: Client,
    child: Child,
}

impl Server {
    /// Starts a server on a file or in memory. With a time, its clock stands there.
    pub async fn start(options: &Options, file: Option<&Path>, still_ms: Option<u64>) -> Verdict<Self> {
        let mut command = Command::new(&options.server);
        command.args(["dev", "--test"]);
        if let Some(file) = file {
            command.arg("--db").arg(file);
        }
        if let Some(ms) = still_ms {
            command.args(["--still", "--now-ms", &ms.to_string()]);
        }
        Self::spawn(options, command).await
    }

    /// Starts nodes on a PostgreSQL store, and waits until each has its share of the partitions.
    pub async fn cluster(options: &Options, store: &str, count: usize) -> Verdict<Vec<Self>> {
        let mut nodes = Vec::new();
        for _ in 0..count {
            let mut command = Command::new(&options.server);
            command.arg("serve").env_clear().env("LEASEHOLD_STORE__POSTGRES__URL", store).envs(NODE);
            nodes.push(Self::spawn(options, command).await?);
        }
        let balanced = async {
            let mut looks = tokio::time::interval(Duration::from_millis(200));
            let is_balanced = |view: Value| view["is_balanced"] == true && items(&view["items"]).len() == count;
            for node in &nodes {
                while !is_balanced(node.get("/v1/cluster").await?) {
                    looks.tick().await;
                }
            }
            Verdict::Ok(())
        };
        within(options.patience(), "the cluster's balance", balanced).await??;
        Ok(nodes)
    }

    async fn spawn(options: &Options, mut command: Command) -> Verdict<Self> {
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
        let program = options.server.display();
        let mut child =
            command.spawn().map_err(|error| format!("{program}: {error}; build it, or name it by --server"))?;
        let mut lines = BufReader::new(child.stdout.take().expect("it is piped")).lines();
        let Ok(Some(line)) = within(options.patience(), "the server's start", lines.next_line()).await? else {
            let output = child.wait_with_output().await.map_err(|error| error.to_string())?;
            return Err(format!("{program} does not start: {}", String::from_utf8_lossy(&output.stderr)));
        };
        let log = Log::default();
        log.collect(child.stderr.take().expect("it is piped"));
        tokio::spawn(async move { tokio::io::copy(&mut lines.into_inner(), &mut tokio::io::sink()).await });
        let ready: Value = serde_json::from_str(&line).unwrap_or_default();
        let url = ready["url"].as_str().or(line.strip_prefix("listening on "));
        let client = Client::new(url.ok_or_else(|| format!("no address in {line:?}"))?, None)
            .map_err(|error| error.to_string())?;
        Ok(Self { log, client, child })
    }

    pub fn url(&self) -> String {
        self.client.url().trim_end_matches('/').to_owned()
    }

    pub async fn kill(&mut self) -> Verdict {
        self.child.kill().await.map_err(|error| format!("the server cannot be killed: {error}"))
    }

    /// Reads a route. As every client does, it repeats a read whose owner has not answered in time, but only once.
    pub async fn get(&self, path: &str) -> Verdict<Value> {
        match self.send(path, Request::get(path)).await {
            Err(fault) if fault.contains(r#""code":"outcome_unknown""#) => self.send(path, Request::get(path)).await,
            answer => answer,
        }
    }

    pub async fn post(&self, path: &str, body: &Value) -> Verdict<Value> {
        self.send(path, Request::new(Method::POST, path).json(body.to_string())).await
    }

    /// Reads a route below an execution.
    pub async fn about(&self, id: &str, route: &str) -> Verdict<Value> {
        self.get(&format!("/v1/executions/{}{route}", encoded(id))).await
    }

    /// Returns the stored items of an actor, or null without a state.
    pub async fn items_of(&self, key: &str) -> Verdict<Value> {
        Ok(self.get(&state_path(key)).await?["state"]["items"].take())
    }

    /// Replaces the state of an actor, whatever it does.
    pub async fn edit(&self, key: &str, state: &Value, schema: Option<u32>) -> Verdict {
        let path = state_path(key);
        let version = self.get(&path).await?["version"].take();
        let body = serde_json::json!({"state": state, "schema": schema, "if_version": version, "force": true});
        self.send(&path, Request::new(Method::PUT, &path).json(body.to_string())).await.map(drop)
    }

    /// Counts all executions.
    pub async fn executions(&self) -> Verdict<usize> {
        let (mut count, mut cursor) = (0, String::new());
        loop {
            let page = self.get(&format!("/v1/search?limit=1000{cursor}")).await?;
            count += items(&page["items"]).len();
            let Some(next) = page["next"].as_str() else { return Ok(count) };
            cursor = format!("&cursor={}", encoded(next));
        }
    }

    async fn send(&self, path: &str, request: Request<'_>) -> Verdict<Value> {
        let response = self.client.send(request).await.map_err(|error| format!("{path}: {error}"))?;
        match serde_json::from_slice(&response.bytes) {
            Ok(answer) if response.status.is_success() => Ok(answer),
            _ => Err(format!("{path}: {} {}", response.status, brief(String::from_utf8_lossy(&response.bytes)))),
        }
    }
}

fn state_path(key: &str) -> String {
    format!("/v1/actors/list/state?key={}", encoded(key))
}

/// Returns the items of a list, and none for any other value.
pub fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}
