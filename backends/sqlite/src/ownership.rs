//! Registers and lists nodes, renews their leases, marks them as dead, and assigns partitions.
//!
//! Each change is its own transaction on the writing connection, so it never overlaps with a batch.
//!
//! Only one process can open the file, but each restart registers a new node, which takes the partitions of the
//! previous one under a new epoch.

use crate::SqliteBackend;
use crate::binds::Binds;
use crate::row::Row;
use crate::texts::{ROWS_MAX, Shape, size_for};
use crate::write::number;
use crate::writer::{RowCount, Trip, Writer};
use leasehold_backend::sql::{Column, corrupt, parse};
use leasehold_backend::{NodeRow, Ownership, StoreResult, Taken};
use leasehold_core::ids::NodeId;
use leasehold_core::partition::Partition;
use leasehold_core::time::TimestampMs;
use leasehold_macros::async_impl;

/// Adds a node, and deletes nodes that have long been dead. An id that exists already is left unchanged, so a dead node
/// cannot be revived.
const REGISTER: &str = "BEGIN IMMEDIATE; \
    INSERT INTO nodes (node, expires_at, dead, commit_seq, time, format) VALUES (?, ?, 0, 0, 0, 3) \
    ON CONFLICT (node) DO NOTHING; \
    DELETE FROM nodes WHERE dead = 1 AND expires_at < ? AND node NOT IN (SELECT owner FROM partitions); COMMIT";

/// Renews a lease, even a lapsed one: a heartbeat may wait behind long commits, and no other node can open the file.
const HEARTBEAT: &str = "UPDATE nodes SET expires_at = ? WHERE node = ? AND dead = 0";

/// Marks a node as dead if its lease has expired or it is known to be gone. The third statement returns a row if the
/// node is still alive. An unknown node counts as dead.
const BURY: &str = "BEGIN IMMEDIATE; \
    UPDATE nodes SET dead = 1 WHERE node = ?1 AND (?2 OR expires_at <= ?3); \
    SELECT 1 FROM nodes WHERE node = ?1 AND dead = 0; COMMIT";

/// All nodes.
const NODES: &str = "SELECT node, expires_at, dead FROM nodes ORDER BY node";

/// Begins a takeover. The second statement returns a row if the taking node is alive.
const TAKER: &str = "BEGIN IMMEDIATE; SELECT 1 FROM nodes WHERE node = ? AND dead = 0";

/// Reads the owners of partitions. A partition's number is its family times 65,536 plus its index. Indexes that the
/// store does not have are skipped.
static OWNERS: Shape = Shape {
    name: "owners",
    head: "SELECT v.column1, p.epoch, p.time, p.owner, n.dead, n.time FROM (VALUES ",
    columns: 1,
    tail: ") AS v LEFT JOIN partitions AS p ON p.partition = v.column1 LEFT JOIN nodes AS n ON n.node = p.owner \
           WHERE v.column1 % 65536 < (SELECT CASE v.column1 / 65536 \
            WHEN 0 THEN flow_partitions WHEN 1 THEN budget_partitions WHEN 2 THEN quota_partitions ELSE 1 END \
            FROM meta)",
};

/// Gives partitions a new owner.
static TAKE: Shape = Shape {
    name: "take partitions",
    head: "INSERT OR REPLACE INTO partitions (partition, epoch, nonce, owner, time) SELECT * FROM (VALUES ",
    columns: 5,
    tail: ") WHERE column1 IS NOT NULL",
};

/// A dead node without partitions is deleted after a week.
const FORGET_AFTER_MS: u64 = 7 * 86_400_000;

#[async_impl]
impl Ownership for SqliteBackend {
    async fn register_node(&self, node: NodeId, ttl_ms: u64) -> StoreResult<()> {
        let now = self.time();
        let mut writer = self.writer().await?;
        let binds = Binds::of(&[&node.as_uuid(), &now.plus(ttl_ms).0, &now.minus(FORGET_AFTER_MS).0]);
        writer.run(Trip::new(REGISTER, binds)).await?;
        self.note_node(node)
    }

    async fn heartbeat_node(&self, node: NodeId, ttl_ms: u64) -> StoreResult<Option<TimestampMs>> {
        // Ordinary writes skip the check of the `-shm` file. The next line fails if this check finds it deleted or
        // replaced.
        self.served.check_index();
        let mut writer = self.writer().await?;
        // Read after the wait for the writer, which may have been long.
        let now = self.time();
        let binds = Binds::of(&[&now.plus(ttl_ms).0, &node.as_uuid()]);
        let renewed = writer.run_alone(Trip::new(HEARTBEAT, binds)).await?.changes > 0;
        // Heartbeats alone fill the log of an idle store.
        self.wal.check(self, &mut writer, 0).await;
        Ok(renewed.then_some(now))
    }

