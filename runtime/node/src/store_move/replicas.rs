//! Waits until a failover can no longer undo what a move has written to a store.
//!
//! Before the source is retired, the target's replicas must have all the data. Before servers can use the target, the
//! source's replicas must be marked as retired too. These replicas count:
//!
//! * On PostgreSQL, every standby that is connected or has a physical replication slot. If a standby or a backup tool
//!   is connected, the role needs `pg_read_all_stats`.
//! * On Valkey or Redis, also with Sentinel, every connected replica.
//! * On Valkey Cluster, every replica that is not marked as failed.
//!
//! The move fails if a replica makes no progress for 30 seconds, or is behind for 60 seconds in a Cluster.
//!
//! It cannot see backups, logical subscribers, replicas of replicas, or replicas that were already disconnected. Those
//! copies are not marked as retired, so a server on one would run the work a second time.

use super::{Progress, Report, overtaken};
use leasehold_backend::transfer::{Mark, Transfer};
use leasehold_backend::{Clock as _, Replication, StoreError, StoreResult, SystemClock};
use leasehold_core::partition::PartitionConfig;
use std::collections::BTreeSet;
use std::time::Duration;

/// The time for which a replica may make no progress. One that is catching up may take longer.
const STALL_MAX: Duration = Duration::from_secs(30);
const POLL_EVERY: Duration = Duration::from_millis(100);

/// The replicas of one store.
pub(super) struct Replicas<'a> {
    store: &'a dyn Transfer,
    store_name: &'a str,
    config: PartitionConfig,
    /// All that this run has seen. A replica that loses its connection can still be promoted.
    seen: BTreeSet<String>,
}

impl<'a> Replicas<'a> {
    pub const fn of(store: &'a dyn Transfer, store_name: &'a str, config: PartitionConfig) -> Self {
        Self { store, store_name, config, seen: BTreeSet::new() }
    }

    /// Notes the present replicas. Fails if the store does not show their progress.
    pub async fn discover(&mut self) -> StoreResult<()> {
        self.seen.extend(self.store.replicas().await?.into_iter().map(|replica| replica.name));
        Ok(())
    }

    /// Waits until all replicas have the mark that was just written, and everything before it.
    pub async fn confirm(&mut self, mark: &Mark, report: Report<'_>) -> StoreResult<()> {
        let shards = self.config.all().map(|partition| self.store.wait_for_replicas(partition));
        for replication in futures::future::try_join_all(shards).await? {
            if let Replication::Unconfirmed(reason) = replication {
                return Err(self.unconfirmed(&reason));
            }
        }

        self.discover().await?;
        for name in &self.seen {
            self.wait_for(name, report).await?;
        }

        // After a failover, the positions above were those of a server that may lack the mark.
        if self.store.mark().await?.as_ref() == Some(mark) { Ok(()) } else { Err(overtaken()) }
    }

    async fn wait_for(&self, name: &str, report: Report<'_>) -> StoreResult<()> {
        let clock = SystemClock::default();
        let mut deadline = clock.monotonic() + STALL_MAX;
        let mut wanted = None;
        let mut reached = 0;
        loop {
            let named = self.store.replicas().await?.into_iter().filter(|replica| replica.name == name);
            if let Some(slowest) = named.min_by_key(|replica| replica.position) {
                // Other applications may keep writing to the server, so the goal is fixed at the first poll.
                if slowest.position >= *wanted.get_or_insert(slowest.primary_position) {
                    return Ok(());
                }
                if slowest.position > reached {
                    reached = slowest.position;
                    deadline = clock.monotonic() + STALL_MAX;
                }
            }

            if clock.monotonic() >= deadline {
                let seconds = STALL_MAX.as_secs();
                return Err(self.unconfirmed(&format!("The replica {name} has made no progress for {seconds} s")));
            }
            report(Progress::WaitingForReplicas);
            clock.sleep(POLL_EVERY).await;
        }
    }

    fn unconfirmed(&self, reason: &str) -> StoreError {
        StoreError::refused(format!(
            "{reason}, so a failover of {} could undo the move. Repair the replication, or remove the replica so \
             that it cannot be promoted. Then run the same command again.",
            self.store_name
        ))
    }
}
