//! `build_flow`: stores one part of a [flow](crate::flow) whose whole graph is declared up front.
//!
//! A large flow does not fit in one commit, so it is built in parts. Its members stay blocked until the last part
//! *seals* the flow. A flow that is not sealed in time is cancelled. The caller has already validated the whole graph,
//! so this command does not search for cycles.
//!
//! While a member is blocked, `beneath` saves the hold or start date that applies afterwards.

use super::add_execution_to_flow::check_home;
use super::cascade::Cascade;
use super::edges::{Applies, NewEdge, connect};
use super::view::{FlowView, Halt, missing};
use super::{DecideFlow, On, header, parking};
use crate::command::{CreateExecution, CreateOutcome, ExecutionRule};
use crate::error::{EngineError, RefusalCause, StateKind};
use crate::flow::{EdgeGroup, EdgeGroupPolicy, check_edges, check_nodes};
use crate::ids::{ExecutionId, FlowId, Namespace};
use crate::record::RecordKey;
use crate::record::flow::{Flow, FlowBuild, FlowKey, FlowSummary, Member, MemberPage, PAGE_MEMBERS, Work};
use crate::retention::RemovedFlow;
use crate::text;
use crate::time::TimestampMs;
use crate::view::Need;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

/// The blocking detail of a member until its flow is sealed.
pub(super) const NOT_SEALED: &str = "the flow is not sealed";

/// The time after which an unsealed flow is cancelled.
pub const UNSEALED_MS_MAX: u64 = 600_000;

/// A node of a declared flow.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct NewNode {
    /// The member's declared name.
    pub name: String,
    /// The execution to create.
    pub create: CreateExecution,
    /// Its join policy. Without one, all upstreams must succeed.
    #[serde(default, with = "crate::wire::join")]
    pub policy: Option<EdgeGroupPolicy>,
}

/// Arguments of `build_flow`.
///
/// Refused, in this order, with `invalid_input` (texts, another flow has this
/// id, parts out of order), `flow_not_found` (a later part of a flow that was
/// never begun), `flow_already_terminal` (cancelled, or not sealed in time),
/// what `create_execution` refuses, `invalid_input` (an id that is taken, a
/// node of another partition, sizes) and `execution_not_in_flow`.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct BuildFlow {
    /// The id of the flow.
    pub flow_id: FlowId,
    /// The partition it hashes to.
    pub partition: u16,
    /// The kind of flow, a label chosen by the caller; at most [`text::KIND_BYTES_MAX`] bytes.
    pub flow_kind: String,
    /// Keeps tenants apart.
    pub namespace: Namespace,
    /// A hash of the whole declaration, which tells a retry from another flow with the same id.
    pub digest: u64,
    /// Which part, from 0.
    pub part: u32,
    /// True for the last part, which seals the flow.
    pub last: bool,
    /// Its nodes.
    pub nodes: Vec<NewNode>,
    /// Its dependencies.
    pub edges: Vec<NewEdge>,
}

/// Answer of `build_flow`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct BuildOutcome {
    /// True if this part was already stored, so nothing changed.
    pub repeated: bool,
    /// The number of members.
    pub node_count: u32,
    /// The number of dependencies.
    pub edge_count: u32,
    /// True if the flow is sealed, so its members may run.
    pub sealed: bool,
}

/// Tells a new part from a retry.
enum PartStatus {
    /// It is the next part. Holds the flow's header and the progress of the build.
    New(Box<Flow>, FlowBuild),
    /// It is already stored, and this is the response.
    Duplicate(BuildOutcome),
}

