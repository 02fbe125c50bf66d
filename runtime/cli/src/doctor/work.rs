//! Shows the server's findings, such as a lane without a worker, for `leasehold doctor` and `leasehold findings`.

use super::{Finding, in_time, remedy_of};
use crate::error::CliError;
use crate::fields::typed;
use crate::server::Server;
use crate::{output, render};
use leasehold_contract::{FindingPage, ListFindings, ReadStats, Stats};
use serde_json::Value;

const CHECK: &str = "work";
const WELL: &str = "nothing needs attention";

/// Returns a sentence for each reason why the list is incomplete.
fn gaps(page: &FindingPage) -> impl Iterator<Item = String> {
    page.unchecked.iter().cloned().chain((page.omitted > 0).then(|| format!("{} more are not listed.", page.omitted)))
}

/// Returns the server's findings for `doctor`. All become warnings, because the exit code of `doctor` says only whether
/// the server works.
pub(super) async fn findings(server: &Server) -> Vec<Finding> {
    let read = async {
        // After a restart, the server must count its executions before the findings are complete. This call waits
        // briefly for that count, which is long enough for a small store.
        let census = ReadStats { limit: Some(1), wait_ms: Some(2000), ..ReadStats::default() };
        server.ask(server.engine.read_stats(census)).await?;
        server.ask(server.engine.list_findings(ListFindings::default())).await
    };
    let page = match in_time(server, Box::pin(read)).await {
        Ok(page) => page,
        Err(error) if error.is_forbidden() => return Vec::new(),
        Err(error) => return vec![Finding::warning(CHECK, format!("not checked: {error}"), remedy_of(&error))],
    };
    let listed = page.items.iter().map(|found| {
        let detail = format!("{}: {} {}", found.code, found.summary, found.detail);
        let remedy = found.command.as_deref().filter(|command| *command != "leasehold doctor");
        Finding::warning(CHECK, detail, remedy.unwrap_or_default())
    });
    let all: Vec<_> = listed.chain(gaps(&page).map(|gap| Finding::warning(CHECK, gap, ""))).collect();
    if all.is_empty() { vec![Finding::ok(CHECK, WELL)] } else { all }
}

/// Runs `leasehold findings`. `fields` has the command's options as JSON.
pub(crate) async fn list(server: Server, fields: Value, as_json: bool) -> Result<(), CliError> {
    let page = server.ask(server.engine.list_findings(typed(&fields)?)).await?;
    if as_json {
        render::show(&page, true);
        return Ok(());
    }
    for found in &page.items {
        output::data(&output::printable(&format!(
            "{:<7}  {} {}",
            found.severity.as_str(),
            found.summary,
            found.detail
        )));
        if let Some(command) = &found.command {
            output::data(&output::printable(&format!("         → {command}")));
        }
    }
    gaps(&page).for_each(|gap| output::note(&output::printable(&gap)));
    if page == FindingPage::default() {
        output::note(WELL);
    }
    Ok(())
}
