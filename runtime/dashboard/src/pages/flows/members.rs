//! Lists the members of a flow, and shows the chosen one.

use super::read::Flow;
use crate::prelude::*;
use leasehold_contract::FlowMember;
use leasehold_core::envelope::readable;
use leasehold_core::explain::is_waitpoint_detail;
use leasehold_core::flow::EdgeGroupPolicy;
use leasehold_core::state::PublicState;

const PAGE: usize = 20;

/// Returns the member's name, or its kind if the flow was built step by step.
pub(super) fn name(member: &FlowMember) -> &str {
    member.name.as_deref().unwrap_or(&member.execution_kind)
}

/// Orders members by the attention that they need. A failure has rank 0.
pub(super) fn rank(member: &FlowMember) -> u8 {
    match member.public_state {
        PublicState::Failed | PublicState::Expired => 0,
        PublicState::Active => 1,
        PublicState::Suspended | PublicState::RateLimited => 2,
        PublicState::Cancelled | PublicState::Skipped => 4,
        PublicState::Completed => 5,
        _ => 3,
    }
}

/// Says how many of a member's dependencies must succeed. Returns `None` if it simply needs its only one to succeed.
pub(super) fn join(member: &FlowMember) -> Option<String> {
    let join = member.edge_group.as_ref()?;
    let total = grouped(join.total_deps.into());
    Some(match join.policy {
        EdgeGroupPolicy::AllOf if join.total_deps < 2 => return None,
        EdgeGroupPolicy::AllOf if join.total_deps == 2 => "needs both".to_owned(),
        EdgeGroupPolicy::AllOf => format!("needs all {total}"),
        EdgeGroupPolicy::AnyOf { .. } => format!("needs any of {total}"),
        EdgeGroupPolicy::Quorum { k, .. } => format!("needs {k} of {total}"),
        EdgeGroupPolicy::Always => "runs after any outcome".to_owned(),
    })
}

/// Renders the table of members. A *stack* is a box of the graph with several similar members. If the viewer has
/// selected one, only its members are listed.
pub(super) fn list(cx: &Cx, flow: &Flow) -> Html {
    let graph = &flow.graph;
    let stack = flow.member(cx, "stack").map(|at| &graph.nodes[graph.node_of[at]]);
    let mut listed: Vec<_> = match stack {
        Some(node) => node.members.iter().map(|at| &graph.members[*at]).collect(),
        None => graph.members.iter().collect(),
    };

    // A short list keeps its order, so that its rows stay in place while the flow runs.
    let is_long = listed.len() > PAGE;
    if is_long {
        listed.sort_by_key(|member| rank(member));
    }
    let pages = listed.len().div_ceil(PAGE).max(1);
    let number = cx.query.parse::<usize>("page").ok().flatten().unwrap_or(1).clamp(1, pages);

    let rows = html! {
        @for member in listed.iter().skip((number - 1) * PAGE).take(PAGE) {
            tr id={ "member-" (member.ordinal) } {
                th.marked scope="row" {
                    (state_mark(member.public_state))
                    a href=(cx.links.execution(member.execution_id)) title=(name(member)) { (name(member)) }
                }
                td.extra.soft { (member.execution_kind) }
                td.clip.soft title=[reason(member)] {
                    (reason(member).as_deref().unwrap_or(look(member.public_state).2))
                }
                td {
                    a.plain href={ (cx.here.clone().with("member", member.execution_id.plain())) "#panel" }
                        data-soft data-choose aria-label={ "Select " (name(member)) } title="Select" { (icon("right")) }
                }
            }
        }
    };

    let beside = html! {
        small {
            (grouped(listed.len() as u64)) @if stack.is_some() { " in the selected stack" }
            @if is_long { " · failures first" }
        }
        @if stack.is_some() { a.more href=(cx.here.clone().without("stack").without("page")) data-soft { "Show all" } }
    };
    let body = html! {
        @if listed.is_empty() { (empty("No members.", html! {})) } @else {
            div.members { (table("Members", &["Name", "~Kind", "State", "_Select"], rows)) }
        }
        @if pages > 1 {
            nav.foot aria-label="Pages of members" {
                small { "Page " (number) " of " (grouped(pages as u64)) }
                div.row.end {
                    @if number > 1 { a.button href=(cx.here.clone().with("page", number - 1)) data-soft { "Previous" } }
                    @if number < pages {
                        a.button href=(cx.here.clone().with("page", number + 1)) data-soft { "Next" }
                    }
                }
            }
        }
    };

    card("Members", beside, body)
}

/// Renders the side panel for the member that the viewer has selected.
pub(super) fn chosen(cx: &Cx, flow: &Flow) -> Html {
    let Some(member) = flow.member(cx, "member").map(|at| &flow.graph.members[at]) else { return html! {} };
    let id = member.execution_id;

    html! {
        section #chosen .card aria-label="The selected member" {
            header {
                (state_mark(member.public_state))
                h2.wrap { (name(member)) }
                // Ranks 0, 4 and 5 are the final states.
                @if flow.may_replay(cx) && matches!(rank(member), 0 | 4 | 5) {
                    a.more href=(cx.links.flow(flow.header.flow_id).at("replay").with("member", id.plain()))
                        data-dialog {
                        "Replay from here…"
                    }
                }
            }

            dl.facts {
                dt { "State" } dd { (look(member.public_state).2) }
                dt { "Kind" } dd.wrap { (member.execution_kind) }
                dt { "Lane" } dd.wrap { (member.lane_id.as_str()) }
                @if let Some(group) = &member.edge_group {
                    dt { "Dependencies" }
                    dd {
                        (grouped(group.satisfied_count.into())) " of " (grouped(group.total_deps.into())) " succeeded"
                        @if let Some(rule) = join(member) { span.faint { " · " (rule) } }
                    }
                }
                dt { "Execution" } dd { a.link href=(cx.links.execution(id)) { "Show its timeline" } }
            }
            @if let Some(reason) = reason(member) {
                pre.error.idle[rank(member) > 0] tabindex="0" { (reason) }
            }
        }
    }
}

/// Returns a member's reason as people read it. That of a suspension ends with the code of what it waits for.
pub(super) fn reason(member: &FlowMember) -> Option<String> {
    let reason = member.reason.as_deref()?;
    let awaited = reason.rsplit_once(" awaiting ").filter(|_| is_waitpoint_detail(reason));
    Some(awaited.map_or_else(|| readable(reason).to_owned(), |(_, code)| code.replace('_', " ")))
}
