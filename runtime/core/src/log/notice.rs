//! Lists the types of events that subscribers receive, which are called *notices*, and groups them into families that a
//! subscription can select. Some types are stored as a `Fact` (see `event.rs`), and are converted into notices for
//! subscribers.

use crate::access::AuditNotice;
use crate::event::{Fact, LeaseFact};
use crate::ids::{
    AttemptIndex, BudgetId, ExecutionId, FlowId, LaneId, LeaseEpoch, LeaseId, Namespace, SignalId, WaitpointId,
    WorkerId, WorkerInstanceId,
};
use crate::state::TerminalOutcome;
use crate::suspension::SignalEffect;
use crate::time::TimestampMs;
use bincode::{Decode, Encode};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A group of event types.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum EventFamily {
    /// The life of leases.
    Lease,
    /// The ends of executions.
    Completion,
    /// Delivered signals.
    Signal,
    /// The tags of executions.
    Tag,
    /// Interventions in executions, flows and lanes, refusals at the inbox, and mailboxes that need attention.
    Operator,
    /// The worker registry.
    Worker,
    /// Breaches and resets of budgets.
    Budget,
    /// Failed tries of steps, failed undos, untaken messages and missing handlers.
    Step,
    /// Changes of schedules, and their times without a run.
    Schedule,
    /// Audited calls. Only a subscription that names this family receives them.
    Audit,
}

/// The lease that an event is about.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct LeaseNotice {
    /// The lease.
    pub lease_id: LeaseId,
    /// Its epoch.
    pub lease_epoch: LeaseEpoch,
    /// The attempt that it drives.
    pub attempt_index: AttemptIndex,
    /// Its holder.
    pub worker_instance_id: WorkerInstanceId,
    /// The cause of a release, a revocation or an unusual claim.
    pub reason: Option<String>,
}

/// The effect of a signal on a suspension.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum SignalImpact {
    /// It resumed the execution.
    Satisfied,
    /// It counts, and the condition needs more.
    Buffered,
    /// An earlier signal already counts in its place.
    Deduped,
    /// The condition does not accept it.
    Ignored,
}

