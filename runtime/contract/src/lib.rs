//! The API of the engine: its operations as object-safe traits, one for each topic, with their arguments and outcomes.
//!
//! Code asks for the narrowest trait it needs; [`Engine`] is all of them. The traits are meant to be called, and not
//! implemented: a release may add methods to them.
//!
//! Some operations have two forms, which run the same rule. One takes the [`Handle`] that a worker carries, and the
//! other takes ids and an optional fence.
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
mod erase;
mod error_groups;
mod events;
mod feed;
mod flows;
mod groups;
mod keystore;
mod leases;
mod live_actors;
mod looking;
mod lookups;
mod maintenance;
mod named;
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
#[doc(hidden)]
pub mod table_prelude;
mod tasks;
mod terms;
mod throughput;
mod traits;
mod transcript;
mod upkeep;
mod word;
mod work;
mod workers;

pub use actors::*;
pub use api_keys::*;
pub use audit::*;
pub use budgets::*;
pub use bulk::*;
pub use controls::*;
pub use erase::{
    ERASE_COPIES_MAX, ERASE_IDS_MAX, EraseExecutions, EraseOutcome, ErasedExecution, ExecutionsErased,
    check_result_not_erased,
};
pub use error_groups::*;
pub use events::*;
pub use feed::{Feed, Resumable};
pub use flows::{
    EdgeDirection, EdgeGroupSnapshot, EdgeSnapshot, FlowEdgeSpec, FlowEntry, FlowMember, FlowMemberPage, FlowNodeSpec,
    FlowPage, FlowSnapshot, FlowSpec, FlowStatus, InboundEdge, SubmitFlowOutcome,
};
pub use groups::*;
pub use keystore::*;
pub use leases::{
    ClaimForWorker, ClaimGrant, ClaimPolicy, Claimed, ExpiredLeaseEntry, ExpiredLeasesPage, FailureReason, GrantKey,
    ListExpiredLeases, ReclaimClaim, ReclaimGrant, ReclaimGrantOutcome, ResumeGrant, ResumeToken,
};
pub use live_actors::*;
pub use looking::*;
pub use lookups::*;
pub use maintenance::{Capabilities, Identity, Prepared, Supports, Version};
#[doc(hidden)]
pub use named::Named;
pub use nodes::*;
pub use operator::{DIFFERS_UNKNOWN, ExecutionStatus, ProgressView, RecentFlow, RecentFlowPage};
pub use quota_keys::*;
pub use quotas::*;
pub use reads::{
    AttemptPage, AttemptView, CurrentAttempt, CurrentLease, ExecutionContext, ExecutionInfo, ExecutionPage,
    ExecutionSnapshot, LanePage,
};
pub use replays::*;
pub use retention::*;
pub use schedules::*;
pub use stats::*;
pub use steps::*;
pub use streams::*;
pub use supervision::*;
pub use suspension::{
    ClosedView, DEFAULT_HMAC_GRACE_MS, DeliverApproval, KeyedSignal, ListPendingWaitpoints, PartitionRotation,
    PendingWaitpointPage, ResumeSignal, RotateHmacSecret, SeedHmacSecret, SuspendArgs, SuspendOutcome, SuspendedPage,
    SuspensionView, WaitpointName, WaitpointTokenRead,
};
pub use tasks::*;
pub use terms::{PREFETCH_LEASE_MS_MIN, TIMEOUTS_CAPABILITY, TaskTerms};
pub use throughput::*;
pub use traits::*;
pub use transcript::{STEP_RETRY, Transcript};
pub use upkeep::*;
pub use work::{
    CREDITS_MAX, Ending, LEASE_TTL_MS_MAX, POLL_WAIT_MAX, PollTasks, Task, may_be_prefetched, next_timeout_ms,
};
pub use workers::*;

pub use leasehold_core::command::flow::{
    AddOutcome, ApplyDependencyToChild, ApplyOutcome, CancelFlow, CancelFlowHeader, CancelFlowOutcome,
    CancelHeaderOutcome, CancelWait, CascadeOutcome, CreateFlowOutcome, DrainOutcome, FlowEligibility, FlowTagSet,
    ReconcileOutcome, ReplayFlow, ReplayedMember, ResolveDependency, SetEdgeGroupPolicy, SetFlowTag, SetPolicyOutcome,
    StageDependencyEdge, Staged,
};
pub use leasehold_core::command::{
    AdmissionBlock, AppendFrame, AppendFrameOutcome, BlockExecution, BlockOutcome, CancelExecution, Cancelled,
    ChangePriority, Changed, ClaimExecution, ClaimResumedExecution, ClaimedExecution, CloseWaitpoint,
    CloseWaitpointOutcome, CommandSource, CompleteExecution, Completed, CreateExecution, CreateOutcome, Delayed,
    DeliverApprovalSignal, DeliverSignal, ExpireExecution, ExpireOutcome, ExpirePhase, ExpireSuspensionOutcome,
    FailExecution, FailOutcome, FenceTriple, GiveBack, GiveUp, GivenBack, GrantIssued, HoldExecution, HoldOutcome,
    IssueClaimGrant, IssueGrantAndClaim, IssueReclaimGrant, MarkExpiredOutcome, MarkLeaseExpired, PendingWaitpoint,
    ProgressUpdated, PromoteDelayed, PromoteOutcome, ReclaimExecution, ReleaseHold, ReleaseOutcome, RenewLease,
    Renewed, ReplayExecution, Replayed, RescheduleExecution, Rescheduled, ResumeExecution, Resumed, RevokeLease,
    RevokeOutcome, SetExecutionTag, SignalOutcome, TagSet, UnblockExecution, Unblocked,
};
pub use leasehold_core::error::{EngineError, RefusalCause, RefusedField};
pub use leasehold_core::handle::Handle;
pub use leasehold_core::suspension::note::{Note, Notification};
pub use leasehold_core::token::SecretHex;

/// The most items of one bulk create.
pub const BULK_MAX: usize = 1000;

/// Result of an engine call.
pub type EngineResult<T> = Result<T, EngineError>;
