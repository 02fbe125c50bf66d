//! Generates the Prometheus alert rules, the Grafana dashboard and the list of metrics in `docs/monitoring`.
//!
//! All three derive from `table.rs`. The test at the end fails if a checked-in file is outdated, and
//! `cargo xtask monitoring` rewrites the files.

use super::table::{Kind, Metric, PREFIX, Row, TABLE};
use serde_json::{Value, json};
use std::fmt::Write;

/// The growth of a counter in ten minutes. `increase` misses the first sample, so a new series counts whole.
///
/// An old series also looks new when Prometheus has only just begun to scrape its node. So a series counts as new only
/// if its node was already scraped ten minutes ago, or has started since then.
macro_rules! growth {
    ($counter:literal) => {
        concat!(
            "(",
            $counter,
            " unless ",
            $counter,
            " offset 10m) and on (job, instance) ",
            "(@start_time_seconds offset 10m or @start_time_seconds > time() - 600) or increase(",
            $counter,
            "[10m])"
        )
    };
}

/// Name, severity, duration, expression, summary and remedy. `@` stands for the prefix.
///
/// A rule about work selects a finding, and has no threshold of its own. The duration only filters out short spikes.
const ALERTS: [[&str; 6]; 22] = [
    [
        "WorkIsLate",
        "warning",
        "5m",
        "sum by (job, lane) (@findings{code=\"lane_behind\"}) > 0",
        "Lane {{ $labels.lane }} is behind: {{ $value }} executions are waiting for a free worker",
        "Add workers. `leasehold workers` shows what the current ones are running.",
    ],
    [
        "WorkWithoutWorker",
        "critical",
        "5m",
        "sum by (job, lane) (@findings{code=\"no_worker\"}) > 0",
        "Lane {{ $labels.lane }} has work but no worker",
        "Start a worker for the lane. `leasehold workers` lists the known ones.",
    ],
    [
        "AttemptsFail",
        "warning",
        "5m",
        "sum by (job, lane, kind) (@findings{code=\"kind_failing\"}) > 0",
        "Attempts or steps of {{ $labels.kind }} in lane {{ $labels.lane }} keep failing",
        "`leasehold errors` shows the errors, and the executions that had them.",
    ],
    [
        "ScheduleFailed",
        "warning",
        "5m",
        "sum by (job, lane, kind) (@findings{code=\"schedule_failed\"}) > 0",
        "The last scheduled run of {{ or $labels.kind \"a flow\" }} failed",
        "`leasehold findings` names the schedule and the error. Fix the cause, and replay the run.",
    ],
    [
        "RunOverdue",
        "warning",
        "0m",
        "sum by (job, lane, kind) (@findings{code=\"run_overdue\"}) > 0",
        "{{ $value }} runs of {{ $labels.kind }} in lane {{ $labels.lane }} are taking far longer than usual",
        "`leasehold findings` names the oldest. If it hangs, run `leasehold restart ID` and give the task a timeout.",
    ],
    [
        "CommitsLost",
        "critical",
        "0m",
        "max by (job, noticed_at) (@commit_losses) > 0",
        "The store has lost commits, so finished work may run again",
        "`leasehold findings` has the details. docs/backup.md says what to check after a failover or a restore.",
    ],
    [
        "ExecutionsStuck",
        "critical",
        "5m",
        "sum by (job, reason) (@stuck_executions) > 0",
        "{{ $value }} executions are stuck: {{ $labels.reason }}",
        "Run `leasehold doctor --deep`. docs/monitoring.md explains each reason.",
    ],
    [
        "TimersLate",
        "warning",
        "10m",
        "histogram_quantile(0.99, sum by (job, le) (rate(@timer_lag_seconds_bucket[5m]))) > 5",
        "Timers fire {{ $value | humanizeDuration }} late",
        "Check the commit latency and the node's CPU usage. Spread out timers that are due at the same time.",
    ],
    [
        "CommitsFail",
        "critical",
        "3m",
        "sum by (job, instance, result) (increase(@commits_total{result!=\"ok\"}[2m])) > 0",
        "Node {{ $labels.instance }} cannot write: {{ $labels.result }}",
        "/healthz shows the cause, and `leasehold doctor` suggests a fix.",
    ],
    [
        "StoreSlow",
        "warning",
        "5m",
        "max by (job, instance) (@store_seconds) >= 0.5",
        "Store calls from node {{ $labels.instance }} take {{ $value | humanizeDuration }}",
        "Check the disk, locks and load of the store, and the network to it. A restart of the node does not help.",
    ],
    [
        "WorkStalled",
        "critical",
        "2m",
        "sum by (job) (@findings{code=\"work_stalled\"}) > 0",
        "{{ $value }} executions are waiting although idle workers are polling",
        "`leasehold findings` shows the lane, and whether the store is slow or failing. Adding workers will not help.",
    ],
    [
        "TakeoversRepeat",
        "warning",
        "0m",
        "(changes(@partition_takeovers_total[30m]) > 3 unless on (job, instance) @held_callers) \
         or changes(@takeovers_total{reason!=\"given\"}[30m]) > 3 or changes(@start_time_seconds[30m]) > 3",
        "Node {{ $labels.instance }} keeps restarting or losing its partitions",
        "Check the node's log for panics, an expired node lease and restarts of the store.",
    ],
    [
        "NodeDown",
        "critical",
        "2m",
        "up == 0 and on (job) last_over_time(@build_info[7d])",
        "Prometheus cannot scrape {{ $labels.instance }}, so that node's other alerts are silent",
        "Check that the node runs and reaches its store, and that the scraper's API key is valid.",
    ],
    [
        "PartitionsFree",
        "critical",
        "10s",
        "min by (job) (@partitions{state=\"unserved\"}) > 0",
        "{{ $value }} partitions have no owner",
        "Check /healthz. In a cluster, run `leasehold cluster why`: at least one live node must have a weight above 0 \
         and not be drained.",
    ],
    [
        "NodeLeaseShort",
        "warning",
        "0m",
        "@node_lease_left_seconds < max_over_time(@node_lease_left_seconds[1h]) / 3",
        "The lease of node {{ $labels.instance }} is about to expire",
        "Check the heartbeat latency, the store and the node's CPU usage.",
    ],
    [
        "LinkDown",
        "warning",
        "1m",
        "@link_up == 0",
        "Node {{ $labels.instance }} cannot reach the live node at {{ $labels.peer }}",
        "`leasehold cluster` names the cause. Check cluster.advertise and the firewall.",
    ],
    [
        "ApprovalsOverdue",
        "warning",
        "0m",
        "sum by (job) (increase(@suspension_timeouts_total{reason=\"waiting_for_approval\"}[15m])) > 0",
        "Approvals reached their deadline without a decision",
        "`leasehold approvals` lists the open ones.",
    ],
    [
        "UndoFailed",
        "critical",
        "0m",
        concat!("sum by (job, outcome) (", growth!("@undos_failed_total"), ") > 0"),
        "An undo ended as {{ $labels.outcome }}, so its step is not reversed",
        "`leasehold search --tag leasehold.role=undo --state failed,expired,cancelled` finds it. Fix the cause, then \
         replay the undo.",
    ],
    [
        "ScheduleSkips",
        "warning",
        "0m",
        "sum by (job) (@findings{code=\"schedule_skips\"}) > 0",
        "A schedule keeps skipping runs, because an earlier run is still open",
        "`leasehold findings` names the schedule. Run `leasehold explain` on the open run, or cancel it.",
    ],
    [
        "MailboxStuck",
        "warning",
        "2m",
        "sum by (job, code) (@findings{code=~\"mailbox_.*\"}) > 0",
        "{{ $value }} actor mailboxes are not processing their messages: {{ $labels.code }}",
        "`leasehold findings` shows the mailboxes, what blocks them and how to fix it.",
    ],
    [
        "PostsLate",
        "warning",
        "2m",
        "@oldest_post_seconds > 60",
        "Work from node {{ $labels.instance }} has waited {{ $value | humanizeDuration }} for another partition",
        "Run `leasehold doctor` to check for a full store or partitions without an owner.",
    ],
    // It leaves out the codes that have a rule above, so a new code alerts by default.
    // Slow reads do not raise `StoreSlow`, but they can hide other findings.
    [
        "NeedsAttention",
        "warning",
        "5m",
        "sum by (job, code) (@findings{level!=\"notice\", \
         code!~\"no_worker|lane_behind|kind_failing|executions_stuck|undo_error|schedule_skips|\
         store_slow|work_stalled|schedule_failed|run_overdue|commits_lost|mailbox_.*\"} \
         or (@findings{code=\"store_slow\"} unless on (job) @store_seconds >= 0.5)) > 0",
        "A finding needs attention: {{ $labels.code }}",
        "`leasehold findings` and the dashboard's overview show the problem and how to fix it.",
    ],
];

