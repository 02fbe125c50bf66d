//! The variants of every enum that travels. A new variant does not compile until it is listed here.

#![allow(clippy::wildcard_imports, reason = "it names nearly every type of the crate")]

use leasehold_core::command::{flow::*, limits::*, *};
use leasehold_core::record::{flow::*, limits::*, *};
use leasehold_core::{backoff::FailureClass, wire::Outcome};
use leasehold_core::{error::*, flow::*, handle::*, partition::*, retention::*, suspension::*, token::*};

use super::sample::{enums, operations};

operations! {
    Command Reply {
        CreateExecution IssueClaimGrant ClaimExecution ClaimResumedExecution Claim IssueGrantAndClaim RenewLease
        UpdateProgress AppendFrame CompleteExecution FailExecution CancelExecution Delay WaitChildren RevokeLease
        MarkLeaseExpired IssueReclaimGrant ReclaimExecution BlockExecution UnblockExecution HoldExecution ReleaseHold
        ExpireExecution PromoteDelayed RescheduleExecution ChangePriority ReplayExecution SetExecutionTag
        ApplyDueTimers
        StoreRenewal Rebase Admit CreateWaitpoint Suspend DeliverSignal DeliverApprovalSignal ResumeExecution
        CloseWaitpoint ExpireSuspension DefineBudget AdjustBudget ResetUsage DefineQuota AdjustQuota DeleteLimit
        TieLease EndReservations StopLimit
        SpendBudget CheckBudget TakeSlots TakeGuard Admitted HoldBack ApplyEffects StopLease WakeWaiters AuditSlots
        AdjustKey TakeKeySlots TendTotal RecountTotal
        DeclareTasks ExpireDeclaration AwaitHandler
        FinishMessages ReplayKeepingSteps SendMessages ReadMailbox EditActor RemoveActor StopMailbox StartMailbox
        FireReminder LookAtMailbox RemoveReminder EndUnrun NoteLoss ForgetLoss Erase EraseReasons
        LoadLiveState WriteLiveState
        StoreCutOff ForgetCutOff CancelInGroup
        GiveBack SettleDelivery FreeSlot
        AppendSteps SendMessage ReplaySteps AdvanceJournal RecoverChild
        StoreSchedule ChangeSchedule FireSchedule TriggerRun BackfillRuns DeclareSet
        StoreApiKey ChangeApiKey SeedSigningSecret BeginAudit EndAudit TrimAudit EndLogin
        ExpireRecords TendLimit RecountLimit RecountFlow ActInBulk KeepBulk Age SetLaneState ApplyLaneOrder
        OrderShares GiveRound IndexTags RepairTagEntry
        SettleLaneOrder EnlistWorker HeartbeatWorker MarkWorkerDead SweepWorkers ChangeRetention KeepFlow
        RemoveExecutions PurgeExecution RemoveFlow DismissReminders SaveSweep TrimLog Defer RunDeferred Flow Keyring
        ReceivePosts StartHook GrantGrace
    }
    FlowCommand FlowReply {
        CreateFlow AddExecutionToFlow StageDependencyEdge ApplyDependencyToChild SetEdgeGroupPolicy ResolveDependency
        CascadeCompletion EvaluateFlowEligibility CancelFlow CancelFlowHeader AckCancelMember DrainSiblingCancelGroup
        ReconcileSiblingCancelGroup ProjectFlowSummary SetFlowTag ReplayFlow AdvanceFlow BuildFlow
    }
}

