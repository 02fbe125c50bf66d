//! Implements `describe_supervision`, which reports how many components of each role run, and how often they failed.
//!
//! Each node keeps these counts in memory. This file sums them over all nodes.

use crate::engine::{EngineHandle, remote_calls};
use crate::supervision::Role;
use leasehold_contract::{DescribeSupervision, EngineResult, Supervised, SupervisionTree};

/// The name of the call between nodes.
pub(crate) const CALL: &str = "describe_supervision";

pub(crate) async fn describe_supervision(
    engine: &EngineHandle,
    args: DescribeSupervision,
) -> EngineResult<SupervisionTree> {
    let (others, missing) = remote_calls::gather::<Vec<Supervised>>(engine, CALL, &args).await;
    let mut tree = SupervisionTree::default();
    tree.items = here(engine);
    tree.missing_nodes = missing;
    for other in others.into_iter().flatten() {
        match tree.items.iter_mut().find(|sum| sum.kind == other.kind) {
            Some(sum) => add(sum, other),
            None => tree.items.push(other),
        }
    }
    Ok(tree)
}

/// Adds another node's counts for the same role, and keeps the later of the two failures.
fn add(sum: &mut Supervised, other: Supervised) {
    sum.running += other.running;
    sum.restarts += other.restarts;
    sum.recent += other.recent;
    if other.failed_at.map(|at| at.0) > sum.failed_at.map(|at| at.0) {
        sum.failed_at = other.failed_at;
        sum.last_failure = other.last_failure;
    }
}

/// Describes the tree of this node.
pub(crate) fn here(engine: &EngineHandle) -> Vec<Supervised> {
    let env = &engine.env;
    let describe = |&role| {
        let mut row = env.tree.describe(role);
        if role == Role::Fleet {
            row.running = engine.fleets().len() as u64;
        }
        if let Some(cluster) = &env.cluster {
            row.last_failure = row.last_failure.map(|cause| format!("node {}: {cause}", cluster.label()));
        }
        row
    };
    Role::ALL.iter().map(describe).collect()
}
