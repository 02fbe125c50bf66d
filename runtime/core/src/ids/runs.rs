//! Chooses the partition of the ids that the engine generates.
//!
//! An id determines its partition, and random ids spread evenly. But a store writes sixteen items in one partition for
//! half the cost of sixteen separate changes. Executions that are created together are also claimed and completed
//! together. So ids stay random, but sixteen in a row share a partition. In this file, such a series is a *run*.
//! A large batch gets longer runs.
//!
//! In a cluster, a run uses one of this node's own partitions, its *homes*, so that the work needs no other node.

use parking_lot::RwLock;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use uuid::Uuid;

use super::{ExecutionId, Namespace};
use crate::partition::{PartitionConfig, PartitionFamily};

/// The number of consecutive ids that share a partition.
const RUN: u16 = 16;

/// The longest run of a batch.
const BATCH_RUN_MAX: usize = 128;

/// A batch has at least this many runs, because its executions may be heavy work that one partition should not get.
const BATCH_RUNS_MIN: usize = 4;

/// The execution partitions that this node owns, in which new runs start. If the list is empty, a run may start in any.
#[derive(Debug, Default)]
pub struct Homes(RwLock<Vec<u16>>);

impl Homes {
    /// Replaces the partitions. A run that has already started stays in its partition.
    pub fn set(&self, flow_partitions: Vec<u16>) {
        *self.0.write() = flow_partitions;
    }

    /// Returns the partitions.
    pub fn get(&self) -> Vec<u16> {
        self.0.read().clone()
    }

    /// Picks one of the partitions, with the uuid as the source of randomness. Returns `None` if the list is empty.
    fn choose(&self, uuid: Uuid) -> Option<u16> {
        let homes = self.0.read();
        let (high, low) = uuid.as_u64_pair();
        (high ^ low).checked_rem(homes.len() as u64).map(|index| homes[index as usize])
    }
}

/// Places uuids in the partitions of flows and executions, run by run.
#[derive(Debug)]
pub struct Runs {
    config: PartitionConfig,
    /// The partition of the current run in the upper 16 bits, and the number of its remaining ids in the lower 16.
    run: AtomicU32,
    /// The number of ids in a run.
    length: u16,
    homes: Option<Arc<Homes>>,
}

impl Runs {
    /// Returns a generator whose runs may start in any partition.
    pub const fn new(config: PartitionConfig) -> Self {
        Self { config, run: AtomicU32::new(0), length: RUN, homes: None }
    }

    /// Returns a generator whose runs start in one of `homes`. A home that `config` does not have is not used.
    pub fn near(config: PartitionConfig, homes: Arc<Homes>) -> Self {
        Self { homes: Some(homes), ..Self::new(config) }
    }

    /// Returns a generator with longer runs for a batch of `count` executions, or `None` if the batch is small.
    pub fn for_batch(&self, count: usize) -> Option<Self> {
        let length = count.div_ceil(BATCH_RUNS_MIN).min(BATCH_RUN_MAX) as u16;
        (length > RUN).then(|| Self { length, homes: self.homes.clone(), ..Self::new(self.config) })
    }

    /// Builds the id of a new execution. An idempotency key determines the partition, so that a repeat finds it.
    pub fn execution_id(&self, namespace: &Namespace, idempotency_key: Option<&str>, uuid: Uuid) -> ExecutionId {
        match idempotency_key.filter(|key| !key.is_empty()) {
            Some(key) => ExecutionId::keyed(namespace, key, uuid, &self.config),
            None => ExecutionId::spread(self.place(uuid), &self.config),
        }
    }

    /// Changes the last two bytes of a uuid so that it hashes to the partition of the current run.
    ///
    /// If that run is used up, a new one starts in a home, or else in the partition that the uuid already hashes to.
    pub fn place(&self, uuid: Uuid) -> Uuid {
        let own = self.config.partition_of(PartitionFamily::Flow, uuid.as_bytes()).index;
        let home = || self.homes.as_ref()?.choose(uuid).filter(|home| *home < self.config.num_flow_partitions);
        let left = |run: u32| run as u16;

        let mut opened = own;
        let next = |run| {
            if left(run) > 0 {
                return Some(run - 1);
            }
            opened = home().unwrap_or(own);
            Some(u32::from(opened) << 16 | u32::from(self.length - 1))
        };
        let (Ok(run) | Err(run)) = self.run.try_update(Ordering::Relaxed, Ordering::Relaxed, next);

        // `run` is the value before the update, so 0 means that this call has started a run.
        match left(run) {
            0 if opened == own => uuid,
            0 => self.config.moved(uuid, opened),
            _ => self.config.moved(uuid, (run >> 16) as u16),
        }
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

    #[test]
    fn a_batch_has_longer_runs_but_at_least_four() {
        let config = PartitionConfig::default();
        let lengths = |count: usize| {
            let runs = Runs::new(config).for_batch(count)?;
            let partition = |seed| config.partition_of(PartitionFamily::Flow, runs.place(uuid(seed)).as_bytes());
            let partitions: Vec<_> = (1..=count as u128).map(partition).collect();
            Some(partitions.chunk_by(|one, next| one == next).map(<[_]>::len).collect::<Vec<_>>())
        };
        assert_eq!(lengths(64), None);
        assert_eq!(lengths(100), Some(vec![25; 4]));
        assert_eq!(lengths(600), Some(vec![128, 128, 128, 128, 88]));
    }

    #[test]
    fn runs_open_in_the_homes_and_anywhere_without_them() {
        let config = PartitionConfig::default();
        let homes = Arc::new(Homes::default());
        let near = Runs::near(config, Arc::clone(&homes));
        let place = |runs: &Runs| (1..=640).map(|seed| runs.place(uuid(seed))).collect::<Vec<_>>();
        let partition = |id: &Uuid| config.partition_of(PartitionFamily::Flow, id.as_bytes()).index;
        let anywhere = place(&Runs::new(config));
        assert_eq!(place(&near), anywhere);

        homes.set(vec![3, 77, 255]);
        let placed = place(&near);
        assert_eq!(placed.iter().map(partition).collect::<BTreeSet<_>>(), [3, 77, 255].into());
        assert!(placed.chunks(RUN as usize).all(|run| run.iter().all(|id| partition(id) == partition(&run[0]))));

        for unusable in [vec![256], Vec::new()] {
            homes.set(unusable);
            assert_eq!(place(&near), anywhere);
        }
    }
}
