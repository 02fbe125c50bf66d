//! Shows one schedule: its next times, its last runs, its rules and what it creates.

use super::{Outcome, actions, label, outcome, shown, timing, zone};
use crate::parts::figures::figures;
use crate::prelude::*;
use futures::future::try_join_all;
use jiff::Timestamp;
use leasehold_contract::{CatchUp, Overlap, RunCause, SCHEDULE_NAME_TAG, ScheduleAnswer, ScheduleState, ScheduleView};
use leasehold_core::ids::LaneId;
use leasehold_core::time::Rfc3339;

pub(super) async fn show(cx: &Cx) -> Answer {
    let read = async {
        let (schedule, answer) = actions::read(cx).await?;
        let outcomes = try_join_all(schedule.runs.iter().map(|run| Box::pin(outcome(cx, Some(run))))).await?;
        Ok((schedule, answer, outcomes))
    };
    let key = format!("{:?} {:?}", cx.query.raw("in"), cx.query.raw("name"));
    let kept = cx.cached::<(ScheduleView, ScheduleAnswer, Vec<Outcome>)>(&key, 2000, read).await?;
    let (schedule, answer, outcomes) = &*kept;

    let counts = schedule.counts;
    let cells = [
        ("On schedule", count(counts.started), html! { "without manual runs and backfills" }),
        ("Skipped", count(counts.skipped), html! { "due to an overlap or a pause" }),
        ("Missed", count(counts.missed), html! { "too late, or the timing changed" }),
        ("Rejected", count(counts.refused), html! { "the run could not be created" }),
    ];

    let body = html! {
        div.title {
            h1 { (schedule.name) }
            @if let Some(label) = label(schedule) { (marked_pill(label)) }
            @if cx.may(Scope::Submit) {
                div.row.end {
                    (ask("Backfill", &actions::link(cx, schedule, "backfill"))) (actions::buttons(cx, schedule))
                    // The engine does not delete a schedule that its owner still declares.
                    @if schedule.owner.is_none() || schedule.state == ScheduleState::Retired {
                        (ask("Delete", &actions::link(cx, schedule, "delete")))
                    }
                }
            }
            p { (timing(schedule)) @if let Some(zone) = zone(schedule) { ", in the time zone " (zone) } "." }
        }

        @if let Some(cause) = &schedule.refusal {
            (notice(Tone::Bad, html! { b { "The last run could not be created." } " " (cause) }))
        }
        @for warning in &schedule.warnings { (notice(Tone::Late, html! { (warning) })) }
        @if schedule.is_queued {
            (notice(Tone::Late, html! { "A run is due, and is waiting for the previous run to finish." }))
        }
        @if let Some(at) = schedule.ahead_at {
            (notice(Tone::Late, html! {
                "The clock moved backwards. The schedule will not run until " (cx.zoned(at.0, zone(schedule), "%H:%M")) "."
            }))
        }

        (figures(&cells))
        div.split {
            div.stack { (upcoming(cx, schedule, &answer.upcoming)) (runs(cx, schedule, outcomes)) }
            div.stack { (details(cx, schedule)) (target(cx, answer)) }
        }
    };

    Page::new(Section::Schedules, &schedule.name, body).live().reply()
}

fn upcoming(cx: &Cx, schedule: &ScheduleView, times: &[Rfc3339]) -> Html {
    // If the schedule's time zone is unknown here, show the times in the viewer's zone and name that zone.
    let own = zone(schedule).and_then(|name| Some((name, jiff::tz::TimeZone::get(name).ok()?)));
    let has_seconds = times.iter().any(|at| at.0.0 % 60_000 != 0);
    let write = |at: &Rfc3339, format: &str| match (&own, Timestamp::from_millisecond(at.0.0)) {
        (Some((_, zone)), Ok(at)) => at.to_zoned_datetime(zone.clone()).strftime(format).to_string(),
        _ => cx.format(at.0, format),
    };
    let place = own.as_ref().map_or_else(|| cx.format(cx.now, "%Z"), |(name, _)| (*name).to_owned());

    let body = html! {
        @if times.is_empty() {
            (empty("No upcoming runs.", html! {
                @match label(schedule).map(|it| it.2) {
                    Some("Paused") => "Runs continue when you resume the schedule.",
                    Some("Retired") => "The schedule's owner no longer declares it.",
                    _ => "The last scheduled time has passed.",
                }
            }))
        } @else {
            ol.times {
                @for at in times {
                    li {
                        small { (write(at, "%a %-d %b")) }
                        " " b { (write(at, if has_seconds { "%H:%M:%S" } else { "%H:%M" })) }
                        " " small { (cx.ago(at.0)) }
                    }
                }
            }
        }
    };

    let beside = html! {
        @if !times.is_empty() {
            small {
                "in " (place) @if schedule.jitter_ms > 0 { ", each up to " (duration(schedule.jitter_ms)) " later" }
            }
        }
    };
    card("Next runs", beside, body)
}

