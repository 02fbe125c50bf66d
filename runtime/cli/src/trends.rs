//! `leasehold errors`, `kinds` and `throughput`, which show what the nodes have counted lately.

use crate::error::CliError;
use crate::fields::typed;
use crate::server::Server;
use crate::table::{Table, printable};
use crate::{output, render, time};
use leasehold_contract::{ErrorGroup, Stats, Throughput};
use leasehold_core::explain::quoted;
use leasehold_core::ids::LaneId;
use leasehold_core::time::Rfc3339;
use serde_json::{Value, json};

/// The most characters of a trend.
const TREND_CHARS: usize = 13;

/// The groups whose command is shown.
const COMMANDS_MAX: usize = 3;

/// Draws counts as bars, relative to the highest. Only a zero is blank.
fn bars(counts: &[u64]) -> String {
    const BARS: [char; 9] = [' ', '▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
    let most = counts.iter().copied().max().unwrap_or(0).max(1);
    counts.iter().map(|count| BARS[(u128::from(*count) * 8).div_ceil(most.into()) as usize]).collect()
}

/// Says which counts are missing.
fn note_gaps(start_at: Rfc3339, known_since_at: Rfc3339, missing_nodes: &[String]) {
    if known_since_at.0 > start_at.0 {
        output::note(&format!(
            "counts are complete only since {}, when a node started or stopped",
            time::minute(known_since_at.0)
        ));
    }
    for node in missing_nodes {
        output::note(&printable(&format!("node {node} is not responding, so its counts are missing")));
    }
}

pub(crate) async fn errors(server: Server, fields: Value, as_json: bool) -> Result<(), CliError> {
    let page = server.ask(server.engine.list_errors(typed(&fields)?)).await?;
    if as_json {
        render::show(&page, true);
        return Ok(());
    }

    let now = server.now().await?.0;
    let mut table = Table::new(["#", "FAILED", "RETRIED", "TREND", "LAST", "KIND", "LANES", "ERROR"]);
    for (number, group) in (1..).zip(&page.items) {
        let steps = group.trend.rchunks(group.trend.len().div_ceil(TREND_CHARS).max(1)).rev();
        let lanes: Vec<_> = group.lanes.iter().map(|lane| lane.lane_id.as_str()).collect();
        let category = group.category.as_ref().map(|category| format!("[{category}] ")).unwrap_or_default();
        table.row([
            u32::to_string(&number).as_str(),
            &group.failed.to_string(),
            &group.retried.to_string(),
            &bars(&steps.map(|step| step.iter().sum()).collect::<Vec<_>>()),
            &format!("{} ago", time::age(now.saturating_sub(group.last_at.0.0))),
            &format!("{}{}", group.kind, if group.is_undo { " (undo)" } else { "" }),
            &output::shortened(&lanes.join(","), 24),
            &output::shortened(&format!("{category}{}", group.pattern), 80),
        ]);
    }

    if page.items.is_empty() {
        output::note(&format!("no failures since {}", time::minute(page.start_at.0)));
    } else {
        output::data(&table.to_string());
    }

    for (number, group) in (1..).zip(&page.items).take(COMMANDS_MAX) {
        output::note(&printable(&format!("#{number}: {}", next_step(group))));
    }
    if page.ungrouped > 0 {
        output::note(&format!(
            "{} more failures are not shown, because each node keeps only 200 error groups",
            page.ungrouped
        ));
    }
    note_gaps(page.start_at, page.known_since_at, &page.missing_nodes);
    render::more("cursor", page.next.as_deref());
    Ok(())
}

/// Returns the command that previews the replay of a group, or else one that shows its members.
fn next_step(group: &ErrorGroup) -> String {
    let can_replay = group.failed > 0 && !group.is_undo && !group.is_rejection();
    if let Some(id) = group.execution_ids.first().filter(|_| !can_replay) {
        return format!("leasehold inspect {}", id.plain());
    }
    let mut words = vec![if can_replay { "leasehold bulk replay" } else { "leasehold search" }.to_owned()];
    let filter = json!(group.search);
    let fields = filter.as_object().into_iter().flatten().filter(|(_, value)| !value.is_null());
    words.extend(fields.map(|(name, value)| format!("--{}={}", name.replace('_', "-"), quoted(&output::plain(value)))));
    words.join(" ")
}

pub(crate) async fn kinds(server: Server, fields: Value, as_json: bool) -> Result<(), CliError> {
    let page = server.ask(server.engine.list_kinds(typed(&fields)?)).await?;
    if as_json {
        render::show(&page, true);
        return Ok(());
    }
    let mut table =
        Table::new(["KIND", "LANE", "NAMESPACE", "CREATED", "COMPLETED", "FAILED", "RETRIED", "MEAN RUN", "LONGEST"]);
    for row in &page.items {
        let counts = [row.counts.created, row.counts.completed, row.counts.failed, row.retried].map(|n| n.to_string());
        let times = row
            .run_mean_ms()
            .map_or_else(|| ["-"; 2].map(str::to_owned), |mean| [mean, row.run_max_ms].map(render::span));
        let names = [row.kind.as_str(), row.lane_id.as_str(), row.namespace.as_str()];
        table.row(names.into_iter().chain(counts.iter().chain(&times).map(String::as_str)));
    }
    output::data(&table.to_string());
    output::note(&format!("the counts cover the last {}", time::age(page.window_ms as i64)));
    if page.is_partial {
        output::note("some counts are missing: a node is not responding, or has seen too many task kinds");
    }
    Ok(())
}

pub(crate) async fn throughput(server: Server, fields: Value, as_json: bool) -> Result<(), CliError> {
    let series = server.ask(server.engine.read_throughput(typed(&fields)?)).await?;
    if as_json {
        render::show(&series, true);
        return Ok(());
    }
    let unknown = series.unknown_minutes();
    let mut table = Table::new(["LANE", "CREATED", "COMPLETED", "FAILED", "ENDED IN EACH MINUTE"]);
    let lanes = series.items.iter().map(|lane| (lane.lane_id.as_str(), &lane.minutes));
    for (lane, minutes) in lanes.chain((series.items.len() != 1).then_some(("(all)", &series.total))) {
        let sum = |count: fn(&Throughput) -> u64| minutes.iter().map(count).sum::<u64>().to_string();
        let ended: Vec<_> = minutes.iter().map(|minute| minute.ended).collect();
        let is_unknown = |place| place < unknown && ended[place] == 0;
        let drawn: String =
            bars(&ended).chars().enumerate().map(|(place, bar)| if is_unknown(place) { '·' } else { bar }).collect();
        table.row([lane, &sum(|one| one.created), &sum(|one| one.completed), &sum(|one| one.failed), &drawn]);
    }
    output::data(&table.to_string());
    if series.is_partial {
        output::note("there are too many lanes to count separately; the row (all) includes the unlisted lanes");
    }
    note_gaps(series.start_at, series.known_since_at, &series.missing_nodes);
    render::more("cursor", series.next.as_ref().map(LaneId::as_str));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_among_many_still_shows() {
        assert_eq!(bars(&[0, 1, 500, 1000]), " ▁▄█");
        assert_eq!(bars(&[0, 0]), "  ");
    }
}
