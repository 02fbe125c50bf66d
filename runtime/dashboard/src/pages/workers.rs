//! Lists the live workers, and shows one worker with the executions that it is running.
//!
//! The list covers the first 1,000 workers. A worker's page shows its 20 oldest executions.

use super::overview::facts::{Facts, Trouble};
use crate::parts::figures::{figures, tags};
use crate::parts::paging::by_number;
use crate::prelude::*;
use axum::http::StatusCode;
use futures::future::try_join_all;
use leasehold_contract::{ExecutionStatus, WorkerEntry};
use leasehold_core::access::lane_owner;
use leasehold_core::ids::{ExecutionId, LaneId};
use std::collections::{BTreeMap, BTreeSet};

pub(super) const ROUTES: &[Route] =
    &[Route::get("/workers", |cx| Box::pin(list(cx))), Route::get("/worker", |cx| Box::pin(one(cx)))];

const ROWS: usize = 50;

/// The maximum number of executions of one worker that are read.
const WORK_MAX: usize = 20;

async fn list(cx: &Cx) -> Answer {
    let lane: Option<LaneId> = cx.query.parse("lane")?;
    let mut page = cx.workers_of(None).await?;
    if page.next.is_some() && lane.is_none() {
        page = cx.workers().await?;
    }
    // A worker runs the work of every namespace that may use its lanes, whichever namespace it is registered in.
    let serves = |worker: &&WorkerEntry| match (&lane, &cx.namespace) {
        (Some(lane), _) => worker.lanes.contains(lane),
        (None, Some(name)) => {
            let is_usable = |lane| lane_owner(lane).is_none_or(|owner| owner == name.as_str());
            worker.namespace == *name || worker.lanes.iter().any(is_usable)
        }
        (None, None) => true,
    };
    let all: Vec<_> = page.items.iter().filter(serves).collect();
    let (shown, foot) = by_number(cx, all.len(), ROWS)?;

    let busy: u64 = all.iter().map(|worker| u64::from(worker.busy)).sum();
    let slots: Option<u64> = all.iter().map(|worker| worker.slots.map(u64::from)).sum();
    let resting = all.iter().filter(|worker| worker.resting).count() as u64;
    let lanes: BTreeSet<_> = all.iter().flat_map(|worker| &worker.lanes).collect();
    let versions: BTreeSet<_> = all.iter().filter_map(|worker| worker.version.as_deref()).collect();

    let facts = Box::pin(Facts::read(cx)).await?;
    let unserved = facts.lanes.iter().filter(|lane| lane.trouble == Some(Trouble::NoWorker));
    let served = html! {
        @match some(unserved.map(|lane| lane.id.as_str())) {
            names if names.is_empty() => (some(lanes.iter().map(|lane| lane.as_str()))),
            names => a.toned.late href=(cx.links.lanes()) { "no worker for " (names) },
        }
    };

    let cells = [
        (
            "Workers",
            count(all.len() as u64),
            html! { @if resting == 0 { "all accepting work" } @else { (grouped(resting)) " not accepting work" } },
        ),
        (
            "Busy slots",
            count(busy),
            html! { @match slots { Some(slots) => { "of " (grouped(slots)) }, None => "of an unknown number", } },
        ),
        ("Lanes served", count(lanes.len() as u64), served),
        (
            "Versions",
            count(versions.len() as u64),
            html! { @if versions.is_empty() { "none reported" } @else { (some(versions.iter().copied())) } },
        ),
    ];

    let lead = html! {
        "The processes that run your handlers. The data can be up to ten seconds old. "
        @if let Some(lane) = &lane {
            "These serve the lane " b { (lane) } ". " a.link href=(cx.links.workers()) { "Show all" }
        }
    };
    let none = match (&lane, &cx.namespace) {
        (Some(lane), _) => format!("No registered worker serves the lane {lane}."),
        (None, Some(name)) if cx.is_confined() => format!("No worker is registered in the namespace {name}."),
        (None, Some(name)) => format!("No registered worker serves the namespace {name}."),
        (None, None) => "No workers are registered.".to_owned(),
    };

    let body = html! {
        (title("Workers", html! {}, lead))
        @if page.next.is_some() {
            (notice(Tone::Late, html! {
                "Only the first " (grouped(page.items.len() as u64))
                " workers were loaded. Choose a namespace to see others."
            }))
        }
        @if page.is_partial {
            (notice(Tone::Late, html! { "Not every lease was counted, so workers may be busier than shown." }))
        }
        @if all.is_empty() {
            section.card {
                (empty(&none, html! {
                    "A worker appears here a few seconds after it starts."
                    @if cx.is_confined() { " You cannot see the workers of shared lanes." }
                }))
            }
        } @else {
            (figures(&cells))
            (card("Live workers", html! {
                small { "by namespace and instance" }
            }, html! { (rows(cx, &all[shown])) (foot) }))
        }
    };

    Page::new(Section::Workers, "Workers", body).every(5000).reply()
}

/// Lists the first two names, and counts the others.
fn some<'a>(mut names: impl Iterator<Item = &'a str>) -> String {
    let first = names.by_ref().take(2).collect::<Vec<_>>().join(", ");
    match names.count() {
        0 => first,
        more => format!("{first} and {more} more"),
    }
}

fn load(worker: &WorkerEntry) -> Html {
    let busy = u64::from(worker.busy);
    html! {
        (gauge(busy, worker.slots.map_or(busy, u64::from), Tone::Run)) (grouped(busy))
        @if let Some(slots) = worker.slots { span.faint { " of " (grouped(slots.into())) } }
    }
}

