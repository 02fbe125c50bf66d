//! Finds the ownership term of a partition on this node.

use super::EngineHandle;
use crate::apps::ownership_term::OwnershipTerm;
use crate::write::messages::PartitionMsg;
use leasehold_contract::EngineResult;
use leasehold_core::partition::Partition;
use tokio::sync::oneshot;

impl EngineHandle {
    /// Returns an ownership term that holds, once the partition is loaded.
    /// Fails with `partition_unavailable` otherwise.
    pub(crate) async fn term(&self, partition: Partition) -> EngineResult<OwnershipTerm> {
        let known = self.node.terms.lock().get(&partition).filter(|term| term.holds()).cloned();
        if let Some(term) = known {
            return Ok(term);
        }
        let handle = self.router.handle(partition)?;
        self.router.loaded(partition).await;
        let (port, answer) = oneshot::channel();
        handle.send(PartitionMsg::OwnershipTerm(port))?;
        let term = answer.await.ok().filter(OwnershipTerm::holds).ok_or_else(|| handle.unavailable())?;
        self.node.terms.lock().insert(partition, term.clone());
        Ok(term)
    }
}
