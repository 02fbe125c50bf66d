//! Defines the target of a schedule, the template of its runs, and turns it into the command that creates one run.
//!
//! A target is validated by building a sample run, so that a schedule cannot be stored if its runs would be rejected.
//! These types are both the JSON of the API and the stored form, so their field names must never change.

use super::{SCHEDULE_FLOW_ITEMS_MAX, SCHEDULE_NAME_TAG, SCHEDULE_TIME_TAG, digest};
use crate::command::CreateExecution;
use crate::command::flow::{BuildFlow, NewEdge, NewNode};
use crate::error::EngineError;
use crate::flow::{EdgeGroupPolicy, PolicySpec, Shape, ShapeEdge, results};
use crate::full_policy::Policy;
use crate::ids::{ExecutionId, LaneId, Namespace};
use crate::record::PRIORITY_MAX;
use crate::record::schedule::{Address, ScheduleTarget};
use crate::text;
use crate::time::{Rfc3339, TimestampMs};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;
use std::collections::BTreeMap;
use utoipa::ToSchema;
use uuid::Uuid;

/// Deserialises a payload in which `null` is a value, and so differs from an absent field.
fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Box<RawValue>>, D::Error> {
    Box::deserialize(deserializer).map(Some)
}

/// Declares a struct that has its own fields and those of an execution. With serde's `flatten` instead, unknown fields
/// would go unnoticed.
macro_rules! with_work {
    ($(#[$about:meta])* $name:ident { $($own:tt)* }) => {
        $(#[$about])*
        #[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
        #[non_exhaustive]
        pub struct $name {
            $($own)*
            /// Selects the handler.
            #[serde(alias = "kind")]
            pub execution_kind: String,
            /// The lane; `default` if absent.
            #[serde(default, alias = "lane", skip_serializing_if = "Option::is_none")]
            pub lane_id: Option<LaneId>,
            /// The payload as JSON, instead of `input_payload`.
            #[serde(default, deserialize_with = "present", skip_serializing_if = "Option::is_none")]
            #[schema(value_type = Value, required = false)]
            pub payload: Option<Box<RawValue>>,
            /// The payload as base64.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            pub input_payload: Option<String>,
            /// A label of the payload's encoding; not interpreted.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            pub payload_encoding: Option<String>,
            /// 0 to 9000; higher runs first.
            #[serde(default)]
            pub priority: i32,
            /// Labels with keys of the form `namespace.name`.
            #[serde(default)]
            pub tags: BTreeMap<String, String>,
            /// An object with retries, timeouts, limits and required capabilities.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            #[schema(value_type = Option<Value>)]
            pub policy: Option<Box<RawValue>>,
        }
    };
}

with_work! {
    /// The execution that each run of a schedule creates. It names no id, key or date.
    ScheduledExecution {}
}

with_work! {
    /// A member of a scheduled flow.
    ScheduledMember {
        /// The member's name within its flow.
        pub name: String,
        /// Names of members that come before it.
        #[serde(default)]
        pub after: Vec<String>,
        /// The rule for how many upstreams must succeed before the member may run.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub join: Option<PolicySpec>,
        /// `always` runs the member however those before it have ended.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub run: Option<MemberRun>,
        /// Adds the results of the members before it to its payload, by name.
        #[serde(default)]
        pub results: bool,
    }
}

/// The condition under which a member runs, where a join does not state it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum MemberRun {
    /// All members before it have ended, in any way.
    Always,
}

/// A dependency between two members of a scheduled flow.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ScheduledEdge {
    /// The name of the member that must succeed.
    pub upstream: String,
    /// The name of the member that waits.
    pub downstream: String,
    /// If not empty, the upstream's result becomes the downstream's payload.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data_passing_ref: Option<String>,
}

/// The flow that each run of a schedule creates. It has at most 96 members and dependencies together.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ScheduledFlow {
    /// A label chosen by the flow's creator.
    #[serde(alias = "kind")]
    pub flow_kind: String,
    /// The members.
    pub members: Vec<ScheduledMember>,
    /// The dependencies besides those in `after`.
    #[serde(default)]
    pub edges: Vec<ScheduledEdge>,
}