/// The type of an event, with its details.
// Stores keep the index of a variant, so a new one goes directly before `Unknown`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode, Serialize, Deserialize, ToSchema)]
#[serde(tag = "type", rename_all = "snake_case")]
#[non_exhaustive]
pub enum Notice {
    /// A worker claimed the execution. A call to a durable actor that uses no steps and succeeds on its first attempt
    /// has no lease events: its only event is `completed`.
    LeaseAcquired(LeaseNotice),
    /// The lease was renewed. If one commit stores several renewals, there is only one event.
    LeaseRenewed(LeaseNotice),
    /// The lease expired.
    LeaseExpired(LeaseNotice),
    /// This lease replaced a lost one.
    LeaseReclaimed(LeaseNotice),
    /// The lease was taken away.
    LeaseRevoked(LeaseNotice),
    /// The lease ended with its attempt or before a wait.
    LeaseReleased(LeaseNotice),
    /// The execution ended.
    Completed {
        /// The outcome.
        outcome: TerminalOutcome,
        /// Its flow.
        flow_id: Option<FlowId>,
        /// True if the cancellation of its flow ended it.
        cascade: bool,
    },
    /// A signal reached an open suspension.
    SignalDelivered {
        /// The signal.
        signal_id: SignalId,
        /// The waitpoint.
        waitpoint_id: WaitpointId,
        /// The sender.
        source_identity: String,
        /// The effect on the suspension.
        effect: SignalImpact,
    },
    /// The priority changed.
    PriorityChanged {
        /// The priority before.
        old: i32,
        /// The priority after.
        new: i32,
    },
    /// An ended execution runs again.
    Replayed {
        /// The number of replays so far.
        replay_count: u32,
    },
    /// A create from the inbox was refused.
    CreateRefused {
        /// The error's code.
        code: String,
        /// The error message.
        message: String,
    },
    /// The execution got a tag, at its creation or later.
    TagAttached {
        /// The key.
        key: String,
        /// The value.
        value: String,
    },
    /// Another value replaced this one.
    TagCleared {
        /// The key.
        key: String,
        /// The value.
        value: String,
    },
    /// An operator held the execution.
    Held {
        /// The reason.
        reason: Option<String>,
    },
    /// An operator released the hold.
    HoldReleased,
    /// An operator moved the start.
    Rescheduled {
        /// The time from this event to the new start.
        delay_ms: u64,
    },
    /// A caller other than its worker cancelled the execution.
    CancelRequested {
        /// The reason.
        reason: String,
        /// The requester.
        source: String,
    },
    /// A flow was cancelled.
    FlowCancelRequested {
        /// The namespace of the flow.
        namespace: Namespace,
        /// The flow.
        flow_id: FlowId,
        /// The reason.
        reason: String,
    },
    /// An operator changed the state of a lane.
    LaneStateChanged {
        /// The lane.
        lane_id: LaneId,
        /// `active`, `paused`, `draining` or `disabled`.
        state: String,
        /// The reason.
        reason: Option<String>,
    },
    /// A worker joined the registry.
    WorkerRegistered {
        /// The namespace of the worker.
        namespace: Namespace,
        /// The worker.
        worker_id: WorkerId,
        /// Its process.
        worker_instance_id: WorkerInstanceId,
    },
    /// A worker left the registry, or an operator removed it.
    WorkerMarkedDead {
        /// The namespace of the worker.
        namespace: Namespace,
        /// The worker.
        worker_id: WorkerId,
        /// Its process.
        worker_instance_id: WorkerInstanceId,
        /// The reason.
        reason: String,
    },
    /// A worker sent no heartbeat in time.
    WorkerExpired {
        /// The namespace of the worker.
        namespace: Namespace,
        /// The worker.
        worker_id: WorkerId,
        /// Its process.
        worker_instance_id: WorkerInstanceId,
    },
    /// Usage reached a limit of a budget.
    BudgetBreached {
        /// The budget.
        budget_id: BudgetId,
        /// The dimension.
        dimension: String,
        /// True for the hard limit.
        hard: bool,
        /// The usage.
        usage: u64,
        /// The limit.
        limit: u64,
    },
    /// The usage of a budget returned to zero.
    BudgetReset {
        /// The budget.
        budget_id: BudgetId,
    },
    /// A try of a step has failed.
    StepFailed {
        /// The step. A misuse of steps has none.
        name: Option<String>,
        /// The cause, cut to 512 bytes.
        reason: String,
        /// The class of the failure.
        category: Option<String>,
        /// The time of the next try, if one follows.
        retry_at: Option<TimestampMs>,
    },
    /// A caller or a declared set changed a schedule.
    ScheduleChanged {
        /// The namespace of the schedule.
        namespace: Namespace,
        /// The schedule.
        name: String,
        /// `created`, `updated`, `paused`, `resumed`, `retired` or `deleted`.
        change: String,
    },
    /// A schedule did not start one or more runs that were due.
    ScheduleSkipped {
        /// The namespace of the schedule.
        namespace: Namespace,
        /// The schedule.
        name: String,
        /// `overlap`, `paused`, `retired`, `missed` or `refused`.
        reason: String,
        /// The number of times.
        count: u64,
        /// The last of them, as in the tag `schedule.time`.
        time: String,
    },
    /// An audited call is about to be made.
    AuditBegan(Box<AuditNotice>),
    /// An audited call has ended.
    AuditEnded(Box<AuditNotice>),
    /// An undo of the execution has ended without success, so the effect of its step may remain.
    UndoFailed {
        /// The step.
        name: String,
        /// The undo.
        undo_id: ExecutionId,
        /// The cause, cut to 512 bytes.
        reason: String,
    },
    /// The execution has ended with messages that no step has taken.
    MessagesUntaken {
        /// Their number.
        count: u64,
    },
    /// The execution waits, because no live worker of its lane has a handler for its kind.
    HandlerMissing {
        /// The lane.
        lane_id: LaneId,
        /// The kind.
        execution_kind: String,
    },
    /// A failed message or an operator has paused a mailbox.
    MailboxPaused {
        /// The namespace of the mailbox.
        namespace: Namespace,
        /// Its name.
        name: String,
        /// Its key.
        key: String,
        /// The failed message.
        poison: Option<ExecutionId>,
        /// The operator's reason.
        reason: Option<String>,
    },
    /// The pause of a mailbox has ended.
    MailboxResumed {
        /// The namespace of the mailbox.
        namespace: Namespace,
        /// Its name.
        name: String,
        /// Its key.
        key: String,
    },
    /// A mailbox is paused, or has had the same first message for five minutes.
    MailboxStuck {
        /// The namespace of the mailbox.
        namespace: Namespace,
        /// Its name.
        name: String,
        /// Its key.
        key: String,
        /// Its first message.
        front: Option<ExecutionId>,
    },
    /// The state of an actor has passed half of its limit.
    ActorStateLarge {
        /// The namespace of the mailbox.
        namespace: Namespace,
        /// Its name.
        name: String,
        /// Its key.
        key: String,
        /// Its size.
        bytes: u64,
    },
    /// The target rejected a message sent with `tell`, so the execution does not exist. Also reported when an execution
    /// rejects the replay of its undo.
    PostRefused {
        /// The error's code.
        code: String,
        /// The error message.
        message: String,
    },
    /// The message was part of a cycle of waits. It has failed, or as an undo is no longer waited for.
    DeadlockBroken {
        /// The executions of the cycle, up to this one.
        cycle: String,
    },
    /// An unknown type, sent by a newer server.
    #[serde(other)]
    Unknown,
}