fn runs(cx: &Cx, schedule: &ScheduleView, outcomes: &[Outcome]) -> Html {
    if schedule.runs.is_empty() {
        return card("Last runs", html! {}, empty("The schedule has not run yet.", html! {}));
    }
    let rows = html! {
        @for (run, outcome) in schedule.runs.iter().zip(outcomes) {
            tr {
                th scope="row" { (shown(cx, run, *outcome)) }
                td { (cx.zoned(run.scheduled_at.0, zone(schedule), "%H:%M:%S")) }
                td.soft.extra {
                    @match run.cause {
                        RunCause::Trigger => "Manual",
                        RunCause::Backfill => "Backfill",
                        _ => "On schedule",
                    }
                }
                td.num.extra { (cx.ago(run.created_at.0)) }
            }
        }
    };
    let all = cx
        .links
        .executions()
        .with("in", &schedule.namespace)
        .with("tag", format!("{SCHEDULE_NAME_TAG}={}", schedule.name));
    let beside = html! { small { "newest first" } (more("Search all runs", &all)) };
    card("Last runs", beside, table("Last runs", &["Outcome", "Scheduled for", "~Cause", "~>Created"], rows))
}

fn details(cx: &Cx, schedule: &ScheduleView) -> Html {
    let body = html! {
        dl.facts {
            dt { "Namespace" } dd { (schedule.namespace) }
            @if let Some(owner) = &schedule.owner {
                dt { "Owner" } dd { (owner) span.faint { " · change it in the code that declares it" } }
            }
            @if let Some(text) = &schedule.cron { dt { "Cron expression" } dd { code { (text) } } }

            dt { "Overlap" }
            dd { @match schedule.overlap {
                Overlap::Allow => "Runs may overlap",
                Overlap::Queue => "Waits for the previous run to finish",
                Overlap::Replace => "Cancels the previous run if it is unfinished",
                _ => "Skips a run if the previous one is unfinished",
            } }
            @if schedule.replace_unclaimed { dt { "Unclaimed run" } dd { "Is replaced by the next run" } }
            dt { "Catch-up" }
            dd {
                @if schedule.catch_up == CatchUp::All { "Starts every missed run" }
                @else { "Starts only the latest missed run" }
                @if let Some(ms) = schedule.catch_up_window_ms { " from the last " (duration(ms)) }
            }

            @if let Some(at) = schedule.starts_at { dt { "Starts" } dd { (cx.zoned(at.0, zone(schedule), "%H:%M")) } }
            @if let Some(at) = schedule.ends_at { dt { "Ends" } dd { (cx.zoned(at.0, zone(schedule), "%H:%M")) } }
            dt { "Changed" } dd { (cx.exact(schedule.updated_at.0)) }
        }
        (shell(&actions::line(schedule, "show", &[])))
    };
    card("Details", html! {}, body)
}

fn target(cx: &Cx, answer: &ScheduleAnswer) -> Html {
    let body = match (&answer.execution, &answer.flow) {
        _ if !cx.has(Scope::Payloads) => needs("what a schedule submits", Scope::Payloads),
        (Some(work), _) => html! {
            dl.facts {
                dt { "Kind" } dd { (work.execution_kind) }
                dt { "Lane" } dd { (work.lane_id.as_ref().map_or("default", LaneId::as_str)) }
                @if work.input_payload.is_some() { dt { "Payload" } dd { "Not JSON" } }
            }
            @if let Some(payload) = &work.payload { (json::value(payload.get().as_bytes(), None)) }
        },
        (_, Some(flow)) => html! {
            ul.list { @for member in &flow.members { li { span { (member.name) } small { (member.execution_kind) } } } }
        },
        _ => empty("The server did not report what this schedule submits.", html! {}),
    };
    card("Each run", html! { @if answer.flow.is_some() { small { "a flow" } } }, body)
}