fn last_heartbeat(cx: &Cx, worker: &WorkerEntry) -> Html {
    html! { @match worker.last_heartbeat_at { Some(at) => (cx.ago(at.0)), None => span.faint { "runs in a node" }, } }
}

/// Renders a table of workers.
pub(super) fn rows(cx: &Cx, workers: &[&WorkerEntry]) -> Html {
    // Replicas share a name, and only their instances tell them apart.
    let mut names = BTreeMap::<&str, usize>::new();
    for worker in workers {
        *names.entry(worker.worker_id.as_str()).or_default() += 1;
    }

    let body = html! {
        @for worker in workers {
            @let to = cx.links.to("/worker").with("instance", &worker.worker_instance_id).with("in", &worker.namespace);
            @let lanes: Vec<_> = worker.lanes.iter().map(ToString::to_string).collect();
            tr id={ "worker-" (worker.namespace) "-" (worker.worker_instance_id) } {
                th.two scope="row" {
                    a.name href=(to) title=(worker.worker_instance_id) { (worker.worker_id) }
                    @if names[worker.worker_id.as_str()] > 1 { " " code.name.faint { (worker.worker_instance_id) } }
                    @if worker.resting { " " (pill(Tone::Late, "Not accepting work")) }
                    small.name {
                        (worker.namespace) @if let Some(version) = &worker.version { " · version " (version) }
                    }
                }
                td { (load(worker)) }
                td.extra { (tags(&lanes, 2)) }
                td.extra.clip.part.soft {
                    @if worker.kinds.is_empty() {
                        span.faint { "unknown" }
                    } @else {
                        (worker.kinds[..worker.kinds.len().min(20)].join(", "))
                    }
                }
                td.extra.num { (last_heartbeat(cx, worker)) }
            }
        }
    };

    table("Workers", &["Worker", "Busy slots", "~Lanes", "~Kinds", "~>Last heartbeat"], body)
}

async fn one(cx: &Cx) -> Answer {
    let instance = cx.query.raw("instance").unwrap_or_default();
    let page = cx.workers_of(Some(&cx.query.need("in")?)).await?;
    let Some(worker) = page.items.iter().find(|worker| worker.worker_instance_id.as_str() == instance) else {
        let body = html! {
            (title("Worker", html! {}, html! {}))
            section.card {
                (empty("This worker is no longer registered.", html! {
                    a.link href=(cx.links.workers()) { "Show the live workers" }
                }))
            }
        };
        return Page::new(Section::Workers, "Worker", body).status(StatusCode::NOT_FOUND).reply();
    };

    let ids = &worker.running[..worker.running.len().min(WORK_MAX)];
    let read = async {
        let all = try_join_all(ids.iter().map(|id| cx.engine.read_execution_status(*id))).await?;
        Ok(ids.iter().copied().zip(all).filter_map(|(id, status)| Some((id, status?))).collect())
    };
    let work = cx.cached::<Vec<(ExecutionId, ExecutionStatus)>>(instance, SHARED_MS, read).await;

    let running = match &work {
        Err(error) => failed(error),
        Ok(work) if work.is_empty() => empty("This worker is idle.", html! {}),
        Ok(work) => table(
            "Running executions",
            &["Execution", "~Lane", "~Progress", ">Started"],
            html! {
                @for (id, status) in work.iter() {
                    tr id={ "run-" (id.plain()) } {
                        th scope="row" {
                            (state_mark(status.info.public_state)) " "
                            a.name href=(cx.links.execution(*id)) { (status.info.execution_kind) }
                            " " span.extra { (short_id(*id)) }
                        }
                        td.extra { (status.info.lane_id) }
                        td.extra.clip.part.soft {
                            @if let Some(progress) = &status.progress {
                                @if let Some(share) = progress.percent {
                                    (gauge(share.into(), 100, Tone::Run)) (share) " % "
                                }
                                @if let Some(message) = &progress.message { (message) }
                            } @else { (dash()) }
                        }
                        td.num { (or_dash(status.started_at_ms.map(|at| cx.ago(at)))) }
                    }
                }
            },
        ),
    };

    let beside = html! {
        @if worker.busy as usize > ids.len() {
            small { "the oldest " (ids.len()) " of " (grouped(worker.busy.into())) }
        }
    };
    let lead = html! {
        @if worker.resting { "This worker is finishing its current work and not accepting more. " } code { (instance) }
        " " (copy("Copy the instance id", instance))
    };

    let body = html! {
        (title(worker.worker_id.as_str(), html! {}, lead))
        div.split {
            (card("Running executions", beside, running))
            section.card.panel {
                header { h2 { "Details" } }
                dl.facts {
                    dt { "Busy slots" } dd { (load(worker)) }
                    dt { "Namespace" } dd { (worker.namespace) }
                    dt { "Version" } dd { (or_dash(worker.version.as_ref())) }
                    dt { "Started" } dd { (cx.exact(worker.registered_at.0)) }
                    dt { "Heartbeat" } dd { (last_heartbeat(cx, worker)) }
                    dt { "Lanes" }
                    dd.row { @for lane in &worker.lanes {
                        @if cx.caller.owns_lane(lane) {
                            a.link href=(cx.links.lane(lane.as_str())) { (lane) }
                        } @else {
                            (lane)
                        }
                        " "
                    } }
                    dt { "Kinds" }
                    dd { @if worker.kinds.is_empty() { span.faint { "unknown" } } @else { (tags(&worker.kinds, 100)) } }
                    dt { "Capabilities" } dd { (tags(&worker.capabilities, 100)) }
                }
            }
        }
    };

    Page::new(Section::Workers, worker.worker_id.as_str(), body).every(5000).reply()
}
