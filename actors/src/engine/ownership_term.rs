//! Finds this node's ownership term for a partition, and ends the terms of partitions that another node has taken.
//!
//! Live actors run only while this node is their partition's only owner, so that no key has an actor on two nodes. That
//! period, the ownership term, is in one of three states (see `apps/ownership_term.rs`):
//!
//! - It holds while this node serves the partition and has its node lease, the registration in the store that its
//!   heartbeat renews.
//! - It is paused while the partition reloads or the node has lost that lease. Its actors keep their state, and
//!   continue if this node gets the partition back with no other owner in between.
//! - It has ended once another node may have the partition. That stops its actors.
//!
//! Nobody tells a node that another has taken its partition. So while any term is paused, this file polls the store.

use super::EngineHandle;
use crate::apps::ownership_term::{LOOK_EVERY, OwnershipTerm};
use crate::supervision::Role;
use crate::write::messages::PartitionMsg;
use futures::FutureExt;
use leasehold_contract::EngineResult;
use leasehold_core::partition::Partition;
use tokio::sync::oneshot;

impl EngineHandle {
    /// Returns the partition's ownership term if this node is certain to be its only owner now. Waits for the partition
    /// to load first. Fails with `partition_unavailable` if this node does not serve the partition.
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

    /// Starts the task that ends a paused term once the store names another owner. Without it, the actors of such a
    /// term would stay in memory for ever, because pausing does not stop them.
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

    /// Asks the store who owns the partitions with paused terms, and ends the terms of those that belong to another
    /// node.
    async fn check_paused_terms(&self) {
        let mut unserved = self.env.terms.paused_partitions();
        // A partition that still has an actor here is only reloading, so it needs no check.
        unserved.retain(|partition| self.router.routes().get(*partition).is_none());
        // Without a node lease, this node is about to register under a new id or cannot reach the store. The check
        // waits for the next poll. That is safe, because a paused term runs nothing.
        let has_lease = self.node.lease.as_ref().is_some_and(|lease| lease.holds());
        let Some(store) = self.env.backend.membership().filter(|_| has_lease && !unserved.is_empty()) else { return };

        let owners = match self.env.tasks.guard(Role::Ownership, store.owners()).await {
            Ok(owners) => owners,
            Err(error) => return self.env.store_health.note(&error),
        };
        // Skip the partitions that the store lists under this node's current id, because it has just taken them again.
        // When their actors start, `OwnershipTerms::note_taken` checks who owned them before, and ends the term if that
        // was another node.
        let node = self.identity();
        for owner in owners.into_iter().filter(|owner| Some(owner.node) != node && unserved.contains(&owner.partition))
        {
            self.env.terms.note_other_owner(owner);
        }
    }
}
