//! Gives each test a store in its own schema.

use leasehold_backend::{Clock, Entropy, ManualClock, StoreResult, SystemEntropy};
use leasehold_backend_suite::START;
use leasehold_core::command::CreateExecution;
use leasehold_core::ids::ExecutionId;
use leasehold_postgres::{PostgresBackend, PostgresOptions};
use sqlx::postgres::PgConnection;
use sqlx::{AssertSqlSafe, Connection, Executor};
use std::sync::Arc;

/// One node on one store.
pub type Engine = leasehold_backend_suite::Engine<PostgresBackend>;

/// Takes a schema back to version 8.
pub const BACK_TO_8: &str = "DROP FUNCTION refuse_older_program, keep_heads CASCADE; DROP TABLE heads, claims CASCADE; \
    DROP TABLE leases, settings; ALTER TABLE migrations DROP oldest_program; \
    ALTER TABLE nodes DROP program, ADD CONSTRAINT this_store_needs_a_newer_program CHECK (dead OR format >= 3); \
    DELETE FROM migrations WHERE version > 8";

/// A schema of its own on the server the tests were given.
pub struct TestSchema {
    pub url: String,
    pub schema: String,
}

/// The server's address.
pub fn server() -> String {
    std::env::var("LEASEHOLD_TEST_POSTGRES").unwrap_or_else(|_| {
        panic!(
            "LEASEHOLD_TEST_POSTGRES is not set: these tests need a private PostgreSQL server. \
             Run `cargo xtask test --all`, which installs and starts one."
        )
    })
}

impl TestSchema {
    /// A schema that nobody else uses.
    pub fn fresh() -> Self {
        let unique = SystemEntropy::default().uuid().simple().to_string();
        Self { url: server(), schema: format!("t_{unique}") }
    }

    pub fn options(&self, clock: &Arc<ManualClock>) -> PostgresOptions {
        let mut options = PostgresOptions::new(&self.url);
        options.schema.clone_from(&self.schema);
        options.clock = Some(Arc::clone(clock) as Arc<dyn Clock>);
        options
    }

    /// A connection beside the store, with its schema on the path.
    pub async fn raw(&self) -> PgConnection {
        let mut raw = PgConnection::connect(&self.url).await.unwrap();
        let path = format!("SET search_path TO {}", self.schema);
        raw.execute(AssertSqlSafe(path)).await.unwrap();
        raw
    }

    pub async fn open(&self, clock: &Arc<ManualClock>) -> StoreResult<PostgresBackend> {
        PostgresBackend::open(self.options(clock)).await
    }
}

impl leasehold_backend_suite::TestStore for TestSchema {
    type Store = PostgresBackend;

    fn fresh() -> Self {
        Self::fresh()
    }

    async fn open(&self, clock: &Arc<ManualClock>) -> Arc<PostgresBackend> {
        Arc::new(self.open(clock).await.unwrap())
    }
}

/// A node that owns the partitions 0 to 7 of a fresh store.
pub async fn engine(place: &TestSchema) -> Engine {
    Engine::at(place).await
}

/// A node that waits for nobody's locks.
pub async fn engine_impatient(place: &TestSchema) -> Engine {
    let clock = Arc::new(ManualClock::new(START));
    let mut options = place.options(&clock);
    options.timeouts.lock = std::time::Duration::from_millis(50);
    let store = Arc::new(PostgresBackend::open(options).await.unwrap());
    Engine::on(store, clock, 1, &(0..8).collect::<Vec<_>>()).await
}

/// Claims executions in one commit.
pub async fn claim_all(engine: &mut Engine, ids: &[ExecutionId]) {
    let claims = ids.iter().map(|id| engine.claim(*id)).collect();
    engine.commit(claims).await;
}

/// Returns the one number that a query selects.
pub async fn number(raw: &mut PgConnection, query: &'static str) -> i64 {
    sqlx::query_scalar(query).fetch_one(raw).await.unwrap()
}

/// Lets a second pass, and waits until every pack is empty.
pub async fn unpacked(engine: &Engine, raw: &mut PgConnection) {
    engine.clock.advance(1000);
    while number(raw, "SELECT count(*) FROM claims WHERE ids <> '{}'").await > 0 {}
}

/// Inserts a create into the inbox, as an application does.
pub async fn insert_create(connection: &mut PgConnection, schema: &str, create: &CreateExecution) {
    let sql =
        format!("INSERT INTO {schema}.inbox (partition, execution, create_bytes) SELECT $1, $2, $3 FROM {schema}.meta");
    let id = create.execution_id;
    let bytes = leasehold_core::inbox::encode(create).unwrap();
    let insert = sqlx::query(AssertSqlSafe(sql)).bind(i32::from(id.partition())).bind(id.uuid()).bind(bytes);
    insert.execute(connection).await.unwrap();
}
