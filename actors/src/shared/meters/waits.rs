//! Counts the waiting executions of a partition that may need an operator, so that the node can report them.
//!
//! Executions that wait for the same cause, with the same lane, kind, capabilities and limits, form a [`Class`]. One
//! check then covers the whole class, however many executions it has.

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
    /// The cause by [`Cause::of`]. `UndoFailed` stands for executions that keep a step whose undo has failed, and
    /// `Unwinding` for unfinished undos.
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

/// The execution's quota policy, and the budget that it waits for. Its policy may not list that budget, because a
/// handler can reserve in any budget.
type FurtherLimits = [Option<LimitId>; 2];

/// A class and its namespace.
struct Key {
    cause: Cause,
    lane_id: LaneId,
    further: FurtherLimits,
    /// The spec of any one member, shared so that a change copies nothing. Only the fields in `parts` are compared.
    spec: Arc<ExecutionSpec>,
}

impl Key {
    fn budgets(&self) -> &[BudgetId] {
        self.spec.policy.as_ref().map_or(&[][..], |policy| policy.budget_ids.as_slice())
    }

    /// Returns the values by which keys are compared.
    fn parts(&self) -> (Cause, &LaneId, FurtherLimits, &str, &Namespace, &CapabilitySet, &[BudgetId]) {
        let Self { cause, lane_id, further, spec } = self;
        (*cause, lane_id, *further, &*spec.kind, &spec.namespace, &spec.requirements, self.budgets())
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

/// For each class, the number of its executions and the times since which they have waited.
#[derive(Default)]
pub(crate) struct Waits(BTreeMap<Key, (u64, Spans)>);

impl Waits {
    /// Adds (`by` is 1) or removes (-1) an execution, if its cause needs an operator or may hide a cause that does.
    /// `runnable` is the time since which it has waited only for a worker, if it does.
    pub(super) fn count(&mut self, execution: &Execution, cause: Cause, runnable: Option<TimestampMs>, by: i64) {
        let since = match cause {
            Cause::Unwinding => execution.spec.created_at,
            Cause::Queued | Cause::LimitQueue => runnable.unwrap_or(execution.last_transition_at),
            _ if cause.needs_person() => execution.last_transition_at,
            _ => return,
        };

        let awaited = execution.admission().waits_for.filter(|limit| matches!(limit, LimitId::Budget(_)));
        let further = [execution.quota_policy_id().map(LimitId::Quota), awaited];
        match self.0.entry(Key { cause, lane_id: execution.lane_id.clone(), further, spec: execution.spec.clone() }) {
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
        let wanted = self.0.iter().filter(move |(key, _)| only.is_none_or(|only| *only == key.spec.namespace));
        wanted.map(move |(key @ Key { cause, lane_id, further, spec }, (count, spans))| {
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
