//! Shows the server as a whole: its nodes and partitions, stuck work, retention and the supervision tree.

use crate::parts::figures::figures;
use crate::prelude::*;
use leasehold_contract::{
    ClusterDescription, DescribeSupervision, EngineStats, GetRetention, Keep, NodeDescription, NodeState, ReadStats,
    RetentionSettings, SupervisionTree,
};

pub(super) const ROUTES: &[Route] = &[Route::get("/system", |cx| Box::pin(show(cx)))];

async fn show(cx: &Cx) -> Answer {
    if cx.is_confined() {
        return Err(
            Denial::NamespaceRefused.error("this page shows the whole server, so it requires access to all namespaces")
        );
    }
    let (cluster, stats, retention, tree) = futures::join!(
        Box::pin(cx.cluster()),
        cx.engine.read_stats(ReadStats { limit: Some(1), ..ReadStats::default() }),
        Box::pin(cx.cached("system", SHARED_MS, async { cx.engine.get_retention(GetRetention::default()).await })),
        cx.engine.describe_supervision(DescribeSupervision::default()),
    );
    let stats = stats?;

    let body = html! {
        (title("System", html! {}, html! { "The nodes and the store behind all namespaces." }))
        @if !stats.missing_nodes.is_empty() {
            (notice(Tone::Bad, html! {
                b { "No response from " (stats.missing_nodes.join(", ")) "." }
                " The other nodes take over a node's partitions once its lease expires."
            }))
        }
        @match &cluster {
            Ok(cluster) => { (summary(cluster, &stats)) (nodes(cx, cluster)) },
            Err(error) => (card("Nodes", html! {}, failed(error))),
        }
        div.halves {
            (stuck(&stats))
            (card("Retention", html! {}, retention.as_deref().map_or_else(failed, kept)))
        }
        (card("Supervision", html! { small { "since each node started" } }, match &tree {
            Ok(tree) => supervised(cx, tree),
            Err(error) => failed(error),
        }))
    };

    Page::new(Section::System, "System", body).live().reply()
}

fn summary(cluster: &ClusterDescription, stats: &EngineStats) -> Html {
    let is_away = |node: &&NodeDescription| matches!(node.state, NodeState::Lost | NodeState::Silent);
    let away = cluster.items.iter().filter(is_away).count() as u64;
    let store = match cluster.store.as_str() {
        "sqlite" => "SQLite",
        "postgres" => "PostgreSQL",
        "redis" => "Redis",
        "memory" => "Memory",
        other => other,
    };

    let answering = html! {
        @if away > 0 {
            span.toned.bad { (grouped(away)) " missing" }
        } @else if cluster.is_cluster {
            "all responding"
        } @else {
            "single node"
        }
    };
    let owned = html! {
        @if cluster.free_partitions > 0 { span.toned.bad { (cluster.free_partitions) " without an owner" } }
        @else if !stats.exact { (stats.counted_partitions) " of " (stats.partitions) " with executions are counted" }
        @else if cluster.is_balanced || !cluster.is_cluster { "all are served" }
        @else { "some are moving" }
    };

    figures(&[
        ("Nodes", count(cluster.items.len() as u64 - away), answering),
        ("Partitions", count(cluster.partitions.into()), owned),
        ("Store", html! { (store) }, html! { "format " (cluster.format) }),
        ("Version", html! { (cluster.version) }, html! { "of the node serving this page" }),
    ])
}

const fn node_look(state: NodeState) -> (&'static str, Tone, &'static str) {
    match state {
        NodeState::Serving => ("completed", Tone::Good, "Serving"),
        NodeState::Forwarding => ("completed", Tone::Good, "Forwarding"),
        NodeState::Draining => ("active", Tone::Late, "Draining"),
        NodeState::Leaving => ("active", Tone::Late, "Leaving"),
        NodeState::Drained => ("cancelled", Tone::Idle, "Drained"),
        NodeState::Outside => ("warning", Tone::Late, "Outside the cluster"),
        NodeState::Silent => ("failed", Tone::Bad, "Not responding"),
        NodeState::Lost => ("expired", Tone::Bad, "Lost"),
        other => ("info", Tone::Idle, other.as_str()),
    }
}

