//! Defines how a worker polls for tasks, and how a caller waits for a result.
//!
//! A poll has one *credit* for each task that the worker can accept. With *prefetch*, some credits are for tasks that
//! will wait in the worker until a slot is free. `may_be_prefetched` says for which executions that wait is harmless.

use crate::terms::PREFETCH_TIMEOUT_MS_MIN;
use crate::{ActorTask, EngineError, EngineResult, SuspensionView, TaskSteps, TaskTerms};
use bytes::Bytes;
use leasehold_core::capability::CapabilitySet;
use leasehold_core::command::ClaimedExecution;
use leasehold_core::ids::{LaneId, Namespace, RequestId, WorkerId, WorkerInstanceId};
use leasehold_core::policy::DEFAULT_MAX_RECLAIM_COUNT;
use leasehold_core::record::group::GROUP_TAG;
use leasehold_core::record::{AttemptTimeout, Execution};
use leasehold_core::state::PublicState;
use leasehold_core::time::TimestampMs;
use leasehold_core::trace::TraceContext;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// The most credits one poll may carry.
pub const CREDITS_MAX: u32 = 1024;

/// The longest a poll waits.
pub const POLL_WAIT_MAX: Duration = Duration::from_secs(60);

/// The shortest lease of a worker that polls.
const LEASE_TTL_MS_MIN: u64 = 100;

/// The most lanes one poll names.
const LANES_MAX: usize = 64;

/// The longest a lease may last: 24 days.
pub const LEASE_TTL_MS_MAX: u64 = 24 * 86_400_000;

/// A claimed execution with everything that its handler needs, so that the worker need not read it again.
///
/// Before a handler starts, its worker moves `steps`, `trace`, `terms` and `actor` into the handler's context.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct Task {
    /// The lease.
    pub claimed: ClaimedExecution,
    /// The namespace.
    pub namespace: Namespace,
    /// Which handler runs it.
    pub execution_kind: Arc<str>,
    /// The payload that the execution was created with.
    pub payload: Bytes,
    /// The encoding of the payload; the engine does not interpret it.
    pub payload_encoding: Option<Arc<str>>,
    /// Its tags.
    pub tags: Arc<BTreeMap<String, String>>,
    /// 0 to 9000.
    pub priority: i32,
    /// When it was created.
    pub created_at: TimestampMs,
    /// Retries before this attempt.
    pub retry_count: u32,
    /// Reclaims before this attempt, this one included.
    pub lease_reclaim_count: u32,
    /// The suspension that applies to a resumed or reclaimed execution, with the signals that ended it.
    ///
    /// It is left out if it exceeds 64 KiB or is not in the owner's memory. `read_suspension` returns it then.
    pub suspension: Option<Arc<SuspensionView>>,
    /// Its journal at the claim, if the poll offers the capability `leasehold.steps`.
    pub steps: Option<TaskSteps>,
    /// The span that submitted the execution, if it was given.
    pub trace: Option<Box<TraceContext>>,
    /// Its limits.
    pub terms: Option<TaskTerms>,
    /// Its mailbox and the actor's state, if it is a message.
    pub actor: Option<Box<ActorTask>>,
    /// True if the lane uses fair scheduling. Prefetching many tasks would make it less fair.
    pub fair: bool,
    /// The longest time that may have passed between the claim and the task's arrival at the worker. A remote worker
    /// measures it, and it is never sent.
    #[doc(hidden)]
    #[serde(skip)]
    pub transit: Duration,
}

impl Task {
    /// Returns true if a worker may prefetch this task automatically. The function [`may_be_prefetched`] decides the
    /// same before the claim.
    #[doc(hidden)]
    pub fn may_be_prefetched(&self) -> bool {
        let is_plain = |terms: &TaskTerms| {
            terms.may_wait_briefly()
                && terms.budget_ids.is_empty()
                && spares_a_reclaim(self.lease_reclaim_count, terms.max_reclaim_count)
        };
        self.terms.as_ref().is_some_and(is_plain)
            && !self.fair
            && self.actor.is_none()
            && !self.tags.contains_key(GROUP_TAG)
    }
}

