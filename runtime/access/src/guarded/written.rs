//! Lists the `Name`s of the operations whose trait methods are written by hand. `derived.rs` has the others.
//!
//! An empty list does not mean that the operation is unchecked. Either its row rejects confined callers, or its method
//! on `Checked` confines the call, or the operation concerns nobody's data.
//!
//! A `Name` is a part of the arguments that must be checked or audited, such as an execution's id or a lane.
//! `subject.rs` says what each variant requires of a *confined* caller, who is restricted to one namespace. The
//! `guard!` blocks give each method's signature, and after `=` its names.

use super::subject::Name::{self, Change, Execution, ExistingFlow, Flow, Input, Lane, Output, Task};
use bytes::Bytes;
use leasehold_contract as c;
use leasehold_contract::{CancelExecution, EdgeDirection, FenceTriple, Handle};
use leasehold_core::backoff::FailureClass;
use leasehold_core::capability::CapabilitySet;
use leasehold_core::flow::Resolution;
use leasehold_core::ids::{AttemptIndex, EdgeId, ExecutionId, FlowId, LaneId, Namespace, WaitpointId};
use leasehold_core::partition::Partition;
use leasehold_core::state::PublicState;
use leasehold_core::time::TimestampMs;
use leasehold_core::token::{Kids, Seeded};
use leasehold_core::wait_lists::SuspendedCursor;
use leasehold_operations::Scope;
use serde_json::json;
use std::collections::BTreeMap;
use std::time::Duration;

/// Names a call that the engine accepts only under the handle's lease.
fn checked_lease(handle: &Handle) -> Vec<Name<'_>> {
    vec![Name::Handle { handle, engine_checks_lease: true }]
}

/// Names a call that can succeed although the handle's lease is not the current one.
fn unchecked_lease(handle: &Handle) -> Vec<Name<'_>> {
    vec![Name::Handle { handle, engine_checks_lease: false }]
}

/// Names a completion or a failure. Without a fence it is an operator's action, and needs the scope `operate`.
fn ending(id: &mut ExecutionId, fence: FenceTriple) -> Vec<Name<'_>> {
    if fence == FenceTriple::NONE {
        return vec![Name::Scope(Scope::Operate), Execution(id)];
    }
    vec![Name::fenced(*id, fence)]
}

/// Names a cancel, which needs the scope `work` if a worker sends it. A repeated cancel succeeds under any fence, so
/// the engine cannot be relied on to check the lease.
fn cancelling(args: &mut CancelExecution) -> Vec<Name<'_>> {
    if args.source.is_worker() {
        return vec![Name::Scope(Scope::Work), Name::unfenced(args.execution_id)];
    }
    vec![Execution(&mut args.execution_id), Change(Ok(json!({"reason": args.reason})))]
}

/// Like [`ending`], but an operator's completion also sets a result that other flow members may receive.
fn completing(args: &mut c::CompleteExecution) -> Vec<Name<'_>> {
    if args.fence == FenceTriple::NONE {
        return vec![Name::Scope(Scope::Operate), Output(&mut args.execution_id)];
    }
    ending(&mut args.execution_id, args.fence)
}

/// Names a vote on an approval. `by` is the voter that the request claims, and goes only into the audit entry.
fn voting<'a>(id: &'a mut ExecutionId, vote: &str, by: &str, at: &c::WaitpointName) -> Vec<Name<'a>> {
    vec![Execution(id), Change(Ok(json!({"vote": vote, "sent_as": by, "at": at.key(), "waitpoint_id": at.id()})))]
}

/// Names a flow and one of its members.
fn member<'a>(flow: &'a mut FlowId, id: &'a mut ExecutionId) -> Vec<Name<'a>> {
    vec![Flow(flow), Execution(id)]
}

/// Returns the execution whose edges are listed.
fn end_of(direction: &mut EdgeDirection) -> &mut ExecutionId {
    let (EdgeDirection::Outgoing(id) | EdgeDirection::Incoming(id)) = direction;
    id
}

/// Names the flow and both ends of a dependency. The downstream can receive the upstream's result as its payload.
macro_rules! edge {
    ($args:ident) => {
        vec![
            ExistingFlow($args.flow_id),
            Execution(&mut $args.upstream_execution_id),
            Input(&mut $args.downstream_execution_id),
        ]
    };
}

/// Names a single execution.
macro_rules! execution {
    ($id:expr) => {
        vec![Execution(&mut $id)]
    };
}

