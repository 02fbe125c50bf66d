//! The table of operations.
// tidy: long because it is one table
//!
//! Rows are grouped as `concern: Trait { rows }`. A row gives the trait its method, the access guard its check, the
//! server its route and the Rust client its call:
//!
//! ```text
//! /// One sentence, which is the summary.
//! kind name(parameters) -> Outcome: METHOD "path" json-form [needs(Scope, Subject), other attributes];
//! ```
//!
//! The method is `async`, and returns `EngineResult<Outcome>`. Only the rows under `getters` are plain functions.
//!
//! # Kinds
//!
//! * `command`: `args` is a command of the core about one execution.
//! * `call`: a function of the engine.
//! * `feed`: a call that yields items over time.
//!
//! # JSON
//!
//! A new operation takes one struct, `args`, and leaves the JSON form out. Its two types are then its JSON, and `cli`
//! generates its command. These forms are for routes whose JSON is different:
//!
//! * `json(Request, Answer)`: types of `leasehold-wire`, which convert to the parameters and from the outcome.
//! * `json(Answer)`: the same, for an operation whose parameters are all in the path.
//! * `lookup(Answer, Entity)`: like `json(Answer)`, but the outcome `None` is the entity's 404.
//! * `by_hand`: the server and the client each have a function `concern::name`. It is for routes that serve several
//!   rows, have a status or header of their own, or are hot. Of the rows that share a route, the first names it.
//! * `sent_by_hand`: only the client has such a function, because it batches or retries the call.
//! * `like(other)`: a variant of another operation, under whose row it is checked and audited. It adds no route, and
//!   the client has a function for it.
//!
//! # Access
//!
//! `needs(Scope, Subject)` gives the scope that an API key must have, and the thing that the call acts on. The guard
//! also checks, and audits, the ids and lanes that a call names. It finds them from the subject:
//!
//! | Subject | What is checked |
//! |---|---|
//! | `Execution`, `Flow` | `execution_id` or `flow_id`, as the first parameter or as its field |
//! | `Lease` | `args.execution_id`, whose `args.fence` the engine must check |
//! | `Lane` | `args.lane_id` |
//! | `Filter`, `Worker` | `args.namespace` |
//! | `Server`, `Nothing` | Nothing. A key that is confined to one namespace cannot call a `Server` row |
//!
//! A row with another subject, or with further ids, lists them all in `names(..)`, as constructors of the guard's
//! `Name`. `names_from(..)` calls a function of `guarded/names.rs` instead. A row with an empty `names()` must be
//! confined by a method of the guard's `Checked`.
//!
//! # Other attributes
//!
//! They are the builder methods of `Operation`, and are documented there. The common ones are:
//!
//! * `grows`: it adds data, so a full store refuses it.
//! * `reads`: it changes no record, although its method is not `GET`.
//! * `repeatable`: a caller may send the same arguments again after an unknown outcome.
//! * `at_address`: its route has a body, and also takes a mailbox's `key` and `namespace` in the query.
//! * `cli("words")`: the name of its CLI command.
//! * `topic(name)`: its service and its heading have this name instead of its concern's.

