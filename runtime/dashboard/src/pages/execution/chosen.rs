//! Shows the selected row of the timeline in the side panel.

use super::actions::Action;
use super::journal::{Kind, Step, error, failure};
use super::rows::{Branch, History};
use super::timeline::{Look, attempt_look, noun, step_look, wait_look};
use super::{Subject, history};
use crate::prelude::*;
use leasehold_contract::{AttemptView, SuspensionView};
use leasehold_core::state::AttemptType;

/// The maximum number of signals of a wait that the panel shows.
const SIGNALS_MAX: usize = 10;

/// Renders the row that the URL's `row` parameter names. That is a step's key (see `Branch::key`), `a` followed by an
/// attempt's index, or `w` for the last suspension.
pub(super) async fn show(cx: &Cx, subject: &Subject, history: &History) -> Html {
    let key = cx.query.get("row").unwrap_or_default();
    let is_it = |attempt: &&AttemptView| key.strip_prefix('a') == Some(&attempt.attempt_index.0.to_string());
    if let Some((branch, chosen)) = history.find(key) {
        step(cx, subject, history, branch, chosen).await
    } else if let Some(chosen) = history.attempts.iter().find(is_it) {
        attempt(cx, subject, chosen).await
    } else {
        history.wait.as_ref().filter(|_| key == "w").map_or_else(|| html! {}, |chosen| wait(cx, chosen))
    }
}

/// Renders the card. `beside` goes next to its heading, and `below` under the list of `facts`.
fn panel((symbol, tone, word): Look, name: &str, beside: Html, facts: Html, below: Html) -> Html {
    html! {
        section #chosen .card aria-label="The selected row" {
            header { (mark(symbol, tone, word)) h2.wrap { (name) } (beside) }
            dl.facts { (facts) }
            (below)
        }
    }
}

async fn step(cx: &Cx, subject: &Subject, history: &History, branch: &Branch, step: &Step) -> Html {
    // The step is either the execution's own, or that of a child which the viewer has expanded.
    let is_own = branch.path.is_empty();
    let entry = history::entry(cx, branch.id, step.last_seq).await;

    let replay = Action::Replay.link(cx, subject).with("step", step.seq).maybe("from", cx.query.get("from"));
    let beside = html! {
        small { (noun(step.kind)) }
        @if is_own && step.is_replayable() && Action::Replay.is_offered(cx, subject) {
            a.more href=(replay) data-dialog { "Replay from here…" }
        }
    };

    let attempt = history.attempts.get(history.attempt_of(step)).filter(|_| is_own && step.kind != Kind::Undo);
    let facts = html! {
        dt { @if step.is_timed && step.kind != Kind::Try { "Started" } @else { "Stored" } }
        dd {
            (cx.precise(step.stored_at))
            @if let Some(attempt) = attempt { span.faint { " in attempt " (u64::from(attempt.attempt_index.0) + 1) } }
        }
        @if let Some(end) = step.end.filter(|_| step.is_timed) {
            dt { "Took" }
            dd {
                (duration(end.since(step.start))) @if step.kind == Kind::Try {
                    span.faint { " on try " (step.try_number) }
                }
            }
        }
        @if let Some(at) = step.wake_at {
            dt { @if step.kind == Kind::Sleep { "Until" } @else { "Next try" } } dd { (cx.exact(at)) }
        }
        @if let Some(undo) = &step.undo { dt { "Undo" } dd.wrap { (undo) } }
        @if let Some(id) = step.child_id {
            dt { "Execution" } dd { a.link href=(cx.links.execution(id)) { (short_id(id)) } }
        }
        @if let Some(category) = entry.iter().flatten().find_map(|entry| entry.category.as_ref()) {
            dt { "Category" } dd.wrap { (category) }
        }
        @if step.is_forgotten { dt { "Forgotten" } dd { "The next run does not use this outcome." } }
    };

    // Below the facts, show the step's error or its value.
    let download = cx.links.execution(branch.id).at("download").at("step").with("seq", step.last_seq);
    let below = html! {
        @match &entry {
            Err(cause) => (failed(cause)),
            Ok(None) => {},
            Ok(Some(entry)) => {
                @if let Some(text) = error(entry, usize::MAX) { pre.error tabindex="0" { (text) } }
                @else if let Some(bytes) = entry.bytes() { (json::value(bytes, Some(&download))) }
                @else if !cx.has(Scope::Payloads) && step.kind != Kind::Sleep { (needs("values", Scope::Payloads)) }
            },
        }
    };

    panel(step_look(step, None), &step.name, beside, facts, below)
}

