//! Shows the progress and the refusals of bulk jobs, and stops one.

use super::executions::{GroupNames, conditions};
use crate::parts::figures::{figures, tags};
use crate::parts::paging::by_number;
use crate::parts::refusal::absent;
use crate::prelude::*;
use leasehold_contract::{BulkAction, BulkRefusal, BulkReport, BulkState, CancelBulk, DescribeBulk, ListBulks};
use leasehold_core::ids::ExecutionId;

pub(super) const ROUTES: &[Route] = &[
    Route::get("/bulk", |cx| Box::pin(list(cx))),
    Route::get("/bulk/{id}", |cx| Box::pin(one(cx))),
    Route::action("/bulk/{id}/stop", Scope::Operate, |cx| Box::pin(question(cx)), |cx| Box::pin(stop(cx))),
];

const ROWS: usize = 25;
/// The columns of the list. `table` explains the prefixes.
const HEADINGS: [&str; 7] = ["Job", "~Filter", "Progress", "~>Changed", "~>Rejected", "~>Started", "~_Actions"];

/// Returns the verb for a job's action, and its past tense.
pub(super) const fn words(action: BulkAction) -> (&'static str, &'static str) {
    match action {
        BulkAction::Cancel => ("Cancel", "Cancelled"),
        BulkAction::Replay => ("Replay", "Replayed"),
        BulkAction::Priority => ("Reprioritise", "Reprioritised"),
    }
}

/// Returns the icon, the colour and the text that show a job's state.
const fn job_look(job: &BulkReport) -> (&'static str, Tone, &'static str) {
    match job.state {
        BulkState::Preview | BulkState::Running => ("active", Tone::Run, "Running"),
        BulkState::Stopping => ("active", Tone::Late, "Stopping"),
        BulkState::Completed if job.refused > 0 => ("warning", Tone::Late, "Done, with rejections"),
        BulkState::Completed => ("completed", Tone::Good, "Done"),
        BulkState::Cancelled => ("cancelled", Tone::Idle, "Stopped"),
        BulkState::Failed => ("failed", Tone::Bad, "Failed"),
    }
}

/// Renders a job's progress. The total is known in advance only if the job was started with a limit.
fn progress(job: &BulkReport) -> Html {
    let done = job.changed + job.skipped + job.refused;
    let whole = if job.state == BulkState::Completed { Some(done) } else { job.filter.limit.map(u64::from) };
    html! {
        @match whole {
            Some(whole) => {
                (gauge(done, whole, job_look(job).1)) (grouped(done)) span.faint { " of " (grouped(whole)) }
            },
            None => {
                (grouped(done)) span.faint { @if job.state.is_open() { " so far" } @else { " before it stopped" } }
            },
        }
    }
}

/// Returns the terms of a job's filter, apart from its states and times.
fn terms(cx: &Cx, job: &BulkReport, groups: &GroupNames) -> Vec<String> {
    // Reuse the query of the link to the matching executions. In it, `in` is the namespace.
    let list = cx.links.within(None).search(&job.filter.clone().into());
    let terms = list.query().iter().filter(|(name, _)| !["state", "since", "until"].contains(&name.as_str()));
    let shown = terms.map(|(name, value)| match name.as_str() {
        "in" => format!("namespace:{value}"),
        "error" => format!("error:{}", groups.shown(value)),
        _ => format!("{name}:{value}"),
    });
    shown.collect()
}

fn stop_button(cx: &Cx, job: &BulkReport) -> Html {
    html! {
        @if job.state == BulkState::Running && cx.may(Scope::Operate) {
            (ask("Stop", &cx.links.bulk(job.bulk_id).at("stop").back_to(&cx.here)))
        }
    }
}

