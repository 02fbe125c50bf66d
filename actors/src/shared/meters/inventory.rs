//! Counts the stored executions of one partition.
//!
//! Statistics, metrics and findings read these counts, so that they need no query to the store.
//!
//! The partition reports each committed change to [`Inventory::change`]. After a takeover, the executions that were
//! already stored are unknown, so the census (`services/stats/census.rs`) scans them page by page while the partition
//! keeps changing them. Two rules count each execution exactly once:
//!
//! * `edge` is the position that the scan has reached. A change counts only for the versions of an execution that lie
//!   at or before the edge. A version beyond it is left to a later page.
//! * A page may show an execution before or after a concurrent change. So the inventory records the changes between
//!   [`Inventory::begin_page`] and [`Inventory::finish_page`], and those versions replace the page's.
//!
//! The census scans in one of two orders, which [`CensusCursor`] describes. The order by time uses the time at which
//! each execution finished. Executions with a step whose undo has failed are counted as `unreversed`.

use super::histogram::add;
use super::runs::OpenRuns;
use super::spans::Spans;
use super::waits::Waits;
use leasehold_core::explain::Cause;
use leasehold_core::ids::{ExecutionId, LaneId};
use leasehold_core::index::stored_due;
use leasehold_core::record::Execution;
use leasehold_core::record::limits::LimitId;
use leasehold_core::retention::EndedCounts;
use leasehold_core::state::{BlockingReason, EligibilityState, OwnershipState, PublicState};
use leasehold_core::steps::ChildRole;
use leasehold_core::time::TimestampMs;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use uuid::Uuid;

/// Versions of executions by id; `None` for one that does not exist.
type Versions = BTreeMap<Uuid, Option<Arc<Execution>>>;

/// A position in the census, in scan order.
///
/// Without stored counts, the census walks all executions by id. With them, it walks by time, and skips the finished
/// executions that those counts cover.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum CensusCursor {
    /// Before the first page. The executions of the stored counts lie here, and those that ended since the takeover.
    #[default]
    Start,
    /// In the walk by id.
    Id(Uuid),
    /// Among the unreversed executions, whose ids the stored counts list.
    Unreversed,
    /// Among the executions that finished after the stored counts, newest first.
    Ended(Reverse<(TimestampMs, ExecutionId)>),
    /// After all finished executions.
    AllEnded,
    /// Among the unfinished executions, newest first.
    Open(Reverse<(TimestampMs, ExecutionId)>),
    /// After all executions.
    End,
}

/// The counts of a lane's executions, and the start of its longest waits.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Depth {
    /// The number of executions in each public state.
    states: [u64; PublicState::ALL.len()],
    /// Executions that wait only for a worker.
    pub runnable: u64,
    /// Executions that belong in a ready queue.
    pub queued: u64,
    /// Executions under a lease.
    pub leased: u64,
    /// Executions that count as waiting and that an operator holds.
    pub held: u64,
    pub oldest_runnable: Option<TimestampMs>,
    /// The creation of the oldest open undo.
    pub oldest_undo: Option<TimestampMs>,
    /// Executions that ended without success and keep a step whose undo has failed.
    pub unreversed: u64,
}

impl Depth {
    pub fn of(&self, state: PublicState) -> u64 {
        self.states[state as usize]
    }

    pub fn ended(&self) -> u64 {
        use PublicState::{Cancelled, Completed, Expired, Failed, Skipped};
        [Completed, Failed, Cancelled, Expired, Skipped].into_iter().map(|state| self.of(state)).sum()
    }

    /// Returns the number of unfinished executions.
    pub fn live(&self) -> u64 {
        self.states.iter().sum::<u64>() - self.ended()
    }

    pub fn merge(&mut self, other: &Self) {
        add(&mut self.states, &other.states);
        self.runnable += other.runnable;
        self.queued += other.queued;
        self.leased += other.leased;
        self.held += other.held;
        self.unreversed += other.unreversed;
        self.oldest_undo = self.oldest_undo.into_iter().chain(other.oldest_undo).min();
        self.oldest_runnable = self.oldest_runnable.into_iter().chain(other.oldest_runnable).min();
    }
}

pub(crate) fn is_leased(execution: &Execution) -> bool {
    execution.vector().ownership_state() == OwnershipState::Leased
}

pub(super) fn is_undo(execution: &Execution) -> bool {
    matches!(execution.parent(), Ok(Some(link)) if link.role == ChildRole::Undo)
}

/// Returns true if an execution belongs in a ready queue. One that a *grant* reserves for a worker does not.
pub(crate) fn is_queued(execution: &Execution) -> bool {
    execution.vector().is_eligible() && execution.grant.is_none()
}

