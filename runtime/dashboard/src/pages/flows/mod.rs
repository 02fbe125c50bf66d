//! Lists flows, and shows one as a live graph.

mod actions;
mod graph;
mod layout;
mod members;
mod one;
mod picture;
mod read;

use crate::parts::paging::Pages;
use crate::parts::sieve::{self, FILTERED_MAX, WordFilter};
use crate::prelude::*;
use leasehold_core::flow::PublicFlowState;
use leasehold_core::ids::FlowId;
use leasehold_core::state::PublicState;

pub(super) const ROUTES: &[Route] = &[
    Route::get("/flows", |cx| Box::pin(list(cx))),
    Route::get("/flows/{id}", |cx| Box::pin(one::show(cx))),
    Route::action(
        "/flows/{id}/replay",
        Scope::Operate,
        |cx| Box::pin(actions::ask_replay(cx)),
        |cx| Box::pin(actions::replay(cx)),
    ),
    Route::action(
        "/flows/{id}/cancel",
        Scope::Submit,
        |cx| Box::pin(actions::ask_cancel(cx)),
        |cx| Box::pin(actions::cancel(cx)),
    ),
];

const PAGE: usize = 50;

/// Returns the symbol, the tone and the word of a flow's state.
pub(super) const fn flow_look(state: PublicFlowState) -> (&'static str, Tone, &'static str) {
    match state {
        PublicFlowState::Open => look(PublicState::Waiting),
        PublicFlowState::Running => look(PublicState::Active),
        PublicFlowState::Blocked => ("waiting_children", Tone::Idle, "Blocked"),
        PublicFlowState::Completed => look(PublicState::Completed),
        PublicFlowState::Failed => look(PublicState::Failed),
        PublicFlowState::Cancelled => look(PublicState::Cancelled),
    }
}

async fn list(cx: &Cx) -> Answer {
    let cursor = cx.query.parse::<FlowId>("after")?;
    // The engine cannot apply the typed filter, so with a filter this page reads more flows and checks them itself.
    let sieve = WordFilter::read(cx);
    let limit = if sieve.is_set() { FILTERED_MAX as usize } else { PAGE };
    // The page is filtered here, because asking for a rare namespace would read the header of every flow.
    let read = async {
        let mut page = cx.engine.list_recent_flows(cursor, limit).await?;
        page.flows.retain(|flow| cx.namespace.as_ref().is_none_or(|namespace| flow.namespace == *namespace));
        Ok(page)
    };
    let page = cx.cached(&format!("{cursor:?} {limit}"), SHARED_MS, read).await?;

    let mut kept = page.flows.iter().filter(|flow| {
        let state = flow_look(flow.public_flow_state).2;
        // People paste the whole id, or type the last eight digits, which the list shows.
        let is_id = |text: &str| text.len() >= 8 && flow.flow_id.to_string().ends_with(text);
        sieve.keeps(&[&flow.flow_kind, state, flow.namespace.as_str()]) || cx.query.get("q").is_some_and(is_id)
    });
    let flows: Vec<_> = kept.by_ref().take(PAGE).collect();
    // If more of the flows that were read match, continue after the last one shown. Otherwise use the engine's cursor.
    let next = kept.next().and(flows.last()).map(|last| last.flow_id).or(page.next_cursor);
    let pages = Pages::new(cx, "after");

    let rows = html! {
        @for flow in &flows {
            @let (symbol, tone, word) = flow_look(flow.public_flow_state);
            tr id={ "flow-" (flow.flow_id) } {
                th.clip.marked scope="row" {
                    (mark(symbol, tone, word))
                    a href=(cx.links.flow(flow.flow_id)) { (flow.flow_kind) } " " (clipped(&flow.flow_id.to_string()))
                }
                td.extra { (word) }
                td.extra { (flow.namespace.as_str()) }
                td.num { (count(flow.node_count.into())) }
                td.num.soft { (cx.ago(flow.created_at)) }
            }
        }
    };

    let has_pages = cursor.is_some() || next.is_some();
    let content = html! {
        @if flows.is_empty() && sieve.is_set() {
            (sieve::nothing(&cx.links.flows(), has_pages))
        } @else if flows.is_empty() && !has_pages {
            (empty("No flows yet.", html! { "Describe executions and their order in a file, and submit it." }))
            (shell(&command(&["flow", "submit", "FILE"])))
        } @else {
            (table("Flows", &["Kind", "~State", "~Namespace", ">Members", ">Created"], rows))
        }
        @if has_pages {
            nav.foot aria-label="Pages of flows" { div.row.end {
                @if cursor.is_some() { (button("Newest", &pages.first())) }
                @if let Some(to) = pages.previous() { (button("Newer", &to)) }
                @if let Some(next) = next { (button("Older", &pages.next(&next))) }
            } }
        }
    };

    let body = html! {
        (title("Flows", html! {}, html! { "Executions that depend on one another." }))
        (sieve::field(cx, &cx.links.flows(), "kind, state or namespace"))
        (card("Recent flows", html! { small { "newest first" } }, content))
    };

    // A filter reads up to 1,000 flows, which is too expensive to refresh automatically.
    let page = Page::new(Section::Flows, "Flows", body);
    if sieve.is_set() { page } else { page.every(5000) }.reply()
}
