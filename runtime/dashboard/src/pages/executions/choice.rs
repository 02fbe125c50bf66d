//! Cancels, replays or reprioritises the rows that the viewer has selected in a list.
//!
//! The confirmation page lists the executions to which the change applies, and its form carries only those. It also
//! carries their replay counts, so that a late submit cannot cancel or replay an execution that was replayed meanwhile.

use super::change::{action, fields, words};
use super::search::ROWS_MAX;
use crate::fields::{Fields, refused};
use crate::pages::execution::{cancel, force_field, is_unsafe, set_priority};
use crate::prelude::*;
use futures::future::{join_all, try_join_all};
use leasehold_contract::{BulkAction, ExecutionInfo, FoundExecution, ReadExecutionPolicy, ReplayExecution};
use leasehold_core::ids::ExecutionId;
use leasehold_core::search::is_end;
use leasehold_core::state::PublicState::{self, Delayed, RateLimited, Resumable, Waiting};

/// Returns true if a change can apply to an execution in a state.
pub(super) fn applies(action: BulkAction, state: PublicState) -> bool {
    match action {
        BulkAction::Cancel => !is_end(state),
        BulkAction::Replay => is_end(state),
        BulkAction::Priority => matches!(state, Waiting | Delayed | Resumable | RateLimited),
    }
}

/// Renders the checkbox that selects a row.
pub(super) fn cell(row: &FoundExecution) -> Html {
    html! {
        td.box { label {
            // After Back, a browser would restore the ticks by position, although other rows may be there by then.
            input.choice id={ "choose-" (row.id) } type="checkbox" form="choice" name="row" value=(row.id)
                autocomplete="off"
                aria-label={ "Select " (row.kind) " " (row.id) };
        } }
    }
}

/// Renders the action bar. The style sheet shows it only while a row is selected.
pub(super) fn bar(cx: &Cx, rows: &[FoundExecution]) -> Html {
    let offers =
        [(BulkAction::Priority, "Set priority…"), (BulkAction::Replay, "Replay…"), (BulkAction::Cancel, "Cancel…")];
    html! {
        form #choice .card.row aria-label="Selected rows" {
            b { "selected" } (hidden(&cx.links.executions().back_to(&cx.here)))
            button.button.scripted type="button" data-choose-all { "Whole page" }
            button.button type="reset" { "Clear" }
            @for (action, text) in offers {
                @if rows.iter().any(|row| applies(action, row.state)) {
                    button.button.main formaction=(cx.links.bare("/rows").at(action.as_str())) { (text) }
                }
            }
        }
    }
}

/// Reads the ids of the selected rows, without duplicates.
fn chosen(fields: &Fields) -> EngineResult<Vec<ExecutionId>> {
    let given = fields.all("row");
    let mut ids = Vec::new();
    if !(1..=ROWS_MAX).contains(&given.len()) {
        return Err(EngineError::invalid_input(format!("select 1 to {ROWS_MAX} rows in the list, then try again")));
    }
    for text in given {
        let id = text.parse::<ExecutionId>().map_err(|error| refused("row", &error))?;
        if !ids.contains(&id) {
            ids.push(id);
        }
    }
    Ok(ids)
}

/// Returns the execution and its replay count, if the action applies to it. Like a bulk job, it does not replay a child
/// or cancel an undo.
async fn taken(cx: &Cx, action: BulkAction, id: ExecutionId) -> EngineResult<Option<(ExecutionInfo, u32)>> {
    // Read the count first. If the execution is replayed in between, the count is outdated and the change is refused.
    let terms = match cx.engine.read_execution_policy(ReadExecutionPolicy::new(id)).await {
        Err(error) if matches!(error.root(), EngineError::NotFound { .. }) => return Ok(None),
        terms => terms?,
    };
    let info = cx.engine.read_execution_info(id).await?;
    let Some(info) = info.filter(|info| applies(action, info.public_state)) else { return Ok(None) };
    let is_spared = match action {
        BulkAction::Replay => terms.is_attached,
        BulkAction::Cancel => terms.is_undo,
        BulkAction::Priority => false,
    };
    Ok((!is_spared).then_some((info, terms.replays)))
}

