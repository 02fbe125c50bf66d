//! The types of flows, which are graphs of executions in which downstreams depend on upstreams.
//!
//! A member's join decides when it may run. `submit_flow` creates a whole flow. To build one piece by piece instead,
//! first stage each dependency, which adds it to the graph, and then apply it, which makes the downstream wait.

mod digest;
mod spec;
mod views;

pub use spec::{FlowEdgeSpec, FlowNodeSpec, FlowSpec, SubmitFlowOutcome};
pub use views::{
    EdgeDirection, EdgeGroupSnapshot, EdgeSnapshot, FlowEntry, FlowMember, FlowMemberPage, FlowPage, FlowSnapshot,
    FlowStatus, InboundEdge,
};