async fn list(cx: &Cx) -> Answer {
    let all = cx.cached("", 2000, async { cx.engine.list_bulks(ListBulks::default()).await }).await?;
    // A job without a namespace also affects the selected namespace.
    let reaches = |job: &&BulkReport| {
        cx.namespace.is_none() || job.filter.namespace.is_none() || job.filter.namespace == cx.namespace
    };
    let jobs: Vec<_> = all.items.iter().filter(reaches).collect();
    let (shown, foot) = by_number(cx, jobs.len(), ROWS)?;
    let errors: Vec<_> = jobs.iter().map(|job| job.filter.error.as_deref()).collect();
    let groups = GroupNames::read(cx, &errors).await;

    let rows = html! {
        @for job in &jobs[shown] {
            @let (name, tone, word) = job_look(job);
            @let terms = terms(cx, job, &groups);
            tr id={ "job-" (job.bulk_id) } {
                th.two.wrap scope="row" {
                    (mark(name, tone, "")) a href=(cx.links.bulk(job.bulk_id)) { (words(job.action).0) }
                    small { (word) span.narrow { " · " (cx.ago(job.created_at.0)) } }
                }
                td.clip.part.extra {
                    @if terms.is_empty() { span.soft { "no further filter" } } @else { (tags(&terms, 4)) }
                }
                td { (progress(job)) }
                td.num.extra { (count(job.changed)) }
                td.num.extra { span.late.toned[job.refused > 0] { (count(job.refused)) } }
                td.num.extra { (cx.ago(job.created_at.0)) }
                td.num.extra { (stop_button(cx, job)) }
            }
        }
    };

    let body = html! {
        (title("Bulk jobs", html! {}, html! {
            "A bulk job cancels, replays or reprioritises all executions that match a filter. The last 100 jobs are \
             kept."
        }))
        @if jobs.is_empty() {
            section.card {
                (empty("No bulk jobs yet.", html! {
                    a.link href=(cx.links.executions()) { "Filter the executions to start one" }
                }))
            }
        } @else {
            (card("Jobs", html! { small { "newest first" } }, html! {
                (table("Bulk jobs", &HEADINGS, rows))
                (foot)
            }))
        }
    };

    Page::new(Section::Bulk, "Bulk jobs", body).live().reply()
}

async fn read(cx: &Cx) -> EngineResult<BulkReport> {
    // With these arguments, `invalid_input` can only mean that the job does not exist.
    let job = cx.engine.describe_bulk(DescribeBulk::new(cx.path.need("id")?)).await;
    job.map_err(|error| if error.root().code() == "invalid_input" { absent("job") } else { error })
}

/// Shows one job: its counts, the changes that were rejected, and its filter.
async fn one(cx: &Cx) -> Answer {
    let job = read(cx).await?;
    let conditions = conditions(cx, &job.filter).await;
    let (verb, past) = words(job.action);
    let heading = match job.filter.limit.filter(|_| job.state != BulkState::Completed) {
        Some(most) => format!("{verb} {}", plural(most.into(), "execution")),
        None if job.state == BulkState::Completed => format!("{verb} {}", plural(job.matched, "execution")),
        None => format!("{verb} all matches"),
    };

    let cells = [
        ("Matched", count(job.matched), html! { @if job.state.is_open() { "so far" } @else { "by the filter" } }),
        (past, count(job.changed), html! { (percent(job.changed, job.matched)) " of the matches" }),
        ("Skipped", count(job.skipped), html! { "no longer needed the change" }),
        (
            "Rejected",
            html! { span.late.toned[job.refused > 0] { (count(job.refused)) } },
            html! { "could not be changed" },
        ),
    ];

    // There is no filter for the executions that one job changed. Link to the job's own filter instead, without the
    // conditions that the change itself affects.
    let mut alike = job.filter.clone();
    alike.state = None;
    alike.error = None;
    alike.since = None;
    alike.until = None;
    let all = match (&alike.kind, &alike.lane) {
        (Some(kind), _) if kind.len() <= 24 => format!("Show all {kind}"),
        (None, Some(_)) => "Show all in this lane".to_owned(),
        _ => "Show similar executions".to_owned(),
    };

    let body = html! {
        div.title {
            h1 { (heading) } (marked_pill(job_look(&job)))
            div.row.end { (button(&all, &cx.links.search(&alike.into()))) (stop_button(cx, &job)) }
            p.progress { (progress(&job)) }
        }
        @if let Some(error) = &job.error { (notice(Tone::Bad, html! { (error) })) }
        (figures(&cells))

        div.split {
            div.stack {
                (card("Rejected changes", html! {
                    @if job.refused > job.examples.len() as u64 {
                        small { "with the first " (job.examples.len()) " as examples" }
                    }
                }, refusals(cx, &job)))
                @if job.incomplete_flows > 0 { (incomplete(cx, &job)) }
            }
            section.card.panel {
                header { h2 { "Filter" } }
                (conditions)
                header { h2 { "Job" } }
                dl.facts {
                    dt { "Started" } dd { (cx.exact(job.created_at.0)) }
                    @if let Some(at) = job.ended_at { dt { "Took" } dd { (duration(at.0.since(job.created_at.0))) } }
                    @if let Some(priority) = job.priority { dt { "Priority" } dd { (priority) } }
                    @if let Some(reason) = &job.reason { dt { "Reason" } dd { (reason) } }
                }
                (shell(&command(&["bulk", "show", &job.bulk_id.to_string()])))
            }
        }
    };

    let page = Page::new(Section::Bulk, heading, body);
    if job.state.is_open() { page.every(1000) } else { page }.reply()
}

