//! Implements the PostgreSQL steps of `leasehold migrate --to`, which moves all data from one store to another.
//!
//! Both stores are [marked](crate::mark) with the move's stage, so that no node runs work from both copies. In SQL
//! texts, `@name` is a table in the store's schema.

use crate::binds::Binds;
use crate::mark::{UNMARK, current_mark, read_mark, write_mark};
use crate::row::Row;
use crate::write::number;
use crate::{PostgresBackend, prepare};
use leasehold_backend::sql::{Column, page, parse};
use leasehold_backend::transfer::{Mark, NewStore, Replica, Transfer};
use leasehold_backend::upgrade::UpgradeBatch;
use leasehold_backend::{Expected, StoreError, StoreIdentity, StoreResult};
use leasehold_core::ids::NodeId;
use leasehold_core::partition::{Partition, PartitionConfig};
use leasehold_macros::async_impl;

/// Waits for open transactions that have inserted a row, and for other changes of the mark.
const LOCK: &str = "LOCK TABLE @inbox, @nodes IN SHARE ROW EXCLUSIVE MODE";

/// Reads a page of the *kept* records, which are stored as bytes under a name, of all kinds.
const ALL_KEPT: &str = "SELECT name, record FROM @kept WHERE partition = ? AND name > ? ORDER BY name LIMIT ?";

/// Sets the epochs of the partitions that the node still owns under the expected epoch.
const SET_EPOCHS: &str = "UPDATE @partitions AS p SET epoch = v.next \
    FROM unnest(?::int4[], ?::int8[], ?::int8[]) AS v(partition, epoch, next) \
    WHERE p.partition = v.partition AND p.epoch = v.epoch AND p.owner = ?";

/// Makes this transaction wait for the disk, even if the server is set not to. A mark must survive a crash, and must
/// lie before the flushed log position that standbys are compared with.
const FLUSH_AT_COMMIT: &str =
    "SELECT set_config('synchronous_commit', 'local', true) WHERE current_setting('synchronous_commit') = 'off'";

/// Lists the standbys that are connected or have a slot. A promotion replays all that a standby has flushed.
///
/// Logical subscribers and backup tools cannot be promoted. The tools are known by their state, or by never replaying
/// what they write. Only a role with a grant sees that. For other roles, the position of a connected sender is null.
const STANDBYS: &str = "SELECT \
        coalesce('with the slot ' || s.slot_name, concat_ws(' at ', r.application_name, host(r.client_addr))), \
        CASE WHEN r.pid IS NULL OR r.state IS NOT NULL \
            THEN (coalesce(r.flush_lsn, s.restart_lsn, '0/0') - '0/0')::int8 END, \
        (pg_current_wal_flush_lsn() - '0/0')::int8 \
    FROM pg_stat_replication AS r FULL JOIN pg_replication_slots AS s ON s.active_pid = r.pid \
    WHERE (r.pid IS NOT NULL OR s.restart_lsn IS NOT NULL) AND s.slot_type IS DISTINCT FROM 'logical' \
        AND r.state IS DISTINCT FROM 'backup' AND (r.write_lsn IS NULL OR r.replay_lsn IS NOT NULL)";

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

        transaction.run_plain(FLUSH_AT_COMMIT).await?;
        match new {
            Some(mark) => write_mark(self, &mut transaction, mark).await?,
            None => transaction.run_plain(&self.texts().get(UNMARK)).await.map(drop).map_err(explain_lock)?,
        }
        transaction.commit().await.map(|()| true)
    }

    async fn scan_all_kept(
        &self,
        partition: Partition,
        cursor: Option<&[u8]>,
        limit: usize,
    ) -> StoreResult<UpgradeBatch> {
        let rows = self.read(ALL_KEPT, || Binds::of(&[&partition, &cursor.unwrap_or_default(), &page(limit)]));
        parse::kept_rows(&rows.await?, partition, page(limit))
    }

    async fn set_epochs(&self, node: NodeId, epochs: &[(Expected, u64)]) -> StoreResult<()> {
        let mut rows = Vec::new();
        for (head, epoch) in epochs {
            rows.push((head.partition, number("ownership epoch", head.epoch)?, number("ownership epoch", *epoch)?));
        }

        let update = self.run_on_ownership(SET_EPOCHS, || {
            let mut binds = Binds::default();
            binds.partitions(rows.iter().map(|(partition, ..)| *partition));
            binds.ints(rows.iter().map(|(_, old, _)| *old));
            binds.ints(rows.iter().map(|(.., new)| *new));
            binds.uuid(node.as_uuid());
            binds
        });

        let updated = update.await;
        // The cached epochs are out of date, or may be if the outcome is unknown.
        self.ownership_cache().forget();
        updated.map(drop)
    }

    async fn replicas(&self) -> StoreResult<Vec<Replica>> {
        self.run_on_ownership(STANDBYS, Binds::default).await?.iter().map(parse_standby).collect()
    }
}

/// Parses a row of [`STANDBYS`]. Fails if the role may not see the standby's position.
fn parse_standby(row: &Row) -> StoreResult<Replica> {
    let column = Column::of(row, "pg_stat_replication", &"standby");
    let name = column.text(0, "application_name")?.to_owned();
    if column.maybe_int(1, "flush_lsn")?.is_none() {
        return Err(StoreError::refused(format!(
            "This role cannot see the progress of the standby or backup tool {name}, so a failover could undo the \
             move. Grant pg_read_all_stats to the role."
        )));
    }
    Ok(Replica { name, position: column.count(1, "flush_lsn")?, primary_position: column.count(2, "primary")? })
}

/// Replaces the error of a lock timeout by one that tells the operator what to wait for.
fn explain_lock(error: StoreError) -> StoreError {
    if !crate::errors::is_lock_timeout(&error) {
        return error;
    }
    StoreError::busy("An open transaction or a backup holds a lock on the store's inbox. Wait until it has ended.")
}
