//! Renews and ends a node's lease. This lease is not a worker's: it is the time for which the node may keep its
//! partitions without another heartbeat.
//!
//! A heartbeat has its own table and its own connection, and does not wait for the disk. Slow commits therefore cannot
//! cost a node its lease. A server that crashes may forget a heartbeat. The lease then ends earlier in the store than
//! the node assumes, until the next heartbeat renews it or finds that it has expired. Epochs fence commits meanwhile.
//!
//! The first heartbeat opens the connection, so the runtime that sends heartbeats also drives it. While its login
//! fails or is slow, heartbeats borrow the connection over which the node has registered.
//!
//! A heartbeat updates the node's row in `leases`, and marking the node as dead (`bury_node`) deletes that row. The
//! later one waits for the earlier one and then checks the row again. So a dead node is never renewed, and a renewed
//! one is not marked as dead.

use crate::PostgresBackend;
use crate::binds::Binds;
use crate::pool::Pool;
use crate::row::Row;
use crate::write::number;
use leasehold_backend::sql::{Column, corrupt};
use leasehold_backend::{StoreError, StoreResult};
use leasehold_core::ids::NodeId;
use leasehold_core::time::TimestampMs;
use std::sync::Arc;
use std::time::Duration;

/// A heartbeat waits at most a twelfth of the lease for its own connection. The login then continues in the background.
const LOGIN_WAIT_DIVISOR: u32 = 12;

/// Expands to SQL for the server's clock in milliseconds. It takes one bound value, a test clock's time, which
/// overrides the server's unless it is null.
macro_rules! now_ms {
    () => {
        "coalesce(?::int8, floor(extract(epoch FROM clock_timestamp()) * 1000)::int8)"
    };
}
pub(crate) use now_ms;

/// Renews a lease that has not lapsed, and selects the new expiry and the server's start time.
///
/// The clock is read again after a concurrent update, so an abandoned try cannot undo a later one.
macro_rules! renew {
    () => {
        concat!(
            "WITH renewed AS (UPDATE @leases SET expires_at = ",
            now_ms!(),
            " + ?::int8 WHERE node = ?::uuid AND expires_at > ",
            now_ms!(),
            " RETURNING node, expires_at, set_config('synchronous_commit', 'off', true)) \
            SELECT r.expires_at, floor(extract(epoch FROM pg_postmaster_start_time()) * 1000000)::int8"
        )
    };
}

/// Renews a lease.
pub(crate) const ALONE: &str = concat!(renew!(), " FROM renewed AS r");

/// Renews a lease and reads the *roster*: all live nodes with their descriptions (`card`), the operators' placement
/// overrides (`wishes`), and whether the inbox has entries. The statement's snapshot does not show its own update, so
/// this node's expiry comes from `renewed`.
pub(crate) const WITH_ROSTER: &str = concat!(
    renew!(),
    ", l.node, CASE WHEN l.node = r.node THEN r.expires_at ELSE l.expires_at END, l.card, \
        CASE WHEN row_number() OVER (ORDER BY l.node) = 1 THEN (SELECT value FROM @settings WHERE name = 'wishes') END, \
        EXISTS (SELECT FROM @inbox) \
    FROM renewed AS r CROSS JOIN @leases AS l ORDER BY l.node"
);

/// Marks a node as dead if its lease has expired or it is known to be gone. A node without a lease is dead already.
///
/// `FOR KEY SHARE` skips a lease that a concurrent burial has deleted, and does not block a heartbeat.
const BURY: &str = concat!(
    "WITH t AS MATERIALIZED (SELECT ",
    now_ms!(),
    " AS now, ?::uuid AS node, ?::bool AS gone), \
    ended AS (DELETE FROM @leases AS l USING t WHERE l.node = t.node AND (t.gone OR l.expires_at <= t.now) \
        RETURNING l.expires_at), \
    buried AS (UPDATE @nodes AS n SET dead = true, expires_at = coalesce((SELECT expires_at FROM ended), n.expires_at) \
        FROM t WHERE n.node = t.node AND NOT n.dead \
            AND (EXISTS (SELECT FROM ended) OR NOT EXISTS (SELECT FROM @leases AS l WHERE l.node = t.node))) \
    SELECT EXISTS (SELECT FROM ended) \
        OR NOT EXISTS (SELECT FROM @leases AS l WHERE l.node = (SELECT node FROM t) FOR KEY SHARE)"
);

/// Sends a heartbeat with [`ALONE`] or [`WITH_ROSTER`]. Returns the store's time and the rows if the lease was renewed.
///
/// If the first try is slow, further tries run beside it on new connections, for at most the length of the lease.
pub(crate) async fn send(
    store: &PostgresBackend,
    statement: &'static str,
    node: NodeId,
    ttl_ms: u64,
) -> StoreResult<Option<(TimestampMs, Vec<Row>)>> {
    let pools = &store.pools;
    let lease = Duration::from_millis(ttl_ms);

    // The first try uses the heartbeats' own connection, or the one for ownership if that login fails or is slow.
    let first = async {
        let pool = match tokio::time::timeout(lease / LOGIN_WAIT_DIVISOR, pools.heartbeats.connect_in_task()).await {
            Ok(Ok(())) => &pools.heartbeats,
            _ => &pools.ownership,
        };
        renew(store, pool, statement, node, ttl_ms).await
    };
    let further = || {
        let spare = Pool::new("heartbeats", 1, Arc::clone(&pools.dialer));
        Box::pin(async move { renew(store, &spare, statement, node, ttl_ms).await })
    };

    let answer = pools.dialer.heartbeats.send(lease, Box::pin(first), further).await;
    answer.unwrap_or_else(|| Err(StoreError::busy(format!("no response to a heartbeat within {ttl_ms} ms"))))
}

/// Sends one heartbeat. If the server may have lost commits, the node marks itself as dead, so that it restarts and
/// reloads.
async fn renew(
    store: &PostgresBackend,
    pool: &Pool,
    statement: &'static str,
    node: NodeId,
    ttl_ms: u64,
) -> StoreResult<Option<(TimestampMs, Vec<Row>)>> {
    let ttl = number("lease time", ttl_ms)?;
    let binds = || Binds::of(&[&store.given_time(), &ttl, &node.as_uuid(), &store.given_time()]);
    let rows = store.run_idempotent(pool, statement, binds).await?;
    let Some(row) = rows.first() else { return Ok(None) };

    let column = Column::of(row, "leases", &node);
    if store.restart_detector().is_lost(node, column.int(1, "started")?) {
        tracing::warn!(%node, "the store may have lost commits in a restart or failover; restarting the node's engine");
        bury(store, pool, node, true).await?;
        return Ok(None);
    }

    // The new expiry is the store's time plus the lease's length.
    let now = TimestampMs(column.int(0, "expires_at")?.saturating_sub(ttl));
    Ok(Some((now, rows)))
}

/// Buries a node over a connection of `pool`. Returns true if the node is dead afterwards.
pub(crate) async fn bury(store: &PostgresBackend, pool: &Pool, node: NodeId, proven_gone: bool) -> StoreResult<bool> {
    let rows = store.run_idempotent(pool, BURY, || Binds::of(&[&store.given_time(), &node.as_uuid(), &proven_gone]));
    let rows = rows.await?;
    let Some(row) = rows.first() else { return Err(corrupt("nodes", node, "dead", "the query returned no rows")) };
    Column::of(row, "nodes", &node).bool(0, "dead")
}