fn name(row: &Row) -> String {
    format!("{}{}", row.name, if matches!(row.kind, Kind::Counter) { "_total" } else { "" })
}

/// Adds the prefix to each metric of an expression, and checks its name against the table.
fn resolved(expression: &str) -> String {
    for rest in expression.split('@').skip(1) {
        let used = rest.split(|c: char| !c.is_ascii_lowercase() && c != '_').next().unwrap();
        let is_row = |row: &Row| match row.kind {
            Kind::Histogram(_) => matches!(used.strip_prefix(row.name), Some("_bucket" | "_count")),
            _ => used == name(row),
        };
        assert!(TABLE.iter().any(is_row), "the table has no metric {used}");
    }
    expression.replace('@', &format!("{PREFIX}_"))
}

fn alerts() -> String {
    let mut text = "# Written by `cargo xtask monitoring`.\ngroups:\n  - name: leasehold\n    rules:\n".to_owned();
    for [name, severity, lasting, expression, summary, remedy] in ALERTS {
        // YAML escapes an apostrophe between single quotes by doubling it.
        let [expression, summary, remedy] = [&*resolved(expression), summary, remedy].map(|s| s.replace('\'', "''"));
        writeln!(text, "      - alert: Leasehold{name}\n        expr: '{expression}'\n        for: {lasting}").unwrap();
        writeln!(text, "        labels:\n          severity: {severity}\n        annotations:").unwrap();
        writeln!(text, "          summary: '{summary}'\n          description: '{remedy}'").unwrap();
    }
    text
}

