//! Lists the declared tasks and all other recent kinds, with their rates, failures and durations.

mod catalogue;
mod draft;

pub(super) use catalogue::{methods, other_declarations};
pub(super) use draft::{about, declared, draft};

use crate::parts::paging::by_number;
use crate::parts::sieve::{self, WordFilter};
use crate::prelude::*;
use leasehold_contract::{KindPage, KindStats, ListKinds, TaskEntry};
use leasehold_core::ids::{LaneId, Namespace};
use std::collections::BTreeMap;

pub(super) const ROUTES: &[Route] = &[Route::get("/tasks", |cx| Box::pin(list(cx)))];

const ROWS: usize = 50;

const HEADINGS: [&str; 10] = [
    "Task",
    "~Lane",
    "~>Workers",
    "~>Rate",
    "~>Completed",
    ">Failures",
    "~>Retries",
    "~>Mean run time",
    "~>Longest",
    "_Actions",
];

/// A kind in a lane. A worker serves it for all namespaces, so their counts are summed.
struct Row<'a> {
    stats: KindStats,
    task: Option<&'a TaskEntry>,
}

/// Joins the declared tasks with the counts by kind.
///
/// A task that was declared outside the selected namespace (`chosen`) appears only if its kind and lane have a row.
fn joined<'a>(chosen: Option<&Namespace>, tasks: &'a [TaskEntry], kinds: &'a [KindStats]) -> Vec<Row<'a>> {
    let mut rows = BTreeMap::<(&str, &LaneId), Row>::new();
    for stats in kinds {
        let entry = rows.entry((&stats.kind, &stats.lane_id));
        entry.and_modify(|row| row.stats.merge(stats)).or_insert_with(|| Row { stats: stats.clone(), task: None });
    }
    for task in tasks {
        let key = (task.execution_kind.as_str(), &task.lane_id);
        if rows.contains_key(&key) || chosen.is_none_or(|chosen| *chosen == task.namespace) {
            let stats = KindStats::new(task.namespace.clone(), task.execution_kind.clone(), task.lane_id.clone());
            let row = rows.entry(key).or_insert(Row { stats, task: None });
            // Of several declarations, keep the one with the most workers.
            row.task = row.task.filter(|other| other.workers >= task.workers).or(Some(task));
        }
    }
    rows.into_values().collect()
}

async fn list(cx: &Cx) -> Answer {
    let mut args = ListKinds::default();
    args.namespace.clone_from(&cx.namespace);
    let (tasks, kinds) = futures::join!(Box::pin(catalogue::catalogue(cx)), cx.engine.list_kinds(args));

    let sieve = WordFilter::read(cx);
    let counted = kinds.as_ref().ok();
    let declared = tasks.as_ref().map_or(&[][..], |page| &page.items);
    let mut rows = joined(cx.namespace.as_ref(), declared, counted.map_or(&[][..], |page| &page.items));
    rows.retain(|Row { stats, task }| {
        let description = task.and_then(|task| task.description.as_deref());
        sieve.keeps(&[&stats.kind, stats.lane_id.as_str(), description.unwrap_or_default()])
    });
    let (shown, foot) = by_number(cx, rows.len(), ROWS)?;

    let buttons = html! { @if cx.may(Scope::Submit) { (button("Submit any kind", &cx.links.submit())) } };
    let body = html! {
        (title("Tasks", buttons, html! { "Tasks that workers declare, and any other tasks with recent executions." }))
        @for error in [tasks.as_ref().err(), kinds.as_ref().err()].into_iter().flatten() { (failed(error)) }
        @if counted.is_some_and(|page| page.is_partial) {
            (notice(Tone::Late, html! {
                "The counts are too low: a node is not responding, or has too many task kinds to track."
            }))
        }
        @if tasks.as_ref().is_ok_and(|page| page.next.is_some()) {
            (notice(Tone::Late, html! { "Only the first " (plural(declared.len() as u64, "task")) " were loaded." }))
        }

        (sieve::field(cx, &cx.links.tasks(), "kind, lane or description"))
        section.card {
            @if !rows.is_empty() {
                header {
                    h2 { (plural(rows.len() as u64, "task")) }
                    @if let Some(page) = counted { small { "counts cover the last " (rough(page.window_ms)) } }
                }
                (table("Tasks", &HEADINGS, html! { @for it in &rows[shown] { (row(cx, it, counted)) } }))
                (foot)
            } @else if tasks.is_err() || kinds.is_err() {
                (empty("Could not load the tasks.", html! {}))
            } @else if sieve.is_set() {
                (sieve::nothing(&cx.links.tasks(), false))
            } @else {
                (empty("No tasks yet.", html! { "A worker declares its tasks when it starts." }))
            }
        }
    };

    Page::new(Section::Tasks, "Tasks", body).every(5000).reply()
}