/// Shows the version of an attempt's worker. Attempts do not store it, so it is known only while the worker runs.
async fn worker_version(cx: &Cx, attempt: &AttemptView) -> Html {
    let workers = match cx.workers_of(None).await {
        Ok(workers) => workers,
        Err(error) => return html! { span title=(sentence(&error)) { (dash()) } },
    };
    let worker = workers.items.iter().find(|worker| worker.worker_instance_id == attempt.worker_instance_id);
    html! {
        @match worker.map(|worker| &worker.version) {
            Some(Some(version)) => (version),
            Some(None) => span.faint { "Not reported" },
            None => span.faint { "Unknown, because the worker is not registered" },
        }
    }
}

async fn attempt(cx: &Cx, subject: &Subject, attempt: &AttemptView) -> Html {
    let origin = match attempt.attempt_type {
        AttemptType::Initial => "first attempt",
        AttemptType::Reclaim => "after a lost lease",
        other => other.as_str(),
    };
    let version = worker_version(cx, attempt).await;
    let facts = html! {
        dt { "Worker" } dd.wrap { (attempt.worker_id.as_str()) }
        @if let Some(category) = &attempt.failure_category { dt { "Category" } dd.wrap { (category) } }
        dt { "Process" } dd.wrap { code { (attempt.worker_instance_id.as_str()) } }
        dt { "Version" } dd.wrap { (version) }
        @for (name, at) in [
            ("Started", Some(attempt.started_at)),
            ("Last paused", attempt.suspended_at),
            ("Resumed", attempt.resumed_at),
            ("Ended", attempt.ended_at),
        ] {
            @if let Some(at) = at { dt { (name) } dd { (cx.precise(at)) } }
        }
    };
    let text = failure(attempt.failure_category.as_deref(), attempt.failure_reason.as_deref());
    let below = html! { @if let Some(text) = text { pre.error tabindex="0" { (text) } } };
    let name = format!("Attempt {}", u64::from(attempt.attempt_index.0) + 1);
    panel(attempt_look(attempt, subject), &name, html! { small { (origin) } }, facts, below)
}

fn wait(cx: &Cx, wait: &SuspensionView) -> Html {
    let (look, name) = wait_look(wait);
    let signals = || wait.signals.iter().take(SIGNALS_MAX);
    let facts = html! {
        dt { "Started" } dd { (cx.precise(wait.created_at)) }
        @if let Some(timeout) = wait.timeout { dt { "Deadline" } dd { (cx.exact(timeout.at)) } }
        @if let Some(closed) = wait.closed {
            dt { "Ended" } dd { (cx.precise(closed.at)) span.faint { " " (closed.reason.as_str().replace('_', " ")) } }
        }
        @for keyed in signals() {
            dt.wrap { (keyed.waitpoint_key) }
            dd.wrap {
                (keyed.signal.signal_name)
                @if !keyed.signal.source_identity.is_empty() { span.faint { " by " (keyed.signal.source_identity) } }
            }
        }
        @if wait.signals.len() > SIGNALS_MAX { dt { "More signals" } dd { (wait.signals.len() - SIGNALS_MAX) } }
    };
    let below = html! {
        @for bytes in signals().filter_map(|keyed| keyed.signal.payload.as_ref()) { (json::value(bytes, None)) }
    };
    panel(look, name, html! { small { "wait" } }, facts, below)
}
