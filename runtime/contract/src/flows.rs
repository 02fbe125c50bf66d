//! The types of flows. A flow is a graph of executions, its *members*, in which a *downstream* member depends on its
//! *upstream* members.
//!
//! A member's join policy says how many of its upstreams must succeed before it runs. `submit_flow` creates a whole
//! flow. To build one piece by piece instead, first stage each dependency, which adds it to the graph, and then apply
//! it, which makes the downstream wait.

mod digest;
mod spec;
mod views;

pub use spec::{FlowEdgeSpec, FlowNodeSpec, FlowSpec, SubmitFlowOutcome};
pub use views::{
    EdgeDirection, EdgeGroupSnapshot, EdgeSnapshot, FlowEntry, FlowMember, FlowMemberPage, FlowPage, FlowSnapshot,
    FlowStatus, InboundEdge,
};
