//! Renders the rows of the list of executions.

use super::choice;
use super::previews::Previews;
use crate::parts::cause;
use crate::prelude::*;
use leasehold_contract::FoundExecution;
use leasehold_core::explain::Cause;
use leasehold_core::search::is_end;
use leasehold_core::state::PublicState;

/// The columns. `table` explains the prefixes.
const HEADINGS: [&str; 8] = ["_Select", "Execution", "~State", "~Details", "~Lane", "~>Attempts", "~>Took", ">Age"];
const TAGS_MAX: usize = 3;

/// Renders the table. Clicking a tag, a lane or a namespace adds that filter to the URL `list`.
pub(super) fn all(cx: &Cx, list: &Link, rows: &[FoundExecution], previews: Option<&Previews>) -> Html {
    // Drop the column of checkboxes if the caller cannot change executions.
    let headings = &HEADINGS[usize::from(!cx.may(Scope::Operate))..];
    let rows = html! { @for row in rows { (one(cx, list, row, previews)) } };
    html! { div.executions { (table("Executions", headings, rows)) } }
}

/// Says what the execution is waiting for, if that is more specific than its state, and when the wait ends.
fn standing(cx: &Cx, row: &FoundExecution) -> Html {
    let cause =
        row.waits_for.as_deref().and_then(Cause::parse).filter(|it| !matches!(it, Cause::Queued | Cause::Delayed));
    html! {
        (cause.and_then(cause::heading).map_or(look(row.state).2, |(words, _)| words))
        @if let Some(at) = row.due_at { " until " (cx.minute(at.0)) }
    }
}

fn one(cx: &Cx, list: &Link, row: &FoundExecution, previews: Option<&Previews>) -> Html {
    let tone = match row.state {
        PublicState::Failed | PublicState::Expired => Tone::Bad,
        state if is_end(state) => Tone::Idle,
        _ => Tone::Late,
    };
    let error = row.error.as_deref().and_then(|error| error.lines().next());
    let standing = standing(cx, row);
    let preview = previews.map(|previews| previews.show(row)).filter(|preview| !is_blank(preview));

    html! {
        tr id={ "row-" (row.id) } {
            @if cx.may(Scope::Operate) { (choice::cell(row)) }
            th scope="row" {
                div.lead {
                    a href=(cx.links.execution(row.execution_id)) title=(look(row.state).2) {
                        (state_mark(row.state)) span.name { (row.kind) }
                    }
                    (short_id(row.execution_id))
                }
                // A narrow screen hides the `extra` columns, and shows their main content below the name instead.
                @if !is_end(row.state) { small.below { (standing) } }
                @if let Some(error) = error { small.below.cause.(tone) { (error) } }
                @if let Some(preview) = &preview { small.below { (preview) } }
            }

            td.standing.soft.extra { (standing) }
            td.clip.extra {
                @if let Some(error) = error { div.cause.(tone) title=[&row.error] { (error) } }
                @if let Some(preview) = &preview { div { (preview) } }
                div {
                    @for (key, value) in row.tags.iter().take(TAGS_MAX) {
                        @let tag = format!("{key}={value}");
                        // A list has only one tag filter, so a link to a second would replace the first.
                        @if cx.query.get("tag").is_some() { code.tag { (tag) } }
                        @else { a href=(list.clone().with("tag", &tag)) { code.tag { (tag) } } }
                        " "
                    }
                    @if row.tags.len() > TAGS_MAX { small { "and " (row.tags.len() - TAGS_MAX) " more" } }
                }
            }

            td.extra {
                a.name.soft href=(list.clone().with("lane", &row.lane_id)) { (row.lane_id) }
                @if cx.namespace.is_none() && row.namespace.as_str() != "default" {
                    " " a.name.faint href=(list.clone().with("in", &row.namespace)) title="Filter by this namespace" {
                        "in " (row.namespace)
                    }
                }
            }

            td.num.extra { (count(row.attempts.into())) }
            td.took.num.extra {
                @match (row.started_at, row.ended_at) {
                    (Some(start), Some(end)) => (duration(end.0.since(start.0))),
                    (Some(start), None) => span.faint { (rough(cx.now.since(start.0))) " so far" },
                    (None, _) => (dash()),
                }
            }
            td.num.soft { (cx.ago(row.ended_at.unwrap_or(row.created_at).0)) }
        }
    }
}
