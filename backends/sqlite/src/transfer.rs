//! Implements the SQLite steps of `leasehold migrate --to`, which moves all data from one store to another.
//!
//! Both stores are [marked](crate::mark) with the move's stage, so that no node runs work from both copies.

use crate::binds::Binds;
use crate::mark::{UNMARK, read_mark, write_mark};
use crate::texts::Shape;
use crate::write::number;
use crate::writer::RowCount;
use crate::{SqliteBackend, errors, prepare};
use leasehold_backend::sql::{page, parse};
use leasehold_backend::transfer::{Mark, NewStore, Replica, Transfer};
use leasehold_backend::upgrade::UpgradeBatch;
use leasehold_backend::{Expected, StoreIdentity, StoreResult};
use leasehold_core::ids::NodeId;
use leasehold_core::partition::{Partition, PartitionConfig};
use leasehold_macros::async_impl;

/// Reads a page of the *kept* records, which are stored as bytes under a name, of all kinds.
const ALL_KEPT: &str = "SELECT name, record FROM kept WHERE partition = ? AND name > ? ORDER BY name LIMIT ?";

/// Sets the epochs of the partitions that the node still owns. Each row is (partition, owner, old epoch, new epoch).
static SET_EPOCHS: Shape = Shape {
    name: "set epochs",
    head: "UPDATE partitions SET epoch = v.column4 FROM (VALUES ",
    columns: 4,
    tail: ") AS v WHERE partition = v.column1 AND owner = v.column2 AND epoch = v.column3",
};

#[async_impl]
impl Transfer for SqliteBackend {
    async fn prepare_for_move(
        &self,
        config: &PartitionConfig,
        new: Option<NewStore<'_>>,
    ) -> StoreResult<StoreIdentity> {
        prepare::prepare(self, config, new).await
    }

    async fn mark(&self) -> StoreResult<Option<Mark>> {
        let mut connection = self.readers.acquire().await.map_err(errors::of_read)?;
        read_mark(&mut connection).await
    }

    async fn swap_mark(&self, expected: Option<&Mark>, new: Option<&Mark>) -> StoreResult<bool> {
        // Holding the only writer makes the comparison and the replacement atomic.
        let mut writer = self.writer().await?;
        if self.mark().await?.as_ref() != expected {
            return Ok(false);
        }

        writer.run_plain("BEGIN IMMEDIATE").await?;
        writer.run_plain(UNMARK).await?;
        if let Some(mark) = new {
            write_mark(&mut writer, mark).await?;
        }
        writer.run_plain("COMMIT").await?;
        Ok(true)
    }

    async fn scan_all_kept(
        &self,
        partition: Partition,
        cursor: Option<&[u8]>,
        limit: usize,
    ) -> StoreResult<UpgradeBatch> {
        let binds = Binds::of(&[&partition, &cursor.unwrap_or_default(), &page(limit)]);
        parse::kept_rows(&self.read(ALL_KEPT.into(), binds).await?, partition, page(limit))
    }

    async fn set_epochs(&self, node: NodeId, epochs: &[(Expected, u64)]) -> StoreResult<()> {
        let mut rows = Vec::new();
        for (head, epoch) in epochs {
            rows.push((head.partition, number("ownership epoch", head.epoch)?, number("ownership epoch", *epoch)?));
        }

        let mut writer = self.writer().await?;
        let trips = writer.trips(&SET_EPOCHS, rows, RowCount::Any, |(partition, old, new), binds| {
            binds.partition(partition);
            binds.uuid(node.as_uuid());
            binds.int(old);
            binds.int(new);
        });
        for trip in trips {
            writer.run_alone(trip).await?;
        }
        Ok(())
    }

    /// Returns none, because a SQLite file has no replicas.
    async fn replicas(&self) -> StoreResult<Vec<Replica>> {
        Ok(Vec::new())
    }
}
