//! `leasehold errors`: prints recent failures, grouped by their error, with a small bar chart of each group's trend.

use crate::error::CliError;
use crate::fields::typed;
use crate::server::Server;
use crate::table::{Table, printable};
use crate::{output, render, time};
use leasehold_contract::{ErrorGroup, Stats};
use leasehold_core::explain::quoted;
use leasehold_core::time::Rfc3339;
use serde_json::{Value, json};

/// The most characters of a trend.
const TREND_CHARS: usize = 13;

/// The number of error groups for which a follow-up command is suggested.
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
    let mut table = Table::new(["#", "FAILURES", "RETRIES", "TREND", "LAST", "KIND", "LANES", "ERROR"]);
    for (number, group) in (1..).zip(&page.items) {
        // Merge the five-minute counts into at most `TREND_CHARS` bars, starting from the newest.
        let steps = group.trend.rchunks(group.trend.len().div_ceil(TREND_CHARS).max(1)).rev();
        let lanes: Vec<_> = group.lanes.iter().map(|lane| lane.lane_id.as_str()).collect();
        let category = group.category.as_ref().map_or_default(|category| format!("[{category}] "));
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

    table.show_or(&format!("no failures since {}", time::minute(page.start_at.0)));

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_among_many_still_shows() {
        assert_eq!(bars(&[0, 1, 500, 1000]), " ▁▄█");
        assert_eq!(bars(&[0, 0]), "  ");
    }
}