/// Formats a rate in the smallest unit of time in which it is at least 1: `2.5/s`, `12/min`, `3/h`.
fn rate(number: u64, window_ms: u64) -> String {
    // Use at least one minute, or a single execution just after a start would give a huge rate.
    let hourly = number as f64 * 3_600_000.0 / window_ms.max(60_000) as f64;
    let units = [(hourly / 3600.0, "s"), (hourly / 60.0, "min")];
    match units.into_iter().find(|(rate, _)| *rate >= 1.0).unwrap_or((hourly, "h")) {
        (rate, unit) if rate < 9.95 && unit != "h" => format!("{rate:.1}/{unit}"),
        (rate, unit) => format!("{rate:.0}/{unit}"),
    }
}

fn row(cx: &Cx, Row { stats, task }: &Row, counted: Option<&KindPage>) -> Html {
    let kind = &stats.kind;
    let lane = &stats.lane_id;
    let counts = stats.counts;
    let all = cx.links.executions().with("kind", kind).with("lane", lane);
    let completed = all.clone().with("state", "completed").with("since", "1h");
    let form = match task {
        Some(task) => cx.links.submit().with("task", kind).with("of", &task.namespace),
        None => cx.links.submit().with("kind", kind).with("in", &stats.namespace),
    };

    // A method needs the key of an actor, which the form does not ask for.
    let actor = match task {
        Some(task) => task.actor.as_ref().map(|actor| actor.name.as_str()),
        // Without a declaration, only the lane shows that the kind is a method.
        None => kind.rsplit_once('.').filter(|_| lane.as_str().ends_with("leasehold.actors")).map(|(name, _)| name),
    };

    // If the counts could not be read, show a dash instead of a zero.
    let known = |shown: Html| if counted.is_some() { shown } else { dash() };
    html! {
        tr id={ "task-" (kind.len()) "-" (kind) "-" (lane) } {
            th.two.clip.part scope="row" {
                a href=(all) { (kind) }
                @if task.is_some_and(|task| task.workers == 0) { " " (pill(Tone::Late, "No worker")) }
                @if let Some(text) = task.and_then(|task| task.description.as_ref()) { small title=(text) { (text) } }
            }
            td.extra.soft { span.name { (lane) } }
            td.num.extra { (task.map_or_else(dash, |task| count(task.workers.into()))) }
            td.num.extra {
                @match counted.filter(|_| counts.created > 0) {
                    Some(page) => (rate(counts.created, page.window_ms)),
                    None => (known(count(0))),
                }
            }

            td.num.extra { (known(html! { a href=(completed) { (count(counts.completed)) } })) }
            td.num {
                @if counts.failed > 0 {
                    small.extra { (percent(counts.failed, counts.ended)) " · " }
                    a.toned.bad href=(cx.links.errors().with("kind", kind).with("lane", lane)) { (grouped(counts.failed)) }
                } @else { (known(count(0))) }
            }
            td.num.extra { (known(count(stats.retried))) }
            td.num.extra { (or_dash(stats.run_mean_ms().map(duration))) }
            td.num.extra { (or_dash((stats.runs > 0).then(|| duration(stats.run_max_ms)))) }

            td.num.two {
                @if let Some(name) = actor { (button("Actors", &cx.links.actors().with("q", format!("{name}/")))) }
                @else if cx.may(Scope::Submit) { (button("Submit", &form.with("lane", lane))) }
            }
        }
    }
}
