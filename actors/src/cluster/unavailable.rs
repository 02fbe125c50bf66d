//! Tells a caller in this process whether to wait for a partition that is unavailable, and names the cause.
//!
//! Inside the engine, `partition_unavailable` has no context, because many callers match it to retry. The node's name
//! is added only when the error goes to the application.

use super::peer::Reachability;
use crate::engine::EngineHandle;
use leasehold_contract::EngineError;
use leasehold_core::partition::Partition;

impl EngineHandle {
    /// Returns true if an unavailable partition can get a reachable owner: this node is in a cluster, and accepts work.
    #[doc(hidden)]
    pub fn awaits_failovers(&self) -> bool {
        self.env.cluster.is_some() && self.runs() && !self.router.is_draining()
    }

    /// Names the owner in a `partition_unavailable` error of an execution partition, if this node cannot reach it.
    /// Returns any other error unchanged.
    #[doc(hidden)]
    pub fn name_unreachable_owner(&self, error: EngineError) -> EngineError {
        let (EngineError::PartitionUnavailable { partition, .. }, Some(cluster)) = (&error, &self.env.cluster) else {
            return error;
        };
        let Some(peer) = cluster.owner_of(Partition::flow(*partition)) else { return error };
        let (Reachability::Unreachable(cause), Some(info)) = (peer.reach(), cluster.info_of(peer.node)) else {
            return error;
        };

        let context = format!(
            "partition {partition} belongs to the node {:?} at {}, which this node cannot reach ({cause}); run \
             `leasehold cluster why`",
            info.label, info.address
        );
        EngineError::Contextual { source: Box::new(error), context }
    }
}
