//! Judges single results, and notes the facts that they acknowledge.

use super::Oracle;
use super::flows::ToldEdge;
use super::waits::ToldSignal;
use leasehold_contract::{
    CancelFlowOutcome, CancelHeaderOutcome, CloseWaitpointOutcome, EngineError, EngineResult, FailOutcome, FenceTriple,
    FlowSpec, SignalOutcome, SuspendArgs, SuspendOutcome, WriteOutcome,
};
use leasehold_core::error::{ContentionKind, ErrorClass, ValidationKind};
use leasehold_core::handle::BackendTag;
use leasehold_core::ids::{ExecutionId, WaitpointId};
use leasehold_core::record::SignalKey;
use leasehold_core::time::TimestampMs;
use leasehold_generators::{Call, Held, KnownWaitpoint, Reply};
use std::collections::BTreeMap;

/// The key of a suspend is still remembered when a repeat within this time arrives, however long that is under way.
const REPEATED_WITHIN_MS: u64 = 15_000;

impl Oracle {
    /// Notes a call whose result may be lost. Returns true if it repeats a suspend whose key is remembered.
    pub fn sent(&mut self, call: &Call, now: TimestampMs) -> bool {
        match call {
            Call::DrainSiblingCancelGroup(flow, _) => self.flows.interfered(*flow),
            Call::ResolveDependency(args) => self.flows.interfered(args.flow_id),
            Call::CancelGroup(args) => _ = self.cancelled_groups.insert(args.group.clone()),
            Call::Suspend(_, args) => {
                return self.keyed.contains(&args.suspension_id) && now.since(args.now) < REPEATED_WITHIN_MS;
            }
            _ => {}
        }
        false
    }

    /// Notes a result. Fails if the call must not have it.
    pub fn answered(&mut self, call: &Call, repeat: bool, result: &EngineResult<Reply>) -> Result<(), String> {
        if self.is_forged(call) && result.as_ref().err().is_none_or(is_about_state) {
            return Err(format!("a forged token bought {result:?}"));
        }
        match result {
            Ok(reply) => {
                self.of_executions(call, reply);
                self.of_waits(call, reply);
                self.streams.answered(call, reply)?;
                self.journals.answered(call, reply);
                self.of_flows(call, reply);
                Ok(())
            }
            Err(error) if repeat && is_about_state(error) => Err(format!("a repeat was refused: {error}")),
            Err(error) if error.code() == "corruption" && call.held().is_some_and(Held::is_spoilt) => Ok(()),
            Err(error) if error.code() == "corruption" || error.class() == ErrorClass::Bug => Err(error.to_string()),
            Err(_) => Ok(()),
        }
    }

    fn is_forged(&self, call: &Call) -> bool {
        let Call::DeliverSignal(args) = call else { return false };
        !self
            .tokens
            .iter()
            .any(|issued| issued.waitpoint_id == args.waitpoint_id && issued.token == args.waitpoint_token)
    }

    fn of_executions(&mut self, call: &Call, reply: &Reply) {
        let fence = |held: &Held| FenceTriple::from(held.lease.fence());
        let failed = |outcome: &FailOutcome| match outcome {
            FailOutcome::TerminalFailed => "failed_terminal",
            FailOutcome::RetryScheduled { .. } => "failed_retry_scheduled",
        };
        for (held, details) in reply.leases(BackendTag::Memory) {
            self.claimed.insert(held.lease.lease_id, (held.lease.execution_id, fence(&held)));
            if let Some(details) = details {
                self.promised.entry(details.lease_id).or_insert(details.lease_expires_at);
            }
        }
        match (call, reply) {
            (Call::CreateExecution(args), Reply::CreateExecution(outcome)) => {
                self.created(outcome.execution_id(), args);
            }
            (Call::CreateExecutions(all), Reply::CreateExecutions(outcomes)) => {
                for (args, outcome) in all.iter().zip(outcomes) {
                    if let Ok(outcome) = outcome {
                        self.created(outcome.execution_id(), args);
                    }
                }
            }
            (Call::Renew(held), Reply::Renew(new)) => _ = self.promised.insert(held.lease.lease_id, new.expires_at),
            (Call::RenewLease(args), Reply::RenewLease(new)) => {
                self.promised.extend(args.fence.lease_id.map(|lease| (lease, new.expires_at)));
            }
            (Call::Complete(held, _), _) => self.release(fence(held), "completed"),
            (Call::CompleteExecution(args), _) => self.release(args.fence, "completed"),
            (Call::Fail(held, ..), Reply::Fail(outcome)) => self.release(fence(held), failed(outcome)),
            (Call::FailExecution(args), Reply::FailExecution(outcome)) => self.release(args.fence, failed(outcome)),
            (Call::Delay(held, _), _) => self.release(fence(held), "worker_delay"),
            (Call::WaitChildren(held), _) => self.release(fence(held), "waiting_children"),
            (Call::Cancel(held, _), _) => _ = self.cancelled.insert(held.lease.execution_id),
            (Call::CancelExecution(args), _) => _ = self.cancelled.insert(args.execution_id),
            (Call::ReplayExecution(args), _) => *self.replayed.entry(args.execution_id).or_default() += 1,
            (Call::ReplaySteps(args), _) => *self.replayed.entry(args.execution_id).or_default() += 1,
            (Call::WriteSteps(args), Reply::WriteSteps(written)) if written.outcome == WriteOutcome::Parked => {
                self.release(args.fence.into(), "parked");
            }
            _ => {}
        }
    }

    /// Notes the end of the lease that a fence names. An absent or forged fence names none.
    fn release(&mut self, fence: FenceTriple, how: &'static str) {
        let named = fence.lease_id.filter(|lease| self.claimed.get(lease).is_some_and(|(_, issued)| *issued == fence));
        self.released.extend(named.map(|lease| (lease, how)));
    }

