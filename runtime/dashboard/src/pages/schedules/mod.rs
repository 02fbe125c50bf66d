//! Lists the schedules with their timing, their next time and their last run.

mod actions;
mod one;
pub(super) mod words;

use super::flows::flow_look;
use crate::parts::paging::{by_cursor, by_number};
use crate::parts::sieve::{self, FILTERED_MAX, WordFilter};
use crate::prelude::*;
use futures::future::try_join_all;
use leasehold_contract::{ListSchedules, ScheduleRun, ScheduleState, ScheduleView};

pub(super) const ROUTES: &[Route] = &[
    Route::get("/schedules", |cx| Box::pin(list(cx))),
    Route::get("/schedule", |cx| Box::pin(one::show(cx))),
    Route::action(
        "/schedule/pause",
        Scope::Submit,
        |cx| Box::pin(actions::ask_pause(cx)),
        |cx| Box::pin(actions::pause(cx)),
    ),
    Route::post("/schedule/resume", Scope::Submit, |cx| Box::pin(actions::resume(cx))),
    Route::action(
        "/schedule/trigger",
        Scope::Submit,
        |cx| Box::pin(actions::ask_trigger(cx)),
        |cx| Box::pin(actions::trigger(cx)),
    ),
    Route::action(
        "/schedule/backfill",
        Scope::Submit,
        |cx| Box::pin(actions::ask_backfill(cx)),
        |cx| Box::pin(actions::backfill(cx)),
    ),
    Route::action(
        "/schedule/delete",
        Scope::Submit,
        |cx| Box::pin(actions::ask_delete(cx)),
        |cx| Box::pin(actions::delete(cx)),
    ),
];

const ROWS: u32 = 50;
const HEADINGS: [&str; 7] = ["Schedule", "~Timing", "Next", "~Last run", "~>Skipped", "~>Missed", "~_Actions"];

/// The symbol, the tone and the word of a run's state. `None` once retention has removed the run.
type Outcome = Option<(&'static str, Tone, &'static str)>;

async fn outcome(cx: &Cx, run: Option<&ScheduleRun>) -> EngineResult<Outcome> {
    Ok(match run.map(|run| (run.execution_id, run.flow_id)) {
        Some((Some(id), _)) => cx.engine.read_execution_state(id).await?.map(look),
        Some((_, Some(id))) => cx.engine.describe_flow(id).await?.map(|flow| flow_look(flow.public_flow_state)),
        _ => None,
    })
}

fn run_link(cx: &Cx, run: &ScheduleRun) -> Option<Link> {
    run.execution_id.map(|id| cx.links.execution(id)).or_else(|| run.flow_id.map(|id| cx.links.flow(id)))
}

/// Shows the state of a run, as a link to it.
fn shown(cx: &Cx, run: &ScheduleRun, outcome: Outcome) -> Html {
    html! {
        @match outcome.zip(run_link(cx, run)) {
            Some(((name, tone, word), to)) => a href=(to) { (mark(name, tone, "")) " " (word) },
            None => span.faint { "No longer kept" },
        }
    }
}

/// Says when a schedule runs, without its zone.
fn timing(schedule: &ScheduleView) -> String {
    match (&schedule.cron, schedule.every_ms) {
        (Some(text), _) => words::cron(text).unwrap_or_else(|| format!("Cron expression {text}")),
        (None, ms) => words::every(ms.unwrap_or_default()),
    }
}

fn zone(schedule: &ScheduleView) -> Option<&str> {
    schedule.cron.as_ref().map(|_| schedule.time_zone.as_deref().unwrap_or("UTC"))
}

/// Returns the symbol, the tone and the word of a schedule's badge, or `None` if it is active and has no problem.
const fn label(schedule: &ScheduleView) -> Option<(&'static str, Tone, &'static str)> {
    match schedule.state {
        ScheduleState::Paused => Some(("suspended", Tone::Idle, "Paused")),
        ScheduleState::Retired => Some(("cancelled", Tone::Idle, "Retired")),
        ScheduleState::Ended => Some(("completed", Tone::Idle, "Ended")),
        _ if schedule.refusal.is_some() => Some(("failed", Tone::Bad, "Rejected")),
        _ if !schedule.warnings.is_empty() => Some(("delayed", Tone::Late, "Warning")),
        _ => None,
    }
}

