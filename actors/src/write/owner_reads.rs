//! Queries that go to a partition's actor instead of the store: a lease's current expiry, the executions that a request
//! has claimed, and waiting for an execution to finish.
//!
//! Only the actor knows the renewals that it has confirmed from memory, and only the actor learns at once when an
//! execution ends. Methods named `*_here` ask only this node's actor. Their counterparts go to the node that owns the
//! partition.

use crate::cluster::Peer;
use crate::cluster::protocol::{LeaseExpiry, Watch};
use crate::write::messages::PartitionMsg;
use crate::write::router::Router;
use leasehold_contract::EngineResult;
use leasehold_core::ids::{ExecutionId, RequestId};
use leasehold_core::partition::Partition;
use leasehold_core::record::Execution;
use leasehold_core::time::TimestampMs;
use std::sync::Arc;
use tokio::sync::oneshot;

impl Router {
    /// Sends a query to a local partition actor, and waits for its reply.
    async fn ask<T>(
        &self,
        partition: Partition,
        message: impl FnOnce(oneshot::Sender<T>) -> PartitionMsg,
    ) -> EngineResult<T> {
        let handle = self.handle(partition)?;
        let (reply_to, reply) = oneshot::channel();
        handle.send(message(reply_to))?;
        reply.await.map_err(|_| handle.unavailable())
    }

    /// Returns the expiry of a live lease, including renewals that are not stored yet, or `None` without a lease.
    ///
    /// # Errors
    ///
    /// `partition_unavailable`, or `transport` if another node does not answer.
    pub async fn lease_expires_at(&self, id: ExecutionId) -> EngineResult<Option<TimestampMs>> {
        match self.peer_of(id.home()) {
            Some(peer) => Box::pin(peer.ask(&LeaseExpiry { execution_id: id })).await,
            None => self.lease_expires_here(id).await,
        }
    }

    pub(crate) async fn lease_expires_here(&self, id: ExecutionId) -> EngineResult<Option<TimestampMs>> {
        self.ask(id.home(), |reply_to| PartitionMsg::LeaseExpiresAt(id.uuid(), reply_to)).await
    }

    /// Executions of a partition of this node that a request has claimed and still holds.
    ///
    /// # Errors
    ///
    /// `partition_unavailable`.
    pub async fn claimed_before(&self, partition: Partition, request: RequestId) -> EngineResult<Vec<ExecutionId>> {
        let ids = self.ask(partition, |reply_to| PartitionMsg::ClaimedBefore(request, reply_to)).await?;
        Ok(ids.into_iter().map(|id| ExecutionId::from_parts(partition.index, id)).collect())
    }

    /// Waits until a local partition has loaded or stopped. Partitions with a waiting caller are loaded first.
    pub(crate) async fn loaded(&self, partition: Partition) {
        // The result is irrelevant: the actor responds to this query only after the load.
        drop(self.claimed_before(partition, RequestId::from_uuid(uuid::Uuid::nil())).await);
    }

    /// Waits until an execution has finished, and returns its final state.
    ///
    /// # Errors
    ///
    /// `execution_not_found`, `partition_unavailable`.
    pub async fn watch(&self, id: ExecutionId) -> EngineResult<Arc<Execution>> {
        if self.env().cluster.is_none() {
            return self.watch_here(id).await;
        }
        // Each new owner reads the record first, so an execution that finishes during a move is not missed.
        let watch = |peer: Option<Arc<Peer>>| async move {
            match peer {
                Some(peer) => Ok(peer.open(&Watch { execution_id: id }).await?.next().await?.execution),
                None => self.watch_here(id).await,
            }
        };
        Box::pin(self.at_owner(id.home(), watch)).await
    }

    pub(crate) async fn watch_here(&self, id: ExecutionId) -> EngineResult<Arc<Execution>> {
        self.ask(id.home(), |reply_to| PartitionMsg::Watch(id.uuid(), reply_to)).await?
    }
}
