//! Lists the lanes with their backlog, worst first.

mod one;
mod state;

use super::overview::facts::{self, Facts, LANES_READ, Lane, Trouble, in_states};
use super::overview::lane_cells;
use crate::parts::paging::by_number;
use crate::prelude::*;
use futures::future::join_all;
use leasehold_contract::{EngineStats, LaneStats};
use leasehold_core::access::lane_owner;
use leasehold_core::ids::LaneId;
use leasehold_core::state::LaneState;
use leasehold_core::state::PublicState::{Delayed, RateLimited, Suspended, WaitingChildren};
use std::collections::BTreeSet;

pub(super) const ROUTES: &[Route] = &[
    Route::get("/lanes", |cx| Box::pin(list(cx))),
    Route::get("/lane", |cx| Box::pin(one::show(cx))),
    Route::action("/lane/state", Scope::Operate, |cx| Box::pin(state::question(cx)), |cx| Box::pin(state::change(cx))),
];

/// The page is short, because reading one lane's state reads every partition.
const ROWS: usize = 20;

async fn list(cx: &Cx) -> Answer {
    let mut facts = Box::pin(Facts::read(cx)).await?;
    let mut lanes = std::mem::take(&mut facts.lanes);

    // A lane without work has no counts, but may be paused.
    let named = cx.cached("", SHARED_MS, async { cx.engine.list_lanes(None, LANES_READ as usize).await }).await?;
    let counted: BTreeSet<_> = lanes.iter().map(|lane| lane.id.clone()).collect();
    let is_chosen = |id: &LaneId| cx.namespace.as_ref().is_none_or(|name| lane_owner(id) == Some(name.as_str()));
    // The counts cover only the first lanes by name. A lane beyond them may have work, so it must not be shown as idle.
    let is_counted = |id: &LaneId| facts.stats.next.as_ref().is_none_or(|last| id <= last);
    for id in named.lanes.iter().filter(|id| !counted.contains(*id) && is_chosen(id) && is_counted(id)) {
        let mut stats = LaneStats::default();
        stats.lane_id = Some(id.clone());
        lanes.extend(facts::lane(stats, facts.workers.as_deref().ok(), &[]));
    }

    let (shown, foot) = by_number(cx, lanes.len(), ROWS)?;
    let lead = html! {
        "A lane is a queue with its own workers. "
        @if let Some(name) = &cx.namespace { "These are the private lanes of " (name) "." }
        @else { "A paused lane accepts new work, but does not start it." }
    };

    // Read the state, such as `paused`, only for the lanes on this page.
    let lanes = &mut lanes[shown];
    if facts.stats.exact {
        join_all(lanes.iter_mut().map(|lane| Box::pin(facts::read_state(cx, lane)))).await;
    }

    // `table` explains the prefixes.
    let headings = [
        "Lane",
        "~>Oldest",
        ">Waiting",
        ">Blocked",
        "~Busy slots",
        "~>Delayed",
        "~>Suspended",
        "~Last hour",
        "~>Completed",
        "~>Failures",
        "~_Actions",
    ];

    let body = html! {
        (title("Lanes", html! {}, lead))
        (count_warnings(&facts.stats))
        @if let Err(error) = &facts.workers { (failed(error)) }
        section.card.lanes {
            @if lanes.is_empty() {
                (empty("No lanes yet.", html! { "A lane is created when you first submit work to it." }))
            } @else {
                header { h2 { "All lanes" } small { "worst first" } }
                (table("Lanes", &headings, html! { @for lane in lanes.iter() { (row(cx, &facts, lane)) } }))
                (foot)
            }
            @if facts.stats.next.is_some() || named.next_cursor.is_some() {
                form.foot.inline action=(cx.links.bare("/lane")) {
                    small { "Only the first " (grouped(LANES_READ.into())) " by name are listed." }
                    (hidden(&cx.links.lanes())) (field("Lane", "name", "", "")) button.button { "Open" }
                }
            }
        }
    };

    Page::new(Section::Lanes, "Lanes", body).live().reply()
}

/// Says why the counts may be too low.
fn count_warnings(stats: &EngineStats) -> Html {
    html! {
        @if !stats.missing_nodes.is_empty() {
            (notice(Tone::Late, html! {
                "No response from " (stats.missing_nodes.join(", ")) ", so these numbers are too low."
            }))
        } @else if !stats.exact {
            (notice(Tone::Late, html! { "Still counting. The numbers may be too low." }))
        }
    }
}

/// Returns the tone and the word of a state other than `active`.
const fn unusual(state: LaneState) -> Option<(Tone, &'static str)> {
    match state {
        LaneState::Active => None,
        LaneState::Paused => Some((Tone::Idle, "Paused")),
        LaneState::Draining => Some((Tone::Idle, "Draining")),
        LaneState::Disabled => Some((Tone::Idle, "Disabled")),
    }
}

/// Renders the button that pauses an active lane, or resumes any other.
fn switch(cx: &Cx, lane: &LaneId, state: LaneState) -> Html {
    let (text, to) = if state == LaneState::Active { ("Pause", "paused") } else { ("Resume", "active") };
    html! { @if cx.may(Scope::Operate) { (ask(text, &cx.links.lane_state(lane.as_str(), to).back_to(&cx.here))) } }
}

fn row(cx: &Cx, facts: &Facts, lane: &Lane) -> Html {
    let stats = &lane.stats;
    let trouble = lane.trouble.map(Trouble::label);
    let state = lane.state.map_or(Some((Tone::Idle, "State unknown")), unusual);

    let list = |state| cx.links.executions().with("state", state).with("lane", &lane.id);
    // Each badge has a number of executions that cannot start, a colour and a text.
    let stopped = [(in_states(stats, &[RateLimited]), Tone::Late, "at a limit"), (stats.held, Tone::Idle, "held")];
    let is_late = matches!(lane.trouble, Some(Trouble::NoWorker | Trouble::Behind));

    html! {
        tr id={ "lane-" (lane.id) } {
            th scope="row" {
                a.name href=(cx.links.lane(lane.id.as_str())) { (lane.id) }
                @for (tone, text) in state.into_iter().chain(trouble) { " " (pill(tone, text)) }
                @if lane.is_fair { " " span.pill.idle title="Fair keys take turns in this lane" { "Fair" } }
                @for (number, tone, text) in stopped {
                    @if number > 0 { " " (pill(tone, &format!("{} {text}", grouped(number)))) }
                }
            }

            td.num.extra {
                @match stats.oldest_runnable_ms {
                    Some(ms) => span.toned[is_late].late[is_late] { (rough(ms)) },
                    None => (dash()),
                }
            }
            td.num { a href=(list("waiting,resumable")) { (count(stats.runnable)) } }
            td.num {
                a href=(list("rate_limited,waiting_children")) {
                    (count(in_states(stats, &[RateLimited, WaitingChildren])))
                }
            }
            td.extra { (lane_cells::busy_slots(facts, lane)) }

            td.num.extra { a href=(list("delayed")) { (count(in_states(stats, &[Delayed]))) } }
            td.num.extra { a href=(list("suspended")) { (count(in_states(stats, &[Suspended]))) } }
            td.extra { (lane_cells::trend(facts, lane, trouble.map_or(Tone::Idle, |(tone, _)| tone))) }
            td.num.extra { a href=(list("completed").with("since", "1h")) { (count(stats.last_hour.completed)) } }
            td.num.extra { a href=(cx.links.errors().with("lane", &lane.id)) { (count(stats.last_hour.failed)) } }
            td.num.extra { @if let Some(state) = lane.state { (switch(cx, &lane.id, state)) } }
        }
    }
}
