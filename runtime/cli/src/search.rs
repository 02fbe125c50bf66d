//! Prints the answers of `leasehold search`, `explain` and `approvals`.
//!
//! `derived.rs` generates these commands, and calls this file because they need their own layouts. `fields` holds a
//! command's arguments as JSON.

use crate::error::CliError;
use crate::fields::typed;
use crate::refusal::ClientError;
use crate::server::Server;
use crate::table::{Table, printable};
use crate::{output, progress, render, time};
use leasehold_contract::{ExplainExecution, FoundExecution, Looking, SearchExecutions, SearchPage};
use leasehold_core::ids::ExecutionId;
use leasehold_core::search::{IGNORE_CASE, IN_GROUP, is_end};
use leasehold_core::steps::NEVER;
use leasehold_core::time::Rfc3339;
use serde_json::Value;
use serde_json::value::RawValue;

/// The most pages that one `search` asks for: a million executions.
const PAGES_MAX: usize = 100;

/// Searches until `limit` executions are found, or for at most `PAGES_MAX` pages. The server examines only a limited
/// number of executions for each page, so a page may be short although more matches follow.
pub(crate) async fn find(server: &Server, mut search: SearchExecutions) -> Result<SearchPage, CliError> {
    let mut found = server.ask(server.engine.search_executions(search.clone())).await?;
    let limit = search.limit.unwrap_or(50) as usize;
    for _ in 1..PAGES_MAX {
        let Some(cursor) = found.next.as_deref().filter(|_| found.items.len() < limit) else { break };
        progress::show(&format!("{} found among {} executions so far", found.items.len(), found.examined));
        search.cursor = Some(cursor.to_owned());
        search.limit = Some((limit - found.items.len()) as u32);
        let page = server.ask(server.engine.search_executions(search.clone())).await?;
        found.items.extend(page.items);
        found.next = page.next;
        found.examined += page.examined;
    }
    Ok(found)
}

/// Warns, after `leasehold find`, if earlier executions with the same idempotency key are still open.
pub(crate) fn note_earlier_holders(answer: &RawValue) -> Result<(), CliError> {
    let found: FoundExecution =
        serde_json::from_str(answer.get()).map_err(|error| ClientError::Garbled(error.to_string()))?;
    let ids: Vec<_> = found.earlier_holders.iter().map(ExecutionId::plain).collect();
    if !ids.is_empty() {
        output::note(&format!(
            "earlier executions submitted with the same key have not finished and may still run: {}",
            ids.join(", ")
        ));
    }
    Ok(())
}

pub(crate) async fn search(server: Server, fields: Value, as_json: bool) -> Result<(), CliError> {
    let search: SearchExecutions = typed(&fields)?;

    // Find out whether `--error` is matched case-sensitively and contains letters, to print a hint about that below.
    let heeds_case = |part: &str| {
        !part.starts_with(IGNORE_CASE) && !part.starts_with(IN_GROUP) && part.to_lowercase() != part.to_uppercase()
    };
    let heeds_case = search.error.as_deref().is_some_and(heeds_case);
    let found = find(&server, search).await?;
    if as_json {
        render::show(&found, true);
        return Ok(());
    }
    rows(&found.items).show_or(&format!("no match among {} executions", found.examined));
    if heeds_case {
        output::note(&format!("--error is case-sensitive; put '{IGNORE_CASE}' before the text to ignore case"));
    }
    render::more("cursor", found.next.as_deref());
    Ok(())
}

pub(crate) fn rows(items: &[FoundExecution]) -> Table {
    let mut table = Table::new(["EXECUTION", "STATE", "KIND", "LANE", "ATTEMPTS", "ENDED OR CREATED", "TOOK", "ERROR"]);
    for item in items {
        let (at, attempts) = (item.ended_at.unwrap_or(item.created_at).to_string(), item.attempts.to_string());
        let error = output::shortened(item.error.as_deref().unwrap_or_default(), 80);
        let due = item.due_at.map_or_default(|at| format!(" until {at}"));
        let state = item.waiting.clone().unwrap_or_else(|| format!("{}{due}", item.state));
        let took = item.ended_at.zip(item.started_at).map(|(end, start)| render::span(end.0.since(start.0)));
        table.row([
            item.id.as_str(),
            &state,
            &item.kind,
            item.lane_id.as_str(),
            &attempts,
            &at,
            &took.unwrap_or_default(),
            &error,
        ]);
    }
    table
}

