//! Implements the steps of an [`Upgrade`]: locks out older releases, converts the records of format 1, and applies the
//! remaining migrations.
//!
//! The conversion replaces a row of `kept` by one or more rows under new names. The first byte of a name gives the
//! record's kind.

use crate::SqliteBackend;
use crate::binds::Binds;
use crate::prepare::migrate_to;
use crate::schema::{MIGRATIONS, UNCONVERTED, UPGRADING};
use crate::texts::Shape;
use crate::writer::RowCount;
use leasehold_backend::sql::{Column, parse};
use leasehold_backend::upgrade::{Move, TURN_RECORDS, Upgrade, UpgradeBatch};
use leasehold_backend::{NodeRow, StoreResult};
use leasehold_core::partition::{Partition, PartitionConfig};
use leasehold_macros::async_impl;
use std::ops::RangeInclusive;

/// Reads a page of the kept records whose names lie between two bounds.
const OLD: &str = "SELECT name, record FROM kept WHERE partition = ? AND name > ? AND name < ? ORDER BY name LIMIT ?";

/// Writes the successors of records that still exist. Each row is (partition, old name, new name, new bytes).
static PUT: Shape = Shape {
    name: "put successors",
    head: "INSERT INTO kept (partition, name, record) SELECT v.column1, v.column3, v.column4 FROM (VALUES ",
    columns: 4,
    tail: ") AS v CROSS JOIN kept AS k ON k.partition = v.column1 AND k.name = v.column2",
};

#[async_impl]
impl Upgrade for SqliteBackend {
    /// Applies the migrations that lock out older releases. It never has to wait, because the lock on the file proves
    /// that all other nodes are gone.
    async fn shut_out(&self, _: &[NodeRow]) -> StoreResult<Vec<NodeRow>> {
        migrate_to(self, UPGRADING).await?;
        Ok(Vec::new())
    }

    async fn unconverted(&self, _: &PartitionConfig) -> StoreResult<Vec<Partition>> {
        let rows = self.read(UNCONVERTED.into(), Binds::default()).await?;
        rows.iter().map(|row| Column::of(row, "partitions", &"?").partition(0, "partition")).collect()
    }

    async fn old_records(
        &self,
        partition: Partition,
        kinds: RangeInclusive<u8>,
        cursor: Option<&[u8]>,
    ) -> StoreResult<UpgradeBatch> {
        let (first, end) = ([*kinds.start()], [*kinds.end() + 1]);
        let start: &[u8] = cursor.unwrap_or(&first);
        let binds = Binds::of(&[&partition, &start, &end.as_slice(), &(TURN_RECORDS as i64)]);
        let rows = self.read(OLD.into(), binds).await?;
        parse::kept_rows(&rows, partition, TURN_RECORDS as i64)
    }

    async fn apply_moves(&self, partition: Partition, moves: &[Move]) -> StoreResult<()> {
        let mut writer = self.writer().await?;
        let mut trips = writer.trips(&PUT, moves.iter().collect(), RowCount::Any, |one: &Move, binds| {
            binds.partition(partition);
            for bytes in [&one.from, &one.to.0, &one.to.1] {
                binds.bytes(bytes.clone());
            }
        });
        let old = moves.iter().map(|one| (partition, one.from.clone())).collect();
        trips.extend(crate::write::kept::delete(&mut writer, old));
        writer.append_commit(&mut trips);

        writer.run_plain("BEGIN IMMEDIATE").await?;
        for trip in trips {
            writer.run(trip).await?;
        }
        // Each move has inserted one row and deleted one.
        self.after_commit(&mut writer, 2 * moves.len() as u64).await;
        Ok(())
    }

    /// Does nothing, because no index is built per partition.
    async fn finish_partition(&self, _: Partition) -> StoreResult<()> {
        Ok(())
    }

    async fn finish(&self) -> StoreResult<()> {
        migrate_to(self, MIGRATIONS.len()).await
    }
}
