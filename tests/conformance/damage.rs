//! Writes to a store behind the engine's back.

use crate::case::Case;
use leasehold_backend::{Batch, Expected, Part, PartOutcome};
use leasehold_core::decision::ChangeSet;
use leasehold_core::ids::NodeId;
use leasehold_core::partition::Partition;

/// Commits changes that no rule makes, between two lives of the engine.
pub async fn damage(case: &mut Case, partition: Partition, changes: ChangeSet) {
    case.handle.shutdown().await;
    let node = NodeId::from_uuid(case.id().uuid());
    case.backend.register_node(node, 1000).await.unwrap();
    let epoch = case.backend.take_partitions(node, 1, &[partition], 0).await.unwrap()[0].epoch;
    let part =
        Part { expected: Expected { partition, epoch, nonce: 1, seq: 0 }, time: case.now(), first_event: 1, changes };
    assert_eq!(case.backend.commit(&Batch { node, seq: 0, parts: vec![part] }).await.unwrap(), [PartOutcome::Applied]);
    case.backend.bury_node(node, true).await.unwrap();
    case.restart().await;
}
