//! Turns a submission into an SQL statement that the application runs in its own transaction.
//!
//! The statement has one binary parameter, because that is what every driver binds in the same way:
//!
//! | Bytes | Content |
//! |---|---|
//! | 1 to 5 | The store's number of partitions, in decimal digits |
//! | 6 to 10 | The execution's partition, in decimal digits |
//! | 11 to 26 | The execution's UUID |
//! | From 27 | The entry, as [`leasehold_core::inbox`] encodes it |
//!
//! A store with another number of partitions could never find the entry. There the statement selects no partition, and
//! fails on that column's `NOT NULL`.
//!
//! Before SQLite 3.51.3, a checkpoint can corrupt a database while another connection writes to it (the "WAL-reset
//! bug"). A statement can neither turn off a connection's checkpoints nor read that setting. So on those versions it
//! looks for the temporary table of [`Insert::SQLITE_SETUP`], and otherwise fails. SQLite has no function that raises
//! an error, but it quotes an invalid JSON path.

use super::Submission;
use super::draft::Draft;
use super::target::Target;
use leasehold_contract::{EngineError, EngineResult};
use leasehold_core::ids::ExecutionId;
use leasehold_core::inbox;
use std::fmt::{self, Debug, Formatter};

const POSTGRES: &str = "INSERT INTO leasehold.inbox (partition, execution, create_bytes) SELECT \
    (SELECT encode(substr(given, 6, 5), 'escape')::integer FROM leasehold.meta \
        WHERE flow_partitions = encode(substr(given, 1, 5), 'escape')::integer), \
    encode(substr(given, 11, 16), 'hex')::uuid, \
    substr(given, 27) \
    FROM (SELECT $1::bytea AS given) AS parameter";

const SQLITE: &str = "INSERT INTO inbox (partition, execution, create_bytes) SELECT \
    (SELECT CAST(substr(given, 6, 5) AS INTEGER) FROM meta \
        WHERE flow_partitions = CAST(substr(given, 1, 5) AS INTEGER)), \
    substr(given, 11, 16), \
    substr(given, 27) \
    FROM (SELECT ? AS given) \
    WHERE CASE WHEN CAST(substr(sqlite_version(), 3) AS REAL) >= 51.3 \
        OR EXISTS (SELECT 1 FROM sqlite_temp_master WHERE name = 'leasehold_no_checkpoints') THEN 1 \
    ELSE json_extract('{}', 'SQLite ' || sqlite_version() || ' can corrupt the store in a checkpoint; \
        link 3.51.3 or newer, or run Insert::SQLITE_SETUP on each connection') END";

/// A submission as one SQL statement with one binary parameter. Run it in your transaction, with any database driver.
///
/// The task exists exactly if that transaction commits, and a node finds it within two seconds. Your tables must be in
/// the same database as the store. The role needs `USAGE` on the store's schema, `SELECT` on its table `meta`, and
/// `INSERT` on its table `inbox`. The statement changes nothing in the session, so it works through a pooler.
///
/// If the server rejects the task after your commit, it creates a failed execution with the category `create_refused`,
/// which `leasehold doctor` reports.
///
/// ```
/// # use leasehold_sdk::{Client, TaskDef};
/// const WELCOME: TaskDef<u64> = TaskDef::new("welcome");
///
/// # #[cfg(feature = "transact-postgres")]
/// # async fn example(client: Client, pool: sqlx::PgPool) -> anyhow::Result<()> {
/// let mut transaction = pool.begin().await?;
/// let insert = client.submit_task(WELCOME, &7).into_insert().await?;
/// sqlx::query(insert.postgres()).bind(insert.parameter()).execute(&mut *transaction).await?;
/// transaction.commit().await?;
/// # Ok(())
/// # }
/// ```
#[must_use = "the task is submitted only when you execute the statement and commit"]
#[derive(Clone)]
pub struct Insert {
    id: ExecutionId,
    parameter: Vec<u8>,
}

impl Insert {
    /// Two statements that make a connection of a SQLite older than 3.51.3 safe, by leaving the checkpoints to the
    /// node. Run them as a batch on each connection that writes to the store's file, for example in your pool's
    /// `after_connect`.
    pub const SQLITE_SETUP: &str =
        "PRAGMA wal_autocheckpoint = 0; CREATE TEMP TABLE IF NOT EXISTS leasehold_no_checkpoints (unused)";

    /// Returns the statement for a PostgreSQL store in the default schema, `leasehold`.
    pub const fn postgres(&self) -> &'static str {
        POSTGRES
    }

    /// Returns the statement for a PostgreSQL store in another schema. With sqlx 0.9, wrap it in `AssertSqlSafe`.
    pub fn postgres_in(&self, schema: &str) -> String {
        POSTGRES.replace("leasehold.", &format!("\"{}\".", schema.replace('"', "\"\"")))
    }

    /// Returns the statement for a SQLite store.
    ///
    /// If your driver links a SQLite older than 3.51.3, as sqlx 0.8 and `SeaORM` 1.1 do, the statement fails unless the
    /// connection has run [`Self::SQLITE_SETUP`].
    pub const fn sqlite(&self) -> &'static str {
        SQLITE
    }

    /// Returns the statement's only parameter, a `bytea` or a `BLOB`.
    pub fn parameter(&self) -> &[u8] {
        &self.parameter
    }

    /// Returns the id that the task will have. If its key turns out to be a duplicate, no task gets this id.
    pub const fn id(&self) -> ExecutionId {
        self.id
    }
}

impl Debug for Insert {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Insert").field(&self.id).finish()
    }
}

impl<T> Submission<T> {
    /// Returns the SQL statement that submits this task in your own transaction, instead of sending it.
    ///
    /// A remote client asks the server for its number of partitions once, and needs no server afterwards. So it counts
    /// a `delay` from this machine's clock, and does not apply the namespace of a confined API key.
    ///
    /// ```
    /// # use leasehold_sdk::{Client, TaskDef};
    /// # const MAIL: TaskDef<String> = TaskDef::new("mail");
    /// # async fn example(client: Client) -> anyhow::Result<()> {
    /// let insert = client.submit_task(MAIL, &"ann@example.com".into()).into_insert().await?;
    /// let (statement, parameter) = (insert.postgres(), insert.parameter()); // run this in your transaction
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// The errors with which the engine would reject the submission, such as `invalid_input`, and those of the codec.
    pub fn into_insert(self) -> impl Future<Output = EngineResult<Insert>> + Send + use<T> {
        let Self { target, draft, .. } = self;
        async move { insert(&*target, draft).await }
    }
}

async fn insert(target: &dyn Target, mut draft: Draft) -> EngineResult<Insert> {
    draft.check_for_inbox()?;
    draft.encode(target, None).await?;
    let (create, partitions) = target.place_in_inbox(draft).await?;

    let id = create.execution_id;
    let partition = id.partition();
    if partition >= partitions {
        return Err(EngineError::invalid_input(format!(
            "execution_id: there is no partition {partition}; the store has {partitions} flow partitions"
        )));
    }

    let numbers = format!("{partitions:05}{partition:05}");
    Ok(Insert { id, parameter: [numbers.as_bytes(), id.uuid().as_bytes(), &inbox::encode(&create)?].concat() })
}