/// Returns the name of the field that has an execution's replay count.
fn replays_field(id: ExecutionId) -> String {
    format!("replays-{}", id.plain())
}

/// Renders the fields that select an execution as the question showed it.
fn row_fields(id: ExecutionId, replays: &str) -> Html {
    html! {
        input type="hidden" name="row" value=(id.plain());
        input type="hidden" name=(replays_field(id)) value=(replays);
    }
}

pub(super) async fn question(cx: &Cx) -> Answer {
    let action = action(cx)?;
    let ids = chosen(&cx.query)?;
    let read = try_join_all(ids.iter().map(|id| Box::pin(taken(cx, action, *id)))).await?;
    let taken: Vec<_> = read.into_iter().flatten().collect();
    let (verb, effect) = words(action);
    let number = taken.len() as u64;

    let body = html! {
        @if number > 0 {
            p.soft { (effect) }
            ul.named tabindex="0" { @for (info, replays) in &taken {
                li {
                    (state_mark(info.public_state)) " " (info.execution_kind)
                    " " (short_id(info.execution_id)) " " span.soft { (look(info.public_state).2) }
                    (row_fields(info.execution_id, &replays.to_string()))
                }
            } }
        }
        @if taken.len() < ids.len() {
            (notice(Tone::Idle, html! {
                "This leaves out " (plural(ids.len() as u64 - number, "selected row"))
                ", to which this action does not apply."
            }))
        }
        @if number > 0 { (fields(action)) }
    };

    let (question, button) = super::change::counted(verb, number);
    let destroys = action == BulkAction::Cancel;
    let back = cx.links.executions();
    Confirm { question, body, button, destroys, command: None, back }.reply(cx, Section::Executions)
}

async fn change_one(cx: &Cx, action: BulkAction, execution_id: ExecutionId) -> EngineResult<()> {
    let reason = cx.form.parse::<String>("reason")?;
    let if_replays = cx.form.parse(&replays_field(execution_id))?;
    match action {
        BulkAction::Cancel => cancel(cx, execution_id, if_replays).await,
        BulkAction::Replay => {
            let requested_by = Some(cx.caller.name().to_owned());
            let force = cx.form.get("force").is_some();
            cx.engine
                .replay_execution(ReplayExecution { execution_id, requested_by, reason, force, if_replays })
                .await
                .map(drop)
        }
        BulkAction::Priority => set_priority(cx, execution_id).await,
    }
}

/// Changes each selected execution. If some fail, it lists them, and offers to force the replays that were refused as
/// unsafe.
pub(super) async fn change(cx: &Cx) -> Answer {
    let action = action(cx)?;
    let ids = chosen(&cx.form)?;
    let outcomes = join_all(ids.iter().map(|id| Box::pin(change_one(cx, action, *id)))).await;
    let mut failures: Vec<_> =
        ids.iter().zip(outcomes).filter_map(|(id, outcome)| Some((*id, outcome.err()?))).collect();
    let changed = (ids.len() - failures.len()) as u64;
    let back = cx.back(cx.links.executions());
    let done = format!("{} {}", crate::pages::bulk::words(action).1, plural(changed, "execution"));
    if failures.is_empty() {
        return Reply::done(back, done + ".");
    }

    // If nothing has changed and nothing can be forced, report the first error.
    let forceable: Vec<_> = failures.iter().filter(|(_, error)| is_unsafe(error)).map(|(id, _)| *id).collect();
    if changed == 0 && forceable.is_empty() {
        return Err(failures.swap_remove(0).1);
    }

    let body = html! {
        ul.named tabindex="0" { @for (id, error) in &failures {
            li { a.link href=(cx.links.execution(*id)) { (short_id(*id)) } " " (sentence(error)) }
        } }
        @for id in &forceable { (row_fields(*id, cx.form.get(&replays_field(*id)).unwrap_or_default())) }
        @if !forceable.is_empty() {
            (force_field())
            input type="hidden" name="reason" value=[cx.form.get("reason")];
        }
    };
    let question = format!("{done}, but not {}", if failures.len() == 1 { "this one" } else { "these" });
    let button = (!forceable.is_empty()).then(|| format!("Replay {} anyway", forceable.len()));
    Confirm { question, body, button, destroys: true, command: None, back }.reply(cx, Section::Executions)
}
