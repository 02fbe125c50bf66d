//! The contract of the engine: one trait per concern, object safe.
//!
//! Code asks for the narrowest trait it needs; [`Engine`] is all of them.
//! Only a method that is newer than its trait has a default body, which answers `unavailable`.
//! Implement the traits with `#[async_trait]`.
//! The *handle form* of an operation takes the [`Handle`] a worker
//! carries, the *service form* takes ids and an optional fence; both run the
//! same rule.
//!
//! # Errors
//!
//! Every method returns [`EngineError`]. Besides its own errors, any write may return `resource_exhausted`
//! (back-pressure), `outcome_unknown` (the store did not confirm the commit) and `partition_unavailable` (no owner
//! right now). All three are retryable. After `outcome_unknown` the write may have been applied, so a repeat is safe if
//! the operation is idempotent, such as a create with the same id or idempotency key.

mod actors;
mod api_keys;
mod audit;
mod budgets;
mod bulk;
mod controls;
mod derived;
mod erase;
mod error_groups;
mod events;
mod executions;
mod feed;
mod flows;
mod groups;
mod keystore;
mod leases;
mod looking;
mod lookups;
mod maintenance;
mod method;
mod nodes;
mod operator;
mod quota_keys;
mod quotas;
mod reads;
mod replays;
mod retention;
#[doc(hidden)]
pub mod retry;
mod schedules;
mod stats;
mod steps;
mod streams;
mod supervision;
mod suspension;
mod tasks;
mod terms;
mod throughput;
mod transcript;
mod upkeep;
mod work;
mod workers;

pub use derived::*;
pub use erase::{
    ERASE_COPIES_MAX, ERASE_IDS_MAX, EraseExecutions, EraseOutcome, ErasedExecution, ExecutionsErased,
    check_result_not_erased,
};
pub use executions::{BULK_MAX, Executions};
pub use feed::{Feed, Resumable};
pub use flows::{
    EdgeDirection, EdgeGroupSnapshot, EdgeSnapshot, FlowEdgeSpec, FlowEntry, FlowMember, FlowMemberPage, FlowNodeSpec,
    FlowPage, FlowSnapshot, FlowSpec, FlowStatus, Flows, InboundEdge, SubmitFlowOutcome,
};
pub use keystore::*;
pub use leases::{
    ClaimForWorker, ClaimGrant, ClaimPolicy, Claimed, ExpiredLeaseEntry, ExpiredLeasesPage, FailureReason, GrantKey,
    Leases, ListExpiredLeases, ReclaimClaim, ReclaimGrant, ReclaimGrantOutcome, ResumeGrant, ResumeToken,
};
pub use maintenance::{Capabilities, Identity, Maintenance, Prepared, Supports, Version};
pub use operator::{
    DIFFERS_UNKNOWN, ExecutionStatus, MemberStatus, MemberStatusPage, Operator, ProgressView, RecentFlow,
    RecentFlowPage,
};
pub use reads::{
    AttemptPage, AttemptView, CurrentAttempt, CurrentLease, ExecutionContext, ExecutionInfo, ExecutionPage,
    ExecutionSnapshot, LanePage, Reads,
};
pub use suspension::{
    ClosedView, DEFAULT_HMAC_GRACE_MS, DeliverApproval, KeyedSignal, ListPendingWaitpoints, PartitionRotation,
    PendingWaitpointPage, ResumeSignal, RotateHmacSecret, SeedHmacSecret, SuspendArgs, SuspendOutcome, SuspendedPage,
    Suspension, SuspensionView, WaitpointName, WaitpointTokenRead,
};
pub use terms::{PREFETCH_LEASE_MS_MIN, TIMEOUTS_CAPABILITY, TaskTerms};
pub use transcript::{STEP_RETRY, Transcript};
pub use work::{
    Assignment, CREDITS_MAX, Ending, LEASE_TTL_MS_MAX, POLL_WAIT_MAX, PollTasks, Task, Work, may_be_prefetched,
    next_timeout_ms,
};

pub use leasehold_core::command::flow::{
    AddOutcome, ApplyDependencyToChild, ApplyOutcome, CancelFlow, CancelFlowHeader, CancelFlowOutcome,
    CancelHeaderOutcome, CancelWait, CascadeOutcome, CreateFlowOutcome, DrainOutcome, FlowEligibility, FlowTagSet,
    ReconcileOutcome, ReplayFlow, ReplayedMember, ResolveDependency, SetEdgeGroupPolicy, SetFlowTag, SetPolicyOutcome,
    StageDependencyEdge, Staged,
};
pub use leasehold_core::command::{
    AdmissionBlock, BlockExecution, BlockOutcome, CancelExecution, Cancelled, ChangePriority, Changed, ClaimExecution,
    ClaimResumedExecution, ClaimedExecution, CloseWaitpoint, CloseWaitpointOutcome, CommandSource, CompleteExecution,
    Completed, CreateExecution, CreateOutcome, Delayed, DeliverApprovalSignal, DeliverSignal, ExpireExecution,
    ExpireOutcome, ExpirePhase, ExpireSuspensionOutcome, FailExecution, FailOutcome, FenceTriple, GiveUp, GrantIssued,
    IssueClaimGrant, IssueGrantAndClaim, IssueReclaimGrant, MarkExpiredOutcome, MarkLeaseExpired, PendingWaitpoint,
    ProgressUpdated, PromoteDelayed, PromoteOutcome, ReclaimExecution, RenewLease, Renewed, ReplayExecution, Replayed,
    RescheduleExecution, Rescheduled, ResumeExecution, Resumed, RevokeLease, RevokeOutcome, SetExecutionTag,
    SignalOutcome, TagSet, UnblockExecution, Unblocked,
};
pub use leasehold_core::error::{EngineError, RefusalCause};
pub use leasehold_core::handle::Handle;
pub use leasehold_core::token::SecretHex;

/// Result of an engine call.
pub type EngineResult<T> = Result<T, EngineError>;
