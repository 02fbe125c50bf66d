//! Several processes as one cluster on one store.

mod commands;
mod dashboard;
mod gateway;
mod manifests;
mod mistakes;
mod serving;
mod switch;

use crate::cli::http::HttpClient;
use crate::stores::{Configured, PATIENCE};
use leasehold_services::{Postgres, PostgresConfig, Redis, RedisConfig};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, BufReader, Lines};
use tokio::process::{Child, ChildStderr};
use tokio::time::timeout;

/// The partitions of a test's store: 4 of flows, 2 of budgets, 1 of quotas and the system's.
const PARTITIONS: u64 = 8;

/// Returns the settings of a member. Heartbeats are frequent, because they carry the wishes.
fn clustered(store: &Configured) -> Configured {
    let keys = [
        ("PARTITIONS__BUDGET", "2"),
        ("PARTITIONS__QUOTA", "1"),
        ("NODE__LEASE_MS", "30000"),
        ("NODE__HEARTBEAT_MS", "200"),
        ("CLUSTER__LISTEN", "127.0.0.1:0"),
        ("CLUSTER__SETTLE_MS", "0"),
        ("CLUSTER__LINGER_MS", "0"),
    ];
    keys.iter().fold(store.clone(), |store, (key, value)| store.with(key, value))
}

fn valkey() -> (Redis, Configured) {
    let server = Redis::start(&RedisConfig::default()).unwrap();
    let store = clustered(&Configured::on("redis", &[("STORE__REDIS__URL", &server.url())]));
    (server, store)
}

fn postgres() -> (Postgres, Configured) {
    let server = Postgres::start(&PostgresConfig::default()).unwrap();
    let store = clustered(&Configured::on("postgres", &[("STORE__POSTGRES__URL", &server.url())]));
    (server, store)
}

type Log = Lines<BufReader<ChildStderr>>;

/// Returns the next line of a log that has these words.
async fn logged(log: &mut Log, words: &str) -> String {
    loop {
        let line = timeout(PATIENCE, log.next_line()).await.expect(words).unwrap().expect(words);
        if line.contains(words) {
            return line;
        }
    }
}

/// A node as a process.
struct Member {
    child: Child,
    client: HttpClient,
    address: String,
    log: Log,
}

impl Member {
    async fn start(store: &Configured, label: &str) -> Self {
        Self::listening(Self::spawn(store, label)).await
    }

    fn spawn(store: &Configured, label: &str) -> (Child, Log) {
        let mut child = store.with("CLUSTER__LABEL", label).command(&["serve", "--json"]).spawn().unwrap();
        let log = BufReader::new(child.stderr.take().unwrap()).lines();
        (child, log)
    }

    async fn listening((mut child, mut log): (Child, Log)) -> Self {
        let mut data = BufReader::new(child.stdout.take().unwrap()).lines();
        let Some(line) = timeout(PATIENCE, data.next_line()).await.unwrap().unwrap() else {
            panic!("{:?}", log.next_line().await)
        };
        let told: Value = serde_json::from_str(&line).unwrap();
        let client = HttpClient::new(told["url"].as_str().unwrap(), None).unwrap();
        Self { child, client, address: told["cluster"].as_str().unwrap().to_owned(), log }
    }

    async fn logged(&mut self, words: &str) -> String {
        logged(&mut self.log, words).await
    }

    async fn status(&self, path: &str) -> u16 {
        self.client.get(path).await.map_or_else(|error| error.refusal().unwrap().status.as_u16(), |_| 200)
    }

    /// Creates an execution, and returns its id.
    async fn create(&self, partition: Option<u16>) -> String {
        let body = json!({"lane_id": "l", "execution_kind": "k", "partition_id": partition});
        let answer = self.client.post("/v1/executions", &body).await.unwrap().json().unwrap();
        answer["Created"]["execution_id"].as_str().unwrap().to_owned()
    }

    /// Creates an execution in each flow partition.
    async fn create_everywhere(&self) -> Vec<String> {
        futures::future::join_all((0..4).map(|partition| self.create(Some(partition)))).await
    }
}

/// Runs a subcommand of `leasehold cluster`, and returns its JSON.
async fn steer(store: &Configured, args: &[&str]) -> Value {
    serde_json::from_str(&store.done(&[&["cluster", "--json"], args].concat()).await).unwrap()
}

/// Repeats a subcommand until its answer passes. Each try waits for a process and for the store.
async fn until(store: &Configured, args: &[&str], passes: impl Fn(&Value) -> bool) -> Value {
    let mut last = Value::Null;
    let tries = async {
        while last.is_null() || !passes(&last) {
            last = steer(store, args).await;
        }
    };
    assert!(timeout(PATIENCE, tries).await.is_ok(), "{last:#}");
    last
}

/// Waits until so many nodes reach each other and have their shares. Returns the nodes, oldest first.
async fn balanced(store: &Configured, nodes: u64) -> Vec<Value> {
    let links = json!({"up": nodes * (nodes - 1), "total": nodes * (nodes - 1)});
    let view = until(store, &[], |view| view["balanced"] == true && view["links"] == links).await;
    view["nodes"].as_array().unwrap().clone()
}

/// Returns the labels of the owners of all partitions.
fn owners(partitions: &Value) -> Vec<&str> {
    partitions["partitions"].as_array().unwrap().iter().map(|one| one["label"].as_str().unwrap_or_default()).collect()
}
