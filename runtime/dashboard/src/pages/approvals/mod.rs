//! The inbox of executions that wait for people, most urgent first.

mod vote;

pub(super) use vote::{Place, buttons, command_line, counted, terms, votes};

use crate::parts::figures::tags;
use crate::parts::paging::by_number;
use crate::prelude::*;
use futures::future::join_all;
use leasehold_contract::{ApprovalPage, ListApprovals, PendingApproval};
use std::sync::Arc;

pub(super) const ROUTES: &[Route] = &[
    Route::get("/approvals", |cx| Box::pin(inbox(cx))),
    Route::action(
        "/approvals/{id}/{answer}",
        Scope::Approve,
        |cx| Box::pin(vote::question(cx)),
        |cx| Box::pin(vote::cast(cx)),
    ),
];

/// The number of approvals on a page.
const CARDS: usize = 10;
/// The maximum number of approvers that get a tab, besides the selected one.
const TABS_MAX: usize = 6;

/// A larger payload is shown only on the execution's page.
const PAYLOAD_BYTES_MAX: usize = 4096;

/// A deadline nearer than this is urgent.
const SOON_MS: u64 = 3_600_000;

/// The tags and the payload that an approver needs in order to decide.
struct RequestDetails {
    tags: Vec<String>,
    payload: Html,
}

/// Reads the tags and the payload of an approval's execution, and caches them for a minute.
async fn matter(cx: &Cx, item: &PendingApproval) -> EngineResult<Arc<RequestDetails>> {
    let id = item.execution_id;
    let read = async {
        let (tags, payload) = if cx.has(Scope::Payloads) {
            let context = cx.engine.read_execution_context(id).await?;
            let bytes = &context.input_payload;
            let payload = if bytes.len() > PAYLOAD_BYTES_MAX {
                notice(Tone::Idle, html! { "The payload is " (size(bytes.len())) ". Open the execution to read it." })
            } else {
                json::value(bytes, None)
            };
            (context.tags, payload)
        } else {
            let found = cx.engine.describe_execution(id).await?.ok_or(EngineError::execution_not_found())?;
            (found.tags, needs("payloads", Scope::Payloads))
        };
        Ok(RequestDetails { tags: tags.iter().map(|(key, value)| format!("{key}={value}")).collect(), payload })
    };
    cx.cached(&format!("{id} {}", item.suspended_at), 6 * SHARED_MS, read).await
}

async fn inbox(cx: &Cx) -> Answer {
    // The tabs come from all approvals. The list has only those for the selected approver, if there is one.
    let all = cx.approvals().await?;
    let approver = cx.query.raw("for").filter(|key| !key.is_empty());
    let page = match approver {
        Some(key) => {
            let namespace = cx.namespace.clone();
            let approver = Some(key.to_owned());
            let args = ListApprovals { namespace, approver, limit: Some(200), ..ListApprovals::default() };
            cx.cached(key, SHARED_MS, async { cx.engine.list_approvals(args).await }).await?
        }
        None => all.clone(),
    };

    let (shown, foot) = by_number(cx, page.items.len(), CARDS)?;
    let items = &page.items[shown];
    let matters = join_all(items.iter().map(|item| Box::pin(matter(cx, item)))).await;

    let lead = html! {
        @match page.total {
            0 => "Executions that need a person's approval appear here.",
            1 => "One execution is waiting for a decision.",
            total => { (grouped(total.into())) " executions are waiting for a decision. The most urgent comes first." },
        }
        @if page.total > 0 && !cx.has(Scope::Approve) { " To vote, you need the scope " code { "approve" } "." }
    };

    let body = html! {
        (title("Approvals", approvers(cx, &all, approver), lead))
        @if page.is_partial {
            (notice(Tone::Late, html! { "Only the first 100,000 suspended executions were searched for approvals." }))
        }
        @if page.next.is_some() {
            (notice(Tone::Idle, html! {
                "Only the " (page.items.len()) " most urgent are listed. Choose an approver to see others."
            }))
        }

        // Even an empty inbox has the list, in which the script keeps the card that was just answered.
        div.cards { div.inbox data-rows="Approvals" {
            @for (item, matter) in items.iter().zip(&matters) { (entry(cx, item, matter)) }
        } }
        @if items.is_empty() {
            section.card {
                (empty("No pending approvals.", html! {
                    a.link href=(cx.links.executions().with("state", "suspended")) { "Show all suspended executions" }
                }))
            }
        } @else {
            (foot)
        }
    };

    Page::new(Section::Approvals, "Approvals", body).every(5000).reply()
}

