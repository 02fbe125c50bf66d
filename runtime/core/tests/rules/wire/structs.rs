//! The fields of every struct that travels. A new field does not compile until it is listed here.

#![allow(clippy::wildcard_imports, reason = "it names nearly every type of the crate")]

use leasehold_core::command::{flow::*, limits::*, *};
use leasehold_core::record::{flow::*, limits::*, *};
use leasehold_core::{
    bulk::*, error::*, event::EventId, flow::*, handle::*, ids::*, log::LogStart, mailbox::MessageOrder, partition::*,
    retention::*, search::Filter, suspension::note::Note, time::*,
};

use super::sample::structs;

structs! {
    CreateExecution {
        execution_id namespace lane_id execution_kind input_payload payload_encoding priority creator_identity
        idempotency_key tags policy_json delay_until execution_deadline_at
    }
    IssueClaimGrant {
        execution_id lane_id worker_id worker_instance_id capabilities capability_hash route_snapshot_json
        admission_summary grant_ttl_ms
    }
    Erase { execution_id created_at part }
    EraseReasons { execution_ids keys }
    IndexTags { partition ids from to }
    RepairTagEntry { entry dry_run }
    NoteLoss { lost }
    ForgetLoss { key }
    StoreCutOff { partition cancel }
    ForgetCutOff { partition key }
    CancelInGroup { execution_id }
    Lost { cause namespace kind execution_id reason at }
    GrantIssued { execution_id expires_at }
    ClaimExecution {
        execution_id worker_id worker_instance_id lane_id lease_id lease_ttl_ms attempt_id expected_attempt_index
        attempt_policy_json attempt_timeout_ms execution_deadline_at
    }
    ClaimedExecution {
        execution_id lease_id lease_epoch attempt_index attempt_id attempt_type lease_expires_at lease_ttl_ms lane_id
        worker_instance_id kind
    }
    ClaimResumedExecution {
        execution_id worker_id worker_instance_id lane_id lease_id lease_ttl_ms current_attempt_index
        remaining_attempt_timeout_ms
    }
    Claim { execution_id worker_id worker_instance_id holder capabilities request_id lease_id attempt_id lease_ttl_ms }
    IssueGrantAndClaim { execution_id lane_id lease_id attempt_id lease_duration_ms }
    RenewLease { execution_id attempt_index fence lease_ttl_ms }
    Renewed { expires_at lease_epoch }
    UpdateProgress { execution_id fence percent message }
    ProgressUpdated { updated_at }
    CompleteExecution { execution_id fence attempt_index result_payload result_encoding source }
    Completed { execution_id public_state }
    FailExecution {
        execution_id fence attempt_index failure_reason failure_category failure_class retry_policy_json source
    }
    CancelExecution { execution_id reason source fence if_replays }
    Cancelled { execution_id public_state }
    Delay { execution_id fence source delay_until }
    Delayed { execution_id public_state }
    SettleDelivery { execution_id fence is_delivered }
    AdvanceJournal { execution_id }
    RecoverChild { execution_id seq }
    StartHook { create failure seed }
    FreeSlot { execution_id lease_epoch }
    WaitChildren { execution_id fence source }
    RevokeLease { execution_id expected_lease_id worker_instance_id reason }
    MarkLeaseExpired { execution_id }
    IssueReclaimGrant {
        execution_id worker_id worker_instance_id capabilities capability_hash route_snapshot_json admission_summary
        grant_ttl_ms
    }
    ReclaimExecution {
        execution_id worker_id worker_instance_id lease_id lease_ttl_ms attempt_id attempt_policy_json
        max_reclaim_count
    }
    BlockExecution { execution_id reason detail }
    UnblockExecution { execution_id expected_reason }
    Unblocked { execution_id public_state }
    HoldExecution { execution_id reason }
    ReleaseHold { execution_id }
    ExpireExecution { execution_id phase attempt_index }
    PromoteDelayed { execution_id }
    RescheduleExecution { execution_id delay_until }
    Rescheduled { execution_id public_state delay_until }
    ChangePriority { execution_id new_priority }
    Changed { execution_id priority }
    ReplayExecution { execution_id requested_by reason force if_replays }
    Replayed { execution_id public_state }
    SetExecutionTag { execution_id key value }
    TagSet { execution_id }
    ApplyDueTimers { execution_id holder_gone }
    SettleOutcome { promoted lease_expired expired grant_dropped suspension_expired waitpoints_closed }
    StoreRenewal { execution_id lease_epoch }
    RenewalStored { expires_at }
    GrantGrace { execution_id outage_until is_held_up is_suspect }
    Rebase { execution_id by_ms }
    Rebased { moved }
    CreateWaitpoint { execution_id fence attempt_index waitpoint_id waitpoint_key expires_in_ms }
    PendingWaitpoint { waitpoint_id hmac_token }
    Suspend {
        execution_id fence handle_kind attempt_index suspension_id waitpoints resume_condition resume_policy
        reason_code requested_by timeout_at timeout_behavior note now idempotency_key
    }
    Note { pointer subject until_rejected notification is_step }
    DeliverSignal {
        execution_id waitpoint_id signal_id signal_name signal_category source_type source_identity payload
        payload_encoding correlation_id idempotency_key target_scope created_at dedup_ttl_ms resume_delay_ms
        max_signals_per_execution waitpoint_token
    }
    DeliverApprovalSignal {
        execution_id lane_id waitpoint_id signal_id signal_name idempotency_suffix source_identity signal_dedup_ttl_ms
        max_signals_per_execution
    }
    ResumeExecution { execution_id trigger resume_delay_ms }
    Resumed { public_state }
    CloseWaitpoint { execution_id waitpoint_id because }
    ExpireSuspension { execution_id timeout_signal_id }
    DefineBudget { home id terms name calendar finish_started }
    AdjustBudget { home id hard_limits remove_hard_limits soft_limits reset_interval_ms stop_work calendar finish_started }
    Budget {
        id head terms generation usage reserved closed breach_count soft_breach_count last_breach reset_count
        next_reset_at kept_until extensions
    }
    ResetUsage { home id }
    DefineQuota { home id terms name total }
    AdjustQuota { home id window_seconds rate cap jitter_ms total }
    Quota { id head terms window active called called_until audit_at doubts extensions }
    DeleteLimit { home limit }
    SpendBudget { home id spending amounts key execution_id lease_epoch }
    Counted { outcome stop retry_at warnings }
    TieLease { 0 }
    EndReservations { home id execution_id lease_epoch }
    StopLimit { home limit stops }
    CalendarChange { cron time_zone }
    CheckBudget { home id }
    Refusal { limit cause }
    TakeSlots { home id asks ranks key }
    TakeKeySlots { home takes }
    TendTotal { home id places keys absent emptied counted }
    RecountTotal { home id version waiting active mends }
    WaitingKey { policy_id rank number quota_id }
    QuotaKey { policy_id name }
    OwnTerms { window_seconds rate cap }
    AdjustKey { home key terms }
    TakeGuard { home id execution_id terms }
    Admitted { execution_id ticket command }
    HoldBack { execution_id refusal }
    ApplyEffects { home effects }
    StopLease { 0 }
    WakeWaiters { home waiters aged }
    AuditSlots { home id slots }
    ExpireRecords { home alarms }
    TendLimit { home limit effects woken absent emptied audited }
    RecountLimit { home limit version waiting active reserved mends }
    RecountFlow { flow_id mends }
    ActInBulk { job target }
    BulkJob {
        bulk_id order state created_at ended_at turn next targets matched changed skipped refusals examples error
        extensions
    }
    Age { 0 }
    SetLaneState { lane_id state reason }
    ApplyLaneOrder { partition order }
    SettleLaneOrder { 0 }
    OrderShares { lane_id off weights }
    GiveRound { 0 }
    EnlistWorker { worker node }
    HeartbeatWorker { worker_instance_id namespace }
    MarkWorkerDead { worker_instance_id namespace reason }
    SweepWorkers { keys dead_nodes }
    ChangeRetention { born_format change keep_failed_ms }
    RetentionRules { revision executions lanes events extensions }
    KeepFlow { flow_id retention_ms }
    FlowSummary { flow_id counts cancels_pending work_left last_summary_update_at retention }
    RemoveExecutions { partition ids cuts }
    Swept { executions flows }
    PurgeExecution { execution_id ended_at records last }
    RemoveFlow { flow_id cuts checked }
    FlowSwept { checked begun executions }
    DismissReminders { partition reminders }
    SaveSweep { 0 }
    TrimLog { partition start }
    CreateFlow { flow_id partition flow_kind namespace }
    AddExecutionToFlow { flow_id partition execution_id }
    StageDependencyEdge {
        flow_id edge_id upstream_execution_id downstream_execution_id dependency_kind data_passing_ref
        expected_graph_revision
    }
    Staged { edge_id new_graph_revision }
    ApplyDependencyToChild {
        flow_id edge_id downstream_execution_id upstream_execution_id graph_revision dependency_kind data_passing_ref
    }
    SetEdgeGroupPolicy { flow_id downstream_execution_id policy }
    ResolveDependency { flow_id edge_id downstream_execution_id upstream_execution_id upstream_outcome }
    CascadeCompletion { flow_id execution_id }
    CascadeOutcome { resolved cascaded_children synchronous }
    EvaluateFlowEligibility { flow_id execution_id }
    CancelFlow { flow_id reason cancellation_policy if_open }
    CancelFlowHeader { flow_id reason cancellation_policy grace_ms }
    AckCancelMember { flow_id execution_id }
    DrainSiblingCancelGroup { flow_id downstream_execution_id }
    ReconcileSiblingCancelGroup { flow_id downstream_execution_id }
    ProjectFlowSummary { flow_id }
    SetFlowTag { flow_id key value }
    FlowTagSet { flow_id }
    ReplayFlow { flow_id from requested_by reason force if_replays reviewed }
    AdvanceFlow { flow_id }
    Advanced { more }
    BuildFlow { flow_id partition flow_kind namespace digest part last nodes edges }
    BuildOutcome { repeated node_count edge_count sealed }
    Partition { family index }
    TimestampMs { 0 }
    SuspensionTimeout { at behavior }
    Edge { edge_id flow_id upstream downstream slot data_passing_ref created_at }
    Difference { execution_id parts }
    NotActive { terminal_outcome lease_epoch lifecycle_phase attempt_id }
    Lane { lane_id state registered_at }
    FenceTriple { lease_id lease_epoch attempt_id }
    ResumePolicy {
        resume_target consume_matched_signals retain_signal_buffer_until_closed resume_delay_ms
        close_waitpoint_on_resume
    }
    SuspendDetails { suspension_id primary additional_waitpoints }
    HandlePayload { execution_id attempt_index attempt_id lease_id lease_epoch lease_ttl_ms lane_id worker_instance_id }
    BudgetTerms {
        hard_limits soft_limits reset_interval_ms stop_work scope_type scope_id enforcement_mode on_hard_limit
        on_soft_limit
    }
    Head { created_at version waiting due_at }
    Breach { at dimension limit stop }
    QuotaTerms { window_seconds rate cap jitter_ms }
    Stop { budget_id execution_id lease_epoch at fails detail }
    Waiter { limit rank execution_id turn }
    Slot { ticket at audit_at }
    Alarm { at limit about }
    Target { execution_id replay_count }
    BulkTurn { number acted found incomplete last_message }
    MessageOrder { created_at arrival end }
    Order { action filter limit priority reason }
    LaneOrder { lane_id state reason set_at version settled extensions }
    RegisterWorker {
        worker_id worker_instance_id namespace lanes capabilities kinds slots version resting liveness_ttl_ms
    }
    Keep { max_age_ms max_count }
    FlowRetention { retention_ms removal }
    Cutoffs { at rules places }
    CleanupMarker { due_at of }
    LogStart { removed_through removed_until }
    PolicySpec { kind on_satisfied k }
    ReplayedMember { execution_id name }
    NewNode { name create policy }
    NewEdge { edge_id upstream downstream data_passing_ref }
    SeedWaitpointHmacSecret { partition kid secret_hex }
    RotateWaitpointHmacSecret { partition new_kid new_secret_hex grace_ms }
    IssuedWaitpoint { waitpoint_id waitpoint_key waitpoint_token }
    AdmissionState { turn seated waits_for called }
    Filter { states lane_id kind namespace tag flow_id error since until }
    AttemptKey { execution index }
    IdempotencyKey { namespace key }
    NamedKey { kind name }
    FlowRemoval { member page }
    EventId { epoch number }
    SignalKey { waitpoint_id signal_id }
    SignalDedupKey { waitpoint_id key }
    SuspendDedupKey { execution key }
    LeaseFence { lease_id lease_epoch attempt_id }
}