    async fn bury_node(&self, node: NodeId, proven_gone: bool) -> StoreResult<bool> {
        let mut writer = self.writer().await?;
        let binds = Binds::of(&[&node.as_uuid(), &i64::from(proven_gone), &self.time().0]);
        let answers = writer.run(Trip::new(BURY, binds)).await?;
        // The third answer is that of the `SELECT`.
        Ok(answers.get(2).is_some_and(|alive| alive.rows.is_empty()))
    }

    async fn nodes(&self) -> StoreResult<Vec<NodeRow>> {
        self.read(NODES.into(), Binds::default()).await?.iter().map(parse::node).collect()
    }

    async fn take_partitions(
        &self,
        node: NodeId,
        nonce: u64,
        partitions: &[Partition],
        epoch_floor: u64,
    ) -> StoreResult<Vec<Taken>> {
        let mut writer = self.writer().await?;
        let binds = Binds::of(&[&node.as_uuid()]);
        let answers = writer.run(Trip::new(TAKER, binds)).await?;
        // The second answer is that of the `SELECT`.
        if answers.get(1).is_none_or(|alive| alive.rows.is_empty()) {
            // A dead node must not own partitions, because they would count as free.
            writer.roll_back().await;
            return Ok(Vec::new());
        }

        let taken = match free_partitions(&mut writer, node, partitions, epoch_floor).await {
            Ok(taken) => taken,
            Err(error) => {
                writer.roll_back().await;
                return Err(error);
            }
        };

        // Write the new owner of each partition, and commit. A trip is one round trip to the writer's thread.
        let mut trips = writer.trips(&TAKE, taken.clone(), RowCount::Any, |taken, binds| {
            binds.partition(taken.partition);
            binds.int(taken.epoch.cast_signed());
            binds.int(nonce.cast_signed());
            binds.uuid(node.as_uuid());
            binds.int(taken.time.0);
        });
        writer.append_commit(&mut trips);
        for trip in trips {
            writer.run(trip).await?;
        }
        Ok(taken)
    }
}

/// Returns those of the partitions that no other live node owns, with their new epochs. It writes nothing.
async fn free_partitions(
    writer: &mut Writer,
    node: NodeId,
    partitions: &[Partition],
    epoch_floor: u64,
) -> StoreResult<Vec<Taken>> {
    // The caller casts the epochs to `i64`, so check the range here.
    number("ownership epoch", epoch_floor)?;
    let mut taken = Vec::with_capacity(partitions.len());
    for chunk in partitions.chunks(ROWS_MAX) {
        let size = size_for(chunk.len());
        let mut binds = Binds::with_capacity(size);
        for partition in chunk {
            binds.partition(*partition);
        }
        binds.pad(size - chunk.len());
        let sql = writer.texts.get(&OWNERS, size, "");
        let answers = writer.run(Trip::new(sql, binds)).await?;
        for row in answers.iter().flat_map(|answer| &answer.rows) {
            taken.extend(free(row, node, epoch_floor)?);
        }
    }
    taken.sort_by_key(|taken| taken.partition);
    taken.dedup_by_key(|taken| taken.partition);
    Ok(taken)
}

/// Parses a row of [`OWNERS`]. Returns the takeover of that partition, or `None` if another live node owns it.
fn free(row: &Row, node: NodeId, epoch_floor: u64) -> StoreResult<Option<Taken>> {
    let partition = Column::of(row, "partitions", &"?").partition(0, "partition")?;
    let column = Column::of(row, "partitions", &partition);
    // A partition without a row has never had an owner.
    let Some(epoch) = column.maybe_int(1, "epoch")? else {
        let time = TimestampMs::default();
        return Ok(Some(Taken { partition, epoch: epoch_floor, time, previous_owner: None }));
    };

    let epoch = u64::try_from(epoch).map_err(|error| column.corrupt("epoch", error))?;
    let owner = column.maybe_uuid(3, "owner")?.map(NodeId::from_uuid);
    // An owner without a row in `nodes` has long been dead.
    let owner_is_alive = column.maybe_int(4, "dead")? == Some(0);
    if owner_is_alive && owner != Some(node) {
        return Ok(None);
    }

    let next = epoch.checked_add(1).filter(|next| i64::try_from(*next).is_ok());
    let next = next.ok_or_else(|| corrupt("partitions", partition, "epoch", "the counter would overflow"))?;
    // Commits store their time only in the node's row, so the partition inherits it from its previous owner.
    let written = column.maybe_int(5, "time")?.unwrap_or_default();
    Ok(Some(Taken {
        partition,
        epoch: next.max(epoch_floor),
        time: TimestampMs(column.int(2, "time")?.max(written)),
        previous_owner: owner,
    }))
}