enums! {
    CreateOutcome { Created { execution_id public_state }, Duplicate { execution_id } }
    ClaimOutcome { Claimed { 0 }, Skipped { 0 } }
    FailOutcome { RetryScheduled { delay_until next_attempt_index }, TerminalFailed }
    RevokeOutcome { Revoked { lease_id lease_epoch }, AlreadySatisfied { reason } }
    MarkExpiredOutcome { MarkedExpired, AlreadySatisfied { reason } }
    IssueReclaimOutcome {
        Granted { execution_id lane_id expires_at }, NotReclaimable { execution_id detail },
        ReclaimCapExceeded { execution_id reclaim_count },
    }
    ReclaimOutcome {
        Claimed { 0 }, NotReclaimable { execution_id detail }, ReclaimCapExceeded { execution_id reclaim_count },
        GrantNotFound { execution_id },
    }
    BlockOutcome { Blocked { execution_id reason } }
    ErasePart { Look, Begin, Records { 0 }, Finish }
    EraseStage { Absent, Unsettled, Ready, Begun, Complete }
    LossCause { Period, Step, Create }
    HoldOutcome { Held, AlreadyHeld }
    ReleaseOutcome { Released, NotHeld }
    ExpireOutcome { Expired, AlreadyTerminal, NotFoundCleaned, NotYetDue, NotArmed }
    PromoteOutcome { Promoted, NotYetDue, NotFoundCleaned, NotRunnableCleaned, NotDelayedCleaned }
    AdmitOutcome { Admitted { 0 }, Refused { error } }
    SuspendOutcome { Suspended { details held }, AlreadySatisfied { details } }
    SignalOutcome { Accepted { signal_id effect }, Duplicate { existing_signal_id } }
    CloseWaitpointOutcome { Closed, AlreadyClosed, NotYetDue }
    ExpireSuspensionOutcome {
        Expired { behavior }, NotFoundCleaned, NotSuspendedCleaned, NoActiveSuspensionCleaned, NotYetDue,
    }
    LimitOutcome { Created, AlreadySatisfied, Deleted, Released }
    AdmissionOutcome { Admitted, AlreadyAdmitted, RateExceeded { retry_after_ms }, ConcurrencyExceeded }
    Effect {
        Post { 0 },
        Wait { 0 }, Leave { 0 }, Release { 0 1 2 }, RollBack { 0 1 }, Revoke { 0 1 2 3 }, Doubt { 0 1 },
        Forget { 0 1 }, Refund { 0 1 }, Stop { 0 }, Command { 0 },
    }
    KeepBulk { Start { 0 }, Cancel { 0 }, Advance { 0 1 }, ReadOpen }
    RegisterOutcome { Registered, Refreshed }
    HeartbeatOutcome { Refreshed { expires_at }, NotRegistered }
    MarkDeadOutcome { Marked, NotRegistered }
    CreateFlowOutcome { Created { flow_id }, AlreadySatisfied { flow_id } }
    AddOutcome { Added { execution_id new_node_count }, AlreadyMember { execution_id node_count } }
    ApplyOutcome { Applied { unsatisfied_count }, AlreadyApplied }
    SetPolicyOutcome { Set, AlreadySet }
    Resolution { AlreadyResolved, AlreadyFired, Pending, Satisfied, Impossible }
    FlowEligibility { NotFound, NotRunnable, Owned, Terminal, Impossible, BlockedByDependencies, Eligible }
    CancelHeaderOutcome {
        Cancelled { cancellation_policy members selected },
        AlreadyTerminal { stored_cancellation_policy stored_cancel_reason members },
    }
    DrainOutcome { Drained, AlreadyDrained, DrainedSansGroup }
    ReconcileOutcome { NoOp, SremmedStale, CompletedDrain }
    ReplayFlowOutcome { Replayed { 0 }, Behind }
    KeyringCommand { Seed { 0 }, Rotate { 0 } }
    KeyringReply { Seed { 0 }, Rotate { 0 } }
    SuspensionReason {
        WaitingForSignal, WaitingForApproval, WaitingForCallback, WaitingForToolResult, WaitingForOperatorReview,
        ManualPause, PausedByPolicy, PausedByBudget, StepBoundary, Other { 0 },
    }
    HandleKind { Fresh, Resumed, Suspended, Reclaimed }
    Holder { Remote, Node { 0 } }
    Skip { Gone, Mismatch, ReclaimCapExceeded }
    CommandSource { OperatorOverride, LeaseHolder, FlowCascade, SystemTimeout, Custom { 0 } }
    FailureClass { Transient, Permanent, InfraCrash, Timeout, Cancelled }
    AdmissionBlock { WaitingForBudget, WaitingForQuota, WaitingForCapableWorker, PausedByOperator, PausedByPolicy }
    ExpirePhase { AttemptTimeout, ExecutionDeadline }
    EngineError {
        NotFound { entity }, Validation { kind detail refused }, Contention { kind }, Conflict { kind },
        State { kind },
        Bug { kind detail }, Transport { backend kind message }, Unavailable { op },
        ResourceExhausted { pool max retry_after_ms }, Timeout { op elapsed_ms }, StreamDisconnected { cursor },
        StreamBackpressure, Contextual { source context }, OutcomeUnknown { op },
        PartitionUnavailable { partition retry_after_ms },
    }
    WaitpointBinding { Fresh { waitpoint_id waitpoint_key }, UsePending { waitpoint_id } }
    ResumeCondition { Single { waitpoint_key matcher }, OperatorOnly, TimeoutOnly, Composite { 0 } }
    SignalEffect {
        ResumeConditionSatisfied, AppendedToWaitpoint, AppendedToWaitpointDuplicate, NoOp,
        SignalIgnoredNotInCondition, SignalIgnoredMatcherFailed, BufferedForPendingWaitpoint,
    }
    GiveUp { Expiry, Abandonment }
    StopWork { None, Suspend, Fail }
    LimitId { Budget { 0 }, Quota { 0 } }
    Spending { Report, Record, Reserve { 0 }, Settle }
    UsageOutcome {
        Ok, SoftBreach { dimension current_usage soft_limit }, HardBreach { dimension current_usage hard_limit },
        AlreadyApplied,
    }
    RecordKey { Execution { 0 }, Attempt { 0 }, Idempotency { 0 }, Lane { 0 }, Wait { 0 }, Flow { 0 }, Named { 0 } }
    RuleChange { Executions { 0 }, Lane { 0 1 }, Events { 0 } }
    CancellationPolicy { CancelAll, CancelPending, FlowOnly }
    Seeded { Seeded { kid }, AlreadySeeded { kid same_secret } }
    Rotated { Rotated { previous_kid new_kid gc_count }, Noop { kid } }
    PartitionFamily { Flow, Execution, Budget, Quota, System }
    BackendErrorKind { Transport, Protocol, Timeout, Auth, Cluster, BusyLoading, ScriptNotLoaded, Other }
    SignalMatcher { ByName { 0 }, Wildcard }
    CompositeBody { AllOf { members }, Count { n count_kind matcher waitpoints } }
    About { Limit, Receipt { 0 }, Reservation { 0 }, Ledger { 0 } }
    WaitKey {
        Waits { 0 }, Waitpoint { 0 1 }, WaitpointOwner { 0 }, Signal { 0 1 }, SignalBytes { 0 1 },
        SignalDedup { 0 1 }, SuspendDedup { 0 }, Suspended { 0 1 }, Keyring,
    }
    FlowKey {
        Flow { 0 }, Summary { 0 }, MemberPage { 0 1 }, Member { 0 1 }, Edge { 0 1 }, OutPage { 0 1 2 },
        InPage { 0 1 2 }, Continuation { 0 }, SiblingCancels { 0 1 }, PendingCancels { 0 }, Build { 0 },
    }
    Reminded {
        Execution { 0 }, Remains { 0 }, Flow { 0 }, FlowRemains { 0 }, FlowAgain { 0 }, Key { 0 },
        Failure { 0 }
    }
    EdgeGroupPolicy { AllOf, AnyOf { on_satisfied }, Quorum { k on_satisfied }, Always }
    CountKind { DistinctWaitpoints, DistinctSignals, DistinctSources }
    OnSatisfied { CancelRemaining, LetRun }
    Entity { Execution, Flow, Attempt, Budget, QuotaPolicy, Stream, Edge, Waitpoint, Suspension, Signal, Lane, Worker }
    ValidationKind {
        InvalidInput, CapabilityMismatch, InvalidCapabilities, InvalidPolicyJson, PayloadTooLarge,
        SignalLimitExceeded, InvalidWaitpointKey, InvalidToken, WaitpointNotTokenBound, RetentionLimitExceeded,
        InvalidLeaseForSuspend, InvalidDependency, InvalidWaitpointForExecution, InvalidBlockingReason, InvalidOffset,
        Unauthorized, InvalidBudgetScope, BudgetOverrideNotAllowed, InvalidQuotaSpec, InvalidKid, InvalidSecretHex,
        InvalidGraceMs, InvalidTagKey, InvalidFrameType, FenceRequired, PartialFenceTriple, ServerTooOld, Corruption,
        HandleFromOtherBackend, MissingToken, TokenExpired, UnsafeReplay, HmacSecretNotInitialized,
    }
    ContentionKind {
        UseClaimResumedExecution, NotAResumedExecution, ExecutionNotLeaseable, LeaseConflict, InvalidClaimGrant,
        ClaimGrantExpired, NoEligibleExecution, WaitpointNotFound, WaitpointPendingUseBufferScript,
        StaleGraphRevision, RateLimitExceeded, ConcurrencyLimitExceeded, ExecutionNotActive { 0 },
        ExecutionNotEligible, ExecutionNotInEligibleSet, ExecutionNotReclaimable, NoActiveLease, RetryExhausted,
    }
    ConflictKind {
        CycleDetected, SelfReferencingEdge, ExecutionAlreadyInFlow, WaitpointAlreadyExists, BudgetAttachConflict,
        QuotaAttachConflict, RotationConflict { 0 }, ActiveAttemptExists, DependencyAlreadyExists { 0 },
        ReplayedSince, AlreadyMemberOfDifferentFlow { 0 }, EdgeGroupAlreadyFired, IdempotencyConflict { 0 },
    }
    StateKind {
        StaleLease, LeaseExpired, LeaseRevoked, TargetNotSignalable, ResumeConditionNotMet, ExecutionNotTerminal,
        MaxReplaysExhausted, StreamClosed, StaleOwnerCannotAppend, ExecutionNotInFlow, FlowAlreadyTerminal,
        NotRunnable, Terminal, AttemptNotStarted, ExecutionNotEligibleForAttempt, ReplayNotAllowed,
        MaxRetriesExhausted, BudgetExceeded, ExecutionNotSuspended, AlreadySuspended, WaitpointClosed,
        DuplicateSignal, GrantAlreadyExists, OkAlreadyApplied, AttemptAlreadyTerminal, StreamAlreadyClosed,
        BudgetSoftExceeded, WaitpointNotOpen, WaitpointNotPending, PendingWaitpointExpired, NotBlockedByDeps,
        DepsNotSatisfied, AlreadySatisfied,
    }
    BugKind { AttemptNotInCreatedState, Panic }
    Outcome { Decided { 0 }, Failed { 0 }, Elsewhere { 0 } }
}
