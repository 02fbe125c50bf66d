//! Implements `describe_cluster`, which shows operators each node's state and its [share](super::placement) of the
//! partitions.
//!
//! It answers from the cached [`Directory`](super::directory::Directory), without calling the store or a peer. So it
//! also works during an outage. `flow_partitions` lists the partitions that hold executions, and `hold` is an
//! operator's pause of rebalancing.

use super::Cluster;
use super::node_info::NodeInfo;
use super::peer::Reachability;
use crate::engine::EngineHandle;
use leasehold_contract::{ClusterDescription, DescribeCluster, EngineResult, NodeDescription, NodeState};
use leasehold_core::partition::PartitionFamily;
use leasehold_core::time::Rfc3339;
use std::future::{Ready, ready};

/// Describes the cluster. A node without one describes itself as the only member.
pub(crate) fn describe_cluster(engine: &EngineHandle, _: DescribeCluster) -> Ready<EngineResult<ClusterDescription>> {
    let env = &engine.env;
    let mut view = ClusterDescription::default();
    engine.tag().as_str().clone_into(&mut view.store);
    view.format = leasehold_backend::upgrade::FORMAT;
    env!("CARGO_PKG_VERSION").clone_into(&mut view.version);
    view.partitions = env.options.partitions.all().count() as u32;

    if let Some(cluster) = &env.cluster {
        add_nodes(engine, cluster, &mut view);
    } else {
        let mut node = NodeDescription::default();
        node.is_self = true;
        node.version = Some(view.version.clone());
        node.started_at = Some(Rfc3339(env.meters.started.1));
        node.partitions = engine.router.routes().served().len() as u32;
        node.share = view.partitions;

        view.free_partitions = view.partitions.saturating_sub(node.partitions);
        view.is_balanced = view.free_partitions == 0;
        view.items = vec![node];
    }
    ready(Ok(view))
}

/// Fills in the cluster's state and its nodes: the live ones sorted by label, then the recently lost ones.
fn add_nodes(engine: &EngineHandle, cluster: &Cluster, view: &mut ClusterDescription) {
    let now = engine.env.time.now();
    let lost = cluster.lost_nodes(engine.env.clock.monotonic());
    let directory = cluster.directory();
    let table = directory.table(&engine.env.options.partitions);

    view.is_cluster = true;
    view.free_partitions = table.free().count() as u32;
    view.is_balanced = view.free_partitions == 0 && table.is_balanced();
    view.hold = directory.overrides.hold.as_ref().map(|hold| format!("{}: {}", hold.by, hold.reason));

    let given = |text: &String| Some(text.clone()).filter(|text| !text.is_empty());
    for (id, info) in &directory.members {
        let mut node = NodeDescription::default();
        let reach = directory.peers.get(id).map(|peer| peer.reach());
        node.node_id = id.to_string();
        node.is_self = directory.node == Some(*id);
        node.partitions = table.owned(*id).count() as u32;
        node.share = table.share(*id) as u32;
        let flows = table.owned(*id).filter(|partition| partition.family == PartitionFamily::Flow);
        node.flow_partitions = flows.map(|partition| partition.index).collect();

        let is_leaving =
            matches!(reach, Some(Reachability::Up { is_leaving: true })) || node.is_self && cluster.is_leaving();
        node.trouble = if let Some(Reachability::Unreachable(cause)) = reach { Some(cause) } else { None };
        let is_drained = directory.overrides.drained.contains(id);
        node.state = match info {
            // It uses the store, but has published no cluster address.
            None => NodeState::Outside,
            Some(info) if info.leaving || is_leaving => NodeState::Leaving,
            Some(_) if node.trouble.is_some() => NodeState::Silent,
            Some(_) if is_drained && node.partitions > 0 => NodeState::Draining,
            Some(_) if is_drained => NodeState::Drained,
            Some(info) if info.weight <= 0.0 => NodeState::Forwarding,
            Some(_) => NodeState::Serving,
        };

        if let Some(NodeInfo { label, address, http_address, zone, version, started_at, .. }) = info {
            node.label.clone_from(label);
            node.address = given(address);
            node.http_address = given(http_address);
            node.zone = given(zone);
            node.version = given(version);
            node.started_at = Some(Rfc3339(*started_at));
        }
        view.items.push(node);
    }
    view.items.sort_by(|one, other| one.label.cmp(&other.label));

    for gone in lost {
        let mut node = NodeDescription::default();
        node.node_id = gone.node.to_string();
        node.label = gone.label;
        node.address = Some(gone.address);
        node.state = NodeState::Lost;
        node.lost_at = Some(Rfc3339(now.minus(gone.ago_ms)));
        view.items.push(node);
    }
}
