//! Shows one flow: its status, its graph and its members.

use super::read::{Flow, tally};
use super::{flow_look, members, picture};
use crate::prelude::*;
use axum::http::StatusCode;
use leasehold_contract::FlowSnapshot;
use leasehold_core::flow::PublicFlowState;
use leasehold_core::state::PublicState;

/// A flow with more members is polled less often, because each poll reads them all.
const QUICK_MEMBERS_MAX: u32 = 1000;

pub(super) async fn show(cx: &Cx) -> Answer {
    let flow = match Flow::read(cx).await {
        Err(error) if matches!(error.root(), EngineError::NotFound { .. }) => return unknown(cx),
        flow => flow?,
    };

    let header = &flow.header;
    let page = cx.links.flow(flow.header.flow_id);
    let id = header.flow_id.to_string();
    let is_open = header.counts.ended() < header.counts.total();

    let body = html! {
        div.title {
            h1.wrap { (header.flow_kind) }
            (marked_pill(flow_look(header.public_flow_state)))
            div.row.end {
                @if cx.may(Scope::Submit) && is_open && header.cancelled.is_none() {
                    (ask("Cancel", &page.clone().at("cancel")))
                }
            }
            p { code.wrap { (id) } " " (copy("Copy the id", &id)) }
        }
        (verdict(cx, &flow))
        (picture::show(cx, &flow).await)
        div.split {
            div.stack { (members::list(cx, &flow)) }
            div.stack #panel { (members::chosen(cx, &flow)) (details(cx, header)) }
        }
    };

    let pace = if is_open && header.node_count <= QUICK_MEMBERS_MAX { 2000 } else { 10_000 };
    Page::new(Section::Flows, &header.flow_kind, body).every(pace).reply()
}

/// Renders the status card: how far the flow has come, the failure that matters most, and the Replay button.
fn verdict(cx: &Cx, flow: &Flow) -> Html {
    let header = &flow.header;
    let counts = &flow.header.counts;
    let id = flow.header.flow_id.to_string();
    let failures = u64::from(counts.of(PublicState::Failed) + counts.of(PublicState::Expired));
    // `culprit` is a box of the graph, which can hold several members. Take the first that has failed (rank 0).
    let culprits = flow.graph.culprit().into_iter().flat_map(|at| &flow.graph.nodes[at].members);
    let first = culprits.map(|at| &flow.graph.members[*at]).find(|member| members::rank(member) == 0);
    let is_replayable =
        header.cancelled.is_none() && header.public_flow_state != PublicFlowState::Completed && flow.lost() > 0;

    let (_, tone, word) = flow_look(header.public_flow_state);
    let (headline, tone) = match header.public_flow_state {
        PublicFlowState::Cancelled => (word.to_owned(), tone),
        PublicFlowState::Completed => {
            (format!("Completed after {}", duration(header.last_summary_update_at.since(header.created_at))), tone)
        }
        PublicFlowState::Failed if failures == 0 => ("A required member did not succeed".to_owned(), tone),
        _ if failures > 0 => (format!("{} failed", plural(failures, "member")), Tone::Bad),
        _ => (
            format!("{} of {} finished", grouped(counts.ended().into()), plural(counts.total().into(), "member")),
            tone,
        ),
    };

    html! {
        section #why .card.why.(tone) aria-label="Status" {
            div {
                div {
                    h2 { (headline) }
                    p.soft {
                        @if counts.total() == 0 { "The flow has no members yet." } @else { (tally(counts)) "." }
                        @if let Some(cancelled) = header.cancelled.as_ref().filter(|it| !it.reason.is_empty()) {
                            " " (cancelled.reason)
                        }
                    }
                    @if let Some(member) = first {
                        p.soft {
                            a.link href=(cx.links.execution(member.execution_id)) {
                                (members::name(member))
                            }
                            @if let Some(reason) = members::reason(member) { " " code.error { (reason) } }
                        }
                    }
                }
                @if is_replayable && flow.may_replay(cx) {
                    div.row.end { (ask_main("Replay", &cx.links.flow(header.flow_id).at("replay"))) }
                }
            }
            (shell(&command(&["flow", if is_replayable { "replay" } else { "show" }, &id])))
        }
    }
}

fn details(cx: &Cx, header: &FlowSnapshot) -> Html {
    let facts = html! {
        dt { "Namespace" } dd.wrap { (header.namespace.as_str()) }
        dt { "Created" } dd { (cx.exact(header.created_at)) }
        dt { "Last change" } dd { (cx.exact(header.last_summary_update_at.max(header.last_mutation_at))) }
        dt { "Members" }
        dd {
            a.link href=(cx.links.executions().with("flow_id", header.flow_id)) { (grouped(header.node_count.into())) }
        }
        dt { "Edges" } dd { (count(header.edge_count.into())) }
        @if !header.tags.is_empty() {
            dt { "Tags" }
            dd.row { @for (key, value) in &header.tags { span.tagged { code.tag { (key) "=" (value) } } } }
        }
    };
    card("Details", html! {}, html! { dl.facts { (facts) } })
}

fn unknown(cx: &Cx) -> Answer {
    let body = html! {
        (title("No such flow", html! {}, html! { code.wrap { (cx.path.get("id").unwrap_or_default()) } }))
        section.card {
            (empty("Not found. It may have finished and been removed.", button("Show the flows", &cx.links.flows())))
        }
    };
    Page::new(Section::Flows, "No such flow", body).status(StatusCode::NOT_FOUND).reply()
}
