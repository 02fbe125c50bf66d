//! `leasehold cluster why`: lists everything that keeps a cluster from being balanced and connected.

use super::Shown;
use super::view::{Member, View, short, spelled, tenths};
use leasehold::cluster::LostNode;
use leasehold_cli::output::printable;
use leasehold_core::partition::Partition;
use serde_json::json;
use std::collections::BTreeMap;

/// One cause: its `kind` in the JSON output, and a sentence for people.
type Reason = (&'static str, String);

/// Returns the causes that are faults: partitions without an owner, and nodes that are down or cannot be reached.
pub fn troubles(view: &View) -> Vec<Reason> {
    let mut reasons = Vec::new();
    let free = view.table.free().count();
    if free > 0 {
        let next = if view.members.iter().any(|member| view.is_sharing(member.node)) {
            "live nodes will take them over within 2 s"
        } else if view.has_lapsed() {
            "no node has renewed its lease. If the nodes are running, the store is slow, paused or unreachable; their \
             /healthz and logs name the cause. Otherwise start them"
        } else {
            "no node can take them; start one with cluster.listen and a weight above 0, or undo a drain"
        };
        reasons.push(("free", format!("{free} partitions have no live owner: {next}")));
    }

    for member in &view.members {
        let name = member.name();
        if member.lease_ms == 0 {
            reasons
                .push(("lapsed", format!("the lease of {name} has expired: it has crashed or cannot reach the store")));
        } else if member.card.is_none() {
            let cause = "it has no cluster.listen, or runs an older version. Other nodes cannot reach its partitions";
            reasons.push(("outside", format!("{name} is outside the cluster: {cause}")));
        }
        let silence = member.silence.iter();
        reasons.extend(silence.map(|cause| ("silent", format!("{name} does not respond to this command: {cause}"))));
        for link in member.report.iter().flat_map(|report| &report.links) {
            if let Some((peer, cause)) = view.member(link.node).zip(link.trouble.as_ref()) {
                reasons.push(("link", format!("{name} cannot reach {}: {cause}", peer.name())));
            }
        }
    }
    reasons
}

/// Names the nodes that the others have lost in the last minutes.
fn losses(view: &View) -> Vec<Reason> {
    let lost = view.reports().flat_map(|report| &report.lost);
    let lost: BTreeMap<_, _> = lost.map(|one| (one.node, one)).collect();
    let reason = |one: &LostNode| {
        let (id, label, address, ago) = (short(one.node), &one.label, &one.address, one.ago_ms / 1000);
        let cause = "it crashed, froze or could not reach the store; see its /healthz and its log";
        ("buried", format!("node {id} ({label}) at {address} was declared dead {ago} s ago: {cause}"))
    };
    lost.into_values().map(reason).collect()
}

/// Returns the causes that operators have chosen, or that pass by themselves.
fn waits(view: &View) -> Vec<Reason> {
    let hold = view.wishes.hold.iter();
    let mut reasons: Vec<_> = hold.map(|hold| ("held", format!("held by {}: \"{}\"", hold.by, hold.reason))).collect();

    // List the live nodes that get no share of the partitions, such as drained ones.
    let has_receiver = view.members.iter().any(|member| view.is_sharing(member.node));
    for member in view.members.iter().filter(|member| member.live_info().is_some() && !view.is_sharing(member.node)) {
        let (owned, state) = (view.owned(member.node), view.state(member));
        let stuck = if has_receiver || owned == 0 { "" } else { ", which no node can take" };
        reasons.push(("no_share", format!("{} is {state} and has {owned} partitions{stuck}", member.name())));
    }

    // List the pins that no node can satisfy.
    for (number, label) in &view.wishes.pins {
        let Some(partition) = Partition::from_number((*number).into()) else { continue };
        let has_label = |member: &&Member| member.live_info().is_some_and(|info| info.label == *label);
        if !view.members.iter().filter(has_label).any(|member| view.is_sharing(member.node)) {
            let name = spelled(partition);
            reasons.push((
                "pin",
                format!("{name} is pinned to the label {label}, but no node with that label can take partitions"),
            ));
        }
    }

    let settles_in_ms = view.reports().map(|report| report.settles_in_ms).max().unwrap_or(0);
    if settles_in_ms > 0 && !view.table.is_balanced() {
        let time = tenths(settles_in_ms, "s");
        reasons.push((
            "settling",
            format!("rebalancing starts in {time}, because a node recently joined or left (cluster.settle_ms)"),
        ));
    }

    let moving: usize = view.reports().map(|report| report.moving_out).sum();
    if moving > 0 {
        reasons.push(("moving", format!("{moving} partitions are moving")));
    }
    reasons
}

/// Formats whether the cluster is balanced, followed by all causes.
pub(super) fn why(view: &View) -> Shown {
    let is_balanced = view.table.is_balanced() && view.table.free().next().is_none();
    let mut reasons = [troubles(view), waits(view)].concat();
    if reasons.is_empty() && !is_balanced {
        reasons.push(("moving", "nothing blocks rebalancing; it starts with the next heartbeat".to_owned()));
    }
    reasons.extend(losses(view));

    let mut lines = vec![if is_balanced { "balanced" } else { "not balanced" }.to_owned()];
    lines.extend(reasons.iter().map(|(_, text)| format!("  {}", printable(text))));
    let reasons: Vec<_> = reasons.iter().map(|(kind, text)| json!({ "kind": kind, "text": text })).collect();
    Shown { text: lines.join("\n"), json: json!({ "balanced": is_balanced, "reasons": reasons }) }
}
