//! Remembers earlier results, from which later calls are drawn.
//!
//! The model only aims the calls. It may be out of date, and no judge relies on it.

use crate::call::{Call, Reply};
use crate::held::Held;
use crate::shapes::Declared;
use leasehold_contract::{
    DeliverSignal, EngineResult, MarkExpiredOutcome, RevokeOutcome, StageDependencyEdge, SuspendArgs, SuspendOutcome,
    WriteOutcome,
};
use leasehold_core::handle::BackendTag;
use leasehold_core::ids::{ExecutionId, FlowId, LaneId, RequestId, WaitpointId};
use leasehold_core::token::WaitpointToken;
use leasehold_core::wait_lists::SuspendedCursor;
use std::collections::BTreeMap;

/// The last known state of an execution.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// It can start an attempt.
    Eligible,
    /// A worker holds its lease.
    Leased,
    /// Its lease has lapsed or was revoked.
    Lost,
    /// Its attempt continues later.
    Interrupted,
    /// It is blocked from outside.
    Blocked,
    /// It waits for a time, a signal or other executions.
    Waiting,
    /// It has ended, or its attempt has.
    Ended,
}

/// A waitpoint whose token was issued.
#[derive(Clone, Debug)]
pub struct KnownWaitpoint {
    /// The execution that owns the waitpoint.
    pub execution_id: ExecutionId,
    /// The waitpoint.
    pub waitpoint_id: WaitpointId,
    /// The key that conditions refer to.
    pub key: String,
    /// The token that authenticates senders.
    pub token: WaitpointToken,
    /// True if no suspension uses the waitpoint yet.
    pub pending: bool,
}

impl KnownWaitpoint {
    /// Returns the waitpoints that a reply issues.
    pub fn issued(call: &Call, reply: &Reply) -> Vec<Self> {
        let (execution_id, details) = match (call, reply) {
            (Call::CreateWaitpoint(held, key, _), Reply::CreateWaitpoint(made)) => {
                let (execution_id, waitpoint_id) = (held.lease.execution_id, made.waitpoint_id);
                let (key, token) = (key.clone(), made.hmac_token.clone());
                return vec![Self { execution_id, waitpoint_id, key, token, pending: true }];
            }
            (Call::Suspend(held, _), Reply::Suspend(outcome)) => (held.lease.execution_id, outcome.details()),
            (Call::SuspendByTriple(id, ..), Reply::SuspendByTriple(outcome)) => (*id, outcome.details()),
            _ => return Vec::new(),
        };
        let all = std::iter::once(&details.primary).chain(&details.additional_waitpoints).map(|issued| Self {
            execution_id,
            waitpoint_id: issued.waitpoint_id,
            key: issued.waitpoint_key.to_string(),
            token: issued.waitpoint_token.clone(),
            pending: false,
        });
        all.collect()
    }
}

#[derive(Clone, Debug)]
pub(crate) struct KnownFlow {
    pub flow_id: FlowId,
    /// True if it was submitted as a whole.
    pub declared: bool,
    pub members: Vec<ExecutionId>,
    pub revision: u64,
}

/// The facts collected so far. Lists are oldest first.
#[derive(Clone, Debug, Default)]
pub struct Model {
    /// Leases that were issued and are not known to have ended.
    pub held: Vec<Held>,
    /// The last known length of each journal.
    pub journals: BTreeMap<ExecutionId, u64>,
    /// The `sequence` of the last write of steps.
    pub(crate) writes: u64,
    /// Waitpoints.
    pub(crate) waitpoints: Vec<KnownWaitpoint>,
    /// Signals that were drawn.
    pub(crate) sent: Vec<DeliverSignal>,
    /// Suspends that were drawn.
    pub(crate) suspends: Vec<(Held, SuspendArgs)>,
    /// Executions that exist.
    pub(crate) known: Vec<ExecutionId>,
    pub(crate) states: BTreeMap<ExecutionId, State>,
    pub(crate) lanes: BTreeMap<ExecutionId, LaneId>,
    /// Executions for which a derived command was drawn.
    pub(crate) controlled: Vec<ExecutionId>,
    /// Leases that have ended.
    pub(crate) stale: Vec<Held>,
    /// Uses of grants that were drawn and put off.
    pub(crate) postponed: Vec<Call>,
    pub(crate) requests: Vec<RequestId>,
    pub(crate) suspended: Option<SuspendedCursor>,
    pub(crate) flows: Vec<KnownFlow>,
    /// Declarations that were drawn.
    pub(crate) declared: Vec<Declared>,
    pub(crate) staged: Vec<StageDependencyEdge>,
    pub(crate) unapplied: Vec<StageDependencyEdge>,
    pub(crate) rotations: u64,
}

