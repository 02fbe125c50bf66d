//! Chooses the partition of ids that the engine generates.
//!
//! An id determines its partition, and random ids spread evenly. But a store writes sixteen items in one partition for
//! half the cost of sixteen separate changes. Executions created together are also claimed and completed together. So
//! ids stay random, but sixteen in a row share a partition.

use std::sync::atomic::{AtomicU32, Ordering};

use uuid::Uuid;

use super::{ExecutionId, Namespace};
use crate::partition::{PartitionConfig, PartitionFamily};

/// The number of consecutive ids that share a partition.
const RUN: u32 = 16;

/// Places uuids in the partitions of flows and executions, run by run.
#[derive(Debug)]
pub struct Runs {
    config: PartitionConfig,
    /// The partition of the present run, and in the lower half how many are
    /// still to come.
    run: AtomicU32,
}

impl Runs {
    /// Runs over these partitions.
    pub const fn new(config: PartitionConfig) -> Self {
        Self { config, run: AtomicU32::new(0) }
    }

    /// Builds the id of a new execution. An idempotency key determines the partition, so that a repeat finds it.
    pub fn execution_id(&self, namespace: &Namespace, idempotency_key: Option<&str>, uuid: Uuid) -> ExecutionId {
        match idempotency_key.filter(|key| !key.is_empty()) {
            Some(key) => ExecutionId::keyed(namespace, key, uuid, &self.config),
            None => ExecutionId::spread(self.place(uuid), &self.config),
        }
    }

    /// The uuid, its last two bytes changed so that it lies beside the one
    /// before; or as it is, opening a run where it lies.
    pub fn place(&self, uuid: Uuid) -> Uuid {
        let own = self.config.partition_of(PartitionFamily::Flow, uuid.as_bytes()).index;
        let opened = u32::from(own) << 16 | (RUN - 1);
        let left = |run: u32| run as u16;
        let next = |run| Some(if left(run) == 0 { opened } else { run - 1 });
        let (Ok(run) | Err(run)) = self.run.fetch_update(Ordering::Relaxed, Ordering::Relaxed, next);
        if left(run) == 0 { uuid } else { self.config.moved(uuid, (run >> 16) as u16) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    fn uuid(seed: u128) -> Uuid {
        Uuid::from_u128(seed.wrapping_mul(0x9E37_79B9_7F4A_7C15_F39C_C060_5CED_C835))
    }

    #[test]
    fn sixteen_in_a_row_share_a_partition_and_the_next_ones_are_elsewhere() {
        for num_flow_partitions in [1, 2, 7, 256, 1000, u16::MAX] {
            let config = PartitionConfig { num_flow_partitions, ..PartitionConfig::default() };
            let runs = Runs::new(config);
            let placed: Vec<_> = (1..=160).map(|seed| runs.place(uuid(seed))).collect();
            let partition = |id: &Uuid| config.partition_of(PartitionFamily::Flow, id.as_bytes()).index;
            let of_runs: Vec<BTreeSet<_>> =
                placed.chunks(RUN as usize).map(|run| run.iter().map(partition).collect()).collect();
            assert!(of_runs.iter().all(|partitions| partitions.len() == 1), "{of_runs:?}");
            let all: BTreeSet<_> = of_runs.into_iter().flatten().collect();
            assert!(all.len() > usize::from(num_flow_partitions.min(8)) / 2, "{all:?}");
            assert_eq!(placed.iter().collect::<BTreeSet<_>>().len(), placed.len());
        }
    }
}