/// If a replay was refused because the execution is a child, returns its parent. The id is parsed from the error
/// message, because a bulk job stores nothing else about a refusal.
fn parent(refusal: &BulkRefusal) -> Option<ExecutionId> {
    let (_, parent) = refusal.error.split_once(" is a child; replay its parent ")?;
    parent.strip_suffix(" instead")?.parse().ok()
}

fn refusals(cx: &Cx, job: &BulkReport) -> Html {
    if job.refused == 0 {
        return empty(if job.state.is_open() { "None so far." } else { "No changes were rejected." }, html! {});
    }

    let rows = html! {
        @for refusal in &job.examples {
            tr {
                th scope="row" {
                    a.link href=(cx.links.execution(refusal.execution_id)) { (short_id(refusal.execution_id)) }
                }
                td.wrap.soft {
                    @match parent(refusal) {
                        Some(id) => {
                            "This is a child execution. " a.link href=(cx.links.execution(id)) { "Open its parent" }
                        },
                        None => (refusal.error),
                    }
                }
            }
        }
    };

    html! {
        @if job.examples.iter().any(|refusal| parent(refusal).is_some()) {
            (notice(Tone::Late, html! {
                "A child can only be replayed through its parent. Replay the parents, which keep their finished steps."
            }))
        }
        ul.list { @for (code, number) in &job.refusals { li { code { (code) } b { (grouped(*number)) } } } }
        (table("Unchanged executions", &["Execution", "Cause"], rows))
    }
}

/// Lists the flows that the job has left with failed or skipped members.
fn incomplete(cx: &Cx, job: &BulkReport) -> Html {
    card(
        "Incomplete flows",
        html! { small { (grouped(job.incomplete_flows)) } },
        html! {
            (notice(Tone::Late, html! {
                "Other members of these flows are still failed or skipped. Replay each flow to complete it."
            }))
            ul.list {
                @for id in &job.incomplete_examples { li { a.link href=(cx.links.flow(*id)) { code { (id) } } } }
            }
        },
    )
}

/// Asks for confirmation before a job is stopped.
async fn question(cx: &Cx) -> Answer {
    let job = read(cx).await?;
    let conditions = conditions(cx, &job.filter).await;
    let (verb, past) = words(job.action);
    let body = html! {
        p {
            "The job has " (past.to_lowercase()) " " b { (plural(job.changed, "execution")) }
            ", which will not be undone. "
            span.soft { "It finishes the current batch, and leaves the remaining matches unchanged." }
        }
        (conditions)
    };
    let line = command(&["bulk", "stop", &job.bulk_id.to_string()]);
    let heading =
        format!("Stop the {} job that started at {}?", verb.to_lowercase(), cx.format(job.created_at.0, "%H:%M"));
    Confirm::new(heading, "Stop the job", cx.links.bulk(job.bulk_id), body).command(line).reply(cx, Section::Bulk)
}

async fn stop(cx: &Cx) -> Answer {
    let job = cx.engine.cancel_bulk(CancelBulk::new(cx.path.need("id")?)).await?;
    let said = match job.state {
        BulkState::Completed | BulkState::Failed => "The job had already finished.",
        _ => "The job is stopping. Changes that it has already made are kept.",
    };
    Reply::done(cx.back(cx.links.bulk(job.bulk_id)), said)
}
