//! Holds the rules of flows, which are graphs of executions (members) joined by dependencies.
//!
//! A flow and its members share a partition. So whichever command finishes a member, the same change set resolves its
//! dependents (`member_rule`, `cascade`) and updates the flow's counts.
//!
//! A flow fails if any member failed, expired, was cancelled or was skipped, unless that member was needed only for
//! quorums that were reached without it. [`crate::flow`] defines the terms.

mod add_execution_to_flow;
mod apply_dependency_to_child;
mod build_flow;
mod cancel_flow;
mod cascade;
mod create_flow;
mod edges;
mod eligibility;
pub(super) mod member_rule;
mod parking;
mod passing;
mod recount;
mod replay_flow;
mod replay_step;
mod resolve_dependency;
pub(crate) mod results;
mod set_edge_group_policy;
mod set_flow_tag;
mod sibling_cancel;
mod stage_dependency_edge;
mod view;

pub use add_execution_to_flow::{AddExecutionToFlow, AddOutcome};
pub use apply_dependency_to_child::{ApplyDependencyToChild, ApplyOutcome};
pub use build_flow::{BuildFlow, BuildOutcome, NewNode, UNSEALED_MS_MAX};
pub use cancel_flow::{
    ALREADY_TERMINAL_MEMBER_CAP, AckCancelMember, CANCEL_GRACE_MS, CANCEL_WAIT_MS_MAX, CancelFlow, CancelFlowHeader,
    CancelFlowOutcome, CancelHeaderOutcome, CancelWait, CancelWaited, GRACE_MS_MAX, cancel_flow_outcome,
};
pub use cascade::Limits;
pub use create_flow::{CreateFlow, CreateFlowOutcome};
pub use edges::NewEdge;
pub use eligibility::{EvaluateFlowEligibility, FlowEligibility, ProjectFlowSummary};
pub use recount::RecountFlow;
pub use replay_flow::{ReplayFlow, ReplayFlowOutcome, ReplayedMember};
pub use resolve_dependency::{AdvanceFlow, Advanced, CascadeCompletion, CascadeOutcome, ResolveDependency};
pub use set_edge_group_policy::{SetEdgeGroupPolicy, SetPolicyOutcome};
pub use set_flow_tag::{FlowTagSet, SetFlowTag};
pub use sibling_cancel::{DrainOutcome, DrainSiblingCancelGroup, ReconcileOutcome, ReconcileSiblingCancelGroup};
pub use stage_dependency_edge::{StageDependencyEdge, Staged};
pub use view::{FlowView, Halt};

use super::{Command, HasOutcome, Operation, Reply, Row, Subject, named};
use crate::decision::Context;
use crate::flow::Resolution;
use crate::ids::FlowId;
use crate::record::flow::FlowKey;
use crate::record::{RecordKey, Storable};

/// The environment in which a rule runs: all its inputs other than the command and the records.
#[derive(Clone, Copy, Debug)]
pub struct On<'c> {
    /// The current time and randomness.
    pub context: &'c Context,
    /// The size limits of a change set.
    pub limits: Limits,
}

/// The rule that decides an operation on a flow. Private to the core: the outside calls [`decide`](super::decide).
///
/// The supertrait only names the command's `Outcome` type.
pub(crate) trait DecideFlow: HasOutcome {
    /// The flow it is about.
    fn flow_id(&self) -> FlowId;
    /// Returns the records to load besides the flow's header and summary.
    fn further_keys(&self) -> Vec<RecordKey> {
        Vec::new()
    }
    /// Returns the keys that cannot exist yet if the command's ids were freshly generated.
    fn minted(&self) -> Vec<RecordKey> {
        Vec::new()
    }
    /// The rule.
    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<Self::Outcome, Halt>;
}

/// Returns the keys of the two records that every flow has: its header and its summary.
fn header(flow_id: FlowId) -> [RecordKey; 2] {
    [FlowKey::Flow(flow_id).into(), FlowKey::Summary(flow_id).into()]
}