/// Returns true if a ready execution can wait in a worker for a free slot without any change to its outcome.
///
/// The wait would do harm in these cases:
///
/// * The execution has a limit or a deadline, which counts from the claim.
/// * Its lane is fair, and fairness only orders the claims.
/// * It is a message, and would block its mailbox while it waits.
/// * It belongs to a group, and could start after the group's cancellation has returned.
///
/// An execution with a [timeout](next_timeout_ms) also needs a worker that makes up for the wait.
#[doc(hidden)]
pub fn may_be_prefetched(execution: &Execution) -> bool {
    next_timeout_ms(execution).is_none_or(|ms| ms >= PREFETCH_TIMEOUT_MS_MIN)
        && execution.expires_at().is_none()
        && execution.limits().next().is_none()
        && !execution.is_fair()
        && !execution.is_message()
        && !execution.tags.contains_key(GROUP_TAG)
        && spares_a_reclaim(execution.lease_reclaim_count, execution.reclaim_cap(None))
}

/// Returns the timeout that a ready execution gets with its next claim.
#[doc(hidden)]
pub fn next_timeout_ms(execution: &Execution) -> Option<u64> {
    match execution.attempt_timeout {
        Some(AttemptTimeout::Remaining(ms)) => Some(ms),
        // The timeout of a lost lease is still running, so no time is certain.
        Some(AttemptTimeout::At(_)) => Some(0),
        None => execution.spec.policy.as_ref()?.timeout_policy.as_ref()?.attempt_timeout_ms.filter(|ms| *ms > 0),
    }
}

/// Returns true if an execution can afford to be reclaimed without having run.
///
/// If a worker is killed, each of its prefetched tasks uses up one reclaim. That must happen to an execution at most
/// once, and must never make it fail.
const fn spares_a_reclaim(used: u32, most: u32) -> bool {
    used == 0 && most >= DEFAULT_MAX_RECLAIM_COUNT
}

/// Arguments of `poll_tasks`.
#[derive(Clone, Debug)]
pub struct PollTasks {
    /// From which lanes; 1 to 64.
    pub lanes: Vec<LaneId>,
    /// The logical worker.
    pub worker_id: WorkerId,
    /// Its process.
    pub worker_instance_id: WorkerInstanceId,
    /// The capabilities that the worker offers.
    pub capabilities: CapabilitySet,
    /// The number of further executions that the worker can take; 1 to [`CREDITS_MAX`].
    pub credits: u32,
    /// The number of these credits for which the worker has no free slot. They are filled only from a backlog, and
    /// only while its next executions can wait in the worker without harm.
    pub prefetch: u32,
    /// The duration of each lease, in ms; at least 100.
    pub lease_ttl_ms: u64,
    /// The longest wait for the first task; at most [`POLL_WAIT_MAX`]. While a restarted node reads its queues, a poll
    /// instead waits up to ten seconds for that, and may then return no task.
    pub max_wait: Duration,
    /// A repeat with the same id is given the same tasks again while their
    /// leases live.
    pub request_id: Option<RequestId>,
}

impl PollTasks {
    /// Checks the limits of the arguments.
    pub fn validate(&self) -> EngineResult<()> {
        if self.lanes.is_empty() || self.lanes.len() > LANES_MAX {
            return Err(EngineError::invalid_input(format!(
                "lanes: a poll must name 1 to {LANES_MAX} lanes, got {}",
                self.lanes.len()
            )));
        }
        if self.credits == 0 || self.credits > CREDITS_MAX {
            return Err(EngineError::invalid_input(format!(
                "credits: must be from 1 to {CREDITS_MAX}, but is {}",
                self.credits
            )));
        }
        if self.prefetch > self.credits {
            let detail = format!("prefetch: must not exceed credits, but is {}", self.prefetch);
            return Err(EngineError::invalid_input(detail));
        }

        if self.lease_ttl_ms < LEASE_TTL_MS_MIN {
            return Err(EngineError::invalid_input(format!(
                "lease_ttl_ms: must be at least {LEASE_TTL_MS_MIN}, but is {}",
                self.lease_ttl_ms
            )));
        }
        if self.lease_ttl_ms > LEASE_TTL_MS_MAX {
            let detail = format!(
                "lease_ttl_ms: must be from {LEASE_TTL_MS_MIN} to {LEASE_TTL_MS_MAX}, but is {}",
                self.lease_ttl_ms
            );
            return Err(EngineError::invalid_input(detail));
        }

        CapabilitySet::parse_offered(self.capabilities.iter())?;
        if self.max_wait > POLL_WAIT_MAX {
            return Err(EngineError::invalid_input(format!(
                "max_wait: {} ms exceeds the limit of {} ms",
                self.max_wait.as_millis(),
                POLL_WAIT_MAX.as_millis()
            )));
        }
        Ok(())
    }
}

/// The final state of an execution, and its result.
#[doc(hidden)]
pub type Ending = (PublicState, Option<Bytes>);