guard! { c::Executions {
    create_execution(args: c::CreateExecution) -> c::CreateOutcome = vec![];
    create_executions(args: Vec<c::CreateExecution>) -> Vec<c::EngineResult<c::CreateOutcome>> = vec![];
    create_under_new_id as create_execution(args: c::CreateExecution) -> c::CreateOutcome = vec![];
    create_under_new_ids as create_executions(args: Vec<c::CreateExecution>) -> Vec<c::EngineResult<c::CreateOutcome>>
        = vec![];
    cancel_execution(args: CancelExecution) -> c::Cancelled = cancelling(&mut args);
    cancel(handle: &Handle, reason: String) -> c::Cancelled = unchecked_lease(handle);
    replay_execution(args: c::ReplayExecution) -> c::ReplayAnswer = execution!(args.execution_id);
    change_priority(args: c::ChangePriority) -> c::Changed = vec![
        Execution(&mut args.execution_id),
        Name::Priority(args.new_priority),
        Change(Ok(json!({"priority": args.new_priority}))),
    ];
    progress(handle: &Handle, percent: Option<u8>, message: Option<String>) -> c::ProgressUpdated
        = checked_lease(handle);
    expire_execution(args: c::ExpireExecution) -> c::ExpireOutcome = execution!(args.execution_id);
    promote_delayed(args: c::PromoteDelayed) -> c::PromoteOutcome = execution!(args.execution_id);
    set_execution_tag(args: c::SetExecutionTag) -> c::TagSet = execution!(args.execution_id);
    get_execution_tag(id: ExecutionId, key: &str) -> Option<String> = execution!(id);
} }

guard! { c::Leases {
    claim(lane: &LaneId, capabilities: &CapabilitySet, policy: &c::ClaimPolicy) -> Option<Handle>
        = vec![Lane(lane.clone())];
    scan_eligible_executions(lane: &LaneId, partition: Partition, limit: usize) -> Vec<ExecutionId> = vec![];
    issue_claim_grant(args: c::IssueClaimGrant) -> c::GrantIssued = vec![];
    claim_execution(args: c::ClaimExecution) -> c::Claimed = vec![];
    claim_for_worker(args: c::ClaimForWorker) -> Option<c::ClaimGrant> = vec![];
    issue_grant_and_claim(args: c::IssueGrantAndClaim) -> c::Claimed = vec![];
    claim_resumed_execution(args: c::ClaimResumedExecution) -> c::Claimed = vec![];
    claim_from_resume_grant(token: c::ResumeToken) -> Option<Handle> = vec![];
    renew(handle: &Handle) -> c::Renewed = checked_lease(handle);
    renew_lease(args: c::RenewLease) -> c::Renewed = vec![Name::fenced(args.execution_id, args.fence)];
    complete(handle: &Handle, result: Option<Bytes>) -> c::Completed = checked_lease(handle);
    complete_execution(args: c::CompleteExecution) -> c::Completed = completing(&mut args);
    fail(handle: &Handle, reason: c::FailureReason, class: FailureClass) -> c::FailOutcome = checked_lease(handle);
    fail_execution(args: c::FailExecution) -> c::FailOutcome = ending(&mut args.execution_id, args.fence);
    delay(handle: &Handle, until: TimestampMs) -> c::Delayed = checked_lease(handle);
    wait_children(handle: &Handle) -> c::Delayed = checked_lease(handle);
    revoke_lease(args: c::RevokeLease) -> c::RevokeOutcome = execution!(args.execution_id);
    mark_lease_expired_if_due(args: c::MarkLeaseExpired) -> c::MarkExpiredOutcome = execution!(args.execution_id);
    issue_reclaim_grant(args: c::IssueReclaimGrant) -> c::ReclaimGrantOutcome = vec![];
    reclaim_execution(args: c::ReclaimExecution) -> c::ReclaimClaim = vec![];
    list_expired_leases(args: c::ListExpiredLeases) -> c::ExpiredLeasesPage = vec![];
    block_route(id: ExecutionId, detail: Option<String>) -> c::BlockOutcome = execution!(id);
    block_execution_for_admission(args: c::BlockExecution) -> c::BlockOutcome = execution!(args.execution_id);
    unblock_execution(args: c::UnblockExecution) -> c::Unblocked = execution!(args.execution_id);
}
    /// Checks and audits each completion separately, and passes the accepted ones to the engine in one call.
    async fn complete_executions(&self, mut all: Vec<c::CompleteExecution>) -> Vec<c::EngineResult<c::Completed>> {
        let row = const { super::row("complete_execution") };
        let mut entering = Vec::with_capacity(all.len());
        for args in &mut all {
            entering.push(self.enter(row, completing(args)));
        }
        let calls = futures::future::join_all(entering).await;

        let admitted = all.into_iter().zip(&calls).filter_map(|(args, call)| call.is_ok().then_some(args)).collect();
        let mut decided = self.0.complete_executions(admitted).await.into_iter();

        let mut answers = Vec::with_capacity(calls.len());
        for call in calls {
            answers.push(match call {
                Ok(call) => {
                    let mut answer = decided.next().unwrap_or(Err(c::EngineError::OutcomeUnknown { op: row.name }));
                    call.leave(answer.as_mut().err()).await;
                    answer
                }
                Err(denial) => Err(denial),
            });
        }
        answers
    }

    fn reads_short_handles(&self) -> bool {
        self.0.reads_short_handles()
    }
}