/// Returns the time since which an execution has waited only for a worker.
pub(super) fn runnable_since(execution: &Execution) -> Option<TimestampMs> {
    if execution.vector().is_reclaimable() && execution.admission().waits_for.is_none() {
        return execution.lease_expired_at.max(execution.lease_revoked_at);
    }
    execution.vector().is_eligible().then_some(execution.last_transition_at)
}

/// The counts of one lane in one partition.
#[derive(Default)]
struct LaneCounts {
    depth: Depth,
    /// The times since which the runnable executions have waited.
    runnable_since: Spans,
    /// The creation times of the unfinished undos.
    undos_since: Spans,
}

/// The durable counts of a partition.
#[derive(Default)]
pub(crate) struct Inventory {
    lanes: BTreeMap<LaneId, LaneCounts>,
    /// The runnable executions that have limits, by their lane and limits.
    limited: BTreeMap<(LaneId, Vec<LimitId>), u64>,
    pub waits: Waits,
    pub runs: OpenRuns,
    /// Suspended executions by blocking reason.
    pub suspended: [u64; BlockingReason::ALL.len()],
    /// Executions that belong in the index of timers.
    pub timed: u64,
    /// All counted executions that have ended.
    pub ended: EndedCounts,
    /// The number of finished executions that have not been added to `Meters::ends` yet.
    pub new_ends: u64,
    /// The position up to which the census has counted.
    pub edge: CensusCursor,
    /// In a walk by time, the stored counts cover the executions that finished up to this time.
    stored_until: Option<TimestampMs>,
    /// In a walk by time, the executions that finished after this time were counted as they finished.
    pub live_after: Option<TimestampMs>,
    /// The changes since the census requested its current page.
    meanwhile: Option<Versions>,
}

impl Inventory {
    /// Creates the counts. They are exact at once if the partition is known to be `empty`.
    pub fn new(empty: bool) -> Self {
        Self { edge: if empty { CensusCursor::End } else { CensusCursor::Start }, ..Self::default() }
    }

    /// Prepares a walk by time, starting from the stored counts.
    ///
    /// No execution that is already in the store may have finished after `live_after`.
    pub fn resume(stored: &EndedCounts, live_after: Option<TimestampMs>) -> Self {
        let mut inventory =
            Self { ended: stored.clone(), stored_until: Some(stored.until), live_after, ..Self::default() };
        // The census reads the unreversed executions again, and adds them back.
        inventory.ended.unreversed.clear();
        for ((lane, state), count) in &stored.counts {
            inventory.lanes.entry(lane.clone()).or_default().depth.states[*state as usize] = *count;
        }
        inventory
    }

    /// Returns true if it is prepared for a walk from these counts, and has seen no page.
    pub fn has_resumed(&self, stored: &EndedCounts) -> bool {
        self.edge == CensusCursor::Start && self.stored_until == Some(stored.until)
    }

    /// Returns true once the census has counted all executions.
    pub fn is_exact(&self) -> bool {
        self.edge == CensusCursor::End
    }

    /// Returns true if `ended` is exact.
    pub fn knows_ends(&self) -> bool {
        self.edge >= CensusCursor::AllEnded
    }

    /// Returns the position at which the census meets this version of an execution.
    fn position(&self, execution: &Execution) -> CensusCursor {
        match (self.stored_until, execution.ended_at()) {
            (None, _) => CensusCursor::Id(execution.id.uuid()),
            (_, None) => CensusCursor::Open(Reverse((execution.spec.created_at, execution.id))),
            // It ended after the takeover, and was counted then.
            (_, Some(at)) if self.live_after.is_some_and(|after| at > after) => CensusCursor::Start,
            (Some(until), Some(at)) if at > until => CensusCursor::Ended(Reverse((at, execution.id))),
            _ if execution.is_unreversed() => CensusCursor::Unreversed,
            // The stored counts cover it.
            _ => CensusCursor::Start,
        }
    }

    /// Adds the counts of all lanes, or of `only` one.
    pub fn add_to(&self, sums: &mut BTreeMap<LaneId, Depth>, only: Option<&LaneId>) {
        for (lane, counts) in self.lanes.iter().filter(|(lane, _)| only.is_none_or(|only| only == *lane)) {
            let depth = Depth {
                oldest_runnable: counts.runnable_since.earliest(),
                oldest_undo: counts.undos_since.earliest(),
                ..counts.depth
            };
            sums.entry(lane.clone()).or_default().merge(&depth);
        }
    }

    /// Returns the numbers of a lane's runnable executions that have limits, by their limits.
    pub fn limited(&self, lane: &LaneId) -> impl Iterator<Item = (Vec<LimitId>, u64)> {
        let from_lane = self.limited.range((lane.clone(), Vec::new())..);
        from_lane.take_while(move |((other, _), _)| other == lane).map(|((_, limits), count)| (limits.clone(), *count))
    }

