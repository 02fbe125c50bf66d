//! Renders the counts, the lanes, the errors, the approvals and the next runs of the overview.

use super::facts::{Facts, LANES_SHOWN, Lane, Trouble, in_states};
use super::lane_cells;
use crate::prelude::*;
use leasehold_contract::{ERROR_STEP_MS, PendingApproval};
use leasehold_core::ids::LaneId;
use leasehold_core::state::LaneState;
use leasehold_core::state::PublicState::{
    Active, Completed, Delayed, Expired, Failed, RateLimited, Resumable, Suspended, Waiting, WaitingChildren,
};

const ROWS_MAX: usize = 3;

/// A deadline nearer than this is urgent.
const SOON_MS: u64 = 3_600_000;

/// Returns the period that the counts of finished work cover, as text and as a `since` filter.
///
/// The period is shorter than an hour if a node recently started or stopped. From 59 minutes on it is called an hour.
fn window(facts: &Facts) -> (String, String) {
    match facts.stats.window_ms {
        3_540_000.. => ("the last hour".to_owned(), "1h".to_owned()),
        ms => (format!("the last {}", rough(ms.max(1000))), format!("{}m", ms / 60_000 + 1)),
    }
}

/// Returns the reason if a count of zero could be wrong. The card then shows a dash and this reason.
///
/// The counts of a namespace cover only its private lanes. If it has none, or an error or a finding names another lane,
/// the namespace may have work that is not counted.
fn doubt(cx: &Cx, facts: &Facts) -> Option<&'static str> {
    let is_uncounted = |id: &LaneId| facts.lanes.iter().all(|lane| lane.id != *id);
    let failing =
        facts.errors.iter().flat_map(|page| &page.items).flat_map(|group| &group.lanes).map(|part| &part.lane_id);
    let mut used = failing.chain(facts.found().iter().filter_map(|found| found.lane_id.as_ref()));
    if cx.namespace.is_some() && (facts.lanes.is_empty() || used.any(is_uncounted)) {
        return Some("unknown in shared lanes");
    }
    (!facts.stats.exact).then_some("not counted yet")
}

/// Renders the row of large numbers, one for each group of states.
pub(super) fn counts(cx: &Cx, facts: &Facts) -> Html {
    let total = &facts.stats.total;
    let (window, since) = window(facts);
    let list = |state| cx.links.executions().with("state", state);

    // The notes below the numbers.
    let oldest = match (total.oldest_runnable_ms, in_states(total, &[RateLimited, WaitingChildren])) {
        (Some(ms), _) => format!("oldest for {}", rough(ms)),
        (None, 0) if total.held == 0 => "none ready to run".to_owned(),
        (None, _) => "none of them can start yet".to_owned(),
    };
    let slots = match &facts.workers {
        Ok(page)
            if cx.namespace.is_none()
                && !page.items.is_empty()
                && page.items.iter().all(|worker| worker.slots.is_some()) =>
        {
            format!("on {}", plural(page.items.iter().filter_map(|worker| worker.slots).map(u64::from).sum(), "slot"))
        }
        _ => "right now".to_owned(),
    };
    let delaying = facts.lanes.iter().filter(|lane| in_states(&lane.stats, &[Delayed]) > 0).count() as u64;
    let delayed = if delaying == 0 { "none due later".to_owned() } else { format!("in {}", plural(delaying, "lane")) };
    let people = match facts.approvals.as_ref().map(|page| u64::from(page.total)) {
        Ok(0) => "none need approval".to_owned(),
        Ok(1) => "1 needs approval".to_owned(),
        Ok(number) => format!("{} need approval", grouped(number)),
        Err(_) => "for a signal or a person".to_owned(),
    };

    let hour = total.last_hour;
    let doubt = doubt(cx, facts);
    // Each cell has the state that gives it its icon and label, a number, a note and a link.
    let cells = [
        (
            Waiting,
            in_states(total, &[Waiting, Resumable, RateLimited, WaitingChildren]),
            oldest,
            list("waiting,resumable,rate_limited,waiting_children"),
        ),
        (Active, in_states(total, &[Active]), slots, list("active")),
        (Delayed, in_states(total, &[Delayed]), delayed, list("delayed")),
        (Suspended, in_states(total, &[Suspended]), people, list("suspended")),
        (Completed, hour.completed, format!("in {window}"), list("completed").with("since", &since)),
        (
            Failed,
            in_states(total, &[Failed, Expired]),
            format!("{} failed in {window}", percent(hour.failed, hour.ended)),
            list("failed,expired"),
        ),
    ];

    html! {
        div #counts .card.counts {
            @for (state, number, note, to) in cells {
                @let (name, tone, word) = look(state);
                a href=(to) {
                    span { (mark(name, tone, "")) (word) }
                    @match doubt.filter(|_| number == 0) {
                        Some(doubt) => { strong { (dash()) } small { (doubt) } },
                        None => { strong { (count(number)) } small { (note) } },
                    }
                }
            }
        }
    }
}

