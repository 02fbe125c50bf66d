//! Holds the statements of `transact`. The SDKs of all languages use the same tables.

/// Keeps two creations of the tables apart. `IF NOT EXISTS` alone fails in a race on PostgreSQL.
pub const LOCK_TABLES: &str = "SELECT pg_advisory_xact_lock(7810756276994469748)";

pub const CREATE_FENCES: &str =
    "CREATE TABLE IF NOT EXISTS leasehold_fences (execution TEXT NOT NULL PRIMARY KEY, epoch BIGINT NOT NULL)";

pub const CREATE_STEPS: &str = "CREATE TABLE IF NOT EXISTS leasehold_steps \
    (key TEXT NOT NULL, execution TEXT NOT NULL, value TEXT NOT NULL, PRIMARY KEY (execution, key))";

/// Makes PostgreSQL end this transaction once it has been idle for `$1` ms.
pub const LIMIT_IDLE: &str = "SELECT set_config('idle_in_transaction_session_timeout', $1, true)";

/// Raises the fence of the execution `$1` to the epoch `$2`, and locks it. Returns no row if it is higher.
pub const RAISE_FENCE: &str = "INSERT INTO leasehold_fences (execution, epoch) VALUES ($1, $2) \
    ON CONFLICT (execution) DO UPDATE SET epoch = excluded.epoch WHERE leasehold_fences.epoch <= excluded.epoch \
    RETURNING epoch";

pub const FIND_STEP: &str = "SELECT value FROM leasehold_steps WHERE execution = $1 AND key = $2";

pub const RECORD_STEP: &str = "INSERT INTO leasehold_steps (key, execution, value) VALUES ($1, $2, $3)";

pub const LIST_FENCES: &str =
    "SELECT execution FROM leasehold_fences WHERE execution > $1 ORDER BY execution LIMIT 256";

pub const DELETE_FENCE: &str = "DELETE FROM leasehold_fences WHERE execution = $1";

pub const DELETE_STEPS: &str = "DELETE FROM leasehold_steps WHERE execution = $1";
