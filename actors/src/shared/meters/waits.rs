//! Counts the executions of a partition that may need a person, in classes that one check can judge together.

use super::spans::Spans;
use leasehold_core::capability::CapabilitySet;
use leasehold_core::explain::Cause;
use leasehold_core::ids::{BudgetId, LaneId, Namespace};
use leasehold_core::record::limits::LimitId;
use leasehold_core::record::{Execution, ExecutionSpec};
use leasehold_core::time::TimestampMs;
use serde::{Deserialize, Serialize};
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

/// The values that the executions of a class share.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Class {
    /// The cause by [`Cause::of`]. `UndoFailed` stands for unreversed executions, and `Unwinding` for open undos.
    pub cause: Cause,
    pub lane_id: LaneId,
    pub kind: String,
    pub requirements: CapabilitySet,
    pub limits: Vec<LimitId>,
}

/// A number of executions, and their longest wait.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub(crate) struct Backlog {
    pub count: u64,
    pub oldest_ms: u64,
}

impl Backlog {
    pub fn merge(&mut self, other: Self) {
        self.count += other.count;
        self.oldest_ms = self.oldest_ms.max(other.oldest_ms);
    }
}

/// The quota policy, and the budget that it waits for. A handler may reserve in one that is not attached.
type FurtherLimits = [Option<LimitId>; 2];

/// A class and its namespace. It shares the values of one member, so that a change copies none.
struct Key(Cause, LaneId, FurtherLimits, Arc<ExecutionSpec>);

impl Key {
    fn budgets(&self) -> &[BudgetId] {
        self.3.policy.as_ref().map_or(&[][..], |policy| policy.budget_ids.as_slice())
    }

    fn parts(&self) -> (Cause, &LaneId, FurtherLimits, &str, &Namespace, &CapabilitySet, &[BudgetId]) {
        let Self(cause, lane, further, spec) = self;
        (*cause, lane, *further, &*spec.kind, &spec.namespace, &spec.requirements, self.budgets())
    }
}

impl Ord for Key {
    fn cmp(&self, other: &Self) -> Ordering {
        self.parts().cmp(&other.parts())
    }
}

impl PartialOrd for Key {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Key {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Key {}

#[derive(Default)]
pub(crate) struct Waits(BTreeMap<Key, (u64, Spans)>);

impl Waits {
    /// Adds or removes an execution, if the cause needs a person or may hide one that does.
    pub(super) fn count(&mut self, execution: &Execution, cause: Cause, runnable: Option<TimestampMs>, by: i64) {
        let since = match cause {
            Cause::Unwinding => execution.spec.created_at,
            Cause::Queued | Cause::LimitQueue => runnable.unwrap_or(execution.last_transition_at),
            _ if cause.needs_person() => execution.last_transition_at,
            _ => return,
        };
        let awaited = execution.admission().waits_for.filter(|limit| matches!(limit, LimitId::Budget(_)));
        let further = [execution.quota_policy_id().map(LimitId::Quota), awaited];
        match self.0.entry(Key(cause, execution.lane_id.clone(), further, execution.spec.clone())) {
            entry if by > 0 => {
                let (count, spans) = entry.or_default();
                *count += 1;
                spans.insert(since);
            }
            Entry::Occupied(last) if last.get().0 == 1 => drop(last.remove()),
            Entry::Occupied(entry) => {
                let (count, spans) = entry.into_mut();
                *count -= 1;
                spans.remove(since);
            }
            Entry::Vacant(_) => {}
        }
    }

    /// Iterates over the classes of all namespaces, or of `only` one.
    pub fn classes(&self, only: Option<&Namespace>, now: TimestampMs) -> impl Iterator<Item = (Class, Backlog)> {
        let wanted = self.0.iter().filter(move |(key, _)| only.is_none_or(|only| *only == key.3.namespace));
        wanted.map(move |(key @ Key(cause, lane_id, further, spec), (count, spans))| {
            let budgets = key.budgets().iter().copied().map(LimitId::Budget);
            let class = Class {
                cause: *cause,
                lane_id: lane_id.clone(),
                kind: spec.kind.to_string(),
                requirements: spec.requirements.clone(),
                limits: budgets.chain(further.iter().flatten().copied()).collect(),
            };
            (class, Backlog { count: *count, oldest_ms: spans.earliest().map_or(0, |since| now.since(since)) })
        })
    }
}
