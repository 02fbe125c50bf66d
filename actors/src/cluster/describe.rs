//! Implements `describe_cluster` from the node's directory. It waits for no store and no peer.

use super::Cluster;
use super::card::Card;
use super::peer::Reach;
use crate::engine::EngineHandle;
use leasehold_contract::{ClusterDescription, DescribeCluster, EngineResult, NodeDescription, NodeState};
use leasehold_core::partition::PartitionFamily;
use leasehold_core::time::Rfc3339;
use std::future::{Ready, ready};

pub(crate) fn describe_cluster(engine: &EngineHandle, _: DescribeCluster) -> Ready<EngineResult<ClusterDescription>> {
    let (env, mut view) = (&engine.env, ClusterDescription::default());
    (view.store, view.format) = (engine.tag().as_str().to_owned(), env.format.get());
    env!("CARGO_PKG_VERSION").clone_into(&mut view.version);
    view.partitions = env.options.partitions.all().count() as u32;
    if let Some(cluster) = &env.cluster {
        add_nodes(engine, cluster, &mut view);
    } else {
        let mut node = NodeDescription::default();
        (node.is_self, node.version) = (true, Some(view.version.clone()));
        node.started_at = Some(Rfc3339(env.meters.started.1));
        (node.partitions, node.share) = (engine.router.routes().served().len() as u32, view.partitions);
        view.free_partitions = view.partitions.saturating_sub(node.partitions);
        (view.is_balanced, view.items) = (view.free_partitions == 0, vec![node]);
    }
    ready(Ok(view))
}

fn add_nodes(engine: &EngineHandle, cluster: &Cluster, view: &mut ClusterDescription) {
    let (now, lost) = (engine.env.time.now(), cluster.lost_nodes(engine.env.clock.monotonic()));
    let directory = cluster.directory();
    let table = directory.table(&engine.env.options.partitions);
    (view.is_cluster, view.free_partitions) = (true, table.free().count() as u32);
    view.is_balanced = view.free_partitions == 0 && table.is_balanced();
    view.hold = directory.wishes.hold.as_ref().map(|hold| format!("{}: {}", hold.by, hold.reason));
    let given = |text: &String| Some(text.clone()).filter(|text| !text.is_empty());
    for (id, card) in &directory.members {
        let (mut node, reach) = (NodeDescription::default(), directory.peers.get(id).map(|peer| peer.reach()));
        (node.node_id, node.is_self) = (id.to_string(), directory.node == Some(*id));
        (node.partitions, node.share) = (table.owned(*id).count() as u32, table.share(*id) as u32);
        let flows = table.owned(*id).filter(|partition| partition.family == PartitionFamily::Flow);
        node.flow_partitions = flows.map(|partition| partition.index).collect();
        let is_leaving = matches!(reach, Some(Reach::Up { is_leaving: true })) || node.is_self && cluster.is_leaving();
        node.trouble = if let Some(Reach::Doubtful(cause)) = reach { Some(cause) } else { None };
        let is_drained = directory.wishes.drained.contains(id);
        node.state = match card {
            None => NodeState::Outside,
            Some(card) if card.leaving || is_leaving => NodeState::Leaving,
            Some(_) if node.trouble.is_some() => NodeState::Silent,
            Some(_) if is_drained && node.partitions > 0 => NodeState::Draining,
            Some(_) if is_drained => NodeState::Drained,
            Some(card) if card.weight <= 0.0 => NodeState::Forwarding,
            Some(_) => NodeState::Serving,
        };
        if let Some(Card { label, address, http_address, zone, version, started_at, .. }) = card {
            (node.label, node.address, node.http_address) = (label.clone(), given(address), given(http_address));
            (node.zone, node.version, node.started_at) = (given(zone), given(version), Some(Rfc3339(*started_at)));
        }
        view.items.push(node);
    }
    view.items.sort_by(|one, other| one.label.cmp(&other.label));
    for gone in lost {
        let mut node = NodeDescription::default();
        (node.node_id, node.label, node.address) = (gone.node.to_string(), gone.label, Some(gone.address));
        (node.state, node.lost_at) = (NodeState::Lost, Some(Rfc3339(now.minus(gone.ago_ms))));
        view.items.push(node);
    }
}