impl BuildFlow {
    /// Compares this part with the progress of the build. The first part starts a new flow.
    fn begin(&self, view: &mut FlowView<'_>, now: TimestampMs) -> Result<PartStatus, Halt> {
        let flow_id = self.flow_id;
        let Some(flow) = view.find_flow(FlowKey::Flow(flow_id))? else {
            if self.part > 0 {
                return Err(EngineError::not_found(crate::error::Entity::Flow).into());
            }

            // A retry must not rebuild a flow that retention has already removed.
            let removed = view.view.named::<RemovedFlow>(&RemovedFlow::key_of(flow_id));
            let Some(removed) = removed.filter(|removed| now < removed.expires_at) else {
                let (flow, build) = self.open(view, now);
                return Ok(PartStatus::New(Box::new(flow), build));
            };
            self.check_repeat(Some(removed.digest), removed.is_cancelled)?;
            let RemovedFlow { node_count, edge_count, .. } = *removed;
            return Ok(PartStatus::Duplicate(BuildOutcome { repeated: true, node_count, edge_count, sealed: true }));
        };

        self.check_repeat(flow.digest, flow.cancelled.is_some())?;
        let repeated = BuildOutcome {
            repeated: true,
            node_count: flow.node_count,
            edge_count: flow.edge_count,
            sealed: flow.sealed,
        };
        if flow.sealed {
            return Ok(PartStatus::Duplicate(repeated));
        }

        let key = FlowKey::Build(flow_id);
        let build = view.find_build(key)?.ok_or_else(|| missing(key, flow_id))?;
        if self.part < build.next_part {
            return Ok(PartStatus::Duplicate(repeated));
        }
        if self.part > build.next_part {
            let detail = format!("part: expected part {} next, got {}", build.next_part, self.part);
            return Err(EngineError::invalid_input(detail).into());
        }
        Ok(PartStatus::New(Box::new((*flow).clone()), (*build).clone()))
    }

    /// Returns the refusal of a declaration whose digest is not the stored one.
    pub fn id_taken() -> EngineError {
        EngineError::invalid_input("flow_id: another flow has it")
    }

    /// Refuses a part unless the flow of its id has the same declaration and is not cancelled.
    fn check_repeat(&self, digest: Option<u64>, is_cancelled: bool) -> Result<(), Halt> {
        if digest != Some(self.digest) {
            return Err(Self::id_taken().into());
        }
        if is_cancelled { Err(StateKind::FlowAlreadyTerminal.into()) } else { Ok(()) }
    }

    /// Stages the summary of a new flow, and returns its header and its build progress for the caller to store.
    fn open(&self, view: &mut FlowView<'_>, now: TimestampMs) -> (Flow, FlowBuild) {
        let flow_id = self.flow_id;
        view.put(FlowSummary::new(flow_id, now));
        let flow = Flow::new(flow_id, self.partition, self.flow_kind.clone(), self.namespace.clone(), now);
        let flow = Flow { sealed: false, digest: Some(self.digest), ..flow };
        (flow, FlowBuild { flow_id, next_part: 0, expires_at: now.plus(UNSEALED_MS_MAX) })
    }

    /// Creates this part's executions as blocked members, and appends them to the list of members.
    fn add_nodes(&self, view: &mut FlowView<'_>, on: &On<'_>, flow: &mut Flow) -> Result<(), Halt> {
        check_nodes(flow.node_count as usize + self.nodes.len())?;
        view.need(self.further_keys().into_iter().map(Need::Record))?;

        let flow_id = self.flow_id;
        let mut pages: BTreeMap<u32, MemberPage> = BTreeMap::new();
        for node in &self.nodes {
            text::name("name", &node.name)?;
            let execution_id = node.create.execution_id;
            check_home(self.partition, execution_id)?;
            node.create.refuse_mailbox("a flow")?;
            let created = node.create.decide(&mut view.view, on.context)?;
            if !matches!(created, CreateOutcome::Created { .. }) {
                let taken = RefusalCause::IdTaken.of("execution_id").value(&execution_id);
                return Err(taken.error(format!("execution_id: {execution_id} is taken")).into());
            }

            // Make the execution a member, and block it until the seal. Its *ordinal* is its position in the list of
            // members.
            let ordinal = flow.node_count;
            flow.node_count += 1;
            let mut stamped = (*view.execution(execution_id)?).clone();
            stamped.flow_id = Some(flow_id);
            let beneath = parking::block(view, &stamped, NOT_SEALED.to_owned(), on.context)?;
            view.put(Member {
                inbound: EdgeGroup { policy: node.policy, ..EdgeGroup::default() },
                beneath,
                name: Some(node.name.clone()),
                ..Member::new(flow_id, execution_id, ordinal, on.context.now)
            });

            // That list is stored in pages. Start a new page, or continue the last one of an earlier part.
            let page = match pages.entry(ordinal / PAGE_MEMBERS) {
                Entry::Occupied(page) => page.into_mut(),
                Entry::Vacant(vacant) => {
                    let page = *vacant.key();
                    let key = FlowKey::MemberPage(flow_id, page);
                    vacant.insert(if ordinal.is_multiple_of(PAGE_MEMBERS) {
                        MemberPage { flow_id, page, members: Vec::new() }
                    } else {
                        (*view.find_member_page(key)?.ok_or_else(|| missing(key, flow_id))?).clone()
                    })
                }
            };
            page.members.push(execution_id);
        }

        for page in pages.into_values() {
            view.put(page);
        }
        Ok(())
    }

