//! Provides the steps of a move on PostgreSQL.

use crate::binds::Binds;
use crate::mark::{UNMARK, current_mark, read_mark, write_mark};
use crate::write::number;
use crate::{PostgresBackend, prepare};
use leasehold_backend::sql::{page, parse};
use leasehold_backend::transfer::{Mark, NewStore, Transfer};
use leasehold_backend::upgrade::Turn;
use leasehold_backend::{Expected, StoreError, StoreIdentity, StoreResult};
use leasehold_core::ids::NodeId;
use leasehold_core::partition::{Partition, PartitionConfig};
use leasehold_macros::async_impl;

/// Waits for open transactions that have inserted a row, and for other changes of the mark.
const LOCK: &str = "LOCK TABLE @inbox, @nodes IN SHARE ROW EXCLUSIVE MODE";

const ALL_KEPT: &str = "SELECT name, record FROM @kept WHERE partition = ? AND name > ? ORDER BY name LIMIT ?";

const SET_EPOCH: &str = "UPDATE @partitions SET epoch = ? WHERE partition = ? AND owner = ? AND epoch = ?";

#[async_impl]
impl Transfer for PostgresBackend {
    async fn prepare_for_move(
        &self,
        config: &PartitionConfig,
        new: Option<NewStore<'_>>,
    ) -> StoreResult<StoreIdentity> {
        prepare::prepare(self, config, new).await
    }

    async fn mark(&self) -> StoreResult<Option<Mark>> {
        current_mark(self).await
    }

    async fn swap_mark(&self, expected: Option<&Mark>, new: Option<&Mark>) -> StoreResult<bool> {
        let mut transaction = self.ownership_transaction().await?;
        transaction.run_plain(&self.texts().get(LOCK)).await.map_err(explain_lock)?;
        if read_mark(self, &mut transaction).await?.as_ref() != expected {
            return transaction.commit().await.map(|()| false);
        }

        match new {
            Some(mark) => write_mark(self, &mut transaction, mark).await?,
            None => transaction.run_plain(&self.texts().get(UNMARK)).await.map(drop).map_err(explain_lock)?,
        }
        transaction.commit().await.map(|()| true)
    }

    async fn scan_all_kept(&self, partition: Partition, cursor: Option<&[u8]>, limit: usize) -> StoreResult<Turn> {
        let rows = self.read(ALL_KEPT, || {
            let mut binds = Binds::default();
            binds.partition(partition);
            binds.bytes(cursor.unwrap_or_default());
            binds.int(page(limit));
            binds
        });
        parse::kept_rows(&rows.await?, partition, page(limit))
    }

    async fn set_epoch(&self, node: NodeId, head: Expected, epoch: u64) -> StoreResult<()> {
        let old = number("ownership epoch", head.epoch)?;
        let new = number("ownership epoch", epoch)?;
        let update = self.own_again(SET_EPOCH, || {
            let mut binds = Binds::default();
            binds.int(new);
            binds.partition(head.partition);
            binds.uuid(node.as_uuid());
            binds.int(old);
            binds
        });

        let updated = update.await;
        self.standings().forget();
        updated.map(drop)
    }
}

fn explain_lock(error: StoreError) -> StoreError {
    if !crate::errors::is_lock_timeout(&error) {
        return error;
    }
    StoreError::busy("An open transaction or a backup holds a lock on the store's inbox. Wait until it has ended.")
}
