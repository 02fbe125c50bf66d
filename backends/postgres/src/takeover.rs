//! Gives partitions to a node, and blocks all further commits of their previous owners.
//!
//! Each node's row has a counter, `fence`, and each of the node's committers has a copy of it in the table `heads`.
//! Every commit [checks its copy](crate::write#authority). A takeover raises the counter and the copies, so the
//! previous owner's next commit fails. The takeover also writes the partitions' [packed claims](crate::write::packs) to
//! their rows. In SQL texts, `@name` is a table in the store's schema.
//!
//! One message takes the locks, does the work and commits. So the server holds no lock while it waits for the node: a
//! frozen node blocks nobody, and a slow one has no deadline to miss. A message with several statements cannot have
//! bound values, so the values are written into the text. They are only numbers and UUIDs.

use crate::PostgresBackend;
use crate::row::Row;
use crate::write::{COMMITTERS, number, unpack};
use leasehold_backend::sql::Column;
use leasehold_backend::{Owner, StoreResult, Taken};
use leasehold_core::ids::NodeId;
use leasehold_core::partition::Partition;
use leasehold_core::time::TimestampMs;
use sqlx::Row as _;

/// Makes takeovers run one at a time. The lock is a separate statement, so that [`TAKE`] starts after any wait for it,
/// and sees what the previous takeover has committed.
const ONE_AT_A_TIME: &str = "SELECT FROM @meta FOR UPDATE";

/// Gives the partitions that the query `{free}` selects to a node, if it is alive.
///
/// It increments the `fence` of the taker and of each previous owner. The trigger `keep_heads` copies the fence to
/// their rows in `heads`, and so waits for their commits in flight. A partition also inherits the time of its previous
/// owner's latest commit. That time is read only after the wait, because those commits may have advanced it.
const TAKE: &str = "WITH given (node, nonce, floor) AS MATERIALIZED ({given}), \
    taker AS (UPDATE @nodes AS n SET fence = n.fence + 1 FROM given AS g \
        WHERE n.node = g.node AND NOT n.dead RETURNING n.node, n.time), \
    free AS MATERIALIZED ({free}), \
    losers AS (UPDATE @nodes AS n SET fence = n.fence + 1 \
        WHERE n.node IN (SELECT owner FROM free) AND n.node <> (SELECT node FROM given) RETURNING n.node, n.time), \
    writers AS (SELECT * FROM taker UNION ALL SELECT * FROM losers), \
    taken AS (INSERT INTO @partitions AS p (partition, epoch, nonce, owner, time) \
        SELECT f.partition, greatest(f.epoch + 1, g.floor), g.nonce, g.node, coalesce(greatest(f.time, w.time), 0) \
        FROM free AS f CROSS JOIN given AS g LEFT JOIN writers AS w ON w.node = f.owner \
        ON CONFLICT (partition) DO UPDATE SET epoch = excluded.epoch, nonce = excluded.nonce, \
            owner = excluded.owner, time = excluded.time \
        RETURNING p.partition, p.epoch, p.time) \
    SELECT t.partition, t.epoch, t.time, f.owner \
    FROM taken AS t JOIN free AS f ON f.partition = t.partition ORDER BY t.partition";

/// The node that takes partitions.
pub(crate) struct Taker {
    pub(crate) node: NodeId,
    /// The random number that the node drew when it registered.
    pub(crate) nonce: u64,
    /// The lowest epoch that a taken partition may get.
    pub(crate) epoch_floor: u64,
}

impl Taker {
    /// Takes partitions without a live other owner.
    pub(crate) async fn take_free(&self, store: &PostgresBackend, partitions: &[Partition]) -> StoreResult<Vec<Taken>> {
        let wanted = array("int4", partitions.iter().map(|partition| partition.number()));
        // A partition's number is its family times 65,536 plus its index. Indexes that the store does not have are
        // skipped.
        let free = format!(
            "SELECT v.partition, p.epoch, p.time, p.owner \
            FROM (SELECT DISTINCT x AS partition FROM unnest({wanted}) AS x) AS v \
            CROSS JOIN taker AS t \
            LEFT JOIN @partitions AS p ON p.partition = v.partition \
            LEFT JOIN @nodes AS n ON n.node = p.owner \
            WHERE v.partition % 65536 < (SELECT CASE v.partition / 65536 \
                WHEN 0 THEN flow_partitions WHEN 1 THEN budget_partitions WHEN 2 THEN quota_partitions ELSE 1 END \
                FROM @meta) \
                AND (p.owner IS NULL OR p.owner = t.node OR n.dead IS DISTINCT FROM false)"
        );
        self.take(store, &wanted, &free).await
    }