/// Passes the whole table to the macro `$then`. The types in it are those of `leasehold_contract::table_prelude`.
#[macro_export]
macro_rules! operations { ($then:ident) => { $then! {
    /// Operations on executions that need no lease, and progress.
    executions: Executions {
        /// Create an execution, or return the existing one with the same idempotency key or id.
        ///
        /// Fails with `idempotency_conflict` if that one is of another kind, and with `budget_not_found` or
        /// `quota_policy_not_found` if the policy names a limit that does not exist.
        command create_execution(args: CreateExecution) -> CreateOutcome:
            POST "/v1/executions" by_hand
            [needs(Submit, New), unaudited, everyday, grows, repeatable, cli("submit"), names()];
        /// Create many executions, with an outcome for each.
        ///
        /// It takes up to [`BULK_MAX`] items, and returns their outcomes in order. The valid items that belong to one
        /// partition are stored atomically. The items of one mailbox join it in their order, and may take several
        /// commits.
        call create_executions(args: Vec<CreateExecution>) -> Vec<EngineResult<CreateOutcome>>:
            POST "/v1/executions/bulk" by_hand [needs(Submit, New), unaudited, everyday, grows, repeatable, names()];
        /// Create an execution whose id was generated for this call, which saves a read.
        #[doc(hidden)]
        call create_under_new_id(args: CreateExecution) -> CreateOutcome:
            POST "/v1/executions" like(create_execution) [needs(Submit, New), names()];
        /// Create many executions whose ids were all generated for this call.
        #[doc(hidden)]
        call create_under_new_ids(args: Vec<CreateExecution>) -> Vec<EngineResult<CreateOutcome>>:
            POST "/v1/executions/bulk" like(create_executions) [needs(Submit, New), names()];
        /// Cancel an execution, whatever its state.
        command cancel_execution(args: CancelExecution) -> Cancelled:
            POST "/v1/executions/{execution_id}/cancel" by_hand
            [needs(Submit, Execution), audited, everyday, touches_flow, cli("cancel"),
             names_from(cancelling(&mut args))];
        /// Cancel an execution as the holder of its lease.
        call cancel(handle: &Handle, reason: String) -> Cancelled:
            POST "/v1/executions/{execution_id}/cancel" by_hand
            [needs(Work, Lease), holder, touches_flow, names(unchecked(handle))];
        /// Run a finished execution again.
        ///
        /// Returns warnings about its steps.
        command replay_execution(args: ReplayExecution) -> ReplayAnswer:
            POST "/v1/executions/{execution_id}/replay" json(ReplayExecutionRequest, ReplayExecutionAnswer)
            [needs(Operate, Execution), everyday, touches_flow, cli("replay")];
        /// Change the priority of a waiting or delayed execution.
        command change_priority(args: ChangePriority) -> Changed:
            PUT "/v1/executions/{execution_id}/priority" json(ChangePriorityRequest, ChangePriorityAnswer)
            [needs(Operate, Execution), repeatable, cli("priority"),
             names(Execution(&mut args.execution_id), Priority(args.new_priority),
                   change(json!({"priority": args.new_priority})))];
        /// Report the progress of a running attempt.
        ///
        /// `None` leaves that part unchanged.
        call progress(handle: &Handle, percent: Option<u8>, message: Option<String>) -> ProgressUpdated:
            POST "/v1/executions/{execution_id}/progress" by_hand
            [needs(Work, Lease), everyday, holder, repeatable, names(checked(handle))];
        /// Expire an execution whose attempt timeout or deadline has passed.
        command expire_execution(args: ExpireExecution) -> ExpireOutcome:
            POST "/v1/executions/{execution_id}/expire" json(ExpireExecutionRequest, ExpireOutcome)
            [needs(Operate, Execution), manual, repeatable, touches_flow];
        /// Make a delayed execution ready to run, either when it is due or immediately.
        command promote_delayed(args: PromoteDelayed) -> PromoteOutcome:
            POST "/v1/executions/{execution_id}/promote" by_hand
            [needs(Operate, Execution), repeatable, cli("promote")];
        /// Set one tag of an execution.
        command set_execution_tag(args: SetExecutionTag) -> TagSet:
            PUT "/v1/executions/{execution_id}/tags/{key}" json(SetExecutionTagRequest, SetExecutionTagAnswer)
            [needs(Submit, Execution), unaudited, repeatable];
        /// Show one tag of an execution.
        ///
        /// Returns `None` if the execution or the tag does not exist.
        call get_execution_tag(execution_id: ExecutionId, key: &str) -> Option<String>:
            GET "/v1/executions/{execution_id}/tags/{key}" by_hand [needs(Read, Execution)];
    }

    /// Grants, claims, renewals and the ends of leases.
    ///
    /// A grant reserves an execution for one worker, which claims it in a second call. Our own workers use
    /// [`Work::poll_tasks`] instead, which needs one call. A reclaim is the claim of an execution whose lease has
    /// expired or was revoked.
    leases: Leases {
        /// Claim one execution of a lane, without its payload.
        ///
        /// The handle's kind says whether this is a fresh attempt, the continuation of an interrupted one, or a
        /// reclaim.
        call claim(lane_id: &LaneId, capabilities: &CapabilitySet, policy: &ClaimPolicy) -> Option<Handle>:
            POST "/v1/workers/{worker_id}/claim-one" by_hand [needs(Work, Lane), names(Lane(lane_id.clone()))];
        /// List the ready executions of a lane in one partition.
        ///
        /// They are in the order in which they would run. A call returns at most 1,000.
        call scan_eligible_executions(lane_id: &LaneId, partition: Partition, limit: usize) -> Vec<ExecutionId>:
            GET "/v1/partitions/{partition}/lanes/{lane_id}/eligible" by_hand [needs(Read, Server), manual];
        /// Permit one worker to claim one execution.
        command issue_claim_grant(args: IssueClaimGrant) -> GrantIssued:
            POST "/v1/executions/{execution_id}/claim-grant" json(IssueClaimGrantRequest, IssueClaimGrantAnswer)
            [needs(Work, Server), manual];
        /// Use a grant to start a new attempt.
        command claim_execution(args: ClaimExecution) -> Claimed:
            POST "/v1/executions/{execution_id}/claim" json(ClaimExecutionRequest, ClaimAnswer)
            [needs(Work, Server), manual];
        /// Find a ready execution and permit the worker to claim it.
        call claim_for_worker(args: ClaimForWorker) -> Option<ClaimGrant>:
            POST "/v1/workers/{worker_id}/claim-for-worker" by_hand [needs(Work, Server), manual];
        /// Claim one named execution as an operator.
        command issue_grant_and_claim(args: IssueGrantAndClaim) -> Claimed:
            POST "/v1/executions/{execution_id}/operator-claim" json(IssueGrantAndClaimRequest, ClaimAnswer)
            [needs(Work, Server), manual];
        /// Use a grant to continue an interrupted attempt.
        command claim_resumed_execution(args: ClaimResumedExecution) -> Claimed:
            POST "/v1/executions/{execution_id}/claim-resumed" json(ClaimResumedExecutionRequest, ClaimAnswer)
            [needs(Work, Server), manual];
        /// Use a resume grant to continue an attempt, with generated ids.
        ///
        /// Returns `None` if the execution cannot be claimed any more.
        call claim_from_resume_grant(token: ResumeToken) -> Option<Handle>:
            POST "/v1/executions/{execution_id}/claim-from-resume-grant" by_hand [needs(Work, Server), manual];
        /// Extend a lease.
        ///
        /// The lease gets the duration that its handle has.
        call renew(handle: &Handle) -> Renewed:
            POST "/v1/executions/{execution_id}/renew" by_hand
            [needs(Work, Lease), everyday, free, repeatable, names(checked(handle))];
        /// Extend or shorten the lease that a fence names.
        command renew_lease(args: RenewLease) -> Renewed:
            POST "/v1/executions/{execution_id}/renew" by_hand
            [needs(Work, Lease), free, repeatable, names(fenced(args.execution_id, args.fence))];
        /// End a running execution with its result.
        call complete(handle: &Handle, result: Option<Bytes>) -> Completed:
            POST "/v1/executions/{execution_id}/complete" by_hand
            [needs(Work, Lease), everyday, holder, repeatable, touches_flow, names(checked(handle))];
        /// Complete an execution by its fence, or as an operator.
        command complete_execution(args: CompleteExecution) -> Completed:
            POST "/v1/executions/{execution_id}/complete" by_hand
            [needs(Work, Lease), or(Operate), holder, repeatable, touches_flow, names_from(completing(&mut args))];
        /// Complete many executions at the same time, with an outcome for each.
        #[doc(hidden)]
        call complete_executions(all: Vec<CompleteExecution>) -> Vec<EngineResult<Completed>>:
            POST "/v1/executions/{execution_id}/complete" like(complete_execution) [needs(Work, Lease), names()];
        /// Fail the running attempt, and retry the execution if its policy allows.
        call fail(handle: &Handle, reason: FailureReason, class: FailureClass) -> FailOutcome:
            POST "/v1/executions/{execution_id}/fail" by_hand
            [needs(Work, Lease), everyday, holder, repeatable, touches_flow, names(checked(handle))];
        /// Fail an attempt by its fence, or as an operator.
        command fail_execution(args: FailExecution) -> FailOutcome:
            POST "/v1/executions/{execution_id}/fail" by_hand
            [needs(Work, Lease), or(Operate), holder, repeatable, touches_flow,
             names_from(ending(&mut args.execution_id, args.fence))];
        /// Release a lease, and continue the same attempt at a later time.
        call delay(handle: &Handle, delay_until: TimestampMs) -> Delayed:
            POST "/v1/executions/{execution_id}/delay" by_hand [needs(Work, Lease), holder, names(checked(handle))];
        /// Release a lease, and wait until the execution's dependencies have finished.
        call wait_children(handle: &Handle) -> Delayed:
            POST "/v1/executions/{execution_id}/wait-children" by_hand
            [needs(Work, Lease), holder, touches_flow, names(checked(handle))];
        /// Revoke a worker's lease, so that the execution can be reclaimed.
        command revoke_lease(args: RevokeLease) -> RevokeOutcome:
            POST "/v1/executions/{execution_id}/revoke-lease" json(RevokeLeaseRequest, RevokeLeaseAnswer)
            [needs(Operate, Execution), cli("restart")];
        /// Mark a lease as expired if its time has passed.
        command mark_lease_expired_if_due(args: MarkLeaseExpired) -> MarkExpiredOutcome:
            POST "/v1/executions/{execution_id}/mark-expired"
            json(MarkLeaseExpiredIfDueRequest, MarkLeaseExpiredIfDueAnswer)
            [needs(Operate, Execution), manual, repeatable];
        /// Permit one worker to reclaim an execution whose lease has ended.
        command issue_reclaim_grant(args: IssueReclaimGrant) -> ReclaimGrantOutcome:
            POST "/v1/executions/{execution_id}/reclaim" json(IssueReclaimGrantRequest, ReclaimGrantOutcome)
            [needs(Work, Server), manual, touches_flow];
        /// Use a reclaim grant to start a new attempt.
        command reclaim_execution(args: ReclaimExecution) -> ReclaimClaim:
            POST "/v1/executions/{execution_id}/reclaim-claim" json(ReclaimExecutionRequest, ReclaimExecutionAnswer)
            [needs(Work, Server), manual, touches_flow];
        /// List the running executions whose lease has expired.
        call list_expired_leases(args: ListExpiredLeases) -> ExpiredLeasesPage:
            GET "/v1/expired-leases" json(ListExpiredLeasesQuery, ListExpiredLeasesAnswer)
            [needs(Read, Server), manual];
        /// Block a ready execution because no worker can run it.
        call block_route(execution_id: ExecutionId, detail: Option<String>) -> BlockOutcome:
            POST "/v1/executions/{execution_id}/block" by_hand
            [needs(Operate, Server), manual, names(Execution(&mut execution_id))];
        /// Block a ready execution because a budget or quota does not admit it.
        command block_execution_for_admission(args: BlockExecution) -> BlockOutcome:
            POST "/v1/executions/{execution_id}/block" by_hand
            [needs(Operate, Server), manual, names(Execution(&mut args.execution_id))];
        /// Make a blocked execution ready again.
        command unblock_execution(args: UnblockExecution) -> Unblocked:
            POST "/v1/executions/{execution_id}/unblock" json(UnblockExecutionRequest, UnblockExecutionAnswer)
            [needs(Operate, Server), manual, names(Execution(&mut args.execution_id))];
    }

    /// Operations on suspensions, waitpoints, signals and the key ring.
    ///
    /// Times are Unix milliseconds. Only [`Suspension::suspend`], [`Suspension::create_waitpoint`] and
    /// [`Suspension::read_waitpoint_token`] return whole tokens, and no operation returns a signing secret.
    suspension: Suspension {
        /// Create a waitpoint before a suspension, to hand out its token first.
        ///
        /// It stays pending for `expires_in_ms`, and each call creates another.
        /// [`leasehold_core::command::CreateWaitpoint`] lists the errors.
        call create_waitpoint(handle: &Handle, waitpoint_key: String, expires_in_ms: u64) -> PendingWaitpoint:
            POST "/v1/executions/{execution_id}/waitpoints" by_hand
            [needs(Work, Lease), holder, mints, names(checked(handle))];
        /// Suspend an execution until signals, approvals or a timeout resume it.
        ///
        /// If earlier signals already meet the condition, the caller keeps the lease. A repeat with the same
        /// idempotency key gets the same response. [`leasehold_core::command::Suspend`] lists the errors.
        call suspend(handle: &Handle, args: SuspendArgs) -> SuspendOutcome:
            POST "/v1/executions/{execution_id}/suspend" by_hand
            [needs(Work, Lease), everyday, holder, mints, names(unchecked(handle))];
        /// Suspend an execution by its fence.
        call suspend_by_triple(execution_id: ExecutionId, fence: FenceTriple, args: SuspendArgs) -> SuspendOutcome:
            POST "/v1/executions/{execution_id}/suspend" by_hand
            [needs(Work, Lease), holder, mints, names(unfenced(execution_id))];
        /// List the signals that resumed the running attempt.
        ///
        /// These are the signals that counted toward the condition, in order, and then the timeout's signal. The list
        /// is empty unless the last suspension was of this attempt and ended with a resume.
        call observe_signals(handle: &Handle) -> Vec<ResumeSignal>:
            POST "/v1/executions/{execution_id}/observe-signals" by_hand
            [needs(Work, Lease), and(Payloads), reads, names(unchecked(handle))];
        /// Show the current or the last suspension of an execution.
        ///
        /// Returns `None` if the execution never waited or does not exist, or if the wait does not apply after a retry
        /// or a replay. A retry keeps the wait of a workflow.
        call read_suspension(execution_id: ExecutionId) -> Option<SuspensionView>:
            GET "/v1/executions/{execution_id}/suspension" by_hand
            [needs(Read, Execution), further_read, redacts, names(Task(&mut execution_id))];
        /// Send a signal to a waitpoint, with its token.
        ///
        /// Nothing is revealed before the token is verified. [`DeliverSignal`] lists the errors.
        command deliver_signal(args: DeliverSignal) -> SignalOutcome:
            POST "/v1/executions/{execution_id}/signal" by_hand
            [needs(Signal, Execution), everyday, holder, cli("signal")];
        /// Approve or reject for a person whom the caller has authenticated.
        ///
        /// It needs no token. [`DeliverApprovalSignal`] lists the errors.
        call deliver_approval_signal(args: DeliverApproval) -> SignalOutcome:
            POST "/v1/executions/{execution_id}/approval-signal" by_hand
            [needs(Approve, Execution), everyday, holder, cli("approve"), names_from(voting(&mut args))];
        /// Resume a suspended execution, whatever its condition.
        ///
        /// Fails with `execution_not_found`, or with `execution_not_suspended`, which a repeat also gets.
        command resume_execution(args: ResumeExecution) -> Resumed:
            POST "/v1/executions/{execution_id}/resume" json(ResumeExecutionRequest, ResumeExecutionAnswer)
            [needs(Operate, Execution), cli("resume")];
        /// Show the token of a waitpoint.
        ///
        /// Returns `None` if there is no such waitpoint or it has no token. Fails with `invalid_input` for a partition
        /// that holds no executions.
        call read_waitpoint_token(partition: Partition, waitpoint_id: WaitpointId) -> Option<WaitpointTokenRead>:
            GET "/v1/partitions/{partition}/waitpoints/{waitpoint_id}/token" by_hand
            [needs(Operate, Execution), audited, cli("waitpoint-token"), names(Label(&waitpoint_id))];
        /// List the open waitpoints of an execution.
        ///
        /// They are ordered by id, and have no tokens. Fails with `execution_not_found`.
        call list_pending_waitpoints(args: ListPendingWaitpoints) -> PendingWaitpointPage:
            GET "/v1/executions/{execution_id}/pending-waitpoints"
            json(ListPendingWaitpointsQuery, ListPendingWaitpointsAnswer)
            [needs(Read, Execution), cli("waitpoints")];
        /// List the suspended executions of one partition.
        ///
        /// The one that has waited longest comes first. A cursor stays valid after its execution has resumed. A page
        /// has at most 1,000 entries, and a limit of 0 gives an empty page.
        call list_suspended(partition: Partition, cursor: Option<SuspendedCursor>, limit: usize) -> SuspendedPage:
            GET "/v1/suspended" by_hand [needs(Read, Server)];
        /// Close a waitpoint that no suspension uses yet.
        ///
        /// [`CloseWaitpoint`] lists the errors.
        command close_waitpoint(args: CloseWaitpoint) -> CloseWaitpointOutcome:
            POST "/v1/executions/{execution_id}/waitpoints/{waitpoint_id}/close"
            json(CloseWaitpointRequest, CloseWaitpointOutcome)
            [needs(Work, Lease), repeatable, cli("close-waitpoint"), names(unfenced(args.execution_id))];
        /// Apply the timeout of a suspension if it has passed.
        ///
        /// A timeout that does not apply is an outcome, and not an error.
        call expire_suspension(execution_id: ExecutionId) -> ExpireSuspensionOutcome:
            POST "/v1/executions/{execution_id}/expire-suspension" json(ExpireSuspensionAnswer)
            [needs(Operate, Execution), manual, repeatable, touches_flow, cli("expire-suspension")];
        /// Install the first key that signs waitpoint tokens.
        ///
        /// Returns `Seeded` if any partition had none. `same_secret` is true if all partitions use the given secret. If
        /// a partition rejects the key, the call returns the first such error, but still seeds the others.
        call seed_waitpoint_hmac_secret(args: SeedHmacSecret) -> Seeded:
            POST "/v1/admin/seed-waitpoint-secret" by_hand
            [needs(Admin, Server), repeatable, cli("seed-key"), names(Label(&args.kid))];
        /// Replace the key that signs waitpoint tokens.
        ///
        /// The previous key still verifies tokens for `grace_ms`. Returns an outcome for each partition, since one that
        /// fails does not stop the others.
        call rotate_waitpoint_hmac_secret_all(args: RotateHmacSecret) -> Vec<PartitionRotation>:
            POST "/v1/admin/rotate-waitpoint-secret" by_hand
            [needs(Admin, Server), repeatable, cli("rotate-key"), names(Label(&args.new_kid))];
        /// List the ids of the keys that sign and verify waitpoint tokens.
        call list_waitpoint_hmac_kids(partition: Partition) -> Kids:
            GET "/v1/admin/waitpoint-kids" json(ListWaitpointHmacKidsQuery, Kids) [needs(Admin, Server), cli("keys")];
    }

    /// Operations on flows.
    ///
    /// A flow and its members live in the partition that its id hashes to. The engine resolves dependencies and cancels
    /// leftover members by itself, so the operations that do so by hand are optional, and safe to repeat.
    flows: Flows {
        /// Create an empty flow.
        ///
        /// An existing flow stays as it is. Fails with `invalid_input` for an invalid kind.
        call create_flow(flow_id: FlowId, flow_kind: String, namespace: Namespace) -> CreateFlowOutcome:
            POST "/v1/flows" by_hand
            [needs(Submit, New), unaudited, manual, grows, repeatable, touches_flow, cli("flow create"), names()];
        /// Create a flow with its members and their dependencies.
        ///
        /// No member runs before all of it is stored. A large flow takes several commits, and repeating the call
        /// continues where it stopped. A flow that is not complete within ten minutes is cancelled. [`FlowSpec::check`]
        /// and [`leasehold_core::command::flow::BuildFlow`] list the errors.
        call submit_flow(spec: FlowSpec) -> SubmitFlowOutcome:
            POST "/v1/flows" by_hand
            [needs(Submit, New), unaudited, everyday, grows, repeatable, touches_flow, cli("flow submit"), names()];
        /// Add an execution to a flow.
        ///
        /// It stays a member for life. The errors are, in this order: `invalid_input` (it lives in another partition),
        /// `flow_not_found`, `flow_already_terminal`, `execution_not_found`, `already_member_of_different_flow` and
        /// `invalid_input` (the flow is full).
        call add_execution_to_flow(flow_id: FlowId, execution_id: ExecutionId) -> AddOutcome:
            POST "/v1/flows/{flow_id}/members" by_hand
            [needs(Submit, Flow), unaudited, manual, grows, repeatable, touches_flow, cli("flow add"),
             names(ExistingFlow(flow_id), Input(&mut execution_id))];
        /// Add a dependency to a flow's graph, without effect until it is applied.
        ///
        /// [`StageDependencyEdge`] lists the errors.
        call stage_dependency_edge(args: StageDependencyEdge) -> Staged:
            POST "/v1/flows/{flow_id}/edges" by_hand
            [needs(Submit, Flow), unaudited, manual, grows, touches_flow, cli("flow stage"),
             names(ExistingFlow(args.flow_id), Execution(&mut args.upstream_execution_id),
                   Input(&mut args.downstream_execution_id))];
        /// Make a member wait for a staged dependency.
        ///
        /// [`ApplyDependencyToChild`] lists the errors.
        call apply_dependency_to_child(args: ApplyDependencyToChild) -> ApplyOutcome:
            POST "/v1/flows/{flow_id}/edges/apply" json(ApplyDependencyToChildRequest, ApplyOutcome)
            [needs(Submit, Flow), unaudited, manual, grows, repeatable, touches_flow, cli("flow apply"),
             names(ExistingFlow(args.flow_id), Execution(&mut args.upstream_execution_id),
                   Input(&mut args.downstream_execution_id))];
        /// Set how many of a member's dependencies must succeed.
        ///
        /// Call it before the first dependency is staged. [`SetEdgeGroupPolicy`] lists the errors.
        call set_edge_group_policy(args: SetEdgeGroupPolicy) -> SetPolicyOutcome:
            PUT "/v1/flows/{flow_id}/members/{execution_id}/policy" json(SetEdgeGroupPolicyRequest, SetPolicyOutcome)
            [needs(Submit, Flow), unaudited, manual, repeatable, touches_flow, cli("flow policy"),
             names(ExistingFlow(args.flow_id), Input(&mut args.downstream_execution_id))];
        /// Resolve one dependency with the outcome of its upstream member.
        ///
        /// [`ResolveDependency`] lists the errors.
        call resolve_dependency(args: ResolveDependency) -> Resolution:
            POST "/v1/flows/{flow_id}/edges/{edge_id}/resolve" json(ResolveDependencyRequest, Resolution)
            [needs(Operate, Flow), manual, repeatable, touches_flow, cli("flow resolve"),
             names(ExistingFlow(args.flow_id), Execution(&mut args.upstream_execution_id),
                   Input(&mut args.downstream_execution_id))];
        /// Resolve all dependencies on a finished member.
        ///
        /// Without a flow, and for a member that has not finished, nothing is resolved.
        call cascade_completion(execution_id: ExecutionId, flow_id: Option<FlowId>) -> CascadeOutcome:
            POST "/v1/executions/{execution_id}/cascade" by_hand
            [needs(Operate, Execution), manual, repeatable, touches_flow, cli("flow cascade"),
             names_from(cascading(&mut execution_id, flow_id.as_mut()))];
        /// Check whether a member's dependencies allow it to run.
        call evaluate_flow_eligibility(execution_id: ExecutionId) -> FlowEligibility:
            GET "/v1/executions/{execution_id}/flow-eligibility" json(EvaluateFlowEligibilityAnswer)
            [needs(Read, Execution), manual, cli("flow eligibility")];
        /// Cancel a flow and its members.
        ///
        /// The policy selects the members. Fails with `flow_not_found`, or with `timeout` if the wait ends first, in
        /// which case the flow is still cancelled. A repeat returns what the first call stored.
        call cancel_flow(args: CancelFlow, wait: CancelWait) -> CancelFlowOutcome:
            POST "/v1/flows/{flow_id}/cancel" by_hand
            [needs(Submit, Flow), audited, everyday, repeatable, touches_flow, cli("flow cancel")];
        /// Mark a flow as cancelled, and list the members to end.
        ///
        /// The caller ends them, or the engine does once `grace_ms` has passed. [`CancelFlowHeader`] lists the errors.
        call cancel_flow_header(args: CancelFlowHeader) -> CancelHeaderOutcome:
            POST "/v1/flows/{flow_id}/cancel-header" json(CancelFlowHeaderRequest, CancelHeaderOutcome)
            [needs(Submit, Flow), audited, manual, repeatable, touches_flow, cli("flow cancel-header")];
        /// Record that a member of a cancelled flow has been ended.
        ///
        /// If the member has not finished, the engine still cancels it.
        call ack_cancel_member(flow_id: FlowId, execution_id: ExecutionId) -> ():
            POST "/v1/flows/{flow_id}/members/{execution_id}/ack-cancel" by_hand
            [needs(Submit, Flow), unaudited, manual, repeatable, touches_flow, cli("flow ack-cancel"),
             names(Flow(&mut flow_id), Execution(&mut execution_id))];
        /// Drop the list of members that a satisfied join cancels.
        call drain_sibling_cancel_group(flow_id: FlowId, execution_id: ExecutionId) -> DrainOutcome:
            POST "/v1/flows/{flow_id}/members/{execution_id}/drain-siblings" json(DrainSiblingCancelGroupAnswer)
            [needs(Operate, Flow), manual, repeatable, touches_flow, cli("flow drain-siblings"),
             names(Flow(&mut flow_id), Execution(&mut execution_id))];
        /// Drop a join's list of members to cancel if it is finished or stale.
        ///
        /// It cancels nothing.
        call reconcile_sibling_cancel_group(flow_id: FlowId, execution_id: ExecutionId) -> ReconcileOutcome:
            POST "/v1/flows/{flow_id}/members/{execution_id}/reconcile-siblings"
            json(ReconcileSiblingCancelGroupAnswer)
            [needs(Operate, Flow), manual, repeatable, touches_flow, cli("flow reconcile-siblings"),
             names(Flow(&mut flow_id), Execution(&mut execution_id))];
        /// Check whether a flow has members to count.
        ///
        /// The commits that move members keep the counts, so nothing is left to compute.
        call project_flow_summary(flow_id: FlowId) -> bool:
            POST "/v1/flows/{flow_id}/project" json(ProjectFlowSummaryAnswer)
            [needs(Read, Flow), manual, reads, cli("flow project")];
        /// Show a flow with its state, counts and joins.
        ///
        /// Returns `None` if there is no such flow. A join may be newer than the rest of the snapshot.
        call describe_flow(flow_id: FlowId) -> Option<FlowSnapshot>:
            GET "/v1/flows/{flow_id}" lookup(DescribeFlowAnswer, Flow) [needs(Read, Flow), everyday, cli("flow show")];
        /// Show the namespace of a flow, without reading its joins.
        #[doc(hidden)]
        call get_flow_namespace(flow_id: FlowId) -> Option<Namespace>:
            GET "/v1/flows/{flow_id}" like(describe_flow) [needs(Read, Flow)];
        /// Show one dependency of a flow.
        ///
        /// Returns `None` if there is no such dependency.
        call describe_edge(flow_id: FlowId, edge_id: EdgeId) -> Option<EdgeSnapshot>:
            GET "/v1/flows/{flow_id}/edges/{edge_id}" lookup(EdgeSnapshot, Edge)
            [needs(Read, Flow), cli("flow edge")];
        /// List the dependencies that enter or leave a member.
        ///
        /// They are ordered by id. The list is empty if there is no such member. Fails with `corruption` if a listed
        /// dependency is missing.
        call list_edges(flow_id: FlowId, direction: EdgeDirection) -> Vec<EdgeSnapshot>:
            GET "/v1/flows/{flow_id}/edges" json(ListEdgesQuery, ListEdgesAnswer)
            [needs(Read, Flow), cli("flow edges"), names_from(edges_of(&mut flow_id, &mut direction))];
        /// List the flows of one partition.
        ///
        /// They are ordered by id, and include finished flows. A page has at most 1,000 entries, and a limit of 0 gives
        /// an empty page.
        call list_flows(partition: Partition, cursor: Option<FlowId>, limit: usize) -> FlowPage:
            GET "/v1/flows" by_hand [needs(Read, Server)];
        /// List the members of a flow with their dependencies.
        ///
        /// They are in the order in which they joined, and the cursor is the ordinal of the last one. A page has at
        /// most 1,000 entries, and a limit of 0 gives an empty page. It is shorter if its members have many
        /// dependencies. Fails with `flow_not_found`.
        call list_flow_members(flow_id: FlowId, cursor: Option<u32>, limit: usize) -> FlowMemberPage:
            GET "/v1/flows/{flow_id}/members" by_hand [needs(Read, Flow)];
        /// Show the flow of an execution.
        ///
        /// Returns `None` if the execution has no flow or does not exist.
        call resolve_execution_flow_id(execution_id: ExecutionId) -> Option<FlowId>:
            GET "/v1/executions/{execution_id}/flow" json(ResolveExecutionFlowIdAnswer)
            [needs(Read, Execution), further_read, cli("flow of")];
        /// Set one tag of a flow.
        ///
        /// [`SetFlowTag`] lists the errors.
        call set_flow_tag(args: SetFlowTag) -> FlowTagSet:
            PUT "/v1/flows/{flow_id}/tags/{key}" json(SetFlowTagRequest, SetFlowTagAnswer)
            [needs(Submit, Flow), unaudited, repeatable, touches_flow, cli("flow tag")];
        /// Show one tag of a flow.
        ///
        /// Returns `None` if the flow or the tag does not exist.
        call get_flow_tag(flow_id: FlowId, key: &str) -> Option<String>:
            GET "/v1/flows/{flow_id}/tags/{key}" by_hand [needs(Read, Flow), cli("flow tag")];
    }

    /// Reads of executions, attempts and lanes.
    ///
    /// They never wait for an actor, and see every acknowledged write. Only the expiry of a live lease is asked of the
    /// partition's owner.
    reads: Reads {
        /// Show an execution with its current attempt, lease and tags.
        ///
        /// Returns `None` if there is no such execution.
        call describe_execution(execution_id: ExecutionId) -> Option<ExecutionSnapshot>:
            GET "/v1/executions/{execution_id}/snapshot" lookup(DescribeExecutionAnswer, Execution)
            [needs(Read, Execution)];
        /// Show the payload, kind and tags of an execution.
        ///
        /// Fails with `invalid_input` if there is no such execution.
        call read_execution_context(execution_id: ExecutionId) -> ExecutionContext:
            GET "/v1/executions/{execution_id}/context" json(ReadExecutionContextAnswer)
            [needs(Payloads, Execution), names(Task(&mut execution_id))];
        /// Show every dimension of an execution's state.
        ///
        /// Returns `None` if there is no such execution.
        call read_execution_info(execution_id: ExecutionId) -> Option<ExecutionInfo>:
            GET "/v1/executions/{execution_id}" by_hand [needs(Read, Execution), further_read];
        /// Show only the state of an execution.
        ///
        /// Returns `None` if there is no such execution.
        call read_execution_state(execution_id: ExecutionId) -> Option<PublicState>:
            GET "/v1/executions/{execution_id}/state" lookup(PublicState, Execution) [needs(Read, Execution)];
        /// Return the result of a completed execution.
        ///
        /// Returns `None` if no result is stored.
        call get_execution_result(execution_id: ExecutionId) -> Option<Bytes>:
            GET "/v1/executions/{execution_id}/result" by_hand [needs(Payloads, Execution), everyday];
        /// Show the namespace of an execution.
        ///
        /// Returns `None` if there is no such execution.
        call get_execution_namespace(execution_id: ExecutionId) -> Option<Namespace>:
            GET "/v1/executions/{execution_id}/namespace" lookup(GetExecutionNamespaceAnswer, Execution)
            [needs(Read, Execution)];
        /// Show named fields of an execution as text.
        ///
        /// The names are such as `public_state`, `retry_count` or `current_lease_epoch`. Unknown names and a missing
        /// execution give `None`. Fails with `invalid_input` if the partition is not the id's, or for more than 64
        /// names.
        call read_exec_core_fields(partition: Partition, execution_id: ExecutionId, names: &[String])
            -> BTreeMap<String, Option<String>>:
            GET "/v1/executions/{execution_id}/fields" by_hand
            [needs(Read, Execution), names(Execution(&mut execution_id))];
        /// Show the index of the running or the last attempt.
        ///
        /// It is 0 before the first claim. Fails with `execution_not_found`.
        call read_current_attempt_index(execution_id: ExecutionId) -> AttemptIndex:
            GET "/v1/executions/{execution_id}/current-attempt-index" json(ReadCurrentAttemptIndexAnswer)
            [needs(Read, Execution), further_read, names(Task(&mut execution_id))];
        /// Count the attempts of an execution.
        ///
        /// This is also the index of the next attempt. Fails with `execution_not_found`.
        call read_total_attempt_count(execution_id: ExecutionId) -> u32:
            GET "/v1/executions/{execution_id}/total-attempt-count" json(ReadTotalAttemptCountAnswer)
            [needs(Read, Execution)];
        /// List the ids of the executions in one partition.
        ///
        /// A page has at most 1,000 entries, and a limit of 0 gives an empty page.
        call list_executions(partition: Partition, cursor: Option<ExecutionId>, limit: usize) -> ExecutionPage:
            GET "/v1/executions" by_hand [needs(Read, Server)];
        /// List the lanes.
        ///
        /// A page has at most 1,000 entries, and a limit of 0 gives an empty page.
        call list_lanes(cursor: Option<LaneId>, limit: usize) -> LanePage:
            GET "/v1/lanes" json(PageQuery, LanePage) [needs(Read, Lane), names()];
        /// List the attempts of an execution.
        ///
        /// A page has at most 1,000 entries, and a limit of 0 gives an empty page. Fails with `execution_not_found`.
        call list_attempts(execution_id: ExecutionId, cursor: Option<AttemptIndex>, limit: usize) -> AttemptPage:
            GET "/v1/executions/{execution_id}/attempts" json(PageQuery, AttemptPage)
            [needs(Read, Execution), names(Task(&mut execution_id))];
    }

    /// Explains, moves and repeats work.
    operator: Operator {
        /// Give a waiting or delayed execution another start time.
        ///
        /// [`RescheduleExecution`] lists the errors.
        command reschedule_execution(args: RescheduleExecution) -> Rescheduled:
            POST "/v1/executions/{execution_id}/reschedule" by_hand
            [needs(Operate, Execution), cli("reschedule"),
             names(Execution(&mut args.execution_id), change(json!({"delay_until": args.delay_until})))];
        /// Show an execution with its state, reason and progress.
        ///
        /// Returns `None` if there is no such execution.
        call read_execution_status(execution_id: ExecutionId) -> Option<ExecutionStatus>:
            GET "/v1/executions/{execution_id}" by_hand [needs(Read, Execution), everyday, cli("inspect")];
        /// Show how a create request differs from the existing execution.
        ///
        /// Returns some of `kind`, `payload`, `lane` and `policy`. Priority, tags and times may change after a create,
        /// and are not compared. Fails with `execution_not_found`.
        call compare_execution(execution_id: ExecutionId, request: &CreateExecution) -> Vec<&'static str>:
            POST "/v1/executions/{execution_id}/compare" by_hand [needs(Payloads, Execution), further_read, reads];
        /// Run a flow again from where it failed.
        ///
        /// Returns the replayed members, which are none if nothing failed. [`ReplayFlow`] lists the errors.
        call replay_flow(args: ReplayFlow) -> Vec<ReplayedMember>:
            POST "/v1/flows/{flow_id}/replay" by_hand [needs(Operate, Flow), touches_flow, cli("flow replay")];
        /// List the flows, newest first.
        ///
        /// A page has at most 1,000 flows. A first page reads only its own flows, but one far back, or of a rare
        /// namespace, reads the header of every flow. Fails with `invalid_input` for a cursor that names no flow.
        call list_recent_flows(cursor: Option<FlowId>, limit: usize) -> RecentFlowPage:
            GET "/v1/flows" by_hand [needs(Read, Filter), cli("flow list"), names()];
        /// List the flows of one namespace, newest first.
        #[doc(hidden)]
        call list_recent_flows_of(namespace: &Namespace, cursor: Option<FlowId>, limit: usize) -> RecentFlowPage:
            GET "/v1/flows" like(list_recent_flows) [needs(Read, Filter), names()];
    }

    /// Taking work and waiting for its end.
    work: Work {
        /// Wait for work, and claim as many executions as the worker has credits.
        ///
        /// The list is empty if no work came in time. Dropping the future gives back what could not be delivered,
        /// unless a repeat has delivered it.
        call poll_tasks(args: PollTasks) -> Vec<Task>:
            POST "/v1/workers/{worker_id}/poll-tasks" by_hand
            [needs(Work, Lane), and(Payloads), everyday, names_from(lanes(&args.lanes, []))];
        /// Wait until an execution has ended.
        ///
        /// Returns `None` if `max_wait` passes first. Fails with `execution_not_found`.
        call wait_terminal(execution_id: ExecutionId, max_wait: Duration) -> Option<PublicState>:
            GET "/v1/executions/{execution_id}/wait" by_hand [needs(Read, Execution), everyday, cli("wait")];
        /// Wait as [`Self::wait_terminal`] does, and also return the result.
        ///
        /// An erased result is an error with the cause `result_erased`.
        #[doc(hidden)]
        call wait_result(execution_id: ExecutionId, max_wait: Duration) -> Option<Ending>:
            GET "/v1/executions/{execution_id}/result" like(get_execution_result) [needs(Payloads, Execution)];
    }

    /// Operations on the engine as a whole.
    maintenance: Maintenance {
        /// Bring the store's schema up to date.
        call prepare() -> Prepared:
            POST "/v1/admin/prepare" json(Prepared) [needs(Admin, Server), repeatable];
        /// Check that the store is reachable.
        call ping() -> ():
            GET "/v1/ping" by_hand [needs(Any, Nothing)];
        /// Stop taking new work, and wait for the calls in progress.
        ///
        /// Fails with `timeout` if that takes longer than `grace`.
        call shutdown_prepare(grace: Duration) -> ():
            POST "/v1/admin/shutdown-prepare" by_hand [needs(Admin, Server)];
        /// Show the store's clock.
        call server_time_ms() -> TimestampMs:
            GET "/v1/time" json(ServerTimeMsAnswer) [needs(Any, Nothing)];
        /// Show the id of the store, which a codec records with its objects.
        #[doc(hidden)]
        call store_id() -> Option<String>:
            GET "/v1/whoami" like(ping) [needs(Any, Nothing)];
    } getters {
        /// Show the engine's version and the operations that it supports.
        capabilities() -> Capabilities:
            GET "/v1/capabilities" [needs(Any, Nothing)];
        /// Show the kind of store.
        ///
        /// It is `sqlite`, `postgres`, `valkey` or `memory`.
        backend_label() -> &'static str:
            GET "/v1/ping" [needs(Any, Nothing)];
    }

    /// Controls of single executions, of lanes and of schedules.
    controls: Controls {
        /// Keep an execution from starting until it is released.
        ///
        /// Its deadline still applies. A running, suspended or ended execution is refused.
        command hold_execution(args: HoldExecution) -> HoldOutcome:
            POST "/v1/executions/{execution_id}/hold"
            [needs(Operate, Execution), repeatable, cli("hold"),
             names(Execution(&mut args.execution_id), change(json!({"reason": args.reason})))];
        /// Release the hold on an execution.
        command release_hold(args: ReleaseHold) -> ReleaseOutcome:
            POST "/v1/executions/{execution_id}/release-hold"
            [needs(Operate, Execution), repeatable, cli("release-hold")];
        /// Return a claimed task to its queue.
        ///
        /// Unless `started` is set, the claim does not count. If the execution was cancelled or has expired,
        /// this call reports that the handler has stopped, so that undos can start.
        command give_back(args: GiveBack) -> GivenBack:
            POST "/v1/executions/{execution_id}/give-back" [needs(Work, Lease), by_fence, holder];
        /// Show a lane's state, its backlog, and the capabilities that the backlog needs.
        ///
        /// Counts up to 10,000 ready executions. With `wait_ms` it first waits until no work is open.
        call describe_lane(args: DescribeLane) -> LaneDescription:
            GET "/v1/lanes/{lane_id}" [needs(Read, Lane), cli("describe-lane")];
        /// Pause, drain, disable or resume a lane.
        ///
        /// Returns once every partition has stored the state. Running attempts continue.
        call set_lane_state(args: SetLaneState) -> LaneChange:
            PUT "/v1/lanes/{lane_id}/state"
            [needs(Operate, Lane), everyday, holder, repeatable, cli("lane pause"),
             names(whole(&args), Lane(args.lane_id.clone()))];
        /// Turn a lane's fair scheduling on or off, or set the weights of its keys.
        ///
        /// An execution's key is its policy's `fair_key`, or else its namespace.
        call set_lane_shares(args: SetLaneShares) -> LaneSharesSet:
            PUT "/v1/lanes/{lane_id}/shares"
            [needs(Operate, Lane), holder, body_kib(512), repeatable, cli("lane fair"),
             names(whole(&args), Lane(args.lane_id.clone()))];
        /// Create a schedule, or replace its definition.
        ///
        /// A paused schedule stays paused. Runs that are already due are kept if they also match the new
        /// timing.
        call put_schedule(args: PutSchedule) -> ScheduleAnswer:
            PUT "/v1/schedules/{name}"
            [needs(Submit, New), declares, redacts, topic(schedules), in_namespace, verbatim, body_kib(256), grows,
             repeatable, cli("schedule set"),
             names(Label(&args.name), Namespace(&mut args.namespace))];
        /// Show a schedule with its next times and its last runs.
        call get_schedule(args: GetSchedule) -> ScheduleAnswer:
            GET "/v1/schedules/{name}"
            [needs(Read, Filter), redacts, topic(schedules), cli("schedule show"),
             names(Label(&args.name), Namespace(&mut args.namespace))];
        /// List the schedules.
        call list_schedules(args: ListSchedules) -> SchedulePage:
            GET "/v1/schedules" [needs(Read, Filter), topic(schedules), cli("schedule list")];
        /// Delete a schedule.
        ///
        /// Existing runs continue. A declared schedule must first be removed from its owner's declaration.
        call delete_schedule(args: DeleteSchedule) -> ScheduleAnswer:
            DELETE "/v1/schedules/{name}"
            [needs(Submit, Filter), audited, redacts, topic(schedules), repeatable, cli("schedule delete"),
             names(Label(&args.name), Namespace(&mut args.namespace))];
        /// Pause a schedule, and skip its runs until it is resumed.
        ///
        /// Existing runs continue.
        call pause_schedule(args: PauseSchedule) -> ScheduleAnswer:
            POST "/v1/schedules/{name}/pause"
            [needs(Submit, Filter), audited, redacts, topic(schedules), in_namespace, repeatable,
             cli("schedule pause"),
             names(Label(&args.name), Namespace(&mut args.namespace))];
        /// Resume a schedule after a pause, or after the clock has moved backwards.
        call resume_schedule(args: ResumeSchedule) -> ScheduleAnswer:
            POST "/v1/schedules/{name}/resume"
            [needs(Submit, Filter), audited, redacts, topic(schedules), in_namespace, repeatable,
             cli("schedule resume"),
             names(Label(&args.name), Namespace(&mut args.namespace))];
        /// Create one run of a schedule now.
        ///
        /// The run is created even if the schedule is paused or the previous run has not finished.
        call trigger_schedule(args: TriggerSchedule) -> ScheduleTriggered:
            POST "/v1/schedules/{name}/trigger"
            [needs(Submit, Filter), audited, topic(schedules), in_namespace, grows, touches_flow,
             cli("schedule trigger"),
             names(Label(&args.name), Namespace(&mut args.namespace))];
        /// Create the missing runs of a schedule for a past period.
        ///
        /// Runs are created even if the schedule is paused or the previous run has not finished. One call
        /// covers 1,000 scheduled times; call again from `next` for more.
        call backfill_schedule(args: BackfillSchedule) -> ScheduleBackfilled:
            POST "/v1/schedules/{name}/backfill"
            [needs(Submit, Filter), audited, topic(schedules), in_namespace, grows, touches_flow, repeatable,
             cli("schedule backfill"),
             names(whole(&args), Label(&args.name), Namespace(&mut args.namespace))];
        /// Declare all schedules of an owner, and retire those that are not listed.
        ///
        /// Going back to one of the last eight sets takes effect only after nobody has declared the current set
        /// for three minutes.
        call declare_schedules(args: DeclareSchedules) -> SchedulesDeclared:
            PUT "/v1/schedule-sets/{owner}"
            [needs(Submit, New), declares, topic(schedules), in_namespace, verbatim, body_kib(2048), grows, repeatable,
             cli("schedule apply"),
             names(Namespace(&mut args.namespace))];
    }

    /// The output of attempts, the journals of steps, and durable actors.
    streams: Streams {
        /// Append frames to the stream of a running attempt.
        ///
        /// An append with a `sequence` may be repeated after an unknown outcome.
        command append_frame(args: AppendFrame) -> AppendFrameOutcome:
            POST "/v1/executions/{execution_id}/frames"
            [needs(Work, Lease), everyday, by_fence, body_kib(1024), holder, grows];
        /// Read a range of an attempt's frames.
        ///
        /// An unknown stream is empty and open.
        call read_stream(args: ReadStream) -> StreamFrames:
            GET "/v1/executions/{execution_id}/attempts/{attempt_index}/stream"
            [needs(Payloads, Execution)];
        /// Wait for an attempt's next frames, or for the attempt to end.
        call tail_stream(args: TailStream) -> StreamFrames:
            GET "/v1/executions/{execution_id}/attempts/{attempt_index}/stream/tail" [needs(Payloads, Execution)];
        /// Show the summary that an attempt has built from patches.
        call read_summary(args: ReadSummary) -> SummaryRead:
            GET "/v1/executions/{execution_id}/attempts/{attempt_index}/stream/summary"
            [needs(Payloads, Execution)];
        /// Follow the frames of all attempts of an execution, and then its result.
        feed follow_execution(args: FollowExecution) -> FollowFeed:
            GET "/v1/executions/{execution_id}/follow" [needs(Payloads, Execution), everyday];
        /// Append entries to the journal of a running execution, and optionally park it.
        ///
        /// A retry with the same `sequence` does not append again.
        call write_steps(args: WriteSteps) -> StepsWritten:
            POST "/v1/executions/{execution_id}/steps" sent_by_hand
            [needs(Work, Lease), and(Payloads), topic(steps), by_fence, verbatim, body_kib(32_768), holder, repeatable,
             touches_flow];
        /// List the entries of an execution's journal, oldest first.
        ///
        /// A page ends after 10,000 entries or about 4 MiB.
        call list_steps(args: ListSteps) -> StepPage:
            GET "/v1/executions/{execution_id}/steps"
            [needs(Read, Execution), redacts, topic(steps), cli("steps"), names(Task(&mut args.execution_id))];
        /// Add a message to the journal of an execution that has not ended.
        ///
        /// A message with an `idempotency_key` may be repeated after an unknown outcome.
        call send_message(args: SendMessage) -> MessageSent:
            POST "/v1/executions/{execution_id}/messages" sent_by_hand
            [needs(Signal, Execution), topic(steps), verbatim, body_kib(256), grows, touches_flow, cli("send")];
        /// Run a finished execution again from one of its steps.
        ///
        /// Earlier steps keep their results.
        call replay_steps(args: ReplaySteps) -> ReplayAnswer:
            POST "/v1/executions/{execution_id}/steps/replay"
            [needs(Operate, Execution), topic(steps), touches_flow,
             names(whole(&args), Execution(&mut args.execution_id))];
        /// Send messages to an actor, in order, and optionally wait for their results.
        ///
        /// Each is stored or refused by itself. The results of asks need the scope `payloads`.
        call send_to_actor(args: SendToActor) -> SentToActor:
            POST "/v1/actors/{name}/messages" sent_by_hand
            [needs(Submit, New), redacts, unaudited, topic(actors), at_address, verbatim, body_kib(32_768), grows,
             cli("actor tell"),
             names(mailbox(&args.name, &args.key, &mut args.namespace))];
        /// Show the stored state of an actor.
        ///
        /// This does not need a worker, and does not wait for queued messages.
        call read_actor(args: ReadActor) -> ActorSnapshot:
            GET "/v1/actors/{name}/state"
            [needs(Payloads, Filter), topic(actors), cli("actor state"),
             names(mailbox(&args.name, &args.key, &mut args.namespace))];
        /// Show the current state of an actor, and follow its changes.
        ///
        /// It may skip versions, but never the last.
        feed watch_actor(args: WatchActor) -> ActorFeed:
            GET "/v1/actors/{name}/watch"
            [needs(Payloads, Filter), topic(actors), cli("actor watch"),
             names(mailbox(&args.name, &args.key, &mut args.namespace))];
        /// Replace the state of an actor, if its version has not changed.
        call put_actor(args: PutActor) -> ActorStored:
            PUT "/v1/actors/{name}/state"
            [needs(Operate, Filter), topic(actors), at_address, verbatim, body_kib(1536), cli("actor edit"),
             names(mailbox(&args.name, &args.key, &mut args.namespace), State(&args.name),
                   change(json!({"if_version": args.if_version, "schema": args.schema, "force": args.force})))];
        /// Delete the state, the reminders and the pause of an actor that has no messages.
        call delete_actor(args: DeleteActor) -> ActorSnapshot:
            DELETE "/v1/actors/{name}/state"
            [needs(Operate, Filter), topic(actors), cli("actor delete"),
             names(mailbox(&args.name, &args.key, &mut args.namespace), State(&args.name),
                   change(json!({"if_version": args.if_version})))];
        /// Delete the actors of a name whose keys have a prefix, or all of them.
        ///
        /// Actors with unfinished messages are kept. One call covers 1,000 keys; call again with `next` until
        /// it is absent.
        call delete_actors(args: DeleteActors) -> KeysChanged:
            POST "/v1/actors/{name}/delete"
            [needs(Operate, Filter), topic(actors), in_namespace, repeatable,
             names(whole(&args), Label(&args.name), State(&args.name), Namespace(&mut args.namespace))];
        /// Remove a reminder from one key of an actor, or from many.
        ///
        /// Its message is cancelled unless that has begun. Repeat with `next` until it is absent.
        call forget_reminder(args: ForgetReminder) -> KeysChanged:
            POST "/v1/actors/{name}/forget"
            [needs(Operate, Filter), topic(actors), at_address, repeatable, cli("actor forget"),
             names(whole(&args), Label(&args.name), State(&args.name), Namespace(&mut args.namespace))];
        /// List the states of actors with their schemas.
        ///
        /// A page ends after 1,000 mailboxes or about 4 MiB. The pages are not a consistent snapshot.
        call export_actors(args: ExportActors) -> ActorExport:
            GET "/v1/actor-states" [needs(Payloads, Filter), topic(actors), cli("actor export")];
        /// Store many states with their schemas, each in a commit of its own.
        ///
        /// An equal state counts as unchanged, and a different one stays unless `overwrite` is set.
        call import_actors(args: ImportActors) -> ActorsImported:
            POST "/v1/actor-states"
            [needs(Operate, Filter), and(Payloads), topic(actors), verbatim, body_kib(8192), grows, repeatable,
             cli("actor import"),
             names_from(importing(&args))];
        /// Show a mailbox with its first messages, its pause and its reminders.
        ///
        /// An unknown mailbox is empty.
        call describe_mailbox(args: DescribeMailbox) -> MailboxView:
            GET "/v1/actors/{name}/mailbox"
            [needs(Read, Filter), topic(actors), cli("actor show"),
             names(mailbox(&args.name, &args.key, &mut args.namespace))];
        /// Pause a mailbox, so that no more of its messages start.
        ///
        /// The mailbox still accepts messages. If the first message is already available to workers, it still
        /// runs.
        call pause_mailbox(args: PauseMailbox) -> MailboxView:
            POST "/v1/actors/{name}/pause"
            [needs(Operate, Filter), topic(actors), at_address, repeatable, cli("actor pause"),
             names(mailbox(&args.name, &args.key, &mut args.namespace), change(json!({"reason": args.reason})))];
        /// Resume a paused mailbox.
        ///
        /// If a failed message has paused it, `poison` must say whether to retry or to skip that message.
        call resume_mailbox(args: ResumeMailbox) -> MailboxView:
            POST "/v1/actors/{name}/resume"
            [needs(Operate, Filter), topic(actors), at_address, cli("actor resume"),
             names(mailbox(&args.name, &args.key, &mut args.namespace), change(json!({"poison": args.poison})))];
        /// List the mailboxes that have messages, a state, reminders or a pause.
        ///
        /// There is no order across pages. A page may be short although more follow.
        /// It reads no state, unless `details` or a filter on states is set.
        call list_actors(args: ListActors) -> ActorPage:
            GET "/v1/actors" [needs(Read, Filter), topic(actors), cli("actor list")];
        /// End messages of an actor, and store its state, tells and reminders in the same commit.
        ///
        /// Tells need the scope `submit`.
        call finish_messages(args: FinishMessages) -> MessagesFinished:
            POST "/v1/executions/{execution_id}/finish" sent_by_hand
            [needs(Work, Lease), and(Payloads), topic(actors), by_fence, verbatim, body_kib(8192), holder, repeatable,
             touches_flow];
        /// Replay an execution and keep its finished steps, even if an actor's state has changed.
        call replay_keeping_steps(args: ReplayKeepingSteps) -> ReplayAnswer:
            POST "/v1/executions/{execution_id}/replay-keeping-steps"
            [needs(Operate, Execution), topic(actors), touches_flow];
        /// Compare a page of mailboxes with their messages, states and timers.
        ///
        /// It changes nothing. Repeat with `next` until it is absent.
        call check_mailboxes(args: CheckMailboxes) -> IndexReconciled:
            POST "/v1/admin/check-mailboxes" [needs(Admin, Server), topic(actors), reads];
        /// Count the running instances of each live actor on each node.
        call list_live_actors(args: ListLiveActors) -> LiveActorPage:
            GET "/v1/live-actors" [needs(Read, Server), topic(live_actors)];
        /// Show the node of a live actor, and the age, the queue and the running method of its instance.
        ///
        /// It starts no instance. `read_actor` shows the stored state.
        call describe_live_actor(args: DescribeLiveActor) -> LiveActorView:
            GET "/v1/live-actors/{name}/instance" [needs(Read, Server), topic(live_actors)];
        /// Stop the instance of a live actor, and wait for its stop hook and its writes.
        ///
        /// The stored state stays. A queued or later message starts a new instance.
        call stop_live_actor(args: StopLiveActor) -> LiveActorStopped:
            POST "/v1/live-actors/{name}/stop"
            [needs(Operate, Server), topic(live_actors), cli("actor stop"),
             names(Label(&args.name), Label(&args.key))];
        /// Call an exposed method of a live actor, and optionally wait for its result.
        ///
        /// An ask also needs the scope `payloads`. A method's error or panic is an outcome. After the errors `timeout`
        /// and `outcome_unknown` the method may have run, so do not retry them blindly. After any other error it has
        /// not run.
        call call_live_actor(args: CallLiveActor) -> LiveActorCalled:
            POST "/v1/live-actors/{name}/calls" sent_by_hand
            [needs(Submit, Server), unaudited, topic(live_actors), verbatim, body_kib(1536)];
    }

    /// Retention of finished executions, flows and events.
    retention: Retention {
        /// Show how long ended executions and events are kept.
        call get_retention(args: GetRetention) -> RetentionSettings:
            GET "/v1/retention" [needs(Read, Server), cli("retention show")];
        /// Set the retention rule of the store, a lane or the event log.
        ///
        /// A limit that is left out no longer applies. Removal begins at once and cannot be undone.
        /// A dry run counts what would go.
        call set_retention(args: SetRetention) -> RetentionSettings:
            PUT "/v1/retention"
            [needs(Admin, Server), repeatable, cli("retention set"),
             names_from(lanes(&args.lane_id, [Name::whole(&args)]))];
        /// Set a flow's retention period, overriding the rules of its members' lanes.
        call set_flow_retention(args: SetFlowRetention) -> FlowRetentionSet:
            PUT "/v1/flows/{flow_id}/retention"
            [needs(Admin, Flow), repeatable, cli("retention flow"), names_from(flow_retention(&mut args))];
        /// Apply the retention rules now.
        call trim_retention(args: TrimRetention) -> RetentionTrimmed:
            POST "/v1/retention/trim" [needs(Admin, Server), repeatable, cli("retention trim")];
        /// Erase the arguments, results, steps and errors of settled executions.
        ///
        /// Ids, outcomes and keys are kept until retention removes them. The response lists other executions
        /// that may have copies of the data.
        call erase_executions(args: EraseExecutions) -> ExecutionsErased:
            POST "/v1/erasures"
            [needs(Operate, Filter), topic(erase), in_namespace, repeatable, cli("erase"),
             names(whole(&args), Namespace(&mut args.namespace))];
        /// Show up to what time retention has removed work from an id's partition.
        call read_removal_horizon(args: ReadRemovalHorizon) -> RemovalHorizon:
            GET "/v1/retention/horizon" [needs(Read, Server), cli("retention horizon")];
    }

    /// The registry of live workers and the catalogue of their tasks. Neither affects a claim.
    workers: Workers {
        /// Register a worker instance, or update its registration.
        call register_worker(args: RegisterWorker) -> RegisterOutcome:
            POST "/v1/workers"
            [needs(Work, Worker), grows, repeatable, cli("worker register"),
             names_from(lanes(&args.lanes, [Name::Namespace(&mut args.namespace)]))];
        /// Send a heartbeat to keep a worker instance registered.
        call heartbeat_worker(args: HeartbeatWorker) -> HeartbeatOutcome:
            POST "/v1/worker-instances/{worker_instance_id}/heartbeat"
            [needs(Work, Worker), repeatable, cli("worker heartbeat")];
        /// Remove a worker instance from the registry.
        ///
        /// Its leases remain valid until they expire.
        call mark_worker_dead(args: MarkWorkerDead) -> MarkDeadOutcome:
            POST "/v1/worker-instances/{worker_instance_id}/dead"
            [needs(Work, Worker), holder, repeatable, cli("worker mark-dead")];
        /// List the live workers, with the executions that each runs.
        call list_workers(args: ListWorkers) -> WorkerPage:
            GET "/v1/workers" [needs(Read, Filter), everyday, cli("workers")];
        /// Enter the tasks of a worker in the catalogue.
        ///
        /// A worker repeats this every hour. A declaration is kept for 30 days after its last worker.
        call declare_tasks(args: DeclareTasks) -> TasksDeclared:
            POST "/v1/tasks"
            [needs(Work, Worker), topic(tasks), verbatim, body_kib(4096), grows, repeatable,
             names_from(lanes(args.tasks.iter().map(|task| &task.lane_id), [Name::Namespace(&mut args.namespace)]))];
        /// List the declared tasks, with the number of live workers for each.
        call list_tasks(args: ListTasks) -> TaskPage:
            GET "/v1/tasks" [needs(Read, Filter), topic(tasks), cli("tasks")];
        /// Return a task for which the worker has no handler.
        ///
        /// An undo, an execution with a journal, and a kind that its lane knows all wait for a handler.
        /// Any other fails ten minutes after its first decline.
        call decline_task(args: DeclineTask) -> TaskDeclined:
            POST "/v1/executions/{execution_id}/decline"
            [needs(Work, Lease), topic(tasks), by_fence, holder, touches_flow];
    }

    /// Checks and repairs of the store, API keys and the audit.
    upkeep: Upkeep {
        /// Check a page of the store's indexes against the records, and repair them.
        ///
        /// Also deletes payloads, results and attempts that have no execution.
        /// Repeat with `next` until it is absent.
        call reconcile_execution_index(args: ReconcileIndex) -> IndexReconciled:
            POST "/v1/admin/reconcile-execution-index" [needs(Admin, Server), repeatable];
        /// Recount the members of a page of flows by state, and repair wrong counts.
        call reconcile_flow_counters(args: ReconcileFlowCounters) -> CountersReconciled:
            POST "/v1/admin/reconcile-flows" [needs(Admin, Server), repeatable];
        /// Check that each active schedule of a page has its timer, and set the missing ones.
        call reconcile_schedules(args: ReconcileSchedules) -> CountersReconciled:
            POST "/v1/admin/reconcile-schedules" [needs(Admin, Server), repeatable];
        /// Compare the journals of a page of executions with their heads and their parents.
        ///
        /// It changes nothing. Repeat with `next` until it is absent.
        call check_journals(args: CheckJournals) -> IndexReconciled:
            POST "/v1/admin/check-journals" [needs(Admin, Server), reads];
        /// Create an API key, and show its secret once.
        ///
        /// Names the lanes that are already private to its namespace.
        call create_api_key(args: CreateApiKey) -> ApiKeyIssued:
            POST "/v1/api-keys"
            [needs(Admin, Server), issues_key, topic(access), grows, cli("api-key create"),
             names(whole(&args), Label(&args.name))];
        /// List the API keys by name.
        call list_api_keys(args: ListApiKeys) -> ApiKeyPage:
            GET "/v1/api-keys" [needs(Admin, Server), topic(access), cli("api-key list")];
        /// Show an API key, without its secret.
        call get_api_key(args: GetApiKey) -> ApiKeyView:
            GET "/v1/api-keys/{key}"
            [needs(Admin, Server), topic(access), cli("api-key show"), names(ApiKey(&args.key))];
        /// Change the lanes, limits, ceilings, groups or expiry of an API key.
        ///
        /// The change reaches every node within five seconds. Existing work and schedules keep their limits.
        call update_api_key(args: UpdateApiKey) -> ApiKeyView:
            POST "/v1/api-keys/{key}/update"
            [needs(Admin, Server), topic(access), repeatable, cli("api-key update"),
             names(whole(&args), ApiKey(&args.key))];
        /// Give an API key a new secret.
        ///
        /// The old secret works for another day. One from an earlier rotation ends at once.
        call rotate_api_key(args: RotateApiKey) -> ApiKeyIssued:
            POST "/v1/api-keys/{key}/rotate"
            [needs(Admin, Server), issues_key, topic(access), cli("api-key rotate"),
             names(whole(&args), ApiKey(&args.key))];
        /// Delete an API key.
        ///
        /// Every node rejects the key within five seconds. The work and schedules created with it continue.
        call revoke_api_key(args: RevokeApiKey) -> ApiKeyView:
            DELETE "/v1/api-keys/{key}"
            [needs(Admin, Server), topic(access), cli("api-key revoke"), names(ApiKey(&args.key))];
        /// List the audited calls, newest first.
        ///
        /// A page reads at most 10,000 entries. It may be short although more follow.
        call list_audit(args: ListAudit) -> AuditPage:
            GET "/v1/audit" [needs(Admin, Server), topic(access), cli("audit")];
    }

    /// Finds executions and explains why they wait.
    looking: Looking {
        /// Find executions by state, lane, kind, tag, error, time, limit and hold, newest first.
        ///
        /// Ended executions are ordered by their end, all others by their creation.
        /// A page reads at most 10,000 executions. It may be short although more follow.
        call search_executions(args: SearchExecutions) -> SearchPage:
            GET "/v1/search" [needs(Read, Filter), everyday, cli("search")];
        /// Explain why an execution is not running, and suggest commands that help.
        call explain_execution(args: ExplainExecution) -> Explanation:
            GET "/v1/executions/{execution_id}/explain" [needs(Read, Execution), redacts, everyday, cli("explain")];
        /// List the executions that wait for people, by deadline, with the votes so far.
        call list_approvals(args: ListApprovals) -> ApprovalPage:
            GET "/v1/approvals" [needs(Read, Filter), redacts, everyday, cli("approvals")];
        /// Find the execution that was last created with an idempotency key.
        ///
        /// It does not find one whose creator also chose the id.
        call find_execution(args: FindExecution) -> FoundExecution:
            GET "/v1/search/by-key" [needs(Read, Filter), cli("find")];
        /// Show the policy of an execution, its budgets and its quota, and the retries that it has used.
        call read_execution_policy(args: ReadExecutionPolicy) -> ExecutionTerms:
            GET "/v1/executions/{execution_id}/policy" [needs(Read, Execution)];
        /// List the events of one execution, oldest first.
        ///
        /// A page reads at most 10,000 entries of the log. It may be short although more follow.
        call list_execution_events(args: ListExecutionEvents) -> ExecutionEvents:
            GET "/v1/executions/{execution_id}/events" [needs(Read, Execution)];
    }

    /// Changes all executions that match a filter.
    bulk: Bulk {
        /// Preview or start a job that cancels, replays or reprioritises all matches.
        ///
        /// The job survives a crash and changes each execution at most once.
        call start_bulk(args: StartBulk) -> BulkReport:
            POST "/v1/bulk" [needs(Operate, Bulk), cli("bulk"), names_from(bulk_job(&mut args))];
        /// Show the progress or the report of a job.
        call describe_bulk(args: DescribeBulk) -> BulkReport:
            GET "/v1/bulk/{bulk_id}" [needs(Read, Bulk), cli("bulk show"), names(Label(&args.bulk_id))];
        /// Stop a bulk job after its current batch of executions.
        call cancel_bulk(args: CancelBulk) -> BulkReport:
            POST "/v1/bulk/{bulk_id}/cancel"
            [needs(Operate, Bulk), repeatable, cli("bulk stop"), names(Label(&args.bulk_id))];
        /// List the last 100 jobs, newest first.
        call list_bulks(args: ListBulks) -> BulkReports:
            GET "/v1/bulk" [needs(Read, Bulk), cli("bulk list"), names()];
        /// Cancel all open work of a group, with all its descendants.
        ///
        /// Undos, hooks and work submitted after the first call are not cancelled. Call again with `next` until
        /// it is null. From then on no cancelled member runs.
        call cancel_group(args: CancelGroup) -> GroupCancelled:
            POST "/v1/groups/cancel"
            [needs(Submit, Filter), audited, topic(groups), in_namespace, repeatable, cli("cancel-all"),
             names(whole(&args), Label(&args.group), Namespace(&mut args.namespace))];
    }

    /// Counts from the memory of the partitions' owners.
    stats: Stats {
        /// Count executions by lane and state, with the longest wait and the throughput of the last hour.
        call read_stats(args: ReadStats) -> EngineStats:
            GET "/v1/stats" [needs(Read, Lane), everyday, cli("stats"), names_from(lanes(&args.lane_id, []))];
        /// Show the waiting and the running work of a lane, for an autoscaler.
        call read_lane_demand(args: ReadLaneDemand) -> LaneDemand:
            GET "/v1/lanes/{lane_id}/demand" [needs(Read, Lane)];
        /// Count the executions that were created and that ended in each minute of the last hour.
        ///
        /// A restart empties the counts.
        call read_throughput(args: ReadThroughput) -> ThroughputSeries:
            GET "/v1/stats/throughput"
            [needs(Read, Filter),
             names_from(lanes(&args.lane_id, [Name::Namespace(&mut args.namespace)]))];
        /// List recent failures, grouped by error.
        ///
        /// A node keeps 200 groups for a day. A restart empties them.
        call list_errors(args: ListErrors) -> ErrorPage:
            GET "/v1/errors" [needs(Read, Filter), everyday, cli("errors")];
        /// Show the rates, failures and run times of each kind in the last hour.
        ///
        /// A restart empties the counts.
        call list_kinds(args: ListKinds) -> KindPage:
            GET "/v1/stats/kinds" [needs(Read, Filter)];
        /// List the problems that need attention, each with its fix.
        ///
        /// The overview, `doctor` and the alerts show the same list. It reads every partition.
        call list_findings(args: ListFindings) -> FindingPage:
            GET "/v1/findings" [needs(Read, Filter), everyday, cli("findings")];
        /// Show the nodes with their states and their partitions, as the answering node knows them.
        call describe_cluster(args: DescribeCluster) -> ClusterDescription:
            GET "/v1/cluster" [needs(Read, Server)];
        /// Show the supervision tree of all nodes, grouped by kind, with restarts and the last failure.
        call describe_supervision(args: DescribeSupervision) -> SupervisionTree:
            GET "/v1/supervision" [needs(Read, Server), cli("supervision")];
    }

    /// Subscriptions to the durable event log.
    events: Events {
        /// Follow the events of all partitions, in order for each execution.
        feed subscribe_events(args: Subscribe) -> EventFeed:
            GET "/v1/events" [needs(Read, Filter), or(Admin), cli("tail"), names_from(subscribing(&mut args))];
        /// Follow lease events.
        feed subscribe_lease_history(args: SubscribeLeaseHistory) -> EventFeed:
            GET "/v1/events/leases" [needs(Read, Filter), names(Namespace(&mut args.0.namespace))];
        /// Follow executions as they finish.
        feed subscribe_completion(args: SubscribeCompletion) -> EventFeed:
            GET "/v1/events/completions" [needs(Read, Filter), names(Namespace(&mut args.0.namespace))];
        /// Follow the signals that reach suspensions.
        feed subscribe_signal_delivery(args: SubscribeSignalDelivery) -> EventFeed:
            GET "/v1/events/signals" [needs(Read, Filter), names(Namespace(&mut args.0.namespace))];
        /// Follow the tags that executions gain and lose.
        feed subscribe_instance_tags(args: SubscribeInstanceTags) -> EventFeed:
            GET "/v1/events/tags" [needs(Read, Filter), names(Namespace(&mut args.0.namespace))];
    }

    /// Budgets, which limit the amounts that executions spend.
    budgets: Budgets {
        /// Create a budget.
        ///
        /// An existing budget stays as it is. Attach it through `budget_ids` in the policy of an execution.
        call create_budget(args: CreateBudget) -> LimitAnswer:
            POST "/v1/budgets"
            [needs(Operate, Server), grows, repeatable, cli("budget create"),
             names(whole(&args), Budget(args.budget_id))];
        /// Change the limits of a budget.
        call update_budget(args: UpdateBudget) -> BudgetStatus:
            POST "/v1/budgets/{budget_id}/update"
            [needs(Operate, Server), repeatable, cli("budget update"), names(whole(&args), Budget(args.budget_id))];
        /// Stop a budget, so that its executions cannot start or make reservations.
        ///
        /// Running executions continue, and their usage is still counted.
        call stop_budget(args: StopBudget) -> BudgetStatus:
            POST "/v1/budgets/{budget_id}/stop"
            [needs(Operate, Server), repeatable, cli("budget stop"), names(whole(&args), Budget(args.budget_id))];
        /// Resume a stopped budget.
        call resume_budget(args: ResumeBudget) -> BudgetStatus:
            POST "/v1/budgets/{budget_id}/resume"
            [needs(Operate, Server), repeatable, cli("budget resume"), names(whole(&args), Budget(args.budget_id))];
        /// Delete a budget and its usage.
        ///
        /// Attached executions then run without it.
        call delete_budget(args: DeleteBudget) -> LimitOutcome:
            POST "/v1/budgets/{budget_id}/delete"
            [needs(Operate, Server), repeatable, cli("budget delete"), names(whole(&args), Budget(args.budget_id))];
        /// Show a budget with its usage.
        call get_budget_status(args: GetBudgetStatus) -> BudgetStatus:
            GET "/v1/budgets/{budget_id}" [needs(Read, Limit), cli("budget show"), names(Budget(args.budget_id))];
        /// Show the usage and limits under an id, even if no budget has it.
        call read_budget_usage_and_limits(args: ReadBudgetUsageAndLimits) -> BudgetUsage:
            GET "/v1/budgets/{budget_id}/usage"
            [needs(Read, Limit), cli("budget usage"), names(Budget(args.budget_id))];
        /// List the budgets.
        call list_budgets(args: ListBudgets) -> BudgetPage:
            GET "/v1/budgets" [needs(Read, Limit), cli("budget list"), names()];
        /// Set the usage of a budget to zero and start its next interval.
        call reset_budget(args: ResetBudget) -> BudgetStatus:
            POST "/v1/budgets/{budget_id}/reset"
            [needs(Operate, Server), cli("budget reset"), names(whole(&args), Budget(args.budget_id))];
        /// Record the usage of a running execution.
        ///
        /// Usage that would exceed a hard limit is not counted, and closes the budget to new claims.
        call report_usage(args: ReportUsage) -> UsageAnswer:
            POST "/v1/executions/{execution_id}/usage"
            [needs(Work, Limit), by_epoch, holder, names(Budget(args.budget_id), unfenced(args.execution_id))];
        /// Record usage that does not belong to an execution.
        ///
        /// Usage that would exceed a hard limit is not counted, and closes the budget to new claims.
        call report_usage_admin(args: ReportUsageAdmin) -> UsageAnswer:
            POST "/v1/budgets/{budget_id}/usage"
            [needs(Work, Limit), holder, cli("budget report"), names(Budget(args.budget_id))];
        /// Count the usage of an execution so that it can be released later.
        call record_spend(args: RecordSpend) -> UsageAnswer:
            POST "/v1/budgets/{budget_id}/spend"
            [needs(Work, Limit), by_epoch, holder, cli("budget spend"),
             names(Budget(args.budget_id), unfenced(args.execution_id))];
        /// Subtract the recorded spending of an execution from a budget.
        ///
        /// Spending from before the last reset is not subtracted. The execution's reservations are released.
        call release_budget(args: ReleaseBudget) -> LimitOutcome:
            POST "/v1/budgets/{budget_id}/release"
            [needs(Work, Server), repeatable, cli("budget release"), names(whole(&args), Budget(args.budget_id))];
        /// Reserve part of a budget before the exact cost is known.
        ///
        /// A reservation under a lease ends with that lease.
        call reserve_budget(args: ReserveBudget) -> UsageAnswer:
            POST "/v1/budgets/{budget_id}/reserve"
            [needs(Work, Limit), by_epoch, holder, repeatable, cli("budget reserve"),
             names_from(spending(args.budget_id, args.execution_id))];
        /// Replace a reservation with the amounts that were spent.
        ///
        /// Amounts that exceed a hard limit are counted up to that limit. They count even if the reservation
        /// has ended.
        call settle_budget(args: SettleBudget) -> UsageAnswer:
            POST "/v1/budgets/{budget_id}/settle"
            [needs(Work, Limit), by_epoch, holder, repeatable, cli("budget settle"),
             names_from(spending(args.budget_id, args.execution_id))];
        /// Recount the reservations and waiters of a page of budgets.
        call reconcile_budget_counters(args: ReconcileBudgetCounters) -> CountersReconciled:
            POST "/v1/admin/reconcile-budgets" [needs(Admin, Server), repeatable, cli("budget reconcile")];
    }

    /// Quota policies, which limit the rate and the concurrency of executions.
    quotas: Quotas {
        /// Create a quota policy.
        ///
        /// An existing one stays as it is. Attach it through `quota_policy_id` in the policy of an execution.
        call create_quota_policy(args: CreateQuotaPolicy) -> LimitAnswer:
            POST "/v1/quotas"
            [needs(Operate, Server), grows, repeatable, cli("quota create"),
             names(whole(&args), Quota(args.quota_policy_id))];
        /// Change the limits of a quota policy.
        ///
        /// Running executions continue.
        call update_quota_policy(args: UpdateQuotaPolicy) -> QuotaStatus:
            POST "/v1/quotas/{quota_policy_id}/update"
            [needs(Operate, Server), repeatable, cli("quota update"), names(whole(&args), Quota(args.quota_policy_id))];
        /// Stop a quota policy, so that its executions cannot start.
        ///
        /// Running executions continue.
        call stop_quota_policy(args: StopQuotaPolicy) -> QuotaStatus:
            POST "/v1/quotas/{quota_policy_id}/stop"
            [needs(Operate, Server), repeatable, cli("quota stop"), names(whole(&args), Quota(args.quota_policy_id))];
        /// Resume a stopped quota policy.
        call resume_quota_policy(args: ResumeQuotaPolicy) -> QuotaStatus:
            POST "/v1/quotas/{quota_policy_id}/resume"
            [needs(Operate, Server), repeatable, cli("quota resume"), names(whole(&args), Quota(args.quota_policy_id))];
        /// Delete a quota policy.
        ///
        /// Attached executions then run without it.
        call delete_quota_policy(args: DeleteQuotaPolicy) -> LimitOutcome:
            POST "/v1/quotas/{quota_policy_id}/delete"
            [needs(Operate, Server), repeatable, cli("quota delete"), names(whole(&args), Quota(args.quota_policy_id))];
        /// Show a quota policy with its load.
        call read_quota_policy_limits(args: ReadQuotaPolicyLimits) -> QuotaLimits:
            GET "/v1/quotas/{quota_policy_id}"
            [needs(Read, Limit), cli("quota show"), names(Quota(args.quota_policy_id))];
        /// List the quota policies.
        call list_quota_policies(args: ListQuotaPolicies) -> QuotaPolicyPage:
            GET "/v1/quotas" [needs(Read, Limit), cli("quota list"), names()];
        /// Show one key of a quota policy with its limits and its load.
        ///
        /// A key that was never used has the policy's limits and no load.
        call read_quota_key(args: ReadQuotaKey) -> QuotaKeyStatus:
            GET "/v1/quotas/{quota_policy_id}/keys/{key}"
            [needs(Read, Server), cli("quota key show"),
             names(whole(&args), Quota(args.quota_policy_id), Label(&args.key))];
        /// Give one key limits of its own.
        ///
        /// The key's other limits are unchanged. Running executions continue.
        call set_quota_key(args: SetQuotaKey) -> QuotaKeyStatus:
            PUT "/v1/quotas/{quota_policy_id}/keys/{key}"
            [needs(Operate, Server), repeatable, cli("quota key set"),
             names(whole(&args), Quota(args.quota_policy_id), Label(&args.key))];
        /// Return one key to the limits of its quota policy.
        call unset_quota_key(args: UnsetQuotaKey) -> QuotaKeyStatus:
            DELETE "/v1/quotas/{quota_policy_id}/keys/{key}"
            [needs(Operate, Server), repeatable, cli("quota key unset"),
             names(whole(&args), Quota(args.quota_policy_id), Label(&args.key))];
        /// List the keys of a quota policy that are in use or have limits of their own.
        call list_quota_keys(args: ListQuotaKeys) -> QuotaKeyPage:
            GET "/v1/quotas/{quota_policy_id}/keys"
            [needs(Read, Server), cli("quota key list"), names(Quota(args.quota_policy_id))];
        /// Take a slot for an execution on behalf of an outside scheduler.
        ///
        /// The slot lasts for one window, and beyond it while the execution runs.
        call check_admission(args: CheckAdmission) -> AdmissionOutcome:
            POST "/v1/quotas/{quota_policy_id}/admit"
            [needs(Work, Server), manual, repeatable, cli("quota admit"), names(Quota(args.quota_policy_id))];
        /// Return a slot that an outside scheduler took.
        ///
        /// The slot of a claim returns only with its lease.
        call release_admission(args: ReleaseAdmission) -> LimitOutcome:
            POST "/v1/quotas/{quota_policy_id}/release"
            [needs(Work, Server), manual, free, repeatable, cli("quota release"), names(Quota(args.quota_policy_id))];
        /// Free the overdue slots of a page of quota policies, and recount slots and waiters.
        call reconcile_quota_counters(args: ReconcileQuotaCounters) -> CountersReconciled:
            POST "/v1/admin/reconcile-quotas" [needs(Admin, Server), repeatable, cli("quota reconcile")];
    }
} }; }