    /// Counts a durable change.
    pub fn change(&mut self, old: Option<&Arc<Execution>>, new: Option<&Arc<Execution>>) {
        let Some(id) = new.or(old).map(|execution| execution.id) else { return };
        self.runs.update(id, new);

        // Remove the old version and add the new one, each only if the census has passed it.
        let counted = [(old, -1), (new, 1)].map(|(version, by)| {
            version.filter(|execution| self.is_exact() || self.position(execution) <= self.edge).zip(Some(by))
        });
        for (execution, by) in counted.into_iter().flatten() {
            self.ended.count(execution, by);
        }
        // Add the new version before removing the old one, so that the lane is not forgotten as empty in between.
        for (execution, by) in counted.into_iter().flatten().rev() {
            self.count(execution, by);
        }

        self.new_ends += u64::from(new.is_some_and(|new| new.vector().is_terminal()));
        if let Some(meanwhile) = &mut self.meanwhile {
            meanwhile.insert(id.uuid(), new.cloned());
        }
    }

    /// Adds a version of an execution to the counts if `by` is 1, and removes it if `by` is -1.
    fn count(&mut self, execution: &Execution, by: i64) {
        let adjust = |count: &mut u64, applies: bool| *count = count.saturating_add_signed(by * i64::from(applies));
        let LaneCounts { depth, runnable_since: runnable_spans, undos_since } =
            match self.lanes.get_mut(&execution.lane_id) {
                Some(lane) => lane,
                None => self.lanes.entry(execution.lane_id.clone()).or_default(),
            };

        let state = execution.vector().public_state();
        let since = runnable_since(execution);
        adjust(&mut depth.states[state as usize], true);
        adjust(&mut depth.runnable, since.is_some());
        adjust(&mut depth.queued, is_queued(execution));
        adjust(&mut depth.leased, is_leased(execution));
        adjust(&mut depth.held, execution.vector().eligibility_state() == EligibilityState::BlockedByOperator);

        if since.is_some() && execution.limits().next().is_some() {
            let key = (execution.lane_id.clone(), execution.limits().collect());
            let count = self.limited.remove(&key).unwrap_or(0).saturating_add_signed(by);
            self.limited.extend((count > 0).then_some((key, count)));
        }

        adjust(&mut self.timed, stored_due(execution).is_some());
        adjust(&mut self.suspended[execution.vector().blocking_reason() as usize], state == PublicState::Suspended);
        let is_unreversed = execution.is_unreversed();
        adjust(&mut depth.unreversed, is_unreversed);

        let is_open_undo = !execution.vector().is_terminal() && is_undo(execution);
        // For the findings, count the execution under each cause for which it may need an operator.
        let causes = [
            Cause::of(execution),
            is_unreversed.then_some(Cause::UndoFailed),
            is_open_undo.then_some(Cause::Unwinding),
        ];
        for cause in causes.into_iter().flatten() {
            self.waits.count(execution, cause, since, by);
        }

        // Update the sets of times from which the lane's oldest runnable execution and oldest undo are found.
        for (spans, since) in
            [(runnable_spans, since), (undos_since, is_open_undo.then_some(execution.spec.created_at))]
        {
            match since {
                Some(since) if by > 0 => spans.insert(since),
                Some(since) => spans.remove(since),
                None => {}
            }
        }

        // Forget a lane without executions.
        if by < 0 && depth.states.iter().all(|count| *count == 0) {
            self.lanes.remove(&execution.lane_id);
        }
    }

    /// Starts recording changes, because the census is about to read a page.
    pub fn begin_page(&mut self) {
        self.meanwhile.get_or_insert_default();
    }

    /// Abandons the current page. A walk by time then starts over, because its partitions must advance together.
    pub fn abandon_page(&mut self) {
        self.meanwhile = None;
        if self.stored_until.is_some() && !self.is_exact() {
            *self = Self::default();
        }
    }

    /// Counts a page that reaches up to `edge`.
    ///
    /// `before_staged` has the durable versions of executions with a staged change.
    pub fn finish_page(&mut self, page: Vec<Arc<Execution>>, edge: CensusCursor, before_staged: Versions) {
        // Without a recording, the page was requested from an earlier actor of the partition.
        let Some(meanwhile) = self.meanwhile.take() else { return };

        // Later entries win, so the partition's own durable versions replace those of the page.
        let mut versions: Versions = page.into_iter().map(|execution| (execution.id.uuid(), Some(execution))).collect();
        versions.extend(meanwhile);
        versions.extend(before_staged);
        for execution in versions.into_values().flatten() {
            let position = self.position(&execution);
            if self.edge < position && position <= edge {
                self.count(&execution, 1);
                self.runs.update(execution.id, Some(&execution));
                self.ended.count(&execution, 1);
                self.new_ends += u64::from(execution.vector().is_terminal());
            }
        }
        self.edge = edge;
    }
}
