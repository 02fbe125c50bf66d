//! Every operation of the contract as a value, with its result and its dispatch.

use crate::held::Held;
use crate::shapes::Declared;
use leasehold_contract::table_prelude::*;
use leasehold_core::command::{Command, Operation};
use leasehold_core::handle::BackendTag;

macro_rules! command_of {
    (call finish_messages) => {
        command_of!(command finish_messages)
    };
    (call replay_keeping_steps) => {
        command_of!(command replay_keeping_steps)
    };
    (command $name:ident) => {
        |args| Some(Operation::into_command(Clone::clone(args)))
    };
    ($other:ident $name:ident) => {
        |_| None
    };
}

/// Defines [`Call`] and [`Reply`].
///
/// An operation of the first list takes one struct, which names its variant. With `command` that struct is a command
/// of the core about one execution. An operation of the second list spells out its arguments.
macro_rules! calls {
    (
        [$($kind:ident $name:ident($args:ident) -> $outcome:ty;)*]
        [$($variant:ident $(($($field:ident: $type:ty),*))? -> $result:ty = $method:ident($($value:expr),*);)*]
    ) => {
        /// An operation with its arguments.
        #[derive(Clone, Debug)]
        #[expect(missing_docs, reason = "the contract documents each operation")]
        pub enum Call {
            $($args($args),)*
            $($variant $(($($type),*))?,)*
            Capabilities,
            BackendLabel,
        }

        /// The result of the [`Call`] of the same name.
        #[derive(Debug)]
        #[expect(missing_docs, reason = "the contract documents each operation")]
        pub enum Reply {
            $($args($outcome),)*
            $($variant($result),)*
            Capabilities(Capabilities),
            BackendLabel(&'static str),
        }

        $(impl From<$args> for Call {
            fn from(args: $args) -> Self {
                Self::$args(args)
            }
        })*

        impl Call {
            /// Returns the name of the operation.
            pub const fn name(&self) -> &'static str {
                match self {
                    $(Self::$args(_) => stringify!($name),)*
                    $(Self::$variant { .. } => stringify!($method),)*
                    Self::Capabilities => "capabilities",
                    Self::BackendLabel => "backend_label",
                }
            }

            /// Returns the command of the core, if the arguments are one as they stand.
            pub fn command(&self) -> Option<Command> {
                match self {
                    $(Self::$args(args) => Some(args).and_then(command_of!($kind $name)),)*
                    _ => None,
                }
            }

            /// Calls the engine.
            pub async fn run(self, engine: &dyn Engine) -> EngineResult<Reply> {
                match self {
                    $(Self::$args(args) => engine.$name(args.into()).await.map(Reply::$args),)*
                    $(Self::$variant $(($($field),*))? => engine.$method($($value),*).await.map(Reply::$variant),)*
                    Self::Capabilities => Ok(Reply::Capabilities(engine.capabilities())),
                    Self::BackendLabel => Ok(Reply::BackendLabel(engine.backend_label())),
                }
            }
        }
    };
}