/// The work of a schedule.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Target {
    /// One execution.
    Execution(ScheduledExecution),
    /// A whole flow.
    Flow(ScheduledFlow),
}

/// Returns the tags that give a run the name of its schedule and its scheduled time.
pub(crate) fn marks(address: &Address, time: TimestampMs) -> [(String, String); 2] {
    [(SCHEDULE_NAME_TAG.to_owned(), address.name.clone()), (SCHEDULE_TIME_TAG.to_owned(), Rfc3339(time).to_string())]
}

/// Derives an id from a run's id and the schedule's secret `salt`. It shares the first six bytes with the run's id, so
/// that their records are adjacent in the store.
fn beside(run: Uuid, salt: &[u8], word: &str) -> Uuid {
    let mut bytes = digest(&[salt, run.as_bytes(), word.as_bytes()]).to_be_bytes();
    bytes[..6].copy_from_slice(&run.as_bytes()[..6]);
    uuid::Builder::from_custom_bytes(bytes).into_uuid()
}

/// Returns the id of a member of a scheduled flow.
pub(crate) fn member_id(flow: Uuid, salt: &[u8], index: usize) -> Uuid {
    beside(flow, salt, &format!("member {index}"))
}

impl ScheduledExecution {
    /// Describes an execution without a payload.
    pub fn new(execution_kind: impl Into<String>) -> Self {
        Self { execution_kind: execution_kind.into(), ..Self::default() }
    }

    /// Returns the command that creates the run with this id, for the scheduled `time`.
    pub(crate) fn create(
        &self,
        address: &Address,
        id: Uuid,
        time: TimestampMs,
    ) -> Result<CreateExecution, EngineError> {
        let refuse = |detail: &str| EngineError::invalid_input(detail);
        let (input_payload, encoding) = match (&self.payload, &self.input_payload) {
            (Some(json), None) => (Bytes::from(json.get().to_owned()), Some("json")),
            // A `payload` of `null` beside `input_payload` counts as absent.
            (Some(json), Some(_)) if json.get() != "null" => {
                return Err(refuse("payload and input_payload: give only one of them"));
            }
            (_, base64) => {
                let bytes = STANDARD.decode(base64.as_deref().unwrap_or_default());
                (bytes.map_err(|_| refuse("input_payload: not base64; JSON goes into `payload`"))?.into(), None)
            }
        };

        if !(0..=PRIORITY_MAX).contains(&self.priority) {
            return Err(refuse(&format!("priority: must be from 0 to {PRIORITY_MAX}")));
        }
        let mut tags = self.tags.clone();
        for (key, value) in marks(address, time) {
            if tags.contains_key(&key) {
                return Err(refuse(&format!("tags: the schedule sets {key}; leave it out")));
            }
            tags.insert(key, value);
        }

        Ok(CreateExecution {
            execution_id: ExecutionId::from_parts(address.partition, id),
            namespace: address.namespace.clone(),
            lane_id: self.lane_id.clone().unwrap_or_else(|| LaneId::new("default")),
            execution_kind: self.execution_kind.as_str().into(),
            input_payload,
            payload_encoding: self.payload_encoding.as_deref().or(encoding).map(Into::into),
            priority: self.priority,
            creator_identity: "schedule".into(),
            idempotency_key: None,
            tags,
            policy_json: self.policy.as_ref().map(|policy| policy.get().to_owned().into()),
            delay_until: None,
            execution_deadline_at: None,
        })
    }
}

impl ScheduledMember {
    /// Describes a member that waits for no other.
    pub fn new(name: impl Into<String>, execution: ScheduledExecution) -> Self {
        let ScheduledExecution {
            execution_kind,
            lane_id,
            payload,
            input_payload,
            payload_encoding,
            priority,
            tags,
            policy,
        } = execution;
        let own = Self { name: name.into(), ..Self::default() };
        Self { execution_kind, lane_id, payload, input_payload, payload_encoding, priority, tags, policy, ..own }
    }