/// Formats an instant with its distance from now.
fn moment(at: Rfc3339, now: i64) -> String {
    match at.0.0.saturating_sub(now) {
        _ if at.0 == NEVER => time::WAITING.to_owned(),
        ahead @ 0.. => format!("{at} (in {})", time::age(ahead)),
        past => format!("{at} ({} ago)", time::age(past.saturating_neg())),
    }
}

pub(crate) async fn explain(server: Server, fields: Value, as_json: bool) -> Result<(), CliError> {
    let explanation = server.ask(server.engine.explain_execution(typed(&fields)?)).await?;
    if as_json {
        render::show(&explanation, true);
        return Ok(());
    }
    let now = server.now().await?.0;
    let mut lines = vec![format!("{} {}", explanation.execution_id.plain(), explanation.summary)];
    lines.extend(explanation.deadline_at.map(|at| format!("It expires at {}", moment(at, now))));
    lines.extend(explanation.limits.iter().map(|limit| format!("It is attached to {limit}")));
    let numbered = (1..).zip(&explanation.blockers).map(|(number, blocker)| (format!("{number}."), blocker));
    for (mark, blocker) in numbered.chain(explanation.warnings.iter().map(|warning| ("!!".to_owned(), warning))) {
        let (cause, detail, owner) = (&blocker.cause, &blocker.detail, &blocker.owner);
        lines.extend([String::new(), format!("{mark} {cause}: {detail}"), format!("   who    {owner}")]);
        lines.extend(blocker.changes_at.map(|at| format!("   until  {}", moment(at, now))));
        lines.extend(blocker.command.as_ref().map(|command| format!("   try    {command}")));
    }
    for line in lines {
        output::data(&printable(&line));
    }
    Ok(())
}

/// Adds the state of an execution to the refusal `execution_not_eligible`, for people.
pub(crate) async fn naming_state<T>(
    server: &Server,
    id: ExecutionId,
    done: Result<T, impl Into<CliError>>,
    as_json: bool,
) -> Result<T, CliError> {
    let error = match done {
        Ok(done) => return Ok(done),
        Err(error) => error.into(),
    };
    if as_json || error.refusal().is_none_or(|refusal| refusal.code() != "execution_not_eligible") {
        return Err(error);
    }
    let Ok(found) = server.engine.explain_execution(ExplainExecution::new(id)).await else { return Err(error) };
    let is_held = !is_end(found.state) && found.blockers.iter().any(|blocker| blocker.cause == "held");
    let state = if is_held { "held" } else { found.state.as_str() };
    Err(CliError::Failed(format!("{error}: the execution is {state}; see `leasehold explain {}`", id.plain())))
}

pub(crate) async fn approvals(server: Server, fields: Value, as_json: bool) -> Result<(), CliError> {
    let page = server.ask(server.engine.list_approvals(typed(&fields)?)).await?;
    if as_json {
        render::show(&page, true);
        return Ok(());
    }

    let now = server.now().await?.0;
    let mut table =
        Table::new(["EXECUTION", "KIND", "WAITED", "DEADLINE", "MISSING", "WAITING FOR", "VOTES", "SUBJECT"]);
    for item in &page.items {
        let deadline = if item.needs_review {
            Some("needs review".to_owned())
        } else {
            item.deadline_at.map(|at| moment(at, now))
        };
        let votes = item.votes.iter().map(|vote| match vote.by.as_str() {
            by if by.is_empty() || by == vote.waitpoint_key => format!("{} {}", vote.waitpoint_key, vote.vote),
            by => format!("{} {} by {by}", vote.waitpoint_key, vote.vote),
        });
        table.row([
            item.execution_id.plain().as_str(),
            &item.kind,
            &time::age(now.saturating_sub(item.suspended_at.0.0)),
            &deadline.unwrap_or_default(),
            &item.missing.to_string(),
            &output::shortened(&item.waiting_for.join(", "), 64),
            &output::shortened(&votes.collect::<Vec<_>>().join(", "), 120),
            &output::shortened(item.subject.as_deref().unwrap_or_default(), 120),
        ]);
    }

    table.show_or("no executions are waiting for approval");
    if page.is_partial {
        output::note(
            "the list may be incomplete, because too many executions are suspended; \
             see `leasehold search --state suspended`",
        );
    }
    render::more("cursor", page.next.as_deref());
    Ok(())
}