impl Model {
    /// Notes that an execution exists in this state. Its lease, if any, becomes stale.
    pub fn set(&mut self, id: ExecutionId, state: State) {
        if self.states.insert(id, state).is_none() {
            self.known.push(id);
        }
        self.stale.extend(self.held.extract_if(.., |held| held.lease.execution_id == id));
    }

    /// Notes a new lease.
    pub fn hold(&mut self, held: Held) {
        self.set(held.lease.execution_id, State::Leased);
        self.held.push(held);
    }

    /// Notes a new or changed waitpoint.
    pub fn waitpoint(&mut self, new: KnownWaitpoint) {
        self.waitpoints.retain(|old| old.waitpoint_id != new.waitpoint_id);
        self.waitpoints.push(new);
    }

    /// Notes the result of a call to an engine on the store `tag`.
    pub fn learn(&mut self, call: &Call, result: &EngineResult<Reply>, tag: BackendTag) {
        match result {
            Ok(reply) => {
                reply.leases(tag).into_iter().for_each(|(held, _)| self.hold(held));
                for new in KnownWaitpoint::issued(call, reply) {
                    self.waitpoint(new);
                }
                if let Some((id, state)) = transition(call, reply) {
                    self.set(id, state);
                }
                self.learn_lists(call, reply);
                self.learn_journals(call, reply);
            }
            Err(error) => {
                let state = match error.code() {
                    "lease_expired" | "lease_revoked" => State::Lost,
                    "stale_lease" | "execution_not_active" => State::Waiting,
                    _ => return,
                };
                if let Some(held) = call.held().filter(|held| self.held.iter().any(|live| live.lease == held.lease)) {
                    self.set(held.lease.execution_id, state);
                }
            }
        }
    }

    fn learn_lists(&mut self, call: &Call, reply: &Reply) {
        match (call, reply) {
            (_, Reply::CreateExecution(outcome)) => self.created(outcome.execution_id()),
            (_, Reply::CreateExecutions(all)) => {
                all.iter().flatten().for_each(|outcome| self.created(outcome.execution_id()));
            }
            (_, Reply::TriggerSchedule(run)) => run.execution_id.into_iter().for_each(|id| self.created(id)),
            (_, Reply::ScanEligibleExecutions(ids)) => ids.iter().for_each(|id| self.set(*id, State::Eligible)),
            (_, Reply::ListExpiredLeases(page)) => {
                // The list may look ahead, so the holders keep their leases.
                for entry in &page.entries {
                    self.states.entry(entry.execution_id).and_modify(|state| *state = State::Lost);
                }
            }
            (_, Reply::ListSuspended(page)) => self.suspended = page.next_cursor,
            (Call::CreateFlow(flow, ..), _) => _ = self.flow(*flow),
            (Call::SubmitFlow(Declared(spec)), _) => {
                self.flow(spec.flow_id).declared = true;
                spec.nodes.iter().for_each(|node| self.member(spec.flow_id, node.execution.execution_id));
            }
            (Call::AddExecutionToFlow(flow, id), _) => self.member(*flow, *id),
            (Call::StageDependencyEdge(args), Reply::StageDependencyEdge(staged)) => {
                self.flow(args.flow_id).revision = staged.new_graph_revision;
                self.staged.push(args.clone());
                self.unapplied.push(args.clone());
            }
            (Call::ApplyDependencyToChild(args), _) => self.unapplied.retain(|staged| staged.edge_id != args.edge_id),
            (Call::DescribeFlow(flow), Reply::DescribeFlow(Some(found))) => {
                self.flow(*flow).revision = found.graph_revision;
            }
            _ => {}
        }
    }