/// The panels that are visible when the Grafana dashboard opens, with their titles.
const OVERVIEW: [(Metric, &str); 8] = [
    (Metric::Findings, "Findings"),
    (Metric::Created, "Submitted"),
    (Metric::Ended, "Finished, by outcome"),
    (Metric::OldestRunnable, "Longest wait for a worker"),
    (Metric::Run, "Run time, p99"),
    (Metric::WorkerSlots, "Worker slots"),
    (Metric::CommitTime, "Commit time, p99"),
    (Metric::LeaseLeft, "Shortest remaining node lease"),
];

/// The collapsed sections below them, each with its first metric in the table.
const SECTIONS: [(Metric, &str); 4] = [
    (Metric::OldestRunnable, "Tasks and workers"),
    (Metric::Suspended, "Workflows and schedules"),
    (Metric::CommitLosses, "Store and HTTP"),
    (Metric::Partitions, "Cluster"),
];

const PANEL_HEIGHT: usize = 8;

/// Returns the panel of a metric, at a `place` in the section that begins at `top`.
fn panel(metric: usize, place: usize, top: usize) -> Value {
    let row = &TABLE[metric];
    let lane = if row.labels.contains(&"lane") { ", lane=~\"$lane\"" } else { "" };
    let name = name(row);
    let only = format!("{{job=~\"$job\"{lane}}}");
    let by = row.labels.join(", ");
    let is_time = name.ends_with("_seconds");
    let unit = if is_time { "s" } else { "short" };

    let (title, unit, expression) = match row.kind {
        Kind::Gauge if name == "start_time_seconds" => ("uptime".to_owned(), unit, format!("time() - @{name}{only}")),
        Kind::Gauge if metric == Metric::LeaseLeft as usize => (name.clone(), unit, format!("min(@{name}{only})")),
        Kind::Gauge => {
            (name.clone(), unit, format!("{} by ({by}) (@{name}{only})", if is_time { "max" } else { "sum" }))
        }
        Kind::Counter => (row.name.to_owned(), "ops", format!("sum by ({by}) (rate(@{name}{only}[$__rate_interval]))")),
        Kind::Histogram(_) => {
            let by = [row.labels, &["le"]].concat().join(", ");
            let rates = format!("sum by ({by}) (rate(@{name}_bucket{only}[$__rate_interval]))");
            (format!("{name}, p99"), unit, format!("histogram_quantile(0.99, {rates})"))
        }
    };

    let legend: Vec<_> = row.labels.iter().map(|label| format!("{{{{{label}}}}}")).collect();
    json!({
        "datasource": {"type": "prometheus", "uid": "${source}"},
        "description": row.help,
        "fieldConfig": {"defaults": {"min": 0, "unit": unit}},
        "gridPos": {"h": PANEL_HEIGHT, "w": 6, "x": place % 4 * 6, "y": top + place / 4 * PANEL_HEIGHT},
        "id": metric + 1,
        "targets": [{"expr": resolved(&expression), "legendFormat": legend.join(" "), "refId": "A"}],
        "title": title.replace('_', " "),
        "type": "timeseries",
    })
}