/// Keeps the rows of the table that take one struct, `args`, and passes them to `calls!` with the other operations.
macro_rules! select {
    ($kept:tt {$kind:ident $name:ident $parameters:tt -> $outcome:ty, like} $($rows:tt)*) => {
        select!($kept $($rows)*);
    };
    // The programs also run this call as a command of the core, so they draw that command.
    ([$($kept:tt)*] {call deliver_approval_signal $($row:tt)*} $($rows:tt)*) => {
        select!([$($kept)* command deliver_approval_signal(DeliverApprovalSignal) -> SignalOutcome;] $($rows)*);
    };
    ([$($kept:tt)*] {$kind:ident $name:ident(args: $args:ident) -> $outcome:ty, $($form:ident)?} $($rows:tt)*) => {
        select!([$($kept)* $kind $name($args) -> $outcome;] $($rows)*);
    };
    ($kept:tt $other:tt $($rows:tt)*) => { select!($kept $($rows)*); };
    ($kept:tt) => {
        calls! { $kept [
            CreateExecutions(args: Vec<CreateExecution>) -> Vec<EngineResult<CreateOutcome>> = create_executions(args);
            Cancel(held: Held, reason: String) -> Cancelled = cancel(&held.handle, reason);
            Progress(held: Held, percent: Option<u8>, message: Option<String>) -> ProgressUpdated
                = progress(&held.handle, percent, message);
            GetExecutionTag(id: ExecutionId, key: String) -> Option<String> = get_execution_tag(id, &key);
            Claim(lane: LaneId, capabilities: CapabilitySet, policy: ClaimPolicy) -> Option<Handle>
                = claim(&lane, &capabilities, &policy);
            ScanEligibleExecutions(lane: LaneId, partition: Partition, limit: usize) -> Vec<ExecutionId>
                = scan_eligible_executions(&lane, partition, limit);
            ClaimFromResumeGrant(token: ResumeToken) -> Option<Handle> = claim_from_resume_grant(token);
            Renew(held: Held) -> Renewed = renew(&held.handle);
            Complete(held: Held, result: Option<Bytes>) -> Completed = complete(&held.handle, result);
            Fail(held: Held, reason: FailureReason, class: FailureClass) -> FailOutcome
                = fail(&held.handle, reason, class);
            Delay(held: Held, delay_until: TimestampMs) -> Delayed = delay(&held.handle, delay_until);
            WaitChildren(held: Held) -> Delayed = wait_children(&held.handle);
            BlockRoute(id: ExecutionId, detail: Option<String>) -> BlockOutcome = block_route(id, detail);
            CreateWaitpoint(held: Held, waitpoint_key: String, expires_in_ms: u64) -> PendingWaitpoint
                = create_waitpoint(&held.handle, waitpoint_key, expires_in_ms);
            Suspend(held: Held, args: SuspendArgs) -> SuspendOutcome = suspend(&held.handle, args);
            SuspendByTriple(id: ExecutionId, fence: FenceTriple, args: SuspendArgs) -> SuspendOutcome
                = suspend_by_triple(id, fence, args);
            ObserveSignals(held: Held) -> Vec<ResumeSignal> = observe_signals(&held.handle);
            ReadSuspension(id: ExecutionId) -> Option<SuspensionView> = read_suspension(id);
            ReadWaitpointToken(partition: Partition, waitpoint_id: WaitpointId) -> Option<WaitpointTokenRead>
                = read_waitpoint_token(partition, waitpoint_id);
            ListSuspended(partition: Partition, cursor: Option<SuspendedCursor>, limit: usize) -> SuspendedPage
                = list_suspended(partition, cursor, limit);
            ExpireSuspension(id: ExecutionId) -> ExpireSuspensionOutcome = expire_suspension(id);
            ListWaitpointHmacKids(partition: Partition) -> Kids = list_waitpoint_hmac_kids(partition);
            CreateFlow(flow: FlowId, flow_kind: String, namespace: Namespace) -> CreateFlowOutcome
                = create_flow(flow, flow_kind, namespace);
            SubmitFlow(spec: Declared) -> SubmitFlowOutcome = submit_flow(spec.0);
            AddExecutionToFlow(flow: FlowId, id: ExecutionId) -> AddOutcome = add_execution_to_flow(flow, id);
            CascadeCompletion(id: ExecutionId, flow: Option<FlowId>) -> CascadeOutcome = cascade_completion(id, flow);
            EvaluateFlowEligibility(id: ExecutionId) -> FlowEligibility = evaluate_flow_eligibility(id);
            CancelFlow(args: CancelFlow, wait: CancelWait) -> CancelFlowOutcome = cancel_flow(args, wait);
            AckCancelMember(flow: FlowId, id: ExecutionId) -> () = ack_cancel_member(flow, id);
            DrainSiblingCancelGroup(flow: FlowId, downstream: ExecutionId) -> DrainOutcome
                = drain_sibling_cancel_group(flow, downstream);
            ReconcileSiblingCancelGroup(flow: FlowId, downstream: ExecutionId) -> ReconcileOutcome
                = reconcile_sibling_cancel_group(flow, downstream);
            ProjectFlowSummary(flow: FlowId) -> bool = project_flow_summary(flow);
            DescribeFlow(flow: FlowId) -> Option<FlowSnapshot> = describe_flow(flow);
            DescribeEdge(flow: FlowId, edge_id: EdgeId) -> Option<EdgeSnapshot> = describe_edge(flow, edge_id);
            ListEdges(flow: FlowId, direction: EdgeDirection) -> Vec<EdgeSnapshot> = list_edges(flow, direction);
            ListFlows(partition: Partition, cursor: Option<FlowId>, limit: usize) -> FlowPage
                = list_flows(partition, cursor, limit);
            ListFlowMembers(flow: FlowId, cursor: Option<u32>, limit: usize) -> FlowMemberPage
                = list_flow_members(flow, cursor, limit);
            ResolveExecutionFlowId(id: ExecutionId) -> Option<FlowId> = resolve_execution_flow_id(id);
            GetFlowTag(flow: FlowId, key: String) -> Option<String> = get_flow_tag(flow, &key);
            DescribeExecution(id: ExecutionId) -> Option<ExecutionSnapshot> = describe_execution(id);
            ReadExecutionContext(id: ExecutionId) -> ExecutionContext = read_execution_context(id);
            ReadExecutionInfo(id: ExecutionId) -> Option<ExecutionInfo> = read_execution_info(id);
            ReadExecutionState(id: ExecutionId) -> Option<PublicState> = read_execution_state(id);
            GetExecutionResult(id: ExecutionId) -> Option<Bytes> = get_execution_result(id);
            GetExecutionNamespace(id: ExecutionId) -> Option<Namespace> = get_execution_namespace(id);
            ReadExecCoreFields(partition: Partition, id: ExecutionId, names: Vec<String>) -> BTreeMap<String, Option<String>>
                = read_exec_core_fields(partition, id, &names);
            ReadCurrentAttemptIndex(id: ExecutionId) -> AttemptIndex = read_current_attempt_index(id);
            ReadTotalAttemptCount(id: ExecutionId) -> u32 = read_total_attempt_count(id);
            ListExecutions(partition: Partition, cursor: Option<ExecutionId>, limit: usize) -> ExecutionPage
                = list_executions(partition, cursor, limit);
            ListLanes(cursor: Option<LaneId>, limit: usize) -> LanePage = list_lanes(cursor, limit);
            ListAttempts(id: ExecutionId, cursor: Option<AttemptIndex>, limit: usize) -> AttemptPage
                = list_attempts(id, cursor, limit);
            ReadExecutionStatus(id: ExecutionId) -> Option<ExecutionStatus> = read_execution_status(id);
            CompareExecution(existing: ExecutionId, request: CreateExecution) -> Vec<&'static str>
                = compare_execution(existing, &request);
            ListRecentFlows(cursor: Option<FlowId>, limit: usize) -> RecentFlowPage = list_recent_flows(cursor, limit);
            WaitTerminal(id: ExecutionId, max_wait: Duration) -> Option<PublicState> = wait_terminal(id, max_wait);
            Prepare -> Prepared = prepare();
            Ping -> () = ping();
            ShutdownPrepare(grace: Duration) -> () = shutdown_prepare(grace);
            ServerTimeMs -> TimestampMs = server_time_ms();
        ] }
    };
}