pub(super) fn lanes(cx: &Cx, facts: &Facts) -> Html {
    let shown: Vec<_> =
        facts.lanes.iter().take(LANES_SHOWN).filter(|lane| !lane.is_idle() || lane.is_stopped()).collect();
    let beside = html! {
        small {
            "worst first" @if facts.lanes.len() > shown.len() {
                ", " (shown.len()) " of " (grouped(facts.lanes.len() as u64))
            }
        }
        (more("All lanes", &cx.links.lanes()))
    };
    let headings = ["Lane", ">Oldest", ">Waiting", "~Busy slots", "~Last hour", "~>Completed", "~>Failures"];
    let body = if shown.is_empty() {
        empty("No lane has had work lately.", html! { a.link href=(cx.links.executions()) { "Show the executions" } })
    } else {
        table("Lanes", &headings, html! { @for lane in shown { (lane_row(cx, facts, lane)) } })
    };
    html! { section.card.lanes { header { h2 { "Lanes" } (beside) } (body) } }
}

fn lane_row(cx: &Cx, facts: &Facts, lane: &Lane) -> Html {
    let stats = &lane.stats;
    let label = match (lane.trouble, lane.state.map(LaneState::as_str)) {
        (_, Some("paused")) => Some((Tone::Idle, "Paused")),
        (_, Some("disabled")) => Some((Tone::Idle, "Disabled")),
        (Some(trouble), _) => Some(trouble.label()),
        (None, Some("draining")) => Some((Tone::Idle, "Draining")),
        (None, _) if in_states(stats, &[RateLimited]) > 0 => Some((Tone::Late, "Limited")),
        (None, _) => None,
    };

    let list = |state| cx.links.executions().with("state", state).with("lane", &lane.id);
    let since = window(facts).1;
    let failed = stats.last_hour.failed;
    let is_late = matches!(lane.trouble, Some(Trouble::NoWorker | Trouble::Behind));

    html! {
        tr id={ "lane-" (lane.id) } {
            th scope="row" {
                a.name href=(cx.links.lane(lane.id.as_str())) { (lane.id) }
                @if let Some((tone, text)) = label { " " (pill(tone, text)) }
            }
            td.num {
                @match stats.oldest_runnable_ms {
                    Some(ms) => span.toned[is_late].late[is_late] {
                        @if ms < 10_000 { (duration(ms)) } @else { (rough(ms)) }
                    },
                    None => (dash()),
                }
            }
            td.num { a href=(list("waiting,resumable")) { (count(stats.runnable)) } }

            td.extra { (lane_cells::busy_slots(facts, lane)) }
            td.extra { (lane_cells::trend(facts, lane, label.map_or(Tone::Idle, |(tone, _)| tone))) }
            td.num.extra { a href=(list("completed").with("since", &since)) { (count(stats.last_hour.completed)) } }
            td.num.extra {
                @let is_bad = lane.trouble == Some(Trouble::Failing) && failed > 0;
                a.toned[is_bad].bad[is_bad] href=(cx.links.errors().with("lane", &lane.id)) { (count(failed)) }
            }
        }
    }
}

