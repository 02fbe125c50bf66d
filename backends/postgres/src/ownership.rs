//! Registers and lists nodes, and implements [`Ownership`].
//!
//! Times come from the server, unless the store was opened with a clock. A node has a row in `leases` until it is
//! marked as dead. `lease` renews and deletes that row, and `takeover` assigns partitions.
//!
//! The column `program` holds the number of migrations that a node's release knows. In SQL texts, `@name` is a table in
//! the store's schema.

use crate::PostgresBackend;
use crate::binds::Binds;
use crate::lease::{self, now_ms};
use crate::pool::Transaction;
use crate::row::Row;
use crate::schema::{MIGRATIONS, SWITCHED, WITH_LEASES};
use crate::takeover::Taker;
use crate::write::number;
use leasehold_backend::sql::{Column, corrupt, parse};
use leasehold_backend::{Membership, NodeRow, Ownership, StoreResult, Taken};
use leasehold_core::ids::NodeId;
use leasehold_core::partition::Partition;
use leasehold_core::time::TimestampMs;
use leasehold_macros::async_impl;

/// Reads the store's time.
const NOW: &str = concat!("SELECT ", now_ms!());

/// Adds a node, and deletes nodes that have long been dead. An id that exists already is left unchanged, so a dead node
/// cannot be revived.
const REGISTER: &str = concat!(
    "WITH t AS MATERIALIZED (SELECT ",
    now_ms!(),
    " AS now), forgotten AS (DELETE FROM @nodes AS n USING t WHERE n.dead AND n.expires_at < t.now - ?::int8 \
        AND NOT EXISTS (SELECT FROM @partitions AS p WHERE p.owner = n.node)), \
    added AS (INSERT INTO @nodes (node, expires_at, dead, commit_seq, fence, time, format, program) \
        SELECT ?::uuid, t.now + ?::int8, false, 0, 0, 0, 3, ?::int8 FROM t ON CONFLICT (node) DO NOTHING \
        RETURNING node, expires_at) \
    INSERT INTO @leases (node, expires_at) SELECT node, expires_at FROM added"
);

/// Reads the server's start time in microseconds.
const STARTED: &str = "SELECT floor(extract(epoch FROM pg_postmaster_start_time()) * 1000000)::int8";

/// All nodes.
const NODES: &str = "SELECT n.node, coalesce(l.expires_at, n.expires_at), n.dead \
    FROM @nodes AS n LEFT JOIN @leases AS l ON l.node = n.node ORDER BY n.node";

/// All nodes of a schema before [`WITH_LEASES`].
const OLDER_NODES: &str = "SELECT node, expires_at, dead FROM @nodes ORDER BY node";

/// The nodes that are not marked as dead, and whose release does not know the newest format.
const OF_OLDER_PROGRAMS: &str = "SELECT n.node, coalesce(l.expires_at, n.expires_at), n.dead \
    FROM @nodes AS n LEFT JOIN @leases AS l ON l.node = n.node \
    WHERE NOT n.dead AND n.program < ?::int8 ORDER BY n.node";

/// A dead node without partitions is deleted after a week. Until then, `find_lost` can still check its commits.
const FORGET_AFTER_MS: i64 = 7 * 86_400_000;

pub(crate) async fn now(store: &PostgresBackend) -> StoreResult<TimestampMs> {
    let rows = store.run_on_ownership(NOW, || Binds::of(&[&store.given_time()])).await?;
    time_of(&rows)?.ok_or_else(|| corrupt("server", "clock", "now", "the query returned no rows"))
}

fn time_of(rows: &[Row]) -> StoreResult<Option<TimestampMs>> {
    rows.first().map(|row| Column::of(row, "nodes", &"now").int(0, "now").map(TimestampMs)).transpose()
}

#[async_impl]
impl Ownership for PostgresBackend {
    async fn register_node(&self, node: NodeId, ttl_ms: u64) -> StoreResult<()> {
        let ttl = number("lease time", ttl_ms)?;
        // A node that cannot get its connections must fail before it takes partitions from healthy nodes.
        self.pools.open_all().await?;

        // Note the server's start time before the node reads anything, so that heartbeats detect every later restart.
        let started = self.run_on_ownership(STARTED, Binds::default).await?;
        let started = started.first().map(|row| Column::of(row, "server", &"started").int(0, "started")).transpose()?;
        self.restart_detector().begin(started);

        let rows = self.run_on_ownership(REGISTER, || {
            Binds::of(&[&self.given_time(), &FORGET_AFTER_MS, &node.as_uuid(), &ttl, &(MIGRATIONS.len() as i64)])
        });
        rows.await.map(drop)
    }

    async fn heartbeat_node(&self, node: NodeId, ttl_ms: u64) -> StoreResult<Option<TimestampMs>> {
        Ok(lease::send(self, lease::ALONE, node, ttl_ms).await?.map(|(now, _)| now))
    }

    async fn bury_node(&self, node: NodeId, proven_gone: bool) -> StoreResult<bool> {
        lease::bury(self, &self.pools.ownership, node, proven_gone).await
    }

    async fn nodes(&self) -> StoreResult<Vec<NodeRow>> {
        let rows = self.read(NODES, Binds::default).await?;
        rows.iter().map(parse::node).collect()
    }

    async fn take_partitions(
        &self,
        node: NodeId,
        nonce: u64,
        partitions: &[Partition],
        epoch_floor: u64,
    ) -> StoreResult<Vec<Taken>> {
        Taker { node, nonce, epoch_floor }.take_free(self, partitions).await
    }

    fn membership(&self) -> Option<&dyn Membership> {
        Some(self)
    }
}

/// Reads all nodes of a schema of this version inside a transaction.
pub(crate) async fn nodes_in(
    store: &PostgresBackend,
    transaction: &mut Transaction<'_>,
    version: u32,
) -> StoreResult<Vec<NodeRow>> {
    let statement = if version >= WITH_LEASES { NODES } else { OLDER_NODES };
    transaction.run(store.texts().get(statement), Binds::default()).await?.iter().map(parse::node).collect()
}

/// Returns the nodes that are not marked as dead, and whose release does not know the newest format.
pub(crate) async fn of_older_programs(
    store: &PostgresBackend,
    transaction: &mut Transaction<'_>,
) -> StoreResult<Vec<NodeRow>> {
    let binds = Binds::of(&[&i64::from(SWITCHED)]);
    transaction.run(store.texts().get(OF_OLDER_PROGRAMS), binds).await?.iter().map(parse::node).collect()
}
