//! Models flows, independently of their records and commands.
//!
//! A flow is a graph of executions, its *members*. Each dependency, or *edge*, makes a *downstream* member wait for an
//! *upstream* member. A member's *join* (`EdgeGroup`) tracks its dependencies, and its policy says how many of them
//! must succeed. The join *fires* once, either as satisfied, which lets the member run, or as impossible, which skips
//! it. A member is *lost* if it finished without success.
//!
//! `shape` validates a declared graph, and `search` keeps a growing graph free of cycles. `graph` loads a stored flow
//! to derive its final state, and `replay` plans its replay. The rules are in `command/flow`.

mod counts;
mod graph;
mod group;
#[cfg(feature = "test-checks")]
mod interpreter;
mod policy;
mod replay;
pub mod results;
mod search;
mod shape;

pub use counts::{PublicFlowState, StateCounts};
pub use graph::{Graph, NAMES_SHOWN, name_list};
pub use group::{Bucket, EdgeGroup, GroupState, Resolution, SlotState};
#[cfg(feature = "test-checks")]
pub use interpreter::{ExpectedState, Interpreter};
pub use policy::{EdgeGroupPolicy, OnSatisfied, PolicySpec, QUORUM_MAX};
pub(crate) use replay::replay_first;
pub use search::{CYCLE_SEARCH_NODES_MAX, Reach, reaches};
pub use shape::{Shape, ShapeEdge};

use crate::error::{ContentionKind, EngineError};

/// The maximum number of members in a flow.
pub const FLOW_NODES_MAX: u32 = 10_000;

/// The maximum number of dependencies in a flow.
pub const FLOW_EDGES_MAX: u32 = 50_000;

/// The only kind of dependency there is.
pub const SUCCESS_ONLY: &str = "success_only";

/// Refuses a flow with more members than allowed.
///
/// # Errors
///
/// `invalid_input`.
pub fn check_nodes(count: usize) -> Result<(), EngineError> {
    within("nodes", count, FLOW_NODES_MAX)
}

/// Refuses a flow with more dependencies than allowed.
///
/// # Errors
///
/// `invalid_input`.
pub fn check_edges(count: usize) -> Result<(), EngineError> {
    within("edges", count, FLOW_EDGES_MAX)
}

fn within(what: &str, count: usize, max: u32) -> Result<(), EngineError> {
    if count > max as usize {
        return Err(EngineError::invalid_input(format!("flow {what}: got {count}, but the limit is {max}")));
    }
    Ok(())
}

/// Refuses a change that was planned against another version of the graph.
///
/// # Errors
///
/// `stale_graph_revision`.
pub fn check_revision(expected: u64, stored: u64) -> Result<(), EngineError> {
    if expected != stored {
        return Err(ContentionKind::StaleGraphRevision.into());
    }
    Ok(())
}

/// Refuses a kind of dependency that does not exist.
///
/// # Errors
///
/// `invalid_input`.
pub fn check_dependency_kind(kind: &str) -> Result<(), EngineError> {
    if kind != SUCCESS_ONLY {
        let shown: String = kind.chars().take(64).collect();
        return Err(EngineError::invalid_input(format!("unsupported dependency_kind: {shown}")));
    }
    Ok(())
}

#[cfg(test)]
mod tests;
