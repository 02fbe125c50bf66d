//! Defines the PostgreSQL settings under which the store's statements run: their time limits, and the planner's
//! options.
//!
//! A direct connection gets them once, when it connects. A connection pooler shares sessions between clients, so behind
//! one, each transaction sets them again.

use crate::timeouts::Timeouts;
use sqlx::postgres::PgConnectOptions;

/// Adds the settings that are sent at connect. Behind a pooler it sends none, not even sqlx's own `extra_float_digits`,
/// and caches no prepared statements.
pub(crate) fn at_connect(options: PgConnectOptions, timeouts: &Timeouts, pooler: bool) -> PgConnectOptions {
    if pooler {
        return options.statement_cache_capacity(0).extra_float_digits(None);
    }
    options.statement_cache_capacity(128).options(settings(timeouts)).options([
        ("default_transaction_isolation", "read committed"),
        // The connection that listens for notifications is idle on purpose.
        ("idle_session_timeout", "0"),
        // Makes the server release the locks of a client that has vanished.
        ("tcp_keepalives_idle", "10"),
        ("tcp_keepalives_interval", "3"),
        ("tcp_keepalives_count", "3"),
    ])
}

/// Returns the statements that open a transaction behind a pooler.
///
/// They return a row on a standby: a pooler can change servers between any two transactions.
pub(crate) fn pooled_begin(timeouts: &Timeouts) -> String {
    let settings = settings(timeouts).map(|(name, value)| format!("SET LOCAL {name} = '{value}'")).join("; ");
    format!("BEGIN ISOLATION LEVEL READ COMMITTED; {settings}; SELECT 1 WHERE pg_is_in_recovery()")
}

/// Returns the time limits and the planner's options. Plans are made once and never scan a whole table, because tables
/// grow faster than their statistics.
fn settings(timeouts: &Timeouts) -> [(&'static str, String); 7] {
    let ms = |time: std::time::Duration| time.as_millis().max(1).to_string();
    [
        ("statement_timeout", ms(timeouts.statement)),
        ("lock_timeout", ms(timeouts.lock)),
        ("idle_in_transaction_session_timeout", ms(timeouts.statement)),
        ("plan_cache_mode", "force_generic_plan".to_owned()),
        ("enable_seqscan", "off".to_owned()),
        // A bitmap scan reads all dead versions before it finds the newest row. The planner does not count them.
        ("enable_bitmapscan", "off".to_owned()),
        ("jit", "off".to_owned()),
    ]
}
