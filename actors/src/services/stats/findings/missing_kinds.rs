//! Finds the nodes that own keys of a kind of live actor that they have not registered.
//!
//! Partitions are placed without regard to kinds, so every call to such a key fails. That is normal for a moment during
//! a deploy that adds or removes a kind.

use super::Scope;
use super::wording::finding;
use crate::cluster::protocol::Report;
use crate::cluster::{ClusterReport, NodeInfo};
use futures::future::join_all;
use leasehold_contract::{EngineResult, Finding, FindingPage, Severity};
use std::collections::BTreeSet;

/// A node is reported only after it has owned keys for this long, and only for a kind that is registered on a node that
/// has run for this long.
const REPORTED_AFTER_MS: u64 = 60_000;

pub(super) async fn check(scope: Scope<'_>) -> EngineResult<FindingPage> {
    let mut page = FindingPage::default();
    let env = &scope.engine.env;
    // Live actors belong to no namespace.
    let Some(cluster) = env.cluster.as_ref().filter(|_| scope.namespace.is_none()) else { return Ok(page) };

    // Ask each node which kinds it has registered.
    let mut reports = Vec::from_iter(scope.engine.cluster_report());
    let peers = cluster.peers();
    for response in join_all(peers.iter().map(|peer| peer.ask(&Report {}))).await {
        match response {
            Ok(report) => reports.push(report),
            Err(_) => page.unchecked.push("The kinds of live actors of one node could not be checked.".to_owned()),
        }
    }
    let with_info = |report: ClusterReport| Some((cluster.info_of(report.node?)?, report));
    let nodes: Vec<_> = reports.into_iter().filter_map(with_info).collect();

    let now = env.time.now();
    let established = nodes.iter().filter(|(info, _)| now.since(info.started_at) >= REPORTED_AFTER_MS);
    let kinds: BTreeSet<_> = established.flat_map(|(_, report)| &report.actor_kinds).collect();
    for (info, report) in nodes.iter().filter(|(_, report)| report.owner_for_ms >= Some(REPORTED_AFTER_MS)) {
        let missing = kinds.iter().filter(|kind| !report.actor_kinds.contains(kind));
        page.items.extend(missing.map(|kind| describe(info, kind)));
    }
    Ok(page)
}

fn describe(node: &NodeInfo, kind: &str) -> Finding {
    let summary = format!("The node {:?} owns keys of the live actor {kind:?}, but has not registered it.", node.label);
    let detail = "Every call to those keys fails. Register the actor on that node, or set `weight = 0` in its cluster \
                  settings, so that it owns no keys."
        .to_owned();
    let mut found = finding("live_actor_missing", Severity::Failure, summary, detail, &["cluster"]);
    found.count = 1;
    found
}
