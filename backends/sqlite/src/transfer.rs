//! Provides the steps of a move on SQLite.

use crate::binds::Binds;
use crate::mark::{UNMARK, read_mark, write_mark};
use crate::write::number;
use crate::writer::Step;
use crate::{SqliteBackend, errors, prepare};
use leasehold_backend::sql::{page, parse};
use leasehold_backend::transfer::{Mark, NewStore, Transfer};
use leasehold_backend::upgrade::Turn;
use leasehold_backend::{Expected, StoreIdentity, StoreResult};
use leasehold_core::ids::NodeId;
use leasehold_core::partition::{Partition, PartitionConfig};
use leasehold_macros::async_impl;

const ALL_KEPT: &str = "SELECT name, record FROM kept WHERE partition = ? AND name > ? ORDER BY name LIMIT ?";

const SET_EPOCH: &str = "UPDATE partitions SET epoch = ? WHERE partition = ? AND owner = ? AND epoch = ?";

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

    async fn scan_all_kept(&self, partition: Partition, cursor: Option<&[u8]>, limit: usize) -> StoreResult<Turn> {
        let mut binds = Binds::default();
        binds.partition(partition);
        binds.bytes(cursor.unwrap_or_default().to_vec());
        binds.int(page(limit));
        parse::kept_rows(&self.read(ALL_KEPT.into(), binds).await?, partition, page(limit))
    }

    async fn set_epoch(&self, node: NodeId, head: Expected, epoch: u64) -> StoreResult<()> {
        let mut binds = Binds::default();
        binds.int(number("ownership epoch", epoch)?);
        binds.partition(head.partition);
        binds.uuid(node.as_uuid());
        binds.int(number("ownership epoch", head.epoch)?);
        self.writer().await?.run_alone(Step::new(SET_EPOCH, binds)).await.map(drop)
    }
}
