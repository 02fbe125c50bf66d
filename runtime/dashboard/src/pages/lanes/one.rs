//! Shows one lane: its work, its throughput, its workers and its state.

use super::{count_warnings, switch, unusual};
use crate::pages::overview::facts::{self, Trouble, in_states};
use crate::pages::overview::throughput;
use crate::pages::{errors, workers};
use crate::parts::figures::{figures, tags};
use crate::prelude::*;
use leasehold_contract::{DescribeLane, LaneDescription, ListErrors, ReadStats, ReadThroughput};
use leasehold_core::ids::LaneId;
use leasehold_core::state::LaneState;
use leasehold_core::state::PublicState::{Active, Delayed, RateLimited, Suspended, WaitingChildren};

/// The maximum number of ready executions whose capabilities are read.
const READY_MAX: u32 = 200;
const WORKERS_MAX: usize = 10;

pub(super) async fn show(cx: &Cx) -> Answer {
    let lane: LaneId = cx.query.need("name")?;
    let stats = cx.engine.read_stats(ReadStats { lane_id: Some(lane.clone()), ..ReadStats::default() }).await?;
    let mut minutes = ReadThroughput::default();
    minutes.lane_id = Some(lane.clone());
    // Only the total is needed, so list no lanes.
    minutes.limit = Some(0);
    let args = DescribeLane { lane_id: lane.clone(), limit: Some(READY_MAX), wait_ms: None };
    let (series, about, listed) = futures::join!(
        cx.engine.read_throughput(minutes),
        Box::pin(cx.cached(lane.as_str(), SHARED_MS, async { cx.engine.describe_lane(args).await })),
        Box::pin(cx.workers_of(None)),
    );
    let failures = failures(cx, &lane).await;
    let about = about?;
    let total = &stats.total;

    // `Trouble` sorts worst first, so this is the lane's worst finding.
    let found = facts::findings(cx, &stats).await?;
    let trouble =
        found.items.iter().filter(|found| found.lane_id.as_ref() == Some(&lane)).filter_map(Trouble::of).min();

    // The figures at the top. Each has a label, a number that links to those executions, and a note.
    let cell = |label, number, state, note: Html| {
        (
            label,
            html! { a href=(cx.links.executions().with("state", state).with("lane", &lane)) { (count(number)) } },
            note,
        )
    };
    let oldest = html! {
        @match total.oldest_runnable_ms { Some(ms) => { "oldest for " (rough(ms)) }, None => "none ready to run", }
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
            html! { "by a limit or other work" },
        ),
        (
            "Held",
            html! { a href=(cx.links.executions().with("held", true).with("lane", &lane)) { (count(total.held)) } },
            html! { "by an operator" },
        ),
    ];

    // The buttons: Pause or Resume, and a menu with the other states.
    let further = |text, state: LaneState| {
        html! {
            @if about.state != state {
                (ask(text, &cx.links.lane_state(lane.as_str(), state.as_str()).back_to(&cx.here)))
            }
        }
    };
    let actions = html! {
        (switch(cx, &lane, about.state))
        @if cx.may(Scope::Operate) {
            (menu("More", html! { (further("Drain", LaneState::Draining)) (further("Disable", LaneState::Disabled)) }))
        }
    };

    // The workers that serve this lane. Taking one more than the maximum shows whether there are others.
    let serving = match &listed {
        Err(error) => failed(error),
        Ok(page) => {
            let own: Vec<_> =
                page.items.iter().filter(|worker| worker.lanes.contains(&lane)).take(WORKERS_MAX + 1).collect();
            match own.len() {
                0 if page.next.is_some() => empty("None of the first 1,000 workers serves this lane.", html! {}),
                0 => empty("No registered worker serves this lane.", html! { "Start a worker that polls this lane." }),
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
            @if let Some((tone, word)) = unusual(about.state) { (marked_pill(("suspended", tone, word))) }
            div.row.end { (actions) }
            p {
                @if trouble == Some(Trouble::NoWorker) && about.state.hands_out() {
                    span.toned.late { "No worker serves this lane." } " Its work waits until one starts."
                } @else {
                    (super::state::meaning(about.state))
                }
            }
        }
        (count_warnings(&stats))
        (figures(&cells))
        div.split {
            div.stack {
                (throughput::show(cx, &series))
                (card("Workers", more("All workers", &cx.links.workers().with("lane", &lane)), serving))
            }
            div.stack { (details(cx, &lane, &about)) (failures) }
        }
    };

    Page::new(Section::Lanes, lane.as_str(), body).live().reply()
}

/// Renders the largest groups of errors of the last hour.
async fn failures(cx: &Cx, lane: &LaneId) -> Html {
    let mut args = ListErrors::default();
    args.namespace = cx.namespace.clone();
    args.lane_id = Some(lane.clone());
    args.limit = Some(3);
    let all = cx.links.errors().with("lane", lane);
    let body = match cx.engine.list_errors(args).await {
        Err(error) => failed(&error),
        Ok(page) if page.items.is_empty() => empty(&errors::none(cx, &page, &errors::WINDOWS[0]), html! {}),
        Ok(page) => html! {
            ul.list {
                @for group in &page.items {
                    li {
                        a href=(all.clone().with("group", &group.id)) { (errors::headline(group)) }
                        @if group.failed > 0 {
                            b.toned.bad { (grouped(group.failed)) }
                        } @else {
                            small { (grouped(group.retried)) " retried" }
                        }
                        small { (group.kind) " · " (cx.ago(group.last_at.0)) }
                    }
                }
            }
        },
    };
    card("Errors", html! { small { "last hour" } (more("All errors", &all)) }, body)
}

fn details(cx: &Cx, lane: &LaneId, about: &LaneDescription) -> Html {
    let weights: Vec<_> = about.weights.iter().map(|(key, weight)| format!("{key} ×{weight}")).collect();

    html! {
        section.card {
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

                dt { "Order" }
                dd { @if about.fair { "By priority, then fair keys take turns" } @else { "By priority, then by age" } }
                @if about.fair && !weights.is_empty() {
                    dt { "Weights" } dd { (tags(&weights, 20)) " " small { "Other keys have weight 1." } }
                }

                dt { "Open" }
                dd { @match about.open { Some(open) => (plural(open, "execution")), None => "Still counting", } }
                // The ready executions, grouped by the capabilities that they require of a worker.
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
                            small { "Only some of the waiting executions were counted." }
                        }
                    }
                }
            }
            (shell(&command(&["describe-lane", lane.as_str()])))
        }
    }
}