    /// Takes no entries from a write or a task, because those depend on the engine's cache.
    fn learn_journals(&mut self, call: &Call, reply: &Reply) {
        match (call, reply) {
            (Call::WriteSteps(args), Reply::WriteSteps(written)) => {
                self.journals.insert(args.execution_id, written.length);
            }
            (Call::ListSteps(args), Reply::ListSteps(page)) if page.length > 0 => {
                self.journals.insert(args.execution_id, page.length);
                page.items.iter().filter_map(|entry| entry.child_id).for_each(|child| self.created(child));
            }
            (_, Reply::PollTasks(tasks)) => {
                let lengths =
                    tasks.iter().filter_map(|task| Some((task.claimed.execution_id, task.steps.as_ref()?.length)));
                self.journals.extend(lengths.filter(|(_, length)| *length > 0));
            }
            _ => {}
        }
    }

    fn created(&mut self, id: ExecutionId) {
        if !self.states.contains_key(&id) {
            self.set(id, State::Eligible);
        }
    }

    fn member(&mut self, flow_id: FlowId, id: ExecutionId) {
        if !self.states.contains_key(&id) {
            self.set(id, State::Waiting);
        }
        let flow = self.flow(flow_id);
        if !flow.members.contains(&id) {
            flow.members.push(id);
            flow.revision += 1;
        }
    }

    fn flow(&mut self, flow_id: FlowId) -> &mut KnownFlow {
        let at = self.flows.iter().position(|flow| flow.flow_id == flow_id).unwrap_or_else(|| {
            self.flows.push(KnownFlow { flow_id, declared: false, members: Vec::new(), revision: 0 });
            self.flows.len() - 1
        });
        &mut self.flows[at]
    }
}

/// Returns the state in which a successful call leaves its execution.
fn transition(call: &Call, reply: &Reply) -> Option<(ExecutionId, State)> {
    Some(match (call, reply) {
        (Call::Complete(held, _) | Call::Fail(held, ..) | Call::Cancel(held, _), _) => {
            (held.lease.execution_id, State::Ended)
        }
        (Call::CompleteExecution(args), _) => (args.execution_id, State::Ended),
        (Call::FinishMessages(args), _) => (args.execution_id, State::Ended),
        (Call::FailExecution(args), _) => (args.execution_id, State::Ended),
        (Call::CancelExecution(args), _) => (args.execution_id, State::Ended),
        (Call::Delay(held, _) | Call::WaitChildren(held), _) => (held.lease.execution_id, State::Interrupted),
        (Call::ResumeExecution(args), _) => (args.execution_id, State::Interrupted),
        (Call::Suspend(held, _), Reply::Suspend(SuspendOutcome::Suspended { .. })) => {
            (held.lease.execution_id, State::Waiting)
        }
        (Call::SuspendByTriple(id, ..), Reply::SuspendByTriple(SuspendOutcome::Suspended { .. })) => {
            (*id, State::Waiting)
        }
        (Call::RevokeLease(args), Reply::RevokeLease(RevokeOutcome::Revoked { .. })) => {
            (args.execution_id, State::Lost)
        }
        (Call::MarkLeaseExpired(args), Reply::MarkLeaseExpired(MarkExpiredOutcome::MarkedExpired)) => {
            (args.execution_id, State::Lost)
        }
        (Call::BlockRoute(id, _), _) => (*id, State::Blocked),
        (Call::BlockExecution(args), _) => (args.execution_id, State::Blocked),
        (Call::UnblockExecution(args), _) => (args.execution_id, State::Eligible),
        (Call::ReplayExecution(args), _) => (args.execution_id, State::Eligible),
        (Call::ReplaySteps(args), _) => (args.execution_id, State::Eligible),
        (Call::WriteSteps(args), Reply::WriteSteps(written)) if written.outcome == WriteOutcome::Parked => {
            (args.execution_id, State::Interrupted)
        }
        _ => return None,
    })
}
