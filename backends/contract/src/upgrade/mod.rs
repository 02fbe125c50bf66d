//! Upgrades a store: [`run`] converts formats 1 and 2, and [`switch`] takes formats 3 to 7 to format 8.
//!
//! # Model
//!
//! Both run while no node serves. The switch changes no record and only locks out older versions. The conversion:
//!
//! 1. Waits until no node of an older version is alive, and locks those versions out in the same step.
//! 2. Moves the waitpoints and signals of format 1 under their execution, partition by partition, in batches.
//! 3. Builds the indexes that the older format lacks, and marks the store as upgraded.
//!
//! # Failures
//!
//! Each batch is atomic and idempotent, and the remaining work is derived from the store's contents. An interrupted
//! upgrade therefore continues at the next start, and several may run at once without a lock. An unreadable record is
//! logged and left in place.

mod format_1;
mod older_nodes;

use crate::{Backend, Clock, NodeRow, StoreResult};
use async_trait::async_trait;
use leasehold_core::partition::{Partition, PartitionConfig};
use older_nodes::OlderNodes;
use std::ops::RangeInclusive;
use std::time::Duration;

/// The only format that a node serves.
pub const FORMAT: u32 = 8;

/// The oldest format that needs only the [`switch`], and no conversion. Every format from this one up to the one before
/// [`FORMAT`] can be switched.
pub const FORMAT_BEFORE_SWITCH: u32 = 3;

/// The number of records in one batch. Each has at most 64 KiB.
pub const TURN_RECORDS: usize = 128;

/// The least time between two reports of progress.
const REPORT_EVERY: Duration = Duration::from_secs(2);

/// The name and the bytes of a stored record.
pub type Row = (Vec<u8>, Vec<u8>);

/// One batch of records to convert.
#[derive(Default)]
pub struct UpgradeBatch {
    /// The records. There may be none although more follow.
    pub rows: Vec<Row>,
    /// The cursor of the next batch; `None` after the last.
    pub next: Option<Vec<u8>>,
}

/// A record of format 2 and the record that it replaces. One record may become several.
pub struct Move {
    /// The old name.
    pub from: Vec<u8>,
    /// The new name and bytes.
    pub to: Row,
    /// True if the new record's kind supports range scans. Redis must then also add its name to a sorted set.
    pub listed: bool,
}

/// The remaining work of an upgrade, as an inspection finds it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Remaining {
    /// Partitions with records to convert.
    pub partitions: usize,
    /// Nodes of older programs whose lease still runs.
    pub nodes: Vec<NodeRow>,
}

/// The steps that a store provides for [`run`].
#[async_trait]
pub trait Upgrade: Backend {
    /// Atomically marks all nodes of incompatible versions as dead, and locks those versions out.
    ///
    /// `gone` lists the nodes that the caller knows to have stopped. If it has an identical row for every node that is
    /// not yet marked as dead, the call succeeds and returns an empty list. Otherwise one of those nodes may be alive,
    /// so nothing changes and all of them are returned.
    async fn shut_out(&self, gone: &[NodeRow]) -> StoreResult<Vec<NodeRow>>;

    /// Returns the partitions with records to convert. No older program can write to them afterwards.
    async fn unconverted(&self, config: &PartitionConfig) -> StoreResult<Vec<Partition>>;

    /// Reads about [`TURN_RECORDS`] kept records whose names open with one of these bytes.
    async fn old_records(
        &self,
        partition: Partition,
        kinds: RangeInclusive<u8>,
        cursor: Option<&[u8]>,
    ) -> StoreResult<UpgradeBatch>;

    /// Applies the moves atomically. A late retry must not overwrite what a node has written since.
    async fn apply_moves(&self, partition: Partition, moves: &[Move]) -> StoreResult<()>;

    /// Builds the indexes that the store keeps for each partition.
    async fn finish_partition(&self, partition: Partition) -> StoreResult<()>;

    /// Builds the indexes that span partitions.
    async fn finish(&self) -> StoreResult<()>;
}

/// Waits until no older node is alive, and upgrades a prepared store to [`FORMAT`]. Idempotent.
pub async fn switch(store: &dyn Backend, clock: &dyn Clock) -> StoreResult<()> {
    let mut older = OlderNodes::default();
    while store.format().await? < FORMAT {
        let nodes = store.switch_format(&older.gone).await?;
        if nodes.is_empty() {
            tracing::info!(format = FORMAT, "the store's format was upgraded");
            return Ok(());
        }
        older.wait(nodes, store, clock).await?;
    }
    Ok(())
}

/// Runs or resumes the conversion, and logs its progress.
pub async fn run(store: &dyn Upgrade, config: &PartitionConfig, clock: &dyn Clock) -> StoreResult<()> {
    let mut older = OlderNodes::default();
    // Step 1: wait until the older nodes have stopped, and lock them out.
    loop {
        let nodes = store.shut_out(&older.gone).await?;
        if nodes.is_empty() {
            break;
        }
        older.wait(nodes, store, clock).await?;
    }

    let partitions = store.unconverted(config).await?;
    tracing::info!(partitions = partitions.len(), "upgrading the store");
    let mut records = 0;
    let mut reported_at = clock.monotonic();
    // Step 2: convert the records of each partition, batch by batch.
    for (done, &partition) in partitions.iter().enumerate() {
        for kinds in format_1::PASSES {
            let mut cursor = None;
            loop {
                let batch = store.old_records(partition, kinds.clone(), cursor.as_deref()).await?;
                let moves = format_1::convert(store, partition, &batch.rows).await?;
                if !moves.is_empty() {
                    store.apply_moves(partition, &moves).await?;
                    tracing::debug!(%partition, records = batch.rows.len(), "stored a batch of upgraded records");
                }

                records += batch.rows.len();
                if clock.monotonic() >= reported_at + REPORT_EVERY {
                    tracing::info!(partitions = done, of = partitions.len(), records, "store upgrade in progress");
                    reported_at = clock.monotonic();
                }

                cursor = batch.next;
                if cursor.is_none() {
                    break;
                }
            }
        }
        store.finish_partition(partition).await?;
    }

    // Step 3: build the indexes that span partitions.
    tracing::info!(records, "all records are converted; completing the indexes");
    store.finish().await?;
    tracing::info!("the store is upgraded");
    Ok(())
}
