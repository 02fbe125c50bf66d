//! Runs `examples/service` as real processes: alone on SQLite, and as a cluster on PostgreSQL.

use crate::cli::http::HttpClient;
use crate::stores::PATIENCE;
use futures::future::join_all;
use leasehold_services::{Postgres, PostgresConfig};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use sqlx::{PgPool, PgTransaction, SqlitePool};
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};
use tokio::sync::watch;
use tokio::time::timeout;

const TOKEN: &str = "the-token-of-the-example";
const PRODUCTS: usize = 20;
const VIEWS_EACH: i64 = 20;

/// One running copy of the example.
struct Service {
    child: Child,
    client: HttpClient,
    log: watch::Receiver<String>,
}

impl Service {
    async fn start(folder: &Path, variables: &[(&str, &str)]) -> Self {
        let program = Path::new(env!("CARGO_BIN_EXE_leasehold")).with_file_name("examples/service");
        let mut child = Command::new(program)
            .env_clear()
            .envs([("LEASEHOLD_TOKEN", TOKEN), ("LISTEN", "127.0.0.1:0"), ("GRACE_SECONDS", "50")])
            .envs(variables.iter().copied())
            .current_dir(folder)
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .expect("run `cargo build --workspace --example service` first");

        // Reading all the time keeps a full pipe from blocking the service.
        let mut lines = BufReader::new(child.stderr.take().unwrap()).lines();
        let (writer, log) = watch::channel(String::new());
        let pid = child.id().unwrap();
        tokio::spawn(async move {
            while let Some(line) = lines.next_line().await.unwrap() {
                #[expect(clippy::print_stderr, reason = "a failed test shows the logs of all copies")]
                {
                    eprintln!("{pid} {line}");
                }
                writer.send_modify(|log| log.extend([&line, "\n"]));
            }
        });

        let line = logged(&log, "listening on http").await;
        let client = HttpClient::new(line.rsplit(' ').next().unwrap(), Some(TOKEN)).unwrap();
        until("the service is ready", async || client.get("/jobs/readyz").await.ok()).await;
        Self { child, client, log }
    }

    async fn begin_shutdown(&self) {
        kill_process(Pid::from_raw(self.child.id().unwrap() as i32).unwrap(), Signal::TERM).unwrap();
        logged(&self.log, "shutting down the node").await;
    }

    /// Waits for a clean exit in which each actor that started has also saved. Returns the number of those actors.
    async fn finish_shutdown(mut self) -> usize {
        let report = logged(&self.log, "shutdown complete").await;
        assert!(report.contains("dropped_messages: 0") && report.contains("failed_stop_hooks: 0"), "{report}");
        assert!(timeout(PATIENCE, self.child.wait()).await.unwrap().unwrap().success());

        let log = self.log.borrow();
        let started = log.matches("loaded the views").count();
        assert_eq!(log.matches("saved the views").count(), started);
        started
    }

    async fn get(&self, path: &str) -> Value {
        self.client.get(path).await.unwrap().json().unwrap()
    }

    async fn place_order(&self, number: usize, product: &str) -> String {
        let order = json!({"number": number, "product": product, "cents": 4200});
        self.client.post("/orders", &order).await.unwrap().json().unwrap().as_str().unwrap().to_owned()
    }

    async fn finished_order(&self, id: &str) -> Value {
        let path = format!("/orders/{}", leasehold_client::encoded(id));
        until("the order ends", async || Some(self.get(&path).await).filter(|order| order["status"] != "pending")).await
    }

    async fn add_views(&self, product: String) {
        for _ in 0..VIEWS_EACH {
            self.client.post(&format!("/products/{product}/views"), &Value::Null).await.unwrap();
        }
    }

    /// Queues 400 messages for new actors, whose start hooks block until the returned transaction ends.
    async fn queue_views(&self, pool: &PgPool, round: usize) -> PgTransaction<'static> {
        until("each partition has an owner", async || self.client.get("/jobs/healthz").await.ok()).await;

        let mut lock = pool.begin().await.unwrap();
        sqlx::raw_sql("LOCK TABLE views").execute(&mut *lock).await.unwrap();
        join_all((0..PRODUCTS).map(|product| self.add_views(format!("{round}-{product}")))).await;
        lock
    }
}

/// Waits for the first line that contains these words.
pub async fn logged(log: &watch::Receiver<String>, words: &str) -> String {
    let mut log = log.clone();
    let text = timeout(PATIENCE, log.wait_for(|text| text.contains(words))).await.expect(words).expect(words);
    text.lines().find(|line| line.contains(words)).unwrap().to_owned()
}