macro_rules! rows {
    ($($(#[$about:meta])+ $concern:ident: $trait:ident {$(
        $(#[$doc:meta])+ $kind:ident $name:ident $parameters:tt -> $outcome:ty:
            $method:ident $path:literal $($form:ident $(($($json:tt)*))?)? [$($attribute:tt)*];
    )*} $(getters $getters:tt)?)*) => {
        select!([] $($({$kind $name $parameters -> $outcome, $($form)?})*)*);
    };
}

leasehold_operations::operations!(rows);

impl Call {
    /// Returns the handle that the call presents.
    pub const fn held(&self) -> Option<&Held> {
        match self {
            Self::Cancel(held, _)
            | Self::Progress(held, ..)
            | Self::Renew(held)
            | Self::Complete(held, _)
            | Self::Fail(held, ..)
            | Self::Delay(held, _)
            | Self::WaitChildren(held)
            | Self::CreateWaitpoint(held, ..)
            | Self::Suspend(held, _)
            | Self::ObserveSignals(held) => Some(held),
            _ => None,
        }
    }
}

impl Reply {
    /// Returns the new leases, with their details if the operation returns any.
    pub fn leases(&self, tag: BackendTag) -> Vec<(Held, Option<&ClaimedExecution>)> {
        let read = |handle: &Handle| Held::read(handle.clone(), tag);
        match self {
            Self::Claim(Some(handle)) | Self::ClaimFromResumeGrant(Some(handle)) => vec![(read(handle), None)],
            Self::ClaimExecution(new) | Self::ClaimResumedExecution(new) | Self::IssueGrantAndClaim(new) => {
                vec![(read(&new.handle), Some(&new.execution))]
            }
            Self::ReclaimExecution(ReclaimClaim::Claimed(new)) => vec![(read(&new.handle), Some(&new.execution))],
            Self::PollTasks(tasks) => {
                tasks.iter().map(|task| (read(&task.claimed.handle(tag)), Some(&task.claimed))).collect()
            }
            _ => Vec::new(),
        }
    }
}