/// Generates `FlowCommand` and `FlowReply` from rows of: arguments => outcome, operation name.
macro_rules! flow_commands {
    ($($name:ident => $outcome:ty, $wire:literal;)+) => {
        /// Every operation on one flow, with its arguments.
        #[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
        pub enum FlowCommand {
            $(#[doc = concat!("`", $wire, "`.")] $name(Box<$name>),)+
        }

        /// The responses, with one variant per operation.
        #[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
        pub enum FlowReply {
            $(#[doc = concat!("Of `", $wire, "`.")] $name($outcome),)+
        }

        impl FlowCommand {
            /// The names of all operations.
            pub const NAMES: &'static [&'static str] = &[$($wire),+];

            /// The operation's name.
            pub const fn name(&self) -> &'static str {
                match self { $(Self::$name(_) => $wire),+ }
            }

            /// The flow it is about.
            pub fn flow_id(&self) -> FlowId {
                match self { $(Self::$name(args) => args.flow_id()),+ }
            }

            /// Returns the records to load before the rule runs.
            pub(super) fn keys(&self) -> Vec<RecordKey> {
                let mut keys = match self { $(Self::$name(args) => args.further_keys()),+ };
                keys.extend(header(self.flow_id()));
                keys
            }

            /// Returns the keys of the records that it creates.
            pub(super) fn minted(&self) -> Vec<RecordKey> {
                match self { $(Self::$name(args) => args.minted()),+ }
            }

            /// Returns its row in the table of operations.
            pub(super) const fn row(&self) -> &'static Row {
                match self { $(Self::$name(_) => const { named($wire) }),+ }
            }

            pub(super) fn rule(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<FlowReply, Halt> {
                match self { $(Self::$name(args) => args.decide(view, on).map(FlowReply::$name)),+ }
            }
        }

        $(impl HasOutcome for $name {
            type Outcome = $outcome;
        }

        impl Storable for $name {
            const VARIANT: &'static str = "Flow";
            const INNER: Option<&'static str> = Some(stringify!($name));

            fn subject(&self) -> Subject {
                Subject::Flow(self.flow_id())
            }
        }

        impl Operation for $name {
            type Outcome = $outcome;
            const NAME: &'static str = $wire;

            fn into_command(self) -> Command {
                Command::Flow(FlowCommand::$name(Box::new(self)))
            }

            fn outcome(reply: Reply) -> Result<Self::Outcome, Reply> {
                match reply {
                    Reply::Flow(FlowReply::$name(outcome)) => Ok(outcome),
                    other => Err(other),
                }
            }
        })+
    };
}

flow_commands! {
    CreateFlow => CreateFlowOutcome, "create_flow";
    AddExecutionToFlow => AddOutcome, "add_execution_to_flow";
    StageDependencyEdge => Staged, "stage_dependency_edge";
    ApplyDependencyToChild => ApplyOutcome, "apply_dependency_to_child";
    SetEdgeGroupPolicy => SetPolicyOutcome, "set_edge_group_policy";
    ResolveDependency => Resolution, "resolve_dependency";
    CascadeCompletion => CascadeOutcome, "cascade_completion";
    EvaluateFlowEligibility => FlowEligibility, "evaluate_flow_eligibility";
    CancelFlow => CancelHeaderOutcome, "cancel_flow";
    CancelFlowHeader => CancelHeaderOutcome, "cancel_flow_header";
    AckCancelMember => (), "ack_cancel_member";
    DrainSiblingCancelGroup => DrainOutcome, "drain_sibling_cancel_group";
    ReconcileSiblingCancelGroup => ReconcileOutcome, "reconcile_sibling_cancel_group";
    ProjectFlowSummary => bool, "project_flow_summary";
    SetFlowTag => FlowTagSet, "set_flow_tag";
    ReplayFlow => ReplayFlowOutcome, "replay_flow";
    AdvanceFlow => Advanced, "advance_flow";
    BuildFlow => BuildOutcome, "build_flow";
}
