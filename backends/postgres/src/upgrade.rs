//! Implements the steps of an [`Upgrade`] from a schema older than [`WITH_LEASES`], during which no node may run.
//!
//! The steps lock out older nodes, convert the records of format 1, and apply the remaining migrations. Later formats
//! are reached through `switch`.
//!
//! The conversion replaces a row of `kept` by one or more rows under new names. The first byte of a name gives the
//! record's kind. `gone` lists the nodes that are known to have stopped. In SQL texts, `@name` is a table in the
//! store's schema.

use crate::binds::Binds;
use crate::pool::Transaction;
use crate::schema::{MIGRATIONS, UNCONVERTED, WITH_LEASES, shutting_out};
use crate::{PostgresBackend, inspect, ownership, prepare};
use leasehold_backend::sql::{Column, parse};
use leasehold_backend::upgrade::{Move, TURN_RECORDS, Upgrade, UpgradeBatch};
use leasehold_backend::{NodeRow, StoreError, StoreResult};
use leasehold_core::partition::{Partition, PartitionConfig};
use leasehold_macros::async_impl;
use std::ops::RangeInclusive;
use std::time::Duration;

/// Bounds the statement that indexes all ended executions.
const INDEX_TIME_MAX: Duration = Duration::from_hours(6);

/// Lets one process at a time change the schema. Others can still read its version.
const LOCK_VERSION: &str = "LOCK TABLE @migrations IN EXCLUSIVE MODE";

/// Waits for commits in flight, and holds back heartbeats and registrations. Readers queue behind it, so it is brief.
const LOCK_NODES: &str = "SET LOCAL lock_timeout = 2000; LOCK TABLE @nodes IN ACCESS EXCLUSIVE MODE";

/// Reads a page of the kept records whose names lie between two bounds.
const OLD: &str = "SELECT name, record FROM @kept WHERE partition = ? AND name > ? AND name < ? ORDER BY name LIMIT ?";

/// Deletes records, and writes the successors of those that still existed.
const MOVE: &str = "\
    WITH gone AS (DELETE FROM @kept WHERE partition = ? AND name = ANY (?::bytea[]) RETURNING partition, name) \
    INSERT INTO @kept (partition, name, record) SELECT g.partition, v.name, v.record \
    FROM unnest(?::bytea[], ?::bytea[], ?::bytea[]) AS v(former, name, record) JOIN gone AS g ON g.name = v.former";

#[async_impl]
impl Upgrade for PostgresBackend {
    async fn shut_out(&self, gone: &[NodeRow]) -> StoreResult<Vec<NodeRow>> {
        // Check first without a lock, so that an upgrade that has to wait never disturbs a live node.
        let mut transaction = self.long_transaction().await?;
        let early = self.answer_without_migrating(&mut transaction, gone).await?;
        transaction.commit().await?;
        if let Some(live_nodes) = early {
            return Ok(live_nodes);
        }

        // Check again under the lock, because a node may have registered or another process may have migrated.
        let mut transaction = self.lock_nodes().await?;
        match self.answer_without_migrating(&mut transaction, gone).await? {
            Some(live_nodes) => transaction.commit().await.map(|()| live_nodes),
            None => {
                // The check above has shown that this version has a migration that locks its nodes out.
                let version = shutting_out(inspect::version(self, &mut transaction).await?).unwrap_or_default();
                self.migrate_to(transaction, version).await.map(|()| Vec::new())
            }
        }
    }

    async fn unconverted(&self, _: &PartitionConfig) -> StoreResult<Vec<Partition>> {
        let rows = self.read(UNCONVERTED, Binds::default).await?;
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
        let rows = self.read(OLD, || Binds::of(&[&partition, &start, &end.as_slice(), &(TURN_RECORDS as i64)])).await?;
        parse::kept_rows(&rows, partition, TURN_RECORDS as i64)
    }

    async fn apply_moves(&self, partition: Partition, moves: &[Move]) -> StoreResult<()> {
        let moved = self.run_on_ownership(MOVE, || {
            let mut binds = Binds::default();
            binds.partition(partition);
            // The statement uses the old names twice: to delete them, and to pair them with their successors.
            for _ in 0..2 {
                binds.byte_strings(moves.iter().map(|one| &one.from[..]));
            }
            binds.byte_strings(moves.iter().map(|one| &one.to.0[..]));
            binds.byte_strings(moves.iter().map(|one| &one.to.1[..]));
            binds
        });
        moved.await.map(drop)
    }

    /// Does nothing, because no index is built per partition.
    async fn finish_partition(&self, _: Partition) -> StoreResult<()> {
        Ok(())
    }

    async fn finish(&self) -> StoreResult<()> {
        let mut transaction = self.long_transaction().await?;
        transaction.run_plain(&self.texts().get(LOCK_VERSION)).await?;
        self.migrate_to(transaction, WITH_LEASES as usize).await
    }
}

impl PostgresBackend {
    /// Returns the result of `shut_out` if it must not migrate: an empty list if older nodes are locked out already, or
    /// the nodes that are not marked as dead if one of them may still run. Returns `None` if it can migrate.
    async fn answer_without_migrating(
        &self,
        transaction: &mut Transaction<'_>,
        gone: &[NodeRow],
    ) -> StoreResult<Option<Vec<NodeRow>>> {
        // Read the nodes as the old schema stores them, and the version afterwards. If that version is still old, no
        // other process has migrated meanwhile, so the nodes were read correctly.
        let mut unburied = ownership::nodes_in(self, transaction, WITH_LEASES - 1).await?;
        if shutting_out(inspect::version(self, transaction).await?).is_none() {
            return Ok(Some(Vec::new()));
        }
        unburied.retain(|row| !row.dead);
        Ok(unburied.iter().any(|row| !gone.contains(row)).then_some(unburied))
    }

    /// Opens a transaction that has locked `migrations` and `nodes`. Retries until it gets both locks.
    async fn lock_nodes(&self) -> StoreResult<Transaction<'_>> {
        loop {
            let mut transaction = self.long_transaction().await?;
            transaction.run_plain(&self.texts().get(LOCK_VERSION)).await?;
            match transaction.run_plain(&self.texts().get(LOCK_NODES)).await {
                Err(StoreError::Busy { message: cause, .. }) => {
                    tracing::warn!(
                        cause,
                        "the upgrade is waiting for a lock on the table `nodes`; a running backup may hold it"
                    );
                }
                locked => return locked.map(|_| transaction),
            }
        }
    }

    /// Opens a transaction that may build an index, or wait for another process that does.
    async fn long_transaction(&self) -> StoreResult<Transaction<'_>> {
        let mut transaction = self.ownership_transaction().await?;
        transaction.allow(INDEX_TIME_MAX).await?;
        Ok(transaction)
    }

    /// Applies the missing migrations up to `version`, and commits.
    pub(crate) async fn migrate_to(&self, mut transaction: Transaction<'_>, version: usize) -> StoreResult<()> {
        let from = inspect::version(self, &mut transaction).await? as usize;
        for (index, migration) in MIGRATIONS.iter().enumerate().take(version).skip(from) {
            prepare::apply(self, &mut transaction, index, migration).await?;
        }
        transaction.commit().await
    }
}
