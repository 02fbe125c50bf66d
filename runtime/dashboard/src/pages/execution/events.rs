//! Renders the tab "Events" of an execution's page, which lists its entries in the event log.

use super::Subject;
use super::rows::ROWS_MAX;
use crate::prelude::*;
use leasehold_contract::{EventView, ExecutionEvents, ListExecutionEvents};
use leasehold_core::ids::ExecutionId;
use serde_json::Value;

/// Renders the card. `switch` is the row of tabs.
pub(super) async fn show(cx: &Cx, subject: &Subject, switch: Html) -> Html {
    let mut args = ListExecutionEvents::new(subject.id);
    args.cursor = cx.query.get("cursor").map(str::to_owned);
    let key = format!("{} {} {:?}", subject.id, subject.state(), args.cursor);
    let body = match cx.cached(&key, SHARED_MS, cx.engine.list_execution_events(args)).await {
        Ok(page) => list(cx, &page),
        Err(error) => failed(&error),
    };
    let line = command(&["tail", "--execution", &subject.id.plain(), "--no-follow"]);
    card("Events", switch, html! { (body) (shell(&line)) })
}

fn list(cx: &Cx, page: &ExecutionEvents) -> Html {
    // One page from the engine can have more events than the table shows. `skip` moves within that page, and `cursor`
    // moves to the next one.
    let skip = cx.query.parse::<usize>("skip").ok().flatten().unwrap_or(0).min(page.items.len());
    let later = match &page.next {
        _ if skip + ROWS_MAX < page.items.len() => Some(cx.here.clone().with("skip", skip + ROWS_MAX)),
        next => next.as_ref().map(|next| cx.here.clone().without("skip").with("cursor", next)),
    };
    let rows = html! { @for event in page.items.iter().skip(skip).take(ROWS_MAX) { (row(cx, event)) } };
    html! {
        @if let Some(at) = page.removed_until_at {
            (notice(Tone::Idle, html! { "Retention has removed the events up to " (cx.minute(at.0)) "." }))
        }
        @if is_blank(&rows) {
            (empty(if later.is_some() { "No events in this part of the log." } else { "No events." }, html! {}))
        } @else {
            div.events { (table("Events", &["Time", "Event", "Details"], rows)) }
        }
        @if let Some(later) = later { div.foot { a.link.end href=(later) { "Later events" } } }
    }
}

/// Renders an event from its JSON form, so that new event types need no code here.
fn row(cx: &Cx, event: &EventView) -> Html {
    let notice = serde_json::json!(event.notice);
    let name = notice["type"].as_str().unwrap_or_default().replace('_', " ");
    let is_shown = |name: &str| !["type", "lease_id", "lease_epoch", "signal_id", "waitpoint_id"].contains(&name);
    let fields = notice.as_object().into_iter().flatten();
    let fields = fields.filter(|(name, value)| is_shown(name) && !value.is_null() && **value != false);

    html! {
        tr {
            td { (cx.precise(event.occurred_at.0)) }
            th scope="row" { (name) }
            td { @for (name, value) in fields {
                span {
                    @match (name.as_str(), value, value.as_i64()) {
                        ("attempt_index", _, Some(index)) => { span.faint { "attempt " } (index + 1) },
                        ("retry_at", _, Some(ms)) => {
                            span.faint { "retry at " } (cx.exact(leasehold_core::time::TimestampMs(ms)))
                        },
                        (_, Value::String(text), _) => {
                            span.faint { (name.trim_end_matches("_id").replace('_', " ")) " " }
                            @match ExecutionId::parse(text).ok().filter(|_| name.ends_with("_id")) {
                                Some(id) => (id.plain()),
                                None => (text),
                            }
                        },
                        _ => { span.faint { (name.replace('_', " ")) " " } (value.to_string()) },
                    }
                }
                " "
            } }
        }
    }
}
