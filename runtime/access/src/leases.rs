//! Caches the lanes of recent leases, so that the writes of a worker can be checked without a read.
//!
//! A worker whose API key is restricted to a namespace may write only to executions in that namespace's own lanes.
//!
//! An execution's id can be reused in another namespace. So the cache is keyed by the lease too, and is used only for
//! calls that the engine rejects under any other lease.

use leasehold_core::ids::{ExecutionId, LaneId, LeaseId};
use parking_lot::Mutex;
use std::collections::HashMap;

/// The most entries of a generation.
const GENERATION_MAX: usize = 16_384;

type Generation = HashMap<(ExecutionId, LeaseId), LaneId>;

/// The cached leases, in two generations that bound the memory. New entries go into the young generation. When that is
/// full, it replaces the old one.
#[derive(Default)]
pub(crate) struct KnownLeases(Mutex<[Generation; 2]>);

impl KnownLeases {
    pub fn lane(&self, execution_id: ExecutionId, lease_id: LeaseId) -> Option<LaneId> {
        let both = self.0.lock();
        both.iter().find_map(|generation| generation.get(&(execution_id, lease_id))).cloned()
    }

    pub fn add(&self, execution_id: ExecutionId, lease_id: LeaseId, lane: LaneId) {
        let [young, old] = &mut *self.0.lock();
        if young.len() >= GENERATION_MAX {
            std::mem::swap(young, old);
            young.clear();
        }
        young.insert((execution_id, lease_id), lane);
    }
}
