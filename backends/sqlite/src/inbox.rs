//! Creates executions inside an application's own transaction, by inserting them into the store's inbox table.
//!
//! ```no_run
//! # async fn example(create: &leasehold_core::command::CreateExecution) -> Result<(), Box<dyn std::error::Error>> {
//! # let pool = sqlx::SqlitePool::connect("sqlite:work.db").await?;
//! let mut transaction = pool.begin_with("BEGIN IMMEDIATE").await?;
//! sqlx::query("INSERT INTO orders (item) VALUES ('book')").execute(&mut *transaction).await?;
//! let id = leasehold_sqlite::inbox::create(&mut transaction, create).await?;
//! transaction.commit().await?;
//! # drop(id);
//! # Ok(())
//! # }
//! ```
//!
//! The application's tables must be in the store's file, which a node must have prepared. A SQLite transaction blocks
//! every other writer of the file, including the engine. So keep it short, begin it with `BEGIN IMMEDIATE`, and give
//! the connection a busy timeout.

use crate::errors::{self, Failure};
use leasehold_core::command::CreateExecution;
use leasehold_core::error::{BackendErrorKind, EngineError};
use leasehold_core::handle::BackendTag;
use leasehold_core::ids::ExecutionId;
use leasehold_core::inbox;
use sqlx::Row;
use sqlx::sqlite::SqliteConnection;

/// Inserts into the inbox, if the store has the partition.
const INSERT: &str = "INSERT INTO inbox (partition, execution, create_bytes) \
    SELECT ?1, ?2, ?3 FROM meta WHERE ?1 < flow_partitions";

/// Reads the number of partitions.
const PARTITIONS: &str = "SELECT flow_partitions FROM meta";

/// Creates an execution in the application's transaction, so that it exists only if that transaction commits. This
/// inserts one row.
///
/// After the commit, a node finds the row by itself, or immediately after its `announce` is called. The node then
/// handles it like any other create. If the idempotency key already belongs to another execution, the returned id is
/// never used.
///
/// # Errors
///
/// Rejects the same input as `create_execution`, before anything is inserted. Database errors become `transport` or
/// `resource_exhausted`, and affect the transaction like any other failed statement.
pub async fn create(connection: &mut SqliteConnection, create: &CreateExecution) -> Result<ExecutionId, EngineError> {
    let bytes = inbox::encode(create)?;
    // The node runs the checkpoints. One of an older SQLite can corrupt the file while the node writes to it.
    sqlx::query("PRAGMA wal_autocheckpoint = 0").execute(&mut *connection).await.map_err(|error| failed(&error))?;

    let id = create.execution_id;
    let insert = sqlx::query(INSERT)
        .bind(i64::from(id.partition()))
        .bind(id.uuid().as_bytes().to_vec())
        .bind(bytes)
        .execute(&mut *connection);
    if insert.await.map_err(|error| failed(&error))?.rows_affected() == 1 {
        return Ok(id);
    }

    // Nothing was inserted, so the store lacks the id's partition. Read the count for the error message.
    let row = sqlx::query(PARTITIONS).fetch_optional(&mut *connection).await.map_err(|error| failed(&error))?;
    let count: i64 = row.map(|row| row.try_get(0)).transpose().map_err(|error| failed(&error))?.unwrap_or(0);
    Err(EngineError::invalid_input(format!(
        "execution_id: there is no partition {}; the store has {count} flow partitions",
        id.partition()
    )))
}

/// Converts the error of an application's statement.
fn failed(error: &sqlx::Error) -> EngineError {
    let kind = match errors::classify(error) {
        Failure::Full => return EngineError::ResourceExhausted { pool: "store", max: 0, retry_after_ms: None },
        Failure::Busy => BackendErrorKind::Timeout,
        Failure::Io | Failure::Gone => BackendErrorKind::Transport,
        Failure::Corrupt | Failure::Permanent => BackendErrorKind::Other,
    };
    EngineError::Transport { backend: BackendTag::Sqlite.as_str(), kind, message: error.to_string() }
}
