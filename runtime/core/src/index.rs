//! Derives from an execution's record the values by which a store must be able to find it: its queue, its next timer
//! and the worker that holds it.
//!
//! [`index_entries`] is the only place that computes them, so all stores index alike. A store keeps the result as
//! columns or sorted sets, and the consistency checker compares those with the record.

use crate::capability::CapabilitySet;
use crate::ids::{LaneId, WorkerInstanceId};
use crate::record::Execution;
use crate::state::{EligibilityState, LifecyclePhase};
use crate::time::TimestampMs;

/// The queue that an execution is in. It is always in exactly one, which follows from its state.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Queue {
    /// May be claimed; ordered by rank, then id.
    Ready {
        /// Lower is served first.
        rank: i64,
    },
    /// Waits for a time.
    Delayed {
        /// When it wakes.
        wake_at: TimestampMs,
    },
    /// Waits for a condition.
    Blocked {
        /// The eligibility state that blocks it.
        by: EligibilityState,
        /// Since when.
        since: TimestampMs,
    },
    /// Claimed. It stays in this queue if its lease expires or is revoked, until it is reclaimed.
    Active {
        /// When the stored lease lapses or lapsed; none after a revocation.
        lease_expires_at: Option<TimestampMs>,
    },
    /// Waits for a signal.
    Suspended,
    /// Ended.
    Terminal {
        /// When the execution finished.
        completed_at: TimestampMs,
    },
}

impl Queue {
    /// The name of the queue, as stores and the checker spell it.
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Ready { .. } => "ready",
            Self::Delayed { .. } => "delayed",
            Self::Blocked { .. } => "blocked",
            Self::Active { .. } => "active",
            Self::Suspended => "suspended",
            Self::Terminal { .. } => "terminal",
        }
    }

    /// The number the queue is ordered by.
    pub const fn score(&self) -> i64 {
        match self {
            Self::Ready { rank } => *rank,
            Self::Delayed { wake_at } => wake_at.0,
            Self::Blocked { since, .. } => since.0,
            Self::Active { lease_expires_at: Some(at) } => at.0,
            Self::Active { lease_expires_at: None } | Self::Suspended => 0,
            Self::Terminal { completed_at } => completed_at.0,
        }
    }
}

/// The action of a timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum DueKind {
    /// Promote a delayed execution.
    Delay,
    /// Expire the running attempt.
    AttemptTimeout,
    /// Expire the execution.
    Deadline,
    /// Remove a claim grant, which reserves the execution for one worker, because it has expired unused.
    Grant,
    /// A suspension or a pending waitpoint is out of time.
    Waits,
}

/// Everything an execution is found by.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IndexEntries {
    /// The lane it stands in.
    pub lane_id: LaneId,
    /// The capabilities that a worker must offer.
    pub requirements: CapabilitySet,
    /// Its queue.
    pub queue: Queue,
    /// The time of its earliest timer, if the store must index one (see [`stored_due`]).
    pub due_at: Option<TimestampMs>,
    /// The process holding its lease.
    pub held_by: Option<WorkerInstanceId>,
}

/// Derives every index entry of an execution.
pub fn index_entries(execution: &Execution) -> IndexEntries {
    IndexEntries {
        lane_id: execution.lane_id.clone(),
        requirements: execution.spec.requirements.clone(),
        queue: queue(execution),
        due_at: stored_due(execution),
        held_by: execution
            .lease
            .as_ref()
            .filter(|_| execution.vector().is_active() && execution.lease_revoked_at.is_none())
            .map(|lease| lease.worker_instance_id.clone()),
    }
}

/// The queue an execution stands in.
pub fn queue(execution: &Execution) -> Queue {
    let vector = execution.vector();
    match vector.lifecycle_phase() {
        LifecyclePhase::Terminal => {
            Queue::Terminal { completed_at: execution.completed_at.unwrap_or(execution.last_transition_at) }
        }
        LifecyclePhase::Active => Queue::Active {
            lease_expires_at: execution
                .lease
                .as_ref()
                .filter(|_| execution.lease_revoked_at.is_none())
                .map(|lease| lease.expires_at),
        },
        LifecyclePhase::Suspended => Queue::Suspended,
        LifecyclePhase::Submitted | LifecyclePhase::Runnable => match vector.eligibility_state() {
            EligibilityState::EligibleNow => Queue::Ready { rank: execution.rank() },
            EligibilityState::NotEligibleUntilTime => {
                Queue::Delayed { wake_at: execution.delay_until.unwrap_or(execution.last_transition_at) }
            }
            by => Queue::Blocked { by, since: execution.blocked_at.unwrap_or(execution.last_transition_at) },
        },
    }
}

/// Returns the earliest timer that the store must index for an execution.
///
/// A claimed execution has none, which saves a write on each claim and completion. A partition's new owner loads all
/// claimed executions anyway, and finds their timers then.
pub fn stored_due(execution: &Execution) -> Option<TimestampMs> {
    if execution.vector().is_active() { None } else { next_due(execution).map(|(at, _)| at) }
}

/// The earliest timer of an execution, other than its lease's.
pub fn next_due(execution: &Execution) -> Option<(TimestampMs, DueKind)> {
    let vector = execution.vector();
    if vector.is_terminal() {
        return None;
    }

    let is_delayed = vector.eligibility_state() == EligibilityState::NotEligibleUntilTime;
    let delay_until = if is_delayed { execution.delay_until } else { None };
    // A retry waits until the timed-out handler has stopped. If that time is unreadable, the timer's command reports
    // it.
    let wake_at = delay_until.map(|at| execution.lingers_until().ok().flatten().map_or(at, |until| until.max(at)));
    let delay = wake_at.map(|at| (at, DueKind::Delay));
    // Some attempt timeouts take effect at the worker's next renewal instead, and so need no timer.
    let timeout_at = execution.attempt_timeout_at().filter(|_| execution.timeout_on_call().is_none());
    let attempt = timeout_at.map(|at| (at, DueKind::AttemptTimeout));
    let deadline = execution.expires_at().map(|at| (at, DueKind::Deadline));
    // A grant is still valid during its last millisecond.
    let grant = execution.grant.as_ref().map(|grant| (grant.expires_at.plus(1), DueKind::Grant));
    let waits = execution.waits.and_then(|mark| mark.due_at).map(|at| (at, DueKind::Waits));

    // No timer fires during the grace period after an outage.
    let (at, kind) = [delay, attempt, deadline, grant, waits].into_iter().flatten().min()?;
    Some((execution.grace_until().map_or(at, |until| until.max(at)), kind))
}