    /// Takes partitions whose owner and epoch are the given ones.
    pub(crate) async fn take_given(&self, store: &PostgresBackend, given: &[Owner]) -> StoreResult<Vec<Taken>> {
        let wanted = array("int4", given.iter().map(|given| given.partition.number()));
        let owners = array("uuid", given.iter().map(|given| given.node.as_uuid()));
        // An epoch beyond the column's range becomes negative and matches nothing.
        let epochs = array("int8", given.iter().map(|given| given.epoch.cast_signed()));
        let free = format!(
            "SELECT DISTINCT p.partition, p.epoch, p.time, p.owner \
            FROM unnest({wanted}, {owners}, {epochs}) AS v(partition, owner, epoch) \
            CROSS JOIN taker \
            JOIN @partitions AS p ON p.partition = v.partition AND p.owner = v.owner AND p.epoch = v.epoch"
        );
        self.take(store, &wanted, &free).await
    }

    /// Runs the takeover. `wanted` is a SQL array of partitions, and `free` is the query for those that may be taken.
    async fn take(&self, store: &PostgresBackend, wanted: &str, free: &str) -> StoreResult<Vec<Taken>> {
        let node = self.node.as_uuid();
        let nonce = self.nonce.cast_signed();
        let floor = number("ownership epoch", self.epoch_floor)?;
        let given = format!("SELECT '{node}'::uuid, '{nonce}'::int8, {floor}::int8");
        let take = TAKE.replace("{given}", &given).replace("{free}", free);

        // The same message writes the packed claims of the partitions that the node owns afterwards back to their
        // executions' rows, so that the new owner starts without a pack.
        let owned =
            format!("ARRAY(SELECT partition FROM @partitions WHERE partition = ANY ({wanted}) AND owner = '{node}')");
        // The migration that adds packs also adds a trigger that sets a node's `commit_seq` to -1. So a negative value
        // in the node's row, which is locked by then, shows that the store has packs. In an older store the branch is
        // skipped, so the table of packs need not exist.
        let text = format!(
            "{ONE_AT_A_TIME}; {take}; DO $$ BEGIN \
            IF (SELECT commit_seq < 0 AND NOT dead FROM @nodes WHERE node = '{node}') THEN {}; END IF; END $$",
            unpack::in_takeover(&owned)
        );

        // A commit of this process that has timed out on the takeover's locks waits for this guard, and then tries
        // again.
        let _upkeep = store.upkeep.read().await;
        let transaction = store.ownership_transaction().await?;
        // The takeover may wait for each committer in turn. On a slow server, the limits for one commit would never
        // suffice.
        let rows = transaction.commit_with(&store.texts().qualified(&text), COMMITTERS as u32).await;
        // The fence has changed, or may have if the outcome is unknown.
        store.ownership_cache().forget();

        // Skip the row of `ONE_AT_A_TIME`, which has no columns.
        rows?.iter().filter(|row| !row.0.is_empty()).map(taken).collect()
    }
}

/// Writes values that need no quotes as an array of a type.
fn array(of: &str, values: impl Iterator<Item = impl ToString>) -> String {
    format!("'{{{}}}'::{of}[]", values.map(|value| value.to_string()).collect::<Vec<_>>().join(","))
}

/// Parses a row of [`TAKE`].
fn taken(row: &Row) -> StoreResult<Taken> {
    let partition = Column::of(row, "partitions", &"?").partition(0, "partition")?;
    let column = Column::of(row, "partitions", &partition);
    Ok(Taken {
        partition,
        epoch: column.count(1, "epoch")?,
        time: TimestampMs(column.int(2, "time")?),
        previous_owner: column.maybe_uuid(3, "owner")?.map(NodeId::from_uuid),
    })
}
