//! Holds the SQL statements of `Steps::transact`. [The parent module](super) explains the two tables, which the SDKs of
//! all languages share.

/// Takes a lock, so that only one process creates the tables at a time. On PostgreSQL, `IF NOT EXISTS` alone fails in a
/// race. The number is the lock's key.
pub const LOCK_TABLES: &str = "SELECT pg_advisory_xact_lock(7810756276994469748)";

pub const CREATE_FENCES: &str =
    "CREATE TABLE IF NOT EXISTS leasehold_fences (execution TEXT NOT NULL PRIMARY KEY, epoch BIGINT NOT NULL)";

pub const CREATE_STEPS: &str = "CREATE TABLE IF NOT EXISTS leasehold_steps \
    (key TEXT NOT NULL, execution TEXT NOT NULL, value TEXT NOT NULL, PRIMARY KEY (execution, key))";

/// Makes PostgreSQL end this transaction once it has been idle for `$1` ms.
///
/// `$2` is the name of the steps table. The first column has three values, separated by spaces:
///
/// 1. The transaction's id.
/// 2. `t` if steps should be read with [`UPSERT_STEP`].
/// 3. The quoted schema of the tables.
pub const LIMIT_IDLE: &str = "SELECT concat_ws(' ', txid_current(), \
    current_setting('transaction_isolation') = 'serializable' AND has_table_privilege(oid, 'UPDATE'), \
    relnamespace::regnamespace), set_config('idle_in_transaction_session_timeout', $1, true) \
    FROM pg_class WHERE oid = $2::text::regclass";

pub const TRANSACTION_ID: &str = "SELECT txid_current()::text";

/// Returns a row if the transaction `$1` has committed.
pub const HAS_COMMITTED: &str = "SELECT 1 WHERE txid_status($1::text::bigint) = 'committed'";

/// Raises the stored epoch of the execution `$1` to `$2`, and locks the row. Returns no row if the stored epoch is
/// higher, which means that the caller has lost its lease.
pub const RAISE_FENCE: &str = "INSERT INTO leasehold_fences (execution, epoch) VALUES ($1, $2) \
    ON CONFLICT (execution) DO UPDATE SET epoch = excluded.epoch WHERE leasehold_fences.epoch <= excluded.epoch \
    RETURNING epoch";

pub const FIND_STEP: &str = "SELECT value FROM leasehold_steps WHERE execution = $1 AND key = $2";

/// Returns the value of a step. If the step has no row, it inserts one and returns an empty text.
///
/// It replaces [`FIND_STEP`] under `SERIALIZABLE`, where a `SELECT` would conflict with other executions.
pub const UPSERT_STEP: &str = "INSERT INTO leasehold_steps (execution, key, value) VALUES ($1, $2, '') \
    ON CONFLICT (execution, key) DO UPDATE SET value = leasehold_steps.value RETURNING value";

/// Returns the statement that records a step's value. `schema` is empty, or ends with a dot.
pub fn record_step(schema: &str) -> String {
    format!("INSERT INTO {schema}leasehold_steps (execution, key, value) VALUES ($1, $2, $3)")
}

pub const DELETE_STEP: &str = "DELETE FROM leasehold_steps WHERE execution = $1 AND key = $2 RETURNING key";

/// Returns the next page of executions after `$1`, for `prune`.
pub const LIST_FENCES: &str =
    "SELECT execution FROM leasehold_fences WHERE execution > $1 ORDER BY execution LIMIT 256";

pub const DELETE_FENCE: &str = "DELETE FROM leasehold_fences WHERE execution = $1";

pub const DELETE_STEPS: &str = "DELETE FROM leasehold_steps WHERE execution = $1";
