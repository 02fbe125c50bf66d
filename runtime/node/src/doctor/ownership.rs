//! Reports, for `leasehold doctor`, the nodes of a shared store and the partitions that they own.

use leasehold_backend::{Holdings, NodeRow};
use leasehold_cli::doctor::Finding;
use leasehold_core::time::TimestampMs;

/// The state of a node at a given time.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Liveness {
    Live,
    /// The node's lease has expired, but the node is not marked as dead yet.
    Lapsed,
    Dead,
}

impl Liveness {
    fn of(node: &NodeRow, now: TimestampMs) -> Self {
        match node {
            NodeRow { dead: true, .. } => Self::Dead,
            NodeRow { expires_at, .. } if *expires_at > now => Self::Live,
            _ => Self::Lapsed,
        }
    }
}

const START: &str = "start one with `leasehold serve`";

/// Returns one finding about the nodes, and one about the partitions.
pub fn findings(holdings: &Holdings, now: TimestampMs) -> Vec<Finding> {
    let nodes_in = |state| holdings.nodes.iter().filter(move |node| Liveness::of(node, now) == state);
    let live = nodes_in(Liveness::Live).count();
    let lapsed = nodes_in(Liveness::Lapsed).count();
    let detail = format!("{live} live, {lapsed} expired, {} dead", nodes_in(Liveness::Dead).count());
    let nodes = if live == 0 {
        Finding::warning("nodes", format!("{detail}; no node is running"), START)
    } else if lapsed > 0 {
        let remedy = "a node's lease expires if the node is killed or cannot reach the store; a live node then takes \
                      over its partitions. If this persists, check the nodes' logs";
        Finding::warning("nodes", detail, remedy)
    } else {
        Finding::ok("nodes", detail)
    };
    vec![nodes, partitions(holdings, now, live)]
}

fn partitions(holdings: &Holdings, now: TimestampMs, live_nodes: usize) -> Finding {
    let held: u32 = holdings.held.values().sum();
    let live = holdings.nodes.iter().filter(|node| Liveness::of(node, now) == Liveness::Live);
    let by_live: u32 = live.filter_map(|node| holdings.held.get(&node.node)).sum();
    let total = held + holdings.free;
    if by_live == total {
        return Finding::ok("partitions", format!("all {total} are held by live nodes"));
    }
    let detail = format!(
        "{by_live} of {total} are held by live nodes, {} by expired or dead nodes, {} by nobody",
        held - by_live,
        holdings.free
    );
    let remedy = match live_nodes {
        0 => START,
        _ => "live nodes take over the rest within node.lease_ms; if this persists, check their logs",
    };
    Finding::warning("partitions", detail, remedy)
}

#[cfg(test)]
mod tests {
    use super::*;
    use leasehold_cli::doctor::Verdict;
    use leasehold_core::ids::NodeId;

    const NOW: TimestampMs = TimestampMs(1_000);

    fn node(number: u64, expires_at: i64, dead: bool) -> NodeRow {
        NodeRow { node: id(number), expires_at: TimestampMs(expires_at), dead }
    }

    fn id(number: u64) -> NodeId {
        format!("00000000-0000-4000-8000-{number:012}").parse().unwrap()
    }

    #[test]
    fn nodes_and_partitions_are_counted_by_how_they_stand() {
        let (live, lapsed, dead) = (node(1, 1_001, false), node(2, 1_000, false), node(3, 9_000, true));
        let held = |counts: &[(u64, u32)]| counts.iter().map(|(node, count)| (id(*node), *count)).collect();
        for (nodes, counts, free, verdicts, told) in [
            (vec![live.clone()], &[(1, 8)][..], 0, [Verdict::Ok, Verdict::Ok], ["1 live, 0 expired, 0 dead", "all 8"]),
            (vec![live.clone(), dead.clone()], &[(1, 8)], 0, [Verdict::Ok, Verdict::Ok], ["1 dead", "all 8"]),
            (
                vec![live.clone(), lapsed.clone()],
                &[(1, 4), (2, 3)],
                1,
                [Verdict::Warning, Verdict::Warning],
                ["1 live, 1 expired", "4 of 8 are held by live nodes, 3 by expired or dead nodes, 1 by nobody"],
            ),
            (
                vec![live, dead],
                &[(1, 4), (3, 2), (9, 2)],
                0,
                [Verdict::Ok, Verdict::Warning],
                ["1 live, 0 expired, 1 dead", "4 of 8 are held by live nodes, 4 by expired"],
            ),
            (
                vec![lapsed],
                &[(2, 8)],
                0,
                [Verdict::Warning, Verdict::Warning],
                ["0 live, 1 expired, 0 dead; no node is running", "0 of 8"],
            ),
            (vec![], &[], 8, [Verdict::Warning, Verdict::Warning], ["no node is running", "0 of 8"]),
        ] {
            let found = findings(&Holdings { nodes, held: held(counts), free }, NOW);
            for ((found, verdict), told) in found.iter().zip(verdicts).zip(told) {
                assert_eq!(found.verdict, verdict, "{found:?}");
                assert!(found.detail.contains(told), "{found:?}");
                assert_eq!(found.remedy.is_empty(), verdict == Verdict::Ok, "{found:?}");
            }
        }
    }
}