/// Polls for a state that the service does not announce.
async fn until<T>(expected: &str, check: impl AsyncFn() -> Option<T>) -> T {
    let mut interval = tokio::time::interval(Duration::from_millis(50));
    let polling = async {
        loop {
            interval.tick().await;
            if let Some(value) = check().await {
                return value;
            }
        }
    };
    timeout(PATIENCE, polling).await.expect(expected)
}

#[tokio::test]
async fn orders_and_views_survive_a_restart_on_sqlite() {
    let folder = tempfile::tempdir().unwrap();
    let service = Service::start(folder.path(), &[]).await;
    service.add_views("lamp".to_owned()).await;
    let lamp = service.place_order(1, "lamp").await;
    let unicorn = service.place_order(2, "unicorn").await;
    service.begin_shutdown().await;
    assert_eq!(service.finish_shutdown().await, 1);

    let service = Service::start(folder.path(), &[]).await;
    assert_eq!(service.get("/products/lamp/views").await, VIEWS_EACH);
    assert_eq!(service.place_order(1, "lamp").await, lamp);
    assert_eq!(service.finished_order(&lamp).await, json!({"status": "shipped", "tracking_code": "parcel-1"}));
    let failed = service.finished_order(&unicorn).await;
    assert!(failed["reason"].as_str().unwrap().contains("unicorns are sold out"), "{failed}");

    let pool = SqlitePool::connect(&format!("sqlite://{}/shop.db", folder.path().display())).await.unwrap();
    let sql = "SELECT status || ' ' || cents FROM payments ORDER BY status";
    until("one order is paid and one refunded", async || {
        let payments: Vec<String> = sqlx::query_scalar(sql).fetch_all(&pool).await.unwrap();
        (payments == ["paid 4200", "refunded 4200"]).then_some(())
    })
    .await;

    let path = format!("/jobs/v1/executions/{}", leasehold_client::encoded(&lamp));
    assert_eq!(service.get(&path).await["execution_kind"], "checkout");
    let anonymous = HttpClient::new(service.client.url(), None).unwrap();
    assert_eq!(anonymous.get(&path).await.unwrap_err().refusal().unwrap().status, 401);
}

#[tokio::test]
async fn a_rolling_restart_of_three_copies_loses_no_queued_message() {
    let postgres = Postgres::start(&PostgresConfig::default()).unwrap();
    let url = postgres.url();
    let pool = PgPool::connect(&url).await.unwrap();
    let folder = tempfile::tempdir().unwrap();
    let start = async || Service::start(folder.path(), &[("DATABASE_URL", &url)]).await;
    let mut copies = vec![start().await, start().await, start().await];

    let mut orders = Vec::new();
    for round in 0..3 {
        let oldest = copies.remove(0);
        let lock = copies[0].queue_views(&pool, round).await;
        orders.push(oldest.place_order(round, "lamp").await);

        oldest.begin_shutdown().await;
        lock.commit().await.unwrap();
        assert!(oldest.finish_shutdown().await > 0, "the copy had no actors, so its restart proves nothing");
        copies.push(start().await);
    }

    for (round, order) in orders.iter().enumerate() {
        assert_eq!(copies[0].finished_order(order).await["status"], "shipped");
        for product in 0..PRODUCTS {
            assert_eq!(copies[0].get(&format!("/products/{round}-{product}/views")).await, VIEWS_EACH);
        }
    }

    join_all(copies.iter().map(Service::begin_shutdown)).await;
    join_all(copies.into_iter().map(Service::finish_shutdown)).await;

    let totals: Vec<i64> = sqlx::query_scalar("SELECT total FROM views").fetch_all(&pool).await.unwrap();
    assert_eq!(totals, [VIEWS_EACH; 3 * PRODUCTS]);
    let payments: Vec<String> = sqlx::query_scalar("SELECT status FROM payments").fetch_all(&pool).await.unwrap();
    assert_eq!(payments, ["paid"; 3]);
}

#[tokio::test]
async fn too_short_a_grace_period_logs_the_number_of_dropped_messages() {
    let postgres = Postgres::start(&PostgresConfig::default()).unwrap();
    let pool = PgPool::connect(&postgres.url()).await.unwrap();
    let folder = tempfile::tempdir().unwrap();
    let service = Service::start(folder.path(), &[("DATABASE_URL", &postgres.url()), ("GRACE_SECONDS", "1")]).await;
    let _lock = service.queue_views(&pool, 0).await;

    service.begin_shutdown().await;

    let warning = logged(&service.log, "were dropped").await;
    assert!(warning.contains("WARN") && warning.contains("dropped=400"), "{warning}");
    assert!(logged(&service.log, "shutdown complete").await.contains("dropped_messages: 400"));
}