    /// Returns this member as a node of the flow that one run creates.
    fn node(&self, address: &Address, id: Uuid, time: TimestampMs) -> Result<NewNode, EngineError> {
        let Self { execution_kind, lane_id, payload, input_payload, payload_encoding, priority, tags, policy, .. } =
            self.clone();
        let execution = ScheduledExecution {
            execution_kind,
            lane_id,
            payload,
            input_payload,
            payload_encoding,
            priority,
            tags,
            policy,
        };
        let mut create = execution.create(address, id, time)?;
        if self.results {
            results::request(&mut create);
        }

        let policy = match (self.run, self.join.as_ref().map(PolicySpec::check).transpose()?) {
            (None, join) => join,
            (Some(MemberRun::Always), None | Some(EdgeGroupPolicy::AllOf)) => Some(EdgeGroupPolicy::Always),
            _ => {
                return Err(EngineError::invalid_input(
                    "run: a flow member with `run` set to `always` waits for all of its dependencies, but its `join` \
                     option asks to wait for only some; leave out `join` or `run`",
                ));
            }
        };
        Ok(NewNode { name: self.name.clone(), create, policy })
    }
}

impl ScheduledFlow {
    /// Describes a flow whose members name their dependencies in `after`.
    pub fn new(flow_kind: impl Into<String>, members: Vec<ScheduledMember>) -> Self {
        Self { flow_kind: flow_kind.into(), members, edges: Vec::new() }
    }

    /// Returns all dependencies by member index, each with its `data_passing_ref`. An entry of `edges` replaces the
    /// same dependency in `after`.
    fn dependencies(&self) -> Result<Vec<(ShapeEdge, Option<String>)>, EngineError> {
        let number = |name: &str| {
            let found = self.members.iter().position(|member| member.name == name);
            found.map(|at| at as u32).ok_or_else(|| EngineError::invalid_input(format!("there is no member {name}")))
        };
        let mut all = Vec::new();
        for edge in &self.edges {
            let ends = ShapeEdge { upstream: number(&edge.upstream)?, downstream: number(&edge.downstream)? };
            all.push((ends, edge.data_passing_ref.clone()));
        }
        for (downstream, member) in (0..).zip(&self.members) {
            for upstream in &member.after {
                let ends = ShapeEdge { upstream: number(upstream)?, downstream };
                if all.iter().all(|(known, _)| *known != ends) {
                    all.push((ends, None));
                }
            }
        }
        Ok(all)
    }

    /// Returns the command that creates the flow with this id, for the scheduled `time`. The flow is small enough for
    /// one part.
    pub(crate) fn build(
        &self,
        address: &Address,
        salt: &[u8],
        id: Uuid,
        time: TimestampMs,
    ) -> Result<BuildFlow, EngineError> {
        let mut nodes = Vec::new();
        for (index, member) in self.members.iter().enumerate() {
            let node = member.node(address, member_id(id, salt, index), time);
            nodes.push(node.map_err(|error| error.at(&format!("members[{index}]")))?);
        }

        let edge = |(index, (ends, data_passing_ref)): (usize, (ShapeEdge, _))| NewEdge {
            edge_id: beside(id, salt, &format!("edge {index}")).into(),
            upstream: nodes[ends.upstream as usize].create.execution_id,
            downstream: nodes[ends.downstream as usize].create.execution_id,
            data_passing_ref,
        };
        let edges = self.dependencies()?.into_iter().enumerate().map(edge).collect();

        let flow_kind = self.flow_kind.clone();
        let namespace = address.namespace.clone();
        let flow_id = id.into();
        let partition = address.partition;
        Ok(BuildFlow { flow_id, partition, flow_kind, namespace, digest: 0, part: 0, last: true, nodes, edges })
    }