/// A page of schedules, each with the outcome of its last run.
///
/// There are two levels of pages. The engine's pages are selected by a cursor. With a filter, one of them is much
/// larger than the table, so its matches are split again into numbered pages.
struct Listed {
    rows: Vec<(ScheduleView, Outcome)>,
    /// The number of schedules that the filter has kept, of which the rows are one page.
    kept: usize,
    /// The cursor of the engine's next page.
    next: Option<String>,
}

async fn read(cx: &Cx, sieve: &WordFilter) -> EngineResult<Listed> {
    let mut args = ListSchedules::default();
    args.namespace = cx.namespace.clone();
    args.limit = Some(if sieve.is_set() { FILTERED_MAX } else { ROWS });
    args.cursor = cx.query.raw("cursor").map(str::to_owned);
    let mut page = cx.engine.list_schedules(args).await?;
    page.items
        .retain(|item| sieve.keeps(&[&item.name, item.namespace.as_str(), label(item).map_or("active", |it| it.2)]));
    let kept = page.items.len();
    page.items = page.items.drain(by_number(cx, kept, ROWS as usize)?.0).collect();
    let outcomes = try_join_all(page.items.iter().map(|item| Box::pin(outcome(cx, item.runs.first())))).await?;
    Ok(Listed { rows: page.items.into_iter().zip(outcomes).collect(), kept, next: page.next })
}

async fn list(cx: &Cx) -> Answer {
    let cursor = cx.query.raw("cursor");
    let sieve = WordFilter::read(cx);
    let key = format!("{cursor:?} {sieve:?} {:?}", cx.query.get("page"));
    let page = cx.cached(&key, SHARED_MS, read(cx, &sieve)).await?;
    let (shown, numbers) = by_number(cx, page.kept, ROWS as usize)?;

    let rows = html! { @for (schedule, outcome) in &page.rows { (row(cx, schedule, *outcome)) } };
    let foot = by_cursor(cx, "cursor", page.next.as_ref());
    let body = html! {
        (title("Schedules", html! {}, html! { "A schedule creates an execution or a flow at set times." }))
        (sieve::field(cx, &cx.links.schedules(), "name, state or namespace"))
        section.card {
            @if !page.rows.is_empty() {
                header {
                    h2 { @if sieve.is_set() { "Matches" } @else { "All schedules" } }
                    small {
                        @if cursor.is_some() || page.next.is_some() { "sorted within this page" } @else { "by name" }
                    }
                }
                (table("Schedules", &HEADINGS, rows))
            } @else if sieve.is_set() {
                (sieve::nothing(&cx.links.schedules(), cursor.is_some() || page.next.is_some()))
            } @else if cursor.is_some() || page.next.is_some() {
                (empty("No schedules on this page.", html! {}))
            } @else {
                (empty("No schedules yet.", html! { "Declare one in your worker's code, or run this command." }))
                (shell("leasehold schedule set nightly report --cron '30 2 * * *' --time-zone Europe/Berlin"))
            }
            (numbers)
            @if shown.end == page.kept { (foot) }
        }
    };

    Page::new(Section::Schedules, "Schedules", body).every(5000).reply()
}

fn row(cx: &Cx, schedule: &ScheduleView, outcome: Outcome) -> Html {
    html! {
        tr id={ "schedule-" (schedule.namespace) "-" (schedule.name) } {
            th.two scope="row" {
                a.name href=(cx.links.schedule(&schedule.namespace, &schedule.name)) { (schedule.name) }
                @if let Some((_, tone, word)) = label(schedule) { " " (pill(tone, word)) }
                small.name.extra {
                    (schedule.namespace) @if let Some(owner) = &schedule.owner { " · declared by " (owner) }
                }
                small.narrow.wrap { (timing(schedule)) @if let Some(zone) = zone(schedule) { ", " (zone) } }
            }
            td.two.clip.part.extra { (timing(schedule)) @if let Some(zone) = zone(schedule) { small { (zone) } } }

            td.two {
                @match schedule.next_at {
                    Some(at) => { (cx.ago(at.0.max(cx.now))) small { (cx.zoned(at.0, zone(schedule), "%H:%M")) } },
                    None => (dash()),
                }
            }
            td.two.extra {
                @match schedule.runs.first() {
                    Some(run) => { (shown(cx, run, outcome)) small { (cx.ago(run.created_at.0)) } },
                    None => span.faint { "None yet" },
                }
            }

            td.num.extra { (count(schedule.counts.skipped)) }
            td.num.extra { (count(schedule.counts.missed)) }
            td.num.extra { div.buttons { (actions::buttons(cx, schedule)) } }
        }
    }
}
