//! Stores the counts of a partition's finished executions, so that a restarted node need not read them all for its
//! statistics.
//!
//! An execution is *unreversed* if it finished without success and one of its undos has failed.

use crate::ids::{ExecutionId, LaneId, Namespace};
use crate::record::{Execution, Named, RecordKey, RecordKind};
use crate::state::PublicState;
use crate::time::TimestampMs;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The most counts and ids that a record may have to be stored.
const ENTRIES_MAX: usize = 1000;

/// The most combinations of lane, kind and namespace that are remembered in `series`.
const SERIES_MAX: usize = 32;

/// Counts the stored executions of a partition that ended up to a given time. A commit that changes one of them also
/// updates this record.
#[derive(Clone, Debug, Default, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct EndedCounts {
    /// The last time of an end that it covers.
    pub until: TimestampMs,
    /// The number of executions in each lane and state, without the unreversed ones.
    pub counts: BTreeMap<(LaneId, PublicState), u64>,
    /// The unreversed executions. They are listed by id, because reporting them to operators needs their records.
    pub unreversed: BTreeSet<ExecutionId>,
    /// The combinations of lane, kind and namespace among the finished executions, each with a lower bound of its
    /// count. Only a limited number are kept. After a restart, the metrics of these combinations start at zero.
    pub series: BTreeMap<(LaneId, Arc<str>, Namespace), u64>,
}

/// Changes a count. A count of zero is removed, and a new key is dropped if the map already has `most` keys.
fn adjust<K: Ord>(counts: &mut BTreeMap<K, u64>, key: K, by: i64, most: usize) {
    let count = counts.remove(&key).unwrap_or(0).saturating_add_signed(by);
    if count > 0 && counts.len() < most {
        counts.insert(key, count);
    }
}

impl EndedCounts {
    /// Returns true if an execution has ended early enough to be counted here.
    pub fn covers(&self, execution: &Execution) -> bool {
        execution.ended_at().is_some_and(|at| at <= self.until)
    }

    /// Adds an execution for 1 and removes it for -1, if it has ended. A later end raises [`Self::until`].
    pub fn count(&mut self, execution: &Execution, by: i64) {
        let Some(at) = execution.ended_at() else { return };
        self.until = self.until.max(at);
        let lane = &execution.lane_id;
        let spec = &execution.spec;
        adjust(&mut self.series, (lane.clone(), spec.kind.clone(), spec.namespace.clone()), by, SERIES_MAX);
        if !execution.is_unreversed() {
            adjust(&mut self.counts, (lane.clone(), execution.vector().public_state()), by, usize::MAX);
        } else if by > 0 {
            self.unreversed.insert(execution.id);
        } else {
            self.unreversed.remove(&execution.id);
        }
    }

    /// Returns true unless it is empty or too large to be stored.
    pub fn is_worth_storing(&self) -> bool {
        (1..=ENTRIES_MAX).contains(&(self.counts.len() + self.unreversed.len()))
    }
}

impl Named for EndedCounts {
    fn key(&self) -> RecordKey {
        RecordKind::EndedCounts.key(&[])
    }

    // Estimates the bytes that the record takes in memory.
    fn weight(&self) -> usize {
        100 * (1 + self.counts.len() + self.unreversed.len() + self.series.len())
    }
}

impl Execution {
    /// Returns true if it has ended without success and keeps a step whose undo has failed.
    pub fn is_unreversed(&self) -> bool {
        // `is_lost` means that it has ended without success, and is unrelated to a lost lease.
        self.is_lost() && self.kept_steps().is_ok_and(|kept| !kept.is_empty())
    }
}
