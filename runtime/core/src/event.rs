//! Defines *facts*, the things that happen to an execution and that its partition's event log stores.
//!
//! All facts of one decision about one execution share an `Event`, so a completion and the release of its lease cost
//! one row. The other kinds of events are in `log::Notice`, which is also the form that subscribers receive.

use crate::ids::{
    AttemptId, AttemptIndex, ExecutionId, FlowId, LeaseEpoch, LeaseId, SignalId, WaitpointId, WorkerInstanceId,
};
use crate::state::TerminalOutcome;
use crate::suspension::SignalEffect;
use crate::time::TimestampMs;

/// The reason of a lease's release if the task was given back before it started. An attempt that the claim began is
/// then removed again.
pub const UNCLAIMED: &str = "unclaimed";

/// A change in the life of a lease.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub enum LeaseFact {
    /// It was issued.
    Acquired {
        /// Why, where it is not an ordinary claim: `claim_resumed`,
        /// `issue_grant_and_claim` or `issue_grant_and_claim_resumed`.
        reason: Option<String>,
    },
    /// Its expiry was moved.
    Renewed,
    /// It lapsed.
    Expired,
    /// Another lease took its place.
    Reclaimed {
        /// The epoch of the lease that was lost.
        old_lease_epoch: LeaseEpoch,
    },
    /// It was taken away.
    Revoked {
        /// The reason that the revoker gave.
        reason: String,
    },
    /// It was given back.
    Released {
        /// Why: `completed`, `failed_retry_scheduled`, `failed_terminal`,
        /// `cancelled`, `worker_delay`, `waiting_children`, `suspend`,
        /// `budget_exceeded`, `given_back`, `unclaimed`, `parked`,
        /// `expired:<phase>` or `max_reclaims_exceeded`.
        reason: String,
    },
}

impl LeaseFact {
    /// The name of the kind.
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::Acquired { .. } => "acquired",
            Self::Renewed => "renewed",
            Self::Expired => "expired",
            Self::Reclaimed { .. } => "reclaimed",
            Self::Revoked { .. } => "revoked",
            Self::Released { .. } => "released",
        }
    }
}

/// One thing that happened.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub enum Fact {
    /// Something about a lease.
    Lease {
        /// The change to the lease.
        what: LeaseFact,
        /// The id of the lease.
        lease_id: LeaseId,
        /// Its epoch.
        lease_epoch: LeaseEpoch,
        /// The attempt it drives.
        attempt_index: AttemptIndex,
        /// The same attempt's id.
        attempt_id: AttemptId,
        /// The worker's process.
        worker_instance_id: WorkerInstanceId,
    },
    /// The execution entered a terminal state.
    Completed {
        /// The outcome of the execution.
        outcome: TerminalOutcome,
        /// The flow it belongs to.
        flow_id: Option<FlowId>,
        /// True if the cancellation of its flow ended the execution.
        cascade: bool,
    },
    /// An operator changed the priority.
    PriorityChanged {
        /// Before.
        old: i32,
        /// After.
        new: i32,
    },
    /// A terminal execution is run again.
    Replayed {
        /// The number of replays so far.
        replay_count: u32,
        /// `normal` or `skipped_flow_member`.
        replay_type: String,
    },
    /// A submit that an application inserted into the inbox was rejected, so no execution was created.
    CreateRefused {
        /// The error's code.
        code: String,
        /// The error message.
        message: String,
    },
    /// A signal was accepted and evaluated by the open suspension. A signal that is only buffered for a later
    /// suspension is not logged.
    SignalDelivered {
        /// The signal.
        signal_id: SignalId,
        /// The waitpoint that received the signal.
        waitpoint_id: WaitpointId,
        /// The sender.
        source_identity: String,
        /// The effect of the signal.
        effect: SignalEffect,
    },
}

impl Fact {
    /// The name of the kind.
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::Lease { what, .. } => what.kind(),
            Self::Completed { .. } => "completed",
            Self::PriorityChanged { .. } => "priority_changed",
            Self::Replayed { .. } => "replay_initiated",
            Self::SignalDelivered { .. } => "signal_delivered",
            Self::CreateRefused { .. } => "create_refused",
        }
    }
}

/// The facts that one change publishes about one execution.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct Event {
    /// The execution.
    pub execution_id: ExecutionId,
    /// The time of the change.
    pub at: TimestampMs,
    /// The facts, in the order in which they occurred.
    pub facts: Vec<Fact>,
}

/// The position of an event in its partition's log. It includes the partition's epoch, so that an id is not used twice
/// even if a store has lost its last writes.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    serde::Serialize,
    serde::Deserialize,
    bincode::Encode,
    bincode::Decode,
)]
pub struct EventId {
    /// The ownership epoch of the partition that wrote it.
    pub epoch: u64,
    /// Its number within that epoch, from 1.
    pub number: u64,
}
