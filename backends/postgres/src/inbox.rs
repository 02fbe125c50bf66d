//! Creates executions inside an application's own transaction, by inserting them into the store's inbox table.
//!
//! ```no_run
//! # async fn example(create: &leasehold_core::command::CreateExecution) -> Result<(), Box<dyn std::error::Error>> {
//! # let pool = sqlx::PgPool::connect("postgres://localhost/shop").await?;
//! let mut transaction = pool.begin().await?;
//! sqlx::query("INSERT INTO orders (item) VALUES ('book')").execute(&mut *transaction).await?;
//! let id = leasehold_postgres::inbox::create(&mut transaction, "leasehold", create).await?;
//! transaction.commit().await?;
//! leasehold_postgres::inbox::announce(&mut *pool.acquire().await?, "leasehold").await?;
//! # drop(id);
//! # Ok(())
//! # }
//! ```
//!
//! These functions use only the application's connection and do not change its session, so they work through a pooler
//! in transaction mode. The role needs `USAGE` on the schema, `SELECT` on `meta` and `INSERT` on `inbox`.
//!
//! # When the execution starts
//!
//! | Notification | Delay after the commit | Cost |
//! |---|---|---|
//! | None | Up to 1.5 s, until a node polls the inbox | None |
//! | [`announce`] after the commit | None | One round trip. It is lost if the application exits first |
//! | [`announce`] in the transaction | None | See below |
//! | `announce` of a node in the same process | None | None |
//!
//! A transaction that has called `NOTIFY` takes a server-wide lock when it commits, and holds it until the commit is on
//! disk. Such transactions cannot share a disk sync, so 16 connections reach only a fifth to a third of their usual
//! rate. That is why [`create`] does not notify. Call [`announce`] inside the transaction if commits are rare, and
//! after it otherwise. A statement that only notifies writes nothing, and holds the lock very briefly.

use crate::errors::{self, Failed};
use crate::texts::Texts;
use crate::watch;
use leasehold_backend::StoreError;
use leasehold_core::command::CreateExecution;
use leasehold_core::error::{BackendErrorKind, EngineError};
use leasehold_core::handle::BackendTag;
use leasehold_core::ids::ExecutionId;
use leasehold_core::inbox;
use sqlx::postgres::PgConnection;
use sqlx::{AssertSqlSafe, Row};

/// Inserts into the inbox if the store has the partition. Returns the number of inserted rows and of partitions.
const INSERT: &str = "WITH given AS (SELECT ?::integer AS partition, ?::uuid AS execution, ?::bytea AS create_bytes), \
    inserted AS (INSERT INTO @inbox (partition, execution, create_bytes) \
        SELECT partition, execution, create_bytes FROM given \
        WHERE partition < (SELECT flow_partitions FROM @meta) RETURNING 1) \
    SELECT (SELECT count(*) FROM inserted), (SELECT flow_partitions::bigint FROM @meta)";

/// Creates an execution in the application's transaction, so that it exists only if that transaction commits. This
/// inserts one row. `schema` is the store's schema.
///
/// After the commit, a node finds the row by itself, or immediately after [`announce`]. The node then handles it like
/// any other create. If the idempotency key already belongs to another execution, the returned id is never used.
///
/// # Errors
///
/// Rejects the same input as `create_execution`, before anything is sent. Database errors become `transport` or
/// `resource_exhausted`, after which the transaction can only be rolled back.
pub async fn create(
    connection: &mut PgConnection,
    schema: &str,
    create: &CreateExecution,
) -> Result<ExecutionId, EngineError> {
    let bytes = inbox::encode(create)?;

    let id = create.execution_id;
    let texts = Texts::of(schema).map_err(|error| EngineError::invalid_input(error.to_string()))?;
    let insert = sqlx::query(AssertSqlSafe(texts.get(INSERT)))
        .bind(i32::from(id.partition()))
        .bind(id.uuid())
        .bind(bytes)
        .persistent(false);
    let row = insert.fetch_one(&mut *connection).await.map_err(failed)?;

    let inserted: i64 = row.try_get(0).map_err(failed)?;
    if inserted == 1 {
        return Ok(id);
    }
    let count: Option<i64> = row.try_get(1).map_err(failed)?;
    let count = count.unwrap_or(0);
    Err(EngineError::invalid_input(format!(
        "execution_id: there is no partition {}; the store has {count} flow partitions",
        id.partition()
    )))
}

/// Notifies the nodes of new inbox rows. Inside a transaction, the notification is sent when that commits. See [the
/// module](self) for which to choose. Any role may call this.
///
/// # Errors
///
/// `invalid_input` for an invalid schema name, and `transport` for a database error.
pub async fn announce(connection: &mut PgConnection, schema: &str) -> Result<(), EngineError> {
    let texts = Texts::of(schema).map_err(|error| EngineError::invalid_input(error.to_string()))?;
    sqlx::raw_sql(AssertSqlSafe(watch::notify(texts.schema()))).execute(connection).await.map(drop).map_err(failed)
}

/// Converts the error of an application's statement. Its transaction has ended without effect.
fn failed(source: sqlx::Error) -> EngineError {
    let transport = |kind, message| EngineError::Transport { backend: BackendTag::Postgres.as_str(), kind, message };
    match errors::of_read(&Failed::before(source)) {
        StoreError::Busy { message } | StoreError::Unknown { message } => {
            transport(BackendErrorKind::Transport, message)
        }
        StoreError::Full { .. } => EngineError::ResourceExhausted { pool: "store", max: 0, retry_after_ms: None },
        StoreError::Corrupt(error) => error,
        StoreError::Permanent { message } | StoreError::Refused { message } => {
            transport(BackendErrorKind::Other, message)
        }
    }
}