// The engine recognises a repeated suspension by its idempotency key, and finds signals by their attempt. So these
// calls can succeed without the current lease.
guard! { c::Suspension {
    create_waitpoint(handle: &Handle, key: String, expires_in_ms: u64) -> c::PendingWaitpoint = checked_lease(handle);
    suspend(handle: &Handle, args: c::SuspendArgs) -> c::SuspendOutcome = unchecked_lease(handle);
    suspend_by_triple(id: ExecutionId, fence: FenceTriple, args: c::SuspendArgs) -> c::SuspendOutcome
        = vec![Name::unfenced(id)];
    observe_signals(handle: &Handle) -> Vec<c::ResumeSignal> = unchecked_lease(handle);
    read_suspension(id: ExecutionId) -> Option<c::SuspensionView> = vec![Task(&mut id)];
    deliver_signal(args: c::DeliverSignal) -> c::SignalOutcome = execution!(args.execution_id);
    deliver_approval_signal(args: c::DeliverApproval) -> c::SignalOutcome
        = voting(&mut args.execution_id, &args.signal_name, &args.source_identity, &args.waitpoint);
    resume_execution(args: c::ResumeExecution) -> c::Resumed = execution!(args.execution_id);
    read_waitpoint_token(partition: Partition, id: WaitpointId) -> Option<c::WaitpointTokenRead>
        = vec![Name::Label(&id)];
    list_pending_waitpoints(args: c::ListPendingWaitpoints) -> c::PendingWaitpointPage = execution!(args.execution_id);
    list_suspended(partition: Partition, cursor: Option<SuspendedCursor>, limit: usize) -> c::SuspendedPage = vec![];
    close_waitpoint(args: c::CloseWaitpoint) -> c::CloseWaitpointOutcome = vec![Name::unfenced(args.execution_id)];
    expire_suspension(id: ExecutionId) -> c::ExpireSuspensionOutcome = execution!(id);
    seed_waitpoint_hmac_secret(args: c::SeedHmacSecret) -> Seeded = vec![Name::Label(&args.kid)];
    rotate_waitpoint_hmac_secret_all(args: c::RotateHmacSecret) -> Vec<c::PartitionRotation>
        = vec![Name::Label(&args.new_kid)];
    list_waitpoint_hmac_kids(partition: Partition) -> Kids = vec![];
} }

guard! { c::Flows {
    create_flow(flow: FlowId, kind: String, namespace: Namespace) -> c::CreateFlowOutcome = vec![];
    submit_flow(spec: c::FlowSpec) -> c::SubmitFlowOutcome = vec![];
    add_execution_to_flow(flow: FlowId, id: ExecutionId) -> c::AddOutcome = vec![ExistingFlow(flow), Input(&mut id)];
    stage_dependency_edge(args: c::StageDependencyEdge) -> c::Staged = edge!(args);
    apply_dependency_to_child(args: c::ApplyDependencyToChild) -> c::ApplyOutcome = edge!(args);
    set_edge_group_policy(args: c::SetEdgeGroupPolicy) -> c::SetPolicyOutcome
        = vec![ExistingFlow(args.flow_id), Input(&mut args.downstream_execution_id)];
    resolve_dependency(args: c::ResolveDependency) -> Resolution = edge!(args);
    cascade_completion(id: ExecutionId, flow: Option<FlowId>) -> c::CascadeOutcome
        = [Execution(&mut id)].into_iter().chain(flow.as_mut().map(Flow)).collect();
    evaluate_flow_eligibility(id: ExecutionId) -> c::FlowEligibility = execution!(id);
    cancel_flow(args: c::CancelFlow, wait: c::CancelWait) -> c::CancelFlowOutcome = vec![Flow(&mut args.flow_id)];
    cancel_flow_header(args: c::CancelFlowHeader) -> c::CancelHeaderOutcome = vec![Flow(&mut args.flow_id)];
    ack_cancel_member(flow: FlowId, id: ExecutionId) -> () = member(&mut flow, &mut id);
    drain_sibling_cancel_group(flow: FlowId, id: ExecutionId) -> c::DrainOutcome = member(&mut flow, &mut id);
    reconcile_sibling_cancel_group(flow: FlowId, id: ExecutionId) -> c::ReconcileOutcome = member(&mut flow, &mut id);
    project_flow_summary(flow: FlowId) -> bool = vec![Flow(&mut flow)];
    describe_flow(flow: FlowId) -> Option<c::FlowSnapshot> = vec![Flow(&mut flow)];
    describe_edge(flow: FlowId, edge: EdgeId) -> Option<c::EdgeSnapshot> = vec![Flow(&mut flow)];
    list_edges(flow: FlowId, direction: EdgeDirection) -> Vec<c::EdgeSnapshot>
        = member(&mut flow, end_of(&mut direction));
    list_flows(partition: Partition, cursor: Option<FlowId>, limit: usize) -> c::FlowPage = vec![];
    list_flow_members(flow: FlowId, cursor: Option<u32>, limit: usize) -> c::FlowMemberPage = vec![Flow(&mut flow)];
    resolve_execution_flow_id(id: ExecutionId) -> Option<FlowId> = execution!(id);
    set_flow_tag(args: c::SetFlowTag) -> c::FlowTagSet = vec![Flow(&mut args.flow_id)];
    get_flow_tag(flow: FlowId, key: &str) -> Option<String> = vec![Flow(&mut flow)];
} }

