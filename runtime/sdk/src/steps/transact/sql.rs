//! Holds the statements of `transact`. The SDKs of all languages use the same tables.

/// Keeps two creations of the tables apart. `IF NOT EXISTS` alone fails in a race on PostgreSQL.
pub const LOCK_TABLES: &str = "SELECT pg_advisory_xact_lock(7810756276994469748)";

pub const CREATE_FENCES: &str =
    "CREATE TABLE IF NOT EXISTS leasehold_fences (execution TEXT NOT NULL PRIMARY KEY, epoch BIGINT NOT NULL)";

pub const CREATE_STEPS: &str = "CREATE TABLE IF NOT EXISTS leasehold_steps \
    (key TEXT NOT NULL, execution TEXT NOT NULL, value TEXT NOT NULL, PRIMARY KEY (execution, key))";

/// Makes PostgreSQL end this transaction once it has been idle for `$1` ms.
///
/// Returns three words: the transaction's id, whether to read by an upsert, and the quoted schema of the tables.
pub const LIMIT_IDLE: &str = "SELECT concat_ws(' ', txid_current(), \
    current_setting('transaction_isolation') = 'serializable' AND has_table_privilege(oid, 'UPDATE'), \
    relnamespace::regnamespace), set_config('idle_in_transaction_session_timeout', $1, true) \
    FROM pg_class WHERE oid = $2::text::regclass";

pub const TRANSACTION_ID: &str = "SELECT txid_current()::text";

/// Returns a row if the transaction `$1` has committed.
pub const HAS_COMMITTED: &str = "SELECT 1 WHERE txid_status($1::text::bigint) = 'committed'";

/// Raises the fence of the execution `$1` to the epoch `$2`, and locks it. Returns no row if it is higher.
pub const RAISE_FENCE: &str = "INSERT INTO leasehold_fences (execution, epoch) VALUES ($1, $2) \
    ON CONFLICT (execution) DO UPDATE SET epoch = excluded.epoch WHERE leasehold_fences.epoch <= excluded.epoch \
    RETURNING epoch";

pub const FIND_STEP: &str = "SELECT value FROM leasehold_steps WHERE execution = $1 AND key = $2";

/// Returns the value of a step, or an empty text from a new row.
pub const UPSERT_STEP: &str = "INSERT INTO leasehold_steps (execution, key, value) VALUES ($1, $2, '') \
    ON CONFLICT (execution, key) DO UPDATE SET value = leasehold_steps.value RETURNING value";

pub fn record_step(schema: &str) -> String {
    format!("INSERT INTO {schema}leasehold_steps (execution, key, value) VALUES ($1, $2, $3)")
}

pub const DELETE_STEP: &str = "DELETE FROM leasehold_steps WHERE execution = $1 AND key = $2 RETURNING key";

pub const LIST_FENCES: &str =
    "SELECT execution FROM leasehold_fences WHERE execution > $1 ORDER BY execution LIMIT 256";

pub const DELETE_FENCE: &str = "DELETE FROM leasehold_fences WHERE execution = $1";

pub const DELETE_STEPS: &str = "DELETE FROM leasehold_steps WHERE execution = $1";
