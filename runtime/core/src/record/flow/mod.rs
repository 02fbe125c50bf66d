//! Defines the records of a flow, and the keys that name them.
//!
//! A flow is stored in small records, so that a change rewrites little:
//!
//! - A header, and a summary that counts the members in each state.
//! - One record for each member, with its join and its first few dependencies.
//! - One record for each dependency.
//! - Pages of bounded size for the lists that can grow: the members, and a member's further dependencies.
//!
//! Each key can be computed from other records, so a rule walks a flow by loading keys, and never scans.

mod edge;
mod header;
mod member;
mod work;

pub use edge::{Edge, InEdge, InPage, Listed, OWN_EDGES, OutEdge, OutPage, PAGE_EDGES};
pub use header::{CancellationPolicy, Flow, FlowBuild, FlowCancellation, FlowSummary};
pub use member::{Beneath, Member, MemberPage, PAGE_MEMBERS};
pub use work::{Continuation, Ordinals, PendingCancels, ReplayStep, Replays, SiblingCancels, Work};

use crate::codec::Stored;
use crate::ids::{EdgeId, FlowId};
use std::sync::Arc;
use uuid::Uuid;

/// Names a record of a flow within its partition. Members are named by the
/// uuids of their executions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
pub enum FlowKey {
    /// The header.
    Flow(FlowId),
    /// The counts.
    Summary(FlowId),
    /// A page of members in the order in which they joined.
    MemberPage(FlowId, u32),
    /// A member.
    Member(FlowId, Uuid),
    /// A dependency.
    Edge(FlowId, EdgeId),
    /// A page of further dependencies that leave a member.
    OutPage(FlowId, Uuid, u32),
    /// A page of further dependencies that enter a member.
    InPage(FlowId, Uuid, u32),
    /// The deferred work of a flow.
    Continuation(FlowId),
    /// The upstreams that a fired join of this member cancels.
    SiblingCancels(FlowId, Uuid),
    /// The members that the cancellation of the flow still has to end.
    PendingCancels(FlowId),
    /// The progress of building a flow from a declaration.
    Build(FlowId),
}

impl FlowKey {
    /// The flow it belongs to.
    pub const fn flow_id(&self) -> FlowId {
        match self {
            Self::Flow(id)
            | Self::Summary(id)
            | Self::MemberPage(id, _)
            | Self::Member(id, _)
            | Self::Edge(id, _)
            | Self::OutPage(id, ..)
            | Self::InPage(id, ..)
            | Self::Continuation(id)
            | Self::SiblingCancels(id, _)
            | Self::PendingCancels(id)
            | Self::Build(id) => *id,
        }
    }

    /// The kind of record, as stores and errors name it.
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::Flow(_) => Flow::KIND,
            Self::Summary(_) => FlowSummary::KIND,
            Self::MemberPage(..) => MemberPage::KIND,
            Self::Member(..) => Member::KIND,
            Self::Edge(..) => Edge::KIND,
            Self::OutPage(..) => OutPage::KIND,
            Self::InPage(..) => InPage::KIND,
            Self::Continuation(_) => Continuation::KIND,
            Self::SiblingCancels(..) => SiblingCancels::KIND,
            Self::PendingCancels(_) => PendingCancels::KIND,
            Self::Build(_) => FlowBuild::KIND,
        }
    }
}

/// Generates `FlowRecord` from rows of a variant, its type, its name in errors, its doc comment and its key.
macro_rules! flow_records {
    ($($name:ident, $type:ident, $kind:literal, $doc:literal, |$record:ident| $key:expr;)+) => {
        /// A record of a flow, of any kind.
        #[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
        pub enum FlowRecord {
            $(#[doc = $doc] $name(Arc<$type>),)+
        }

        impl FlowRecord {
            /// The key of the record.
            pub fn key(&self) -> FlowKey {
                match self { $(Self::$name($record) => $key,)+ }
            }
        }

        $(
            impl Stored for $type {
                const KIND: &'static str = $kind;
            }

            crate::wire::serde_as_stored!($type);

            impl From<$type> for FlowRecord {
                fn from(record: $type) -> Self {
                    Self::$name(Arc::new(record))
                }
            }
        )+
    };
}

flow_records! {
    Flow, Flow, "flow", "The header.", |record| FlowKey::Flow(record.flow_id);
    Summary, FlowSummary, "flow_summary", "The counts.", |record| FlowKey::Summary(record.flow_id);
    MemberPage, MemberPage, "flow_member_page", "A page of members.",
        |record| FlowKey::MemberPage(record.flow_id, record.page);
    Member, Member, "flow_member", "A member.",
        |record| FlowKey::Member(record.flow_id, record.execution_id.uuid());
    Edge, Edge, "edge", "A dependency.", |record| FlowKey::Edge(record.flow_id, record.edge_id);
    OutPage, OutPage, "edge_out_page", "A page of the dependencies that leave a member.",
        |record| FlowKey::OutPage(record.flow_id, record.upstream.uuid(), record.page);
    InPage, InPage, "edge_in_page", "A page of the dependencies that enter a member.",
        |record| FlowKey::InPage(record.flow_id, record.downstream.uuid(), record.page);
    Continuation, Continuation, "continuation", "What is left to do.",
        |record| FlowKey::Continuation(record.flow_id);
    SiblingCancels, SiblingCancels, "sibling_cancels", "What a fired join cancels.",
        |record| FlowKey::SiblingCancels(record.flow_id, record.downstream.uuid());
    PendingCancels, PendingCancels, "pending_cancels", "What a cancelled flow still has to end.",
        |record| FlowKey::PendingCancels(record.flow_id);
    Build, FlowBuild, "flow_build", "How far the building has come.", |record| FlowKey::Build(record.flow_id);
}
