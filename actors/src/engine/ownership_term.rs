//! Finds this node's ownership term for a partition, and ends the terms of partitions that another node has taken.
//!
//! An *ownership term* is the period in which this node is a partition's only owner. Live actors run within a term. A
//! term is *paused* while the partition reloads or the node has lost its lease. See `apps/ownership_term.rs`.

use super::EngineHandle;
use crate::apps::ownership_term::{LOOK_EVERY, OwnershipTerm};
use crate::supervision::Role;
use crate::write::messages::PartitionMsg;
use futures::FutureExt;
use leasehold_contract::EngineResult;
use leasehold_core::partition::Partition;
use tokio::sync::oneshot;

impl EngineHandle {
    /// Returns an ownership term that holds, once the partition is loaded.
    /// Fails with `partition_unavailable` otherwise.
    pub(crate) async fn term(&self, partition: Partition) -> EngineResult<OwnershipTerm> {
        if let Some(term) = self.env.terms.holding(partition) {
            return Ok(term);
        }
        let handle = self.router.handle(partition)?;
        self.router.loaded(partition).await;
        let (reply, answer) = oneshot::channel();
        handle.send(PartitionMsg::OwnershipTerm(reply))?;
        answer.await.ok().filter(OwnershipTerm::holds).ok_or_else(|| handle.unavailable())
    }

    /// Starts the task that ends a paused term once the store names another owner. Only that stops the term's actors.
    pub(super) fn end_lost_terms(&self) {
        let engine = self.clone();
        let watch = async move {
            let terms = &engine.env.terms;
            loop {
                terms.paused.notified().await;
                while !terms.paused_partitions().is_empty() {
                    engine.env.clock.sleep(LOOK_EVERY).await;
                    engine.check_paused_terms().await;
                }
            }
        };
        self.env.tasks.spawn_job(Role::Ownership, watch.boxed());
    }

    /// Asks the store who owns the partitions with paused terms, and reports those that belong to another node.
    async fn check_paused_terms(&self) {
        let mut unserved = self.env.terms.paused_partitions();
        unserved.retain(|partition| self.router.routes().get(*partition).is_none());
        let has_lease = self.node.lease.as_ref().is_some_and(|lease| lease.holds());
        let Some(store) = self.env.backend.membership().filter(|_| has_lease && !unserved.is_empty()) else { return };

        let owners = match self.env.tasks.guard(Role::Ownership, store.owners()).await {
            Ok(owners) => owners,
            Err(error) => return self.env.store_health.note(&error),
        };
        // For a partition that this node has just taken again, the previous owner decides.
        let node = self.identity();
        for owner in owners.into_iter().filter(|owner| Some(owner.node) != node && unserved.contains(&owner.partition))
        {
            self.env.terms.note_other_owner(owner);
        }
    }
}
