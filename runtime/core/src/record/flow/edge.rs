//! Defines the records of a flow's dependencies, or edges. Each makes a downstream execution wait for an upstream one.
//!
//! An `Edge` is the full record. Both of its ends also list it, as an `OutEdge` and an `InEdge`, so that a rule can go
//! from a member to its neighbours without a scan. A member lists its first few dependencies in its own record, and the
//! rest in pages. [`EdgeGroup`](crate::flow::EdgeGroup) tracks each dependency in a numbered slot, from when it is
//! staged (added to the graph) until its upstream has finished.

use crate::flow::SUCCESS_ONLY;
use crate::ids::{EdgeId, ExecutionId, FlowId};
use crate::time::TimestampMs;

/// The number of dependencies per direction stored in the member's own record. Most members have no more, and these
/// need no separate row.
pub const OWN_EDGES: u32 = 4;

/// The number of dependencies per page.
pub const PAGE_EDGES: u32 = 128;

/// The location of a dependency's entry, derived from its position among a member's outbound or inbound dependencies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Listed {
    /// In the member's own record, at this index.
    Own(usize),
    /// On this page, at this index.
    Page(u32, usize),
}

impl Listed {
    /// Returns the location of the member's dependency with this index.
    pub const fn at(place: u32) -> Self {
        match place.checked_sub(OWN_EDGES) {
            None => Self::Own(place as usize),
            Some(further) => Self::Page(further / PAGE_EDGES, (further % PAGE_EDGES) as usize),
        }
    }

    /// Returns the number of overflow pages for a member with `count` dependencies.
    pub const fn pages(count: u32) -> u32 {
        count.saturating_sub(OWN_EDGES).div_ceil(PAGE_EDGES)
    }
}

/// One dependency. The record never changes: the downstream's `EdgeGroup` tracks whether the dependency is in force and
/// whether its upstream has finished.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct Edge {
    /// Its identity.
    pub edge_id: EdgeId,
    /// The flow.
    pub flow_id: FlowId,
    /// The member that must succeed.
    pub upstream: ExecutionId,
    /// The member that waits for the upstream.
    pub downstream: ExecutionId,
    /// Its place among the dependencies of the downstream.
    pub slot: u32,
    /// If this is set, the upstream's result becomes the downstream's payload.
    pub data_passing_ref: Option<String>,
    /// When it was staged.
    pub created_at: TimestampMs,
}

impl Edge {
    /// The only kind there is.
    pub const DEPENDENCY_KIND: &'static str = SUCCESS_ONLY;
    /// The only condition there is.
    pub const SATISFACTION_CONDITION: &'static str = "all_required";
    /// The state shown to readers.
    pub const EDGE_STATE: &'static str = "pending";
    /// The creator named for every dependency.
    pub const CREATED_BY: &'static str = "engine";

    /// Returns true if the upstream's result becomes the downstream's payload.
    pub const fn passes_data(&self) -> bool {
        self.data_passing_ref.is_some()
    }
}

/// A dependency as seen from its upstream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct OutEdge {
    /// The dependency.
    pub edge_id: EdgeId,
    /// The member that waits for the upstream.
    pub downstream: ExecutionId,
    /// Its place among the dependencies of the downstream.
    pub slot: u32,
    /// True if the upstream's result becomes the downstream's payload.
    pub passes_data: bool,
}

/// Dependencies that leave a member and that it does not list itself, in the
/// order of staging.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct OutPage {
    /// The flow.
    pub flow_id: FlowId,
    /// The member they leave.
    pub upstream: ExecutionId,
    /// Which page, from 0.
    pub page: u32,
    /// At most [`PAGE_EDGES`].
    pub edges: Vec<OutEdge>,
}

/// A dependency as seen from its downstream; its place there is its slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct InEdge {
    /// The dependency.
    pub edge_id: EdgeId,
    /// The member that must succeed.
    pub upstream: ExecutionId,
    /// True if the upstream's result becomes the downstream's payload.
    pub passes_data: bool,
}

/// Dependencies that enter a member and that it does not list itself, in the
/// order of their slots.
#[derive(Clone, Debug, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct InPage {
    /// The flow.
    pub flow_id: FlowId,
    /// The member they enter.
    pub downstream: ExecutionId,
    /// Which page, from 0.
    pub page: u32,
    /// At most [`PAGE_EDGES`].
    pub edges: Vec<InEdge>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_dependencies_are_the_members_own_and_the_rest_lies_on_pages() {
        let places = [0, 3, 4, 131, 132].map(Listed::at);
        let page = Listed::Page;
        assert_eq!(places, [Listed::Own(0), Listed::Own(3), page(0, 0), page(0, 127), page(1, 0)]);
        assert_eq!([0, 4, 5, 132, 133].map(Listed::pages), [0, 0, 1, 1, 2]);
    }
}