fn nodes(cx: &Cx, cluster: &ClusterDescription) -> Html {
    let rows = html! {
        @for node in &cluster.items {
            @let (name, tone, word) = node_look(node.state);
            tr id={ "node-" (node.node_id) } {
                th.two.wrap scope="row" {
                    (mark(name, tone, ""))
                    @if node.label.is_empty() {
                        "This node"
                    } @else {
                        (node.label) @if node.is_self { " " (pill(Tone::Idle, "This node")) }
                    }
                    small {
                        (word) @if let Some(at) = node.lost_at { " " (cx.ago(at.0)) }
                        @if let Some(trouble) = &node.trouble { ": " (trouble) }
                    }
                }
                td {
                    (gauge(node.partitions.into(), cluster.partitions.into(), Tone::Run))
                    (count(node.partitions.into()))
                    @if node.share != node.partitions { span.faint { " · target " (node.share) } }
                }
                @if cluster.is_cluster {
                    td.extra { code { (or_dash(node.address.as_ref())) } }
                    td.extra { (or_dash(node.zone.as_ref())) }
                }
                td.extra { (or_dash(node.version.as_ref())) }
                td.extra.num { (or_dash(node.started_at.map(|at| cx.ago(at.0)))) }
            }
        }
    };

    let headings: &[&str] = if cluster.is_cluster {
        &["Node", "Partitions", "~Address", "~Zone", "~Version", "~>Started"]
    } else {
        &["Node", "Partitions", "~Version", "~>Started"]
    };
    card(
        "Nodes",
        html! { @if cluster.is_cluster { small { "lost nodes stay listed for ten minutes" } } },
        html! {
            @if let Some(hold) = &cluster.hold { (notice(Tone::Late, html! { "Balancing is on hold: " (hold) })) }
            @if cluster.free_partitions > 0 {
                (notice(Tone::Bad, html! {
                    "Work in a partition cannot run until a node owns the partition. "
                    code { "leasehold cluster why" } " shows the cause."
                }))
            }
            @if cluster.items.is_empty() {
                (empty("This node has no cluster lease, so it cannot list the other nodes.", html! {}))
            }
            @else { (table("Nodes", headings, rows)) }
        },
    )
}

fn supervised(cx: &Cx, tree: &SupervisionTree) -> Html {
    let rows = html! {
        @for row in &tree.items {
            @let (above, name) = row.kind.split_at(row.kind.rfind('/').map_or(0, |at| at + 1));
            tr {
                th.two.wrap scope="row" {
                    span.faint { (above.replace('/', " › ")) } (name.replace('_', " "))
                    @if let Some((at, cause)) = row.failed_at.zip(row.last_failure.as_ref()) {
                        small { "Failed " (cx.ago(at.0)) ": " (cause) }
                    }
                }
                td.num { (count(row.running)) }
                td.num.toned[row.recent > 0].bad[row.recent > 0] { (count(row.restarts)) }
                td.extra.num { (count(row.recent)) }
            }
        }
    };
    html! {
        @if !tree.missing_nodes.is_empty() {
            (notice(Tone::Late, html! { "The counts of " (tree.missing_nodes.join(", ")) " are missing." }))
        }
        (table("Supervision", &["Component", ">Running", ">Restarts", "~>In 10 min"], rows))
        (shell("leasehold supervision"))
    }
}

fn stuck(stats: &EngineStats) -> Html {
    let meaning = |reason: &str| match reason {
        "not_queued" => "The execution should be in a queue, but is not.",
        "no_timer" => "The execution's timer is missing.",
        "timer_overdue" => "A timer was due over a minute ago. The store is slow, or the node is catching up.",
        "commit_overdue" => "A write has waited a minute for the store. Check for locks or a stalled disk.",
        "partition_unavailable" => "The execution's partition is reloading or not responding.",
        _ => "Reported by the watchdog.",
    };

    let body = html! {
        @if !stats.stuck.is_empty() {
            (table("Stuck work", &["Reason", ">Executions"], html! {
                @for (reason, number) in &stats.stuck {
                    tr {
                        th.two.wrap scope="row" { code { (reason) } small { (meaning(reason)) } }
                        td.num.toned.bad { (grouped(*number)) }
                    }
                }
            }))
            (shell("leasehold doctor --deep"))
        } @else if stats.exact {
            (empty("Nothing is stuck.", html! {
                "Work that waits for a worker, a signal or a limit does not count as stuck."
            }))
        } @else {
            (empty("Still counting.", html! { "Nothing is stuck in the partitions counted so far." }))
        }
    };
    card("Stuck work", html! {}, body)
}

fn kept(rules: &RetentionSettings) -> Html {
    let row = |what: Html, keep: Keep, failed_ms: Option<u64>| {
        html! {
            tr {
                th scope="row" { (what) }
                td.wrap {
                    @match (keep.max_age_ms, keep.max_count) {
                        (None, None) => "Forever",
                        (Some(ms), None) => (duration(ms)),
                        (None, Some(most)) => { "The newest " (grouped(most)) },
                        (Some(ms), Some(most)) => { (duration(ms)) ", at most " (grouped(most)) },
                    }
                    @if let Some(ms) = failed_ms { span.faint { " · failed ones at least " (duration(ms)) } }
                }
            }
        }
    };

    html! {
        @if let Some(trouble) = &rules.trouble { (notice(Tone::Bad, html! { "Cleanup has stopped: " (trouble) })) }
        (table("Retention", &["What", "Kept"], html! {
            (row(html! { "Finished executions" }, rules.executions, rules.keep_failed_ms))
            @for lane in &rules.lanes {
                @let keep = Keep { max_age_ms: lane.max_age_ms, max_count: lane.max_count };
                @let failed_ms = rules.lanes_keep_failed_ms.get(lane.lane_id.as_str()).copied();
                (row(html! { span.faint { "In the lane " } span.name { (lane.lane_id) } }, keep, failed_ms))
            }
            (row(html! { "Events" }, rules.events, None))
        }))
        (shell("leasehold retention show"))
    }
}