    /// Adds dependencies and lets them apply at once.
    fn add_edges(&self, view: &mut FlowView<'_>, on: &On<'_>, flow: &mut Flow) -> Result<(), Halt> {
        check_edges(flow.edge_count as usize + self.edges.len())?;
        let flow_id = self.flow_id;
        view.need(self.edges.iter().flat_map(|edge| {
            let member = |id: ExecutionId| Need::flow(FlowKey::Member(flow_id, id.uuid()));
            [member(edge.upstream), member(edge.downstream)]
        }))?;

        for edge in &self.edges {
            text::optional(text::label, "data_passing_ref", edge.data_passing_ref.as_deref())?;
            connect(view, flow_id, edge, Applies::Now, on.context.now)?;
            flow.edge_count += 1;
        }
        Ok(())
    }
}

impl DecideFlow for BuildFlow {
    fn flow_id(&self) -> FlowId {
        self.flow_id
    }

    /// Loads the keys of this part's executions together with the flow.
    fn further_keys(&self) -> Vec<RecordKey> {
        let keys = |node: &NewNode| {
            let mut keys = node.create.further_keys();
            keys.push(RecordKey::Execution(node.create.execution_id.uuid()));
            keys
        };
        let removed = (self.part == 0).then(|| RemovedFlow::key_of(self.flow_id));
        self.nodes.iter().flat_map(keys).chain(removed).collect()
    }

    /// The first part creates the flow, and every part creates its executions.
    fn minted(&self) -> Vec<RecordKey> {
        let mut keys: Vec<_> = self.nodes.iter().flat_map(|node| node.create.minted()).collect();
        if self.part == 0 {
            keys.extend(header(self.flow_id));
            keys.push(RemovedFlow::key_of(self.flow_id));
        }
        keys
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<BuildOutcome, Halt> {
        text::label("flow_kind", &self.flow_kind)?;
        let now = on.context.now;
        let (mut flow, mut build) = match self.begin(view, now)? {
            PartStatus::New(flow, build) => (*flow, build),
            PartStatus::Duplicate(outcome) => return Ok(outcome),
        };

        self.add_nodes(view, on, &mut flow)?;
        self.add_edges(view, on, &mut flow)?;
        // The revision is what it would be if each member and dependency had been added by its own command.
        flow.graph_revision = u64::from(flow.node_count) + u64::from(flow.edge_count);
        flow.last_mutation_at = now;
        flow.sealed = self.last;
        let node_count = flow.node_count;
        let edge_count = flow.edge_count;
        view.put(flow);

        build.next_part += 1;
        if self.last {
            // A flow with a single part has never stored its build progress.
            if self.part > 0 {
                view.delete(FlowKey::Build(self.flow_id));
            }
            // Unblock the members that have no dependencies, starting with the first.
            let release = vec![Work::Release { next: 0 }];
            Cascade::open(view, on.context, on.limits, self.flow_id, release)?.run()?;
        } else {
            view.put(build);
        }
        Ok(BuildOutcome { repeated: false, node_count, edge_count, sealed: self.last })
    }
}