pub(super) fn errors(cx: &Cx, facts: &Facts) -> Html {
    // The time at which counting of errors began, if that was less than an hour ago.
    let late_start =
        facts.errors.as_ref().ok().map(|page| page.known_since_at.0).filter(|at| cx.now.since(*at) < 3_600_000);

    let body = match &facts.errors {
        Err(error) => failed(error),
        Ok(page) if page.items.is_empty() => {
            let text =
                late_start.map_or("in the last hour".to_owned(), |at| format!("since {}", cx.format(at, "%H:%M")));
            empty(&format!("No failures {text}."), html! {})
        }
        Ok(page) => html! {
            ul.list {
                @for group in page.items.iter().take(ROWS_MAX) {
                    @let is_bad = group.failed > 0 && facts.found().iter().any(|found| found.subject.as_ref() == Some(&group.id));
                    @let steps = (3_600_000 / ERROR_STEP_MS) as usize;
                    li {
                        a href=(cx.links.errors().with("group", &group.id)) title=(group.sample) {
                            (group.sample.lines().find(|line| !line.trim().is_empty()).unwrap_or("No reason given"))
                        }
                        @if group.failed > 0 {
                            b.toned[is_bad].bad[is_bad] title="Permanent failures" { (grouped(group.failed)) }
                        } @else {
                            small { (grouped(group.retried)) " retried" }
                        }
                        small { (group.kind) " · " (cx.ago(group.last_at.0)) }
                        @let tone = if group.failed > 0 { Tone::Bad } else { Tone::Late };
                        (bars(&group.trend[group.trend.len().saturating_sub(steps)..], tone))
                    }
                }
            }
        },
    };

    let beside = html! {
        small { @if let Some(at) = late_start { "since " (cx.minute(at)) } @else { "last hour" } }
        (more("All errors", &cx.links.errors()))
    };
    card("Errors", beside, body)
}

pub(super) fn approvals(cx: &Cx, facts: &Facts) -> Html {
    let body = match &facts.approvals {
        Err(error) => failed(error),
        Ok(page) if page.items.is_empty() => empty("No pending approvals.", html! {}),
        Ok(page) => html! { ul.list { @for item in page.items.iter().take(ROWS_MAX) { (approval(cx, item)) } } },
    };
    card("Approvals", html! { small { "by deadline" } (more("All approvals", &cx.links.approvals())) }, body)
}

fn approval(cx: &Cx, item: &PendingApproval) -> Html {
    let given = item.votes.iter().filter(|vote| vote.counted).count() as u64;
    let (tone, left) = match item.deadline_at.map(|at| at.0.since(cx.now)) {
        _ if item.needs_review => (Tone::Ask, "In review".to_owned()),
        Some(ms) => (if ms < SOON_MS { Tone::Late } else { Tone::Idle }, format!("{} left", rough(ms))),
        None => (Tone::Idle, "No deadline".to_owned()),
    };
    // `missing` is the number of votes still needed, and `waiting_for` lists those who can still vote.
    let joint = if item.missing as usize >= item.waiting_for.len() { " and " } else { " or " };
    html! {
        li {
            a href=(cx.links.execution(item.execution_id)) { (item.kind) }
            (pill(tone, &left))
            small {
                "Waiting for "
                @if item.waiting_for.is_empty() { "an operator" } @else { (item.waiting_for.join(joint)) }
            }
            small { @if item.missing > 0 { (given) " of " (given + u64::from(item.missing)) } }
        }
    }
}

/// Renders the schedules that run next, or nothing if no schedule has a next run.
pub(super) fn schedule(cx: &Cx, facts: &Facts) -> Html {
    let body = match &facts.schedules {
        Err(error) => failed(error),
        Ok(page) => {
            let mut next: Vec<_> =
                page.items.iter().filter_map(|schedule| Some((schedule.next_at?.0, schedule))).collect();
            if next.is_empty() {
                return html! {};
            }
            next.sort_by_key(|next| next.0);
            html! {
                ul.list {
                    @for (at, schedule) in next.into_iter().take(ROWS_MAX) {
                        li {
                            a href=(cx.links.schedule(&schedule.namespace, &schedule.name)) { (schedule.name) }
                            span.soft { (cx.ago(at)) }
                        }
                    }
                }
            }
        }
    };
    let is_partial = facts.schedules.as_ref().is_ok_and(|page| page.next.is_some());
    let beside =
        html! { @if is_partial { small { "of the first 200" } } (more("All schedules", &cx.links.schedules())) };
    card("Next runs", beside, body)
}
