//! Formats the output of `leasehold cluster nodes` and `leasehold cluster partitions`, as a table and as JSON.
//!
//! The command asks each node for its partition moves, throughput and connections, so those columns are empty for a
//! node that does not respond.
//!
//! | node state | meaning |
//! |---|---|
//! | `serving` | The node responds and has a share of the partitions |
//! | `forwarding` | The node has `cluster.weight = 0`, so it only forwards calls |
//! | `draining`, `drained`, `leaving` | The node is handing over, or has handed over, all its partitions |
//! | `silent` | The node's lease is valid, but it did not respond to this command |
//! | `lapsed` | The node's lease has expired |
//! | `outside` | The node has no `cluster.listen`, or runs an older version |
//!
//! The columns `ROWS/S` and `FORWARDED/S` are measured over half a second. `COMMIT p99` is the commit latency since the
//! node started, rounded up to a histogram bucket.

use super::Shown;
use super::view::{Member, View, short, spelled, tenths};
use leasehold::cluster::ClusterReport;
use leasehold_cli::output::printable;
use leasehold_cli::{Table, age};
use serde_json::{Value, json};

const HEADINGS: [&str; 14] = [
    "NODE",
    "LABEL",
    "ADDRESS",
    "ZONE",
    "UP",
    "STATE",
    "LEASE",
    "PARTS",
    "SHARE",
    "MOVING",
    "ROWS/S",
    "COMMIT p99",
    "FORWARDED/S",
    "VERSION",
];

fn add_row(table: &mut Table, cells: &[Option<String>]) {
    table.row(cells.iter().map(|cell| cell.as_deref().filter(|text| !text.is_empty()).unwrap_or("-")));
}

/// Formats one row for each node, and a summary of the cluster.
pub(super) fn nodes(view: &View) -> Shown {
    let mut table = Table::new(HEADINGS);
    for member in &view.members {
        add_row(&mut table, &cells(view, member));
    }

    // Count the partitions by state.
    let (total, free) = (view.config.all().count(), view.table.free().count());
    let moving = view.reports().map(|report| report.moving_out).sum::<usize>().min(total - free);
    let served = total - free - moving;

    // Each live node should have a link to every other. Count those that are up.
    let infos = view.members.iter().filter_map(Member::live_info);
    let live_nodes = infos.clone().count();
    let links = live_nodes * live_nodes.saturating_sub(1);
    let is_live = |node| view.member(node).is_some_and(|member| member.live_info().is_some());
    let up = view.reports().flat_map(|report| &report.links).filter(|link| link.is_up && is_live(link.node)).count();
    // This is the newest version of the records' encoding that all live nodes can read.
    let record = infos.map(|it| it.record).min();

    let mut summary = vec![format!("partitions  {total}: {served} served, {moving} moving, {free} free")];
    summary.push(format!("links  {up} of {links}"));
    summary.extend(record.map(|version| format!("all nodes read record version {version}")));
    let mut lines = vec![if view.members.is_empty() { "no node is running".to_owned() } else { table.to_string() }];
    lines.push(summary.join("    "));
    lines.extend(view.wishes.hold.iter().map(|hold| printable(&format!("held by {}: \"{}\"", hold.by, hold.reason))));
    if !super::troubles(view).is_empty() {
        lines.push("the cluster has a problem; run `leasehold cluster why` for details".to_owned());
    }

    let json = json!({
        "nodes": view.members.iter().map(|member| fields(view, member)).collect::<Vec<_>>(),
        "partitions": { "total": total, "served": served, "moving": moving, "free": free },
        "links": { "up": up, "total": links },
        "balanced": free == 0 && view.table.is_balanced(),
        "record_version": record,
        "format": view.format,
        "hold": view.wishes.hold,
    });
    Shown { text: lines.join("\n"), json }
}

/// Describes the partitions that are moving to and from a node, as in `2 in, 1 out`.
fn moving(report: &ClusterReport) -> String {
    let ways = [(report.moving_in, "in"), (report.moving_out, "out")].into_iter().filter(|(count, _)| *count > 0);
    ways.map(|(count, way)| format!("{count} {way}")).collect::<Vec<_>>().join(", ")
}

/// Returns a node's row of the table, in the order of `HEADINGS`.
fn cells(view: &View, member: &Member) -> [Option<String>; HEADINGS.len()] {
    let (info, report) = (member.card.as_ref(), member.report.as_ref());
    [
        Some(short(member.node)),
        info.map(|info| info.label.clone()),
        info.map(|info| info.address.clone()),
        info.map(|info| info.zone.clone()),
        info.map(|info| age(view.now.0.saturating_sub(info.started_at.0))),
        Some(view.state(member).to_owned()),
        Some(tenths(member.lease_ms, "s")),
        Some(view.owned(member.node).to_string()),
        Some(view.table.share(member.node).to_string()),
        report.map(moving),
        member.rates.map(|rates| rates.rows.to_string()),
        report.and_then(|report| report.commit_p99_us).map(|us| tenths(us, "ms")),
        member.rates.map(|rates| rates.forwarded.to_string()),
        info.map(|info| info.version.clone()),
    ]
}

/// Returns a node's entry in the JSON output.
fn fields(view: &View, member: &Member) -> Value {
    let (info, report) = (member.card.as_ref(), member.report.as_ref());
    json!({
        "node": member.node,
        "label": info.map(|info| &info.label),
        "address": info.map(|info| &info.address),
        "http_address": info.map(|info| &info.http_address),
        "zone": info.map(|info| &info.zone),
        "weight": info.map(|info| info.weight),
        "version": info.map(|info| &info.version),
        "up_ms": info.map(|info| view.now.since(info.started_at)),
        "state": view.state(member),
        "lease_ms": member.lease_ms,
        "partitions": view.owned(member.node),
        "share": view.table.share(member.node),
        "moving_in": report.map(|report| report.moving_in),
        "moving_out": report.map(|report| report.moving_out),
        "rows_per_s": member.rates.map(|rates| rates.rows),
        "forwarded_per_s": member.rates.map(|rates| rates.forwarded),
        "commit_p99_us": report.and_then(|report| report.commit_p99_us),
        "settles_in_ms": report.map(|report| report.settles_in_ms),
        "links": report.map(|report| &report.links),
        "trouble": member.silence,
    })
}

/// Formats one row for each partition. A partition counts as free if its owner's lease has expired.
pub(super) fn partitions(view: &View) -> Shown {
    let (mut table, mut items) = (Table::new(["PARTITION", "STATE", "NODE", "LABEL", "EPOCH", "PIN"]), Vec::new());
    for partition in view.config.all() {
        let owner = view.owners.get(&partition);
        let member = owner.and_then(|owner| view.member(owner.node)).filter(|member| member.lease_ms > 0);
        let (node, label) = (member.map(|it| it.node), member.and_then(Member::live_info).map(|info| &info.label));
        let (name, state) = (spelled(partition), if member.is_some() { "owned" } else { "free" });
        let (epoch, pin) = (owner.map(|owner| owner.epoch), view.wishes.pins.get(&partition.number()));

        items
            .push(json!({"partition": name, "state": state, "node": node, "label": label, "epoch": epoch, "pin": pin}));
        let epoch = epoch.map(|epoch| epoch.to_string());
        add_row(&mut table, &[Some(name), Some(state.into()), node.map(short), label.cloned(), epoch, pin.cloned()]);
    }
    Shown { text: table.to_string(), json: json!({ "partitions": items }) }
}