impl Notice {
    /// Returns its family.
    pub const fn family(&self) -> EventFamily {
        match self {
            Self::LeaseAcquired(_)
            | Self::LeaseRenewed(_)
            | Self::LeaseExpired(_)
            | Self::LeaseReclaimed(_)
            | Self::LeaseRevoked(_)
            | Self::LeaseReleased(_) => EventFamily::Lease,
            Self::Completed { .. } => EventFamily::Completion,
            Self::SignalDelivered { .. } => EventFamily::Signal,
            Self::TagAttached { .. } | Self::TagCleared { .. } => EventFamily::Tag,
            Self::WorkerRegistered { .. } | Self::WorkerMarkedDead { .. } | Self::WorkerExpired { .. } => {
                EventFamily::Worker
            }
            Self::BudgetBreached { .. } | Self::BudgetReset { .. } => EventFamily::Budget,
            Self::StepFailed { .. }
            | Self::UndoFailed { .. }
            | Self::DeadlockBroken { .. }
            | Self::MessagesUntaken { .. }
            | Self::HandlerMissing { .. } => EventFamily::Step,
            Self::ScheduleChanged { .. } | Self::ScheduleSkipped { .. } => EventFamily::Schedule,
            Self::AuditBegan(_) | Self::AuditEnded(_) => EventFamily::Audit,
            _ => EventFamily::Operator,
        }
    }

    /// Returns the namespace of a subject that is no execution.
    pub const fn namespace(&self) -> Option<&Namespace> {
        match self {
            Self::FlowCancelRequested { namespace, .. }
            | Self::ScheduleChanged { namespace, .. }
            | Self::ScheduleSkipped { namespace, .. }
            | Self::MailboxPaused { namespace, .. }
            | Self::MailboxResumed { namespace, .. }
            | Self::MailboxStuck { namespace, .. }
            | Self::ActorStateLarge { namespace, .. }
            | Self::WorkerRegistered { namespace, .. }
            | Self::WorkerMarkedDead { namespace, .. }
            | Self::WorkerExpired { namespace, .. } => Some(namespace),
            _ => None,
        }
    }
}

impl From<Fact> for Notice {
    fn from(fact: Fact) -> Self {
        match fact {
            Fact::Lease { what, lease_id, lease_epoch, attempt_index, worker_instance_id, .. } => {
                let lease = |reason| LeaseNotice { lease_id, lease_epoch, attempt_index, worker_instance_id, reason };
                match what {
                    LeaseFact::Acquired { reason } => Self::LeaseAcquired(lease(reason)),
                    LeaseFact::Renewed => Self::LeaseRenewed(lease(None)),
                    LeaseFact::Expired => Self::LeaseExpired(lease(None)),
                    LeaseFact::Reclaimed { .. } => Self::LeaseReclaimed(lease(None)),
                    LeaseFact::Revoked { reason } => Self::LeaseRevoked(lease(Some(reason))),
                    LeaseFact::Released { reason } => Self::LeaseReleased(lease(Some(reason))),
                }
            }

            Fact::Completed { outcome, flow_id, cascade } => Self::Completed { outcome, flow_id, cascade },
            Fact::PriorityChanged { old, new } => Self::PriorityChanged { old, new },
            Fact::Replayed { replay_count, .. } => Self::Replayed { replay_count },
            Fact::CreateRefused { code, message } => Self::CreateRefused { code, message },

            Fact::SignalDelivered { signal_id, waitpoint_id, source_identity, effect } => {
                let effect = match effect {
                    SignalEffect::ResumeConditionSatisfied => SignalImpact::Satisfied,
                    SignalEffect::AppendedToWaitpoint | SignalEffect::BufferedForPendingWaitpoint => {
                        SignalImpact::Buffered
                    }
                    SignalEffect::AppendedToWaitpointDuplicate => SignalImpact::Deduped,
                    SignalEffect::NoOp
                    | SignalEffect::SignalIgnoredNotInCondition
                    | SignalEffect::SignalIgnoredMatcherFailed => SignalImpact::Ignored,
                };
                Self::SignalDelivered { signal_id, waitpoint_id, source_identity, effect }
            }
        }
    }
}