/// Renders a tab for each of the first approvers. The caller's own names come first.
fn approvers(cx: &Cx, all: &ApprovalPage, chosen: Option<&str>) -> Html {
    let mut keys: Vec<_> =
        all.items.iter().flat_map(|item| &item.waiting_for).map(String::as_str).chain(chosen).collect();
    let own: Vec<_> = cx.caller.groups().iter().map(String::as_str).chain([cx.caller.name()]).collect();
    // The list is incomplete, so the caller may be asked in an approval that was not read.
    if all.next.is_some() {
        keys.extend(&own);
    }
    keys.sort_unstable_by_key(|key| (!own.contains(key), *key));
    keys.dedup();

    // Tabs are of no use with a single approver or a single approval.
    if chosen.is_none() && (keys.len() < 2 || all.total < 2) {
        return html! {};
    }
    let keys = keys.into_iter().enumerate().filter(|(place, key)| *place < TABS_MAX || Some(*key) == chosen);
    let named = keys.map(|(_, key)| (key, cx.links.approvals().with("for", key), Some(key) == chosen));
    tabs("Approver", &[("All", cx.links.approvals(), chosen.is_none())].into_iter().chain(named).collect::<Vec<_>>())
}

/// Renders the handler's description of what is to be approved. It is absent for a caller who may not read payloads.
pub(super) fn subject(item: &PendingApproval) -> Html {
    html! {
        @if let Some(text) = item.subject.as_ref().filter(|text| !text.is_empty()) {
            div.decided {
                @if json::as_json(text.as_bytes()).is_some() { (json::value(text.as_bytes(), None)) }
                @else { p.subject tabindex="0" { (text) } }
            }
        }
    }
}

/// Renders the card of one approval: the request, the votes so far, and the buttons.
fn entry(cx: &Cx, item: &PendingApproval, matter: &EngineResult<Arc<RequestDetails>>) -> Html {
    let to = cx.links.execution(item.execution_id);
    let (tone, left) = match item.deadline_at.map(|at| at.0.since(cx.now)) {
        _ if item.needs_review => (Tone::Ask, "In review".to_owned()),
        Some(ms) => (if ms < SOON_MS { Tone::Late } else { Tone::Idle }, format!("{} left", rough(ms))),
        None => (Tone::Idle, "No deadline".to_owned()),
    };

    html! {
        // The id names the request, so that an execution's next request does not take the place of an answered one.
        article.card.approval id={ "approval-" (item.execution_id.plain()) "-" (item.suspended_at.0.0) } {
            header {
                (mark("suspended", Tone::Ask, ""))
                h2 { a href=(to) { (item.kind) } }
                (pill(tone, &left))
                small.end {
                    (short_id(item.execution_id))
                    " · " (item.namespace) " · requested " (cx.ago(item.suspended_at.0))
                }
            }

            div.matter {
                (subject(item))
                @match matter {
                    Ok(matter) => {
                        (matter.payload)
                        @if !matter.tags.is_empty() { p { (tags(&matter.tags, 6)) } }
                    },
                    Err(error) => (failed(error)),
                }
            }

            div.ballot {
                @if item.needs_review {
                    p {
                        b { "Waiting for an operator's review" }
                        span.soft { "An operator can resume or cancel the execution from its page." }
                    }
                } @else {
                    p { b { (vote::wanted(item)) } span.soft { (terms(cx, item)) } }
                }
                (votes(cx, item))
                div.row { @if item.needs_review { (button("Review", &to)) } @else { (buttons(cx, item, Place::Inbox)) } }
            }
        }
    }
}