    /// Validates the flow's size, members and graph, by building a run for the address `sample`.
    fn check(&self, sample: &Address) -> Result<(), EngineError> {
        let refuse = |detail: String| Err(EngineError::invalid_input(detail));
        text::label("flow_kind", &self.flow_kind)?;
        let dependencies = self.dependencies()?;
        match self.members.len() + dependencies.len() {
            0 => return refuse("members: a flow needs at least one member".to_owned()),
            1..=SCHEDULE_FLOW_ITEMS_MAX => {}
            items => {
                let remedy = "schedule a handler that submits the flow";
                return refuse(format!(
                    "the flow has {items} members and dependencies, \
                     but a scheduled flow can have at most {SCHEDULE_FLOW_ITEMS_MAX}; {remedy}"
                ));
            }
        }

        let mut shape = Shape { policies: Vec::new(), edges: Vec::new() };
        for (ends, data_passing_ref) in &dependencies {
            text::optional(text::label, "data_passing_ref", data_passing_ref.as_deref())?;
            shape.edges.push(*ends);
        }

        let nodes = self.build(sample, &[], Uuid::nil(), TimestampMs(0))?.nodes;
        shape.policies.extend(nodes.iter().map(|node| node.policy.unwrap_or_default()));
        for (index, (node, inbound)) in nodes.iter().zip(shape.inbound_counts()).enumerate() {
            let place = format!("members[{index}]");
            let name = &node.name;
            text::name("name", name).and_then(|()| check(&node.create)).map_err(|error| error.at(&place))?;
            if nodes[..index].iter().any(|earlier| earlier.name == *name) {
                return refuse(format!("{place}: name: {name} is taken"));
            }
            if matches!(node.policy, Some(EdgeGroupPolicy::Quorum { k, .. }) if k > inbound) {
                return refuse(format!("{place}: join: {name} has only {inbound} dependencies; lower k or add some"));
            }
        }
        shape.check()?;
        let references = dependencies.iter().map(|(_, reference)| reference.as_deref());
        shape.check_taken_results(references, |at| (&nodes[at].name, nodes[at].create.payload_encoding.as_deref()))
    }
}

/// Validates the execution of a run, and rejects the options that make no sense for repeated runs.
fn check(create: &CreateExecution) -> Result<(), EngineError> {
    create.refuse_mailbox("a schedule")?;
    create.check()?;
    let policy = create.policy_json.as_deref().map(Policy::parse).transpose()?.unwrap_or_default();
    if policy.base.is_some_and(|base| base.delay_until.is_some()) {
        return Err(EngineError::invalid_input("policy: the schedule sets the time of each run; drop delay_until"));
    }
    if policy.start_by.is_some() {
        return Err(EngineError::invalid_input(
            "policy: start_by is a fixed date, so all later runs would expire; use start_within_ms instead",
        ));
    }
    Ok(())
}

impl Target {
    /// Reads a stored target.
    ///
    /// # Errors
    ///
    /// `corruption`.
    pub fn of(stored: Option<&ScheduleTarget>) -> Result<Self, EngineError> {
        serde_json::from_str(stored.map_or("", |stored| &stored.json))
            .map_err(|error| EngineError::corruption("ScheduleTarget", "json", &error.to_string()))
    }

    /// Refuses a target of which no run could be created.
    pub(super) fn check(&self) -> Result<(), EngineError> {
        let sample = Address::new(1, Namespace::new("default"), String::new());
        match self {
            Self::Execution(execution) => {
                let create = execution.create(&sample, Uuid::nil(), TimestampMs(0));
                create.and_then(|create| check(&create)).map_err(|error| error.at("execution"))
            }
            Self::Flow(flow) => flow.check(&sample).map_err(|error| error.at("flow")),
        }
    }

    /// Estimates the number of executions and dependencies in one run.
    pub(crate) fn items(&self) -> usize {
        match self {
            Self::Execution(_) => 1,
            Self::Flow(flow) => {
                flow.members.iter().map(|member| 1 + member.after.len()).sum::<usize>() + flow.edges.len()
            }
        }
    }
}