    fn of_waits(&mut self, call: &Call, reply: &Reply) {
        for waitpoint in KnownWaitpoint::issued(call, reply) {
            self.waits.waitpoint(&waitpoint);
            self.tokens.push(waitpoint);
        }
        match (call, reply) {
            (Call::Suspend(held, args), Reply::Suspend(outcome)) => {
                self.suspended(held.lease.execution_id, args, outcome);
            }
            (Call::SuspendByTriple(id, _, args), Reply::SuspendByTriple(outcome)) => self.suspended(*id, args, outcome),
            (Call::DeliverSignal(args), Reply::DeliverSignal(outcome)) => {
                let remembered_ms = if args.idempotency_key.is_some() { args.dedup_ttl_ms } else { 0 };
                self.signal(args.execution_id, args.waitpoint_id, remembered_ms, outcome);
            }
            (Call::DeliverApprovalSignal(args), Reply::DeliverApprovalSignal(outcome)) => {
                self.signal(args.execution_id, args.waitpoint_id, args.signal_dedup_ttl_ms, outcome);
            }
            (Call::CloseWaitpoint(args), Reply::CloseWaitpoint(outcome))
                if *outcome != CloseWaitpointOutcome::NotYetDue =>
            {
                self.waits.closed(args.waitpoint_id);
            }
            _ => {}
        }
    }

    /// Notes a suspend. A key that was used before stands for the earlier suspension and its lease.
    fn suspended(&mut self, id: ExecutionId, args: &SuspendArgs, outcome: &SuspendOutcome) {
        self.waits.suspended(id, args.idempotency_key.as_deref(), outcome.details());
        if args.idempotency_key.is_some() && outcome.details().suspension_id == args.suspension_id {
            self.keyed.insert(args.suspension_id);
        }
        if let SuspendOutcome::Suspended { handle, .. } = outcome {
            self.released.insert(Held::read(handle.clone(), BackendTag::Memory).lease.lease_id, "suspend");
        }
    }

    fn signal(
        &mut self,
        execution_id: ExecutionId,
        waitpoint_id: WaitpointId,
        remembered_ms: u64,
        outcome: &SignalOutcome,
    ) {
        match *outcome {
            SignalOutcome::Accepted { signal_id, effect } => {
                let key = SignalKey { waitpoint_id, signal_id };
                self.waits.signal(ToldSignal { key, execution_id, effect, remembered_ms });
            }
            SignalOutcome::Duplicate { existing_signal_id } => {
                self.waits.known_signal(waitpoint_id, existing_signal_id);
            }
        }
    }

    fn of_flows(&mut self, call: &Call, reply: &Reply) {
        match (call, reply) {
            (Call::SubmitFlow(declared), _) => self.built(&declared.0),
            (Call::CreateFlow(flow, ..), _) => self.flows.flow(*flow),
            (Call::AddExecutionToFlow(flow, id), _) => self.flows.member(*flow, *id),
            (Call::SetEdgeGroupPolicy(args), _) => self.flows.policy(args.flow_id, args.downstream_execution_id),
            (Call::StageDependencyEdge(args), _) => {
                let (upstream, downstream) = (args.upstream_execution_id, args.downstream_execution_id);
                self.flows.edge(args.flow_id, ToldEdge { edge_id: args.edge_id, upstream, downstream });
            }
            (Call::ApplyDependencyToChild(args), _) => self.flows.applied(args.flow_id, args.edge_id),
            (Call::CancelFlow(args, _), Reply::CancelFlow(outcome)) => {
                let (CancelFlowOutcome::Cancelled { cancellation_policy, .. }
                | CancelFlowOutcome::CancellationScheduled { cancellation_policy, .. }
                | CancelFlowOutcome::PartiallyCancelled { cancellation_policy, .. }) = outcome;
                self.flows.cancelled(args.flow_id, *cancellation_policy);
            }
            (
                Call::CancelFlowHeader(args),
                Reply::CancelFlowHeader(
                    CancelHeaderOutcome::Cancelled { cancellation_policy: policy, .. }
                    | CancelHeaderOutcome::AlreadyTerminal { stored_cancellation_policy: Some(policy), .. },
                ),
            ) => self.flows.cancelled(args.flow_id, *policy),
            _ => {}
        }
    }

    fn built(&mut self, spec: &FlowSpec) {
        let ids: BTreeMap<_, _> = spec.nodes.iter().map(|node| (&node.name, node.execution.execution_id)).collect();
        let nodes = spec.nodes.iter().map(|node| {
            let policy = node.policy.as_ref().map(|policy| policy.check().expect("it was accepted"));
            (node.execution.execution_id, policy.unwrap_or_default())
        });
        let edges = spec.edges.iter().map(|edge| ToldEdge {
            edge_id: edge.edge_id,
            upstream: ids[&edge.upstream],
            downstream: ids[&edge.downstream],
        });
        self.flows.built(spec.flow_id, nodes.collect(), edges.collect());
        self.created.extend(ids.into_values());
    }
}

/// Returns true if a refusal depends on the state of an execution, its waitpoints or their signals. Neither a sender
/// without a token nor a repeat under a remembered key may get such a refusal.
fn is_about_state(error: &EngineError) -> bool {
    match error {
        EngineError::Validation { kind, .. } => *kind == ValidationKind::SignalLimitExceeded,
        EngineError::Contention { kind } => {
            matches!(kind, ContentionKind::WaitpointNotFound | ContentionKind::ExecutionNotActive(_))
        }
        EngineError::State { .. } | EngineError::Conflict { .. } => true,
        _ => false,
    }
}