fn panels() -> Vec<Value> {
    let mut panels = Vec::new();
    for (place, (metric, title)) in OVERVIEW.into_iter().enumerate() {
        let mut panel = panel(metric as usize, place, 0);
        panel["title"] = title.into();
        panels.push(panel);
    }

    for (number, (first, title)) in SECTIONS.into_iter().enumerate() {
        let top = 2 * PANEL_HEIGHT + number;
        let end = SECTIONS.get(number + 1).map_or(TABLE.len(), |(next, _)| *next as usize);
        let metrics = (first as usize..end).filter(|metric| OVERVIEW.iter().all(|shown| shown.0 as usize != *metric));
        let inner: Vec<_> = metrics.enumerate().map(|(place, metric)| panel(metric, place, top + 1)).collect();
        panels.push(json!({
            "collapsed": true,
            "gridPos": {"h": 1, "w": 24, "x": 0, "y": top},
            "id": TABLE.len() + number + 1,
            "panels": inner,
            "title": title,
            "type": "row",
        }));
    }
    panels
}

fn dashboard() -> String {
    let choice = |label: &str, metric: &str| {
        json!({
            "allValue": ".*", "current": {"text": "All", "value": "$__all"},
            "datasource": {"type": "prometheus", "uid": "${source}"}, "includeAll": true, "multi": true, "name": label,
            "query": resolved(&format!("label_values({metric}, {label})")), "refresh": 2, "type": "query",
        })
    };
    let source = json!({"name": "source", "query": "prometheus", "type": "datasource"});
    let dashboard = json!({
        "panels": panels(),
        "refresh": "30s",
        "schemaVersion": 39,
        "templating": {"list": [source, choice("job", "@build_info"), choice("lane", "@executions")]},
        "time": {"from": "now-3h", "to": "now"},
        "title": "Leasehold",
        "uid": "leasehold",
    });
    format!("{dashboard:#}\n")
}

fn manual() -> String {
    let mut text =
        format!("# Metrics\n\nEach name begins with `{PREFIX}_`. `cargo xtask monitoring` writes this page.\n\n");
    text.push_str("| name | type | labels | meaning |\n|---|---|---|---|\n");
    for row in TABLE {
        let kind = match row.kind {
            Kind::Gauge => "gauge",
            Kind::Counter => "counter",
            Kind::Histogram(_) => "histogram",
        };
        writeln!(text, "| `{}` | {kind} | {} | {} |", name(row), row.labels.join(", "), row.help).unwrap();
    }
    text
}

#[test]
fn the_checked_in_monitoring_files_are_current() {
    for (file, text) in [("alerts.yml", alerts()), ("grafana.json", dashboard()), ("metrics.md", manual())] {
        let path = format!("../docs/monitoring/{file}");
        if std::env::var_os("LEASEHOLD_WRITE_MONITORING").is_some_and(|value| value == "1") {
            std::fs::write(&path, &text).unwrap();
        }
        let current = std::fs::read_to_string(&path).is_ok_and(|stored| stored == text);
        assert!(current, "{path} is outdated; run `cargo xtask monitoring`");
    }
}
