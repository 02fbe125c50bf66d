//! Shows one lane: its work, its throughput, its workers and its state.

use super::{switch, unusual};
use crate::pages::overview::facts::in_states;
use crate::pages::overview::throughput;
use crate::pages::workers;
use crate::parts::figures::{figures, tags};
use crate::prelude::*;
use leasehold_contract::{DescribeLane, LaneDescription, ReadStats, ReadThroughput};
use leasehold_core::ids::LaneId;
use leasehold_core::state::LaneState;
use leasehold_core::state::PublicState::{Active, Delayed, RateLimited, Suspended, WaitingChildren};

/// The most ready executions whose capabilities are read.
const READY_MAX: u32 = 200;
const WORKERS_MAX: usize = 10;

pub(super) async fn show(cx: &Cx) -> Answer {
    let lane: LaneId = cx.query.need("name")?;
    let stats = cx.engine.read_stats(ReadStats { lane_id: Some(lane.clone()), ..ReadStats::default() }).await?;
    let mut minutes = ReadThroughput::default();
    (minutes.lane_id, minutes.limit) = (Some(lane.clone()), Some(0));
    let args = DescribeLane { lane_id: lane.clone(), limit: Some(READY_MAX) };
    let (series, about, listed) = futures::join!(
        cx.engine.read_throughput(minutes),
        Box::pin(cx.cached(lane.as_str(), SHARED_MS, async { cx.engine.describe_lane(args).await })),
        Box::pin(cx.workers_of(None)),
    );
    let (about, total) = (about?, &stats.total);
    let cell = |label, number, state, note: Markup| {
        (
            label,
            html! { a href=(cx.links.executions().with("state", state).with("lane", &lane)) { (count(number)) } },
            note,
        )
    };
    let oldest = html! {
        @match total.oldest_runnable_ms { Some(ms) => { "oldest for " (rough(ms)) }, None => "none for a worker", }
    };
    let cells = [
        cell("Waiting", total.runnable, "waiting,resumable", oldest),
        cell("Running", in_states(total, &[Active]), "active", html! { "right now" }),
        cell("Delayed", in_states(total, &[Delayed]), "delayed", html! { "for a later time" }),
        cell("Suspended", in_states(total, &[Suspended]), "suspended", html! { "for a signal or a person" }),
        cell(
            "Blocked",
            in_states(total, &[RateLimited, WaitingChildren]),
            "rate_limited,waiting_children",
            html! { "by a limit or by others" },
        ),
        (
            "Held",
            html! { a href=(cx.links.executions().with("held", true).with("lane", &lane)) { (count(total.held)) } },
            html! { "by an operator" },
        ),
    ];
    let further = |text, state: LaneState| {
        html! {
            @if about.state != state {
                (ask(text, &cx.links.lane_state(lane.as_str(), state.as_str()).back_to(&cx.here)))
            }
        }
    };
    let actions = html! {
        (button("Errors", &cx.links.errors().with("lane", &lane)))
        (switch(cx, &lane, about.state))
        @if cx.may(Scope::Operate) {
            (menu("More", html! { (further("Drain", LaneState::Draining)) (further("Disable", LaneState::Disabled)) }))
        }
    };
    let serving = match &listed {
        Err(error) => failed(error),
        Ok(page) => {
            let own: Vec<_> =
                page.items.iter().filter(|worker| worker.lanes.contains(&lane)).take(WORKERS_MAX + 1).collect();
            match own.len() {
                0 if page.next.is_some() => empty("None of the first 1,000 workers serves this lane.", html! {}),
                0 => empty("No listed worker serves this lane.", html! { "Start one that names it among its lanes." }),
                all => html! {
                    (workers::rows(cx, &own[..all.min(WORKERS_MAX)]))
                    @if all > WORKERS_MAX { div.foot { small { "These are the first " (WORKERS_MAX) "." } } }
                },
            }
        }
    };
    let body = html! {
        div.title {
            h1 { (lane) }
            @if let Some((tone, word)) = unusual(about.state) {
                span.pill.(tone) { (mark("suspended", tone, "")) (word) }
            }
            div.row.end { (actions) }
            p { (super::state::meaning(about.state)) }
        }
        @if !stats.exact { (notice(Tone::Late, html! { "Still counting. The numbers may be too low." })) }
        (figures(&cells))
        div.split {
            div.stack {
                (throughput::show(cx, &series))
                (card("Workers", more("All of them", &cx.links.workers().with("lane", &lane)), serving))
            }
            (details(cx, &lane, &about))
        }
    };
    Page::new(Section::Lanes, lane.as_str(), body).live().reply()
}

fn details(cx: &Cx, lane: &LaneId, about: &LaneDescription) -> Markup {
    html! {
        section.card.panel {
            header {
                h2 { "Details" }
                @if about.ready > 0 { (more("Explain the oldest", &cx.links.to("/oldest").with("lane", lane))) }
            }
            dl.facts {
                dt { "State" }
                dd {
                    (unusual(about.state).map_or("Active", |it| it.1))
                    @if about.is_changing { span.faint { " · not yet in every partition" } }
                }
                @if let Some(at) = about.state_set_at { dt { "Since" } dd { (cx.exact(at.0)) } }
                @if let Some(reason) = &about.reason { dt { "Reason" } dd { (reason) } }
                dt { "Open" }
                dd { @match about.open { Some(open) => (plural(open, "execution")), None => "Still counting", } }
                @if about.groups.iter().any(|group| !group.requires.is_empty()) {
                    dt { "Required" }
                    dd {
                        @for group in about.groups.iter().take(10) {
                            div {
                                (grouped(group.ready.into())) " need "
                                @if group.requires.is_empty() { "nothing" } @else { (tags(&group.requires, 6)) }
                            }
                        }
                        @if about.has_more || about.groups.len() > 10 {
                            small { "This counts only a part of those that wait." }
                        }
                    }
                }
            }
            (shell(&command(&["describe-lane", lane.as_str()])))
        }
    }
}