guard! { c::Reads {
    describe_execution(id: ExecutionId) -> Option<c::ExecutionSnapshot> = execution!(id);
    read_execution_context(id: ExecutionId) -> c::ExecutionContext = vec![Task(&mut id)];
    read_execution_info(id: ExecutionId) -> Option<c::ExecutionInfo> = execution!(id);
    read_execution_state(id: ExecutionId) -> Option<PublicState> = execution!(id);
    get_execution_result(id: ExecutionId) -> Option<Bytes> = execution!(id);
    get_execution_namespace(id: ExecutionId) -> Option<Namespace> = execution!(id);
    read_exec_core_fields(partition: Partition, id: ExecutionId, names: &[String]) -> BTreeMap<String, Option<String>>
        = execution!(id);
    read_current_attempt_index(id: ExecutionId) -> AttemptIndex = vec![Task(&mut id)];
    read_total_attempt_count(id: ExecutionId) -> u32 = execution!(id);
    list_executions(partition: Partition, cursor: Option<ExecutionId>, limit: usize) -> c::ExecutionPage = vec![];
    list_lanes(cursor: Option<LaneId>, limit: usize) -> c::LanePage = vec![];
    list_attempts(id: ExecutionId, cursor: Option<AttemptIndex>, limit: usize) -> c::AttemptPage = vec![Task(&mut id)];
} }

guard! { c::Operator {
    reschedule_execution(args: c::RescheduleExecution) -> c::Rescheduled
        = vec![Execution(&mut args.execution_id), Change(Ok(json!({"delay_until": args.delay_until})))];
    read_execution_status(id: ExecutionId) -> Option<c::ExecutionStatus> = execution!(id);
    compare_execution(id: ExecutionId, request: &c::CreateExecution) -> Vec<&'static str> = execution!(id);
    replay_flow(args: c::ReplayFlow) -> Vec<c::ReplayedMember> = vec![Flow(&mut args.flow_id)];
    list_recent_flows(cursor: Option<FlowId>, limit: usize) -> c::RecentFlowPage = vec![];
    list_member_statuses(flow: FlowId, cursor: Option<u32>, limit: usize) -> c::MemberStatusPage
        = vec![Flow(&mut flow)];
} }

guard! { c::Work {
    poll_tasks(args: c::PollTasks) -> Vec<c::Task> = args.lanes.iter().cloned().map(Lane).collect();
    poll_assignments as poll_tasks(args: c::PollTasks) -> Vec<c::Assignment> = args.lanes.iter().cloned().map(Lane).collect();
    poll_with_prefetch as poll_tasks(args: c::PollTasks, prefetch: u32) -> Vec<c::Assignment>
        = args.lanes.iter().cloned().map(Lane).collect();
    wait_result as get_execution_result(id: ExecutionId, max_wait: Duration) -> Option<c::Ending> = execution!(id);
    wait_terminal(id: ExecutionId, max_wait: Duration) -> Option<PublicState> = execution!(id);
} }

guard! { c::Maintenance {
    prepare() -> c::Prepared = vec![];
    ping() -> () = vec![];
    shutdown_prepare(grace: Duration) -> () = vec![];
    server_time_ms() -> TimestampMs = vec![];
}
    async fn store_id(&self) -> c::EngineResult<Option<String>> {
        self.0.store_id().await
    }

    fn capabilities(&self) -> c::Capabilities {
        self.0.capabilities()
    }

    fn backend_label(&self) -> &'static str {
        self.0.backend_label()
    }
}
