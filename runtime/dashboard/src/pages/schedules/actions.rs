//! Pauses, resumes, triggers, backfills and deletes a schedule.
//!
//! Each `ask_` function shows a confirmation, and the function without that prefix handles its `POST`.

use crate::fields::refused;
use crate::parts::refusal::absent;
use crate::prelude::*;
use crate::typed_time::past;
use leasehold_contract::{
    BACKFILL_TIMES_MAX, BackfillSchedule, DeleteSchedule, GetSchedule, PauseSchedule, ResumeSchedule, ScheduleAnswer,
    ScheduleOutcome, ScheduleState, ScheduleView, TriggerSchedule,
};
use leasehold_core::calendar::Calendar;
use leasehold_core::ids::{Namespace, SignalId};
use leasehold_core::time::{Rfc3339, TimestampMs};

/// Returns the namespace and the name in the query.
fn named(cx: &Cx) -> EngineResult<(Option<Namespace>, &str)> {
    Ok((Some(cx.query.need("in")?), cx.query.need_raw("name")?))
}

fn gone() -> EngineError {
    absent("schedule")
}

fn found(outcome: ScheduleOutcome) -> EngineResult<()> {
    if outcome == ScheduleOutcome::NotFound { Err(gone()) } else { Ok(()) }
}

/// Returns the schedule that the query names, and the rest of the engine's response, such as the upcoming times.
pub(super) async fn read(cx: &Cx) -> EngineResult<(ScheduleView, ScheduleAnswer)> {
    let (namespace, name) = named(cx)?;
    let mut args = GetSchedule::new(name);
    args.namespace = namespace;
    let mut answer = cx.engine.get_schedule(args).await?;
    Ok((answer.schedule.take().ok_or_else(gone)?, answer))
}

fn page(cx: &Cx, schedule: &ScheduleView) -> Link {
    cx.links.schedule(&schedule.namespace, &schedule.name)
}

pub(super) fn link(cx: &Cx, schedule: &ScheduleView, action: &str) -> Link {
    page(cx, schedule).at(action).back_to(&cx.here)
}

/// Returns the `leasehold schedule` command that does the same as an action.
pub(super) fn line(schedule: &ScheduleView, verb: &str, more: &[&str]) -> String {
    command(&[&["schedule", verb, &schedule.name, "--namespace", schedule.namespace.as_str()], more].concat())
}

pub(super) fn buttons(cx: &Cx, schedule: &ScheduleView) -> Html {
    html! {
        @if cx.may(Scope::Submit) {
            (ask("Run now", &link(cx, schedule, "trigger")))
            @match schedule.state {
                ScheduleState::Active => (ask("Pause", &link(cx, schedule, "pause"))),
                ScheduleState::Paused => (act("Resume", &link(cx, schedule, "resume"), false)),
                _ => {},
            }
        }
    }
}

pub(super) async fn ask_pause(cx: &Cx) -> Answer {
    let (schedule, _) = read(cx).await?;
    let body = html! {
        p {
            "Runs are skipped until you resume the schedule"
            @if let Some(at) = schedule.next_at { ", starting with the one due " b { (cx.ago(at.0)) } } ". "
            span.soft { "Unfinished runs continue. You can backfill skipped runs later." }
        }
    };
    let question = Confirm::new(format!("Pause the schedule {}?", schedule.name), "Pause", page(cx, &schedule), body);
    question.command(line(&schedule, "pause", &[])).reply(cx, Section::Schedules)
}

pub(super) async fn pause(cx: &Cx) -> Answer {
    let (namespace, name) = named(cx)?;
    let mut args = PauseSchedule::new(name);
    args.namespace = namespace;
    found(cx.engine.pause_schedule(args).await?.outcome)?;
    Reply::done(cx.back(cx.links.schedules()), format!("Paused the schedule {name}."))
}

pub(super) async fn resume(cx: &Cx) -> Answer {
    let (namespace, name) = named(cx)?;
    let mut args = ResumeSchedule::new(name);
    args.namespace = namespace;
    found(cx.engine.resume_schedule(args).await?.outcome)?;
    Reply::done(cx.back(cx.links.schedules()), format!("Resumed the schedule {name}."))
}

pub(super) async fn ask_delete(cx: &Cx) -> Answer {
    let (schedule, _) = read(cx).await?;
    let heading = format!("Delete the schedule {}?", schedule.name);
    let body = html! {
        p { "No more runs will be created. " span.soft { "Existing runs are kept, and unfinished ones continue." } }
    };
    let question = Confirm::new(heading, "Delete", page(cx, &schedule), body);
    question.destroys().command(line(&schedule, "delete", &[])).reply(cx, Section::Schedules)
}

pub(super) async fn delete(cx: &Cx) -> Answer {
    let (namespace, name) = named(cx)?;
    let mut args = DeleteSchedule::new(name);
    args.namespace = namespace;
    found(cx.engine.delete_schedule(args).await?.outcome)?;
    Reply::done(cx.links.schedules(), format!("Deleted the schedule {name}."))
}

pub(super) async fn ask_trigger(cx: &Cx) -> Answer {
    let (schedule, _) = read(cx).await?;
    let body = html! {
        p {
            "This creates " b { "one run" }
            ". "
            span.soft {
                "It starts even if the schedule is paused or another run is unfinished. The next scheduled run is \
                 not affected."
            }
        }
        input type="hidden" name="key" value=(SignalId::new());
    };
    let question = Confirm::new(format!("Run {} now?", schedule.name), "Run now", page(cx, &schedule), body);
    question.command(line(&schedule, "trigger", &[])).reply(cx, Section::Schedules)
}

/// The form includes an idempotency key, so a second click does not create a second run.
pub(super) async fn trigger(cx: &Cx) -> Answer {
    let (namespace, name) = named(cx)?;
    let mut args = TriggerSchedule::new(name);
    args.namespace = namespace;
    args.idempotency_key = Some(cx.form.need("key")?);
    let run = cx.engine.trigger_schedule(args).await?;
    found(run.outcome)?;
    let to = run.execution_id.map(|id| cx.links.execution(id)).or_else(|| run.flow_id.map(|id| cx.links.flow(id)));
    Reply::done(to.unwrap_or_else(|| cx.links.schedules()), format!("Created this run of {name}."))
}

pub(super) async fn ask_backfill(cx: &Cx) -> Answer {
    let (schedule, _) = read(cx).await?;
    let body = html! {
        p.soft {
            "A backfill creates the runs that are missing in a past time range. You see a count before anything is \
             created."
        }
        div.fields {
            (field("From", "from", "24h", &cx.format(cx.now, "Such as 24h, 13:20 or 2027-01-05, in %Z.")))
            (field("Until", "until", "", "Not included. Empty means now."))
        }
    };
    Confirm::new(format!("Backfill {}", schedule.name), "Preview", page(cx, &schedule), body)
        .reply(cx, Section::Schedules)
}

/// Handles both steps of a backfill. The first `POST` counts the scheduled times and asks again. The second, which has
/// the field `counted`, creates the runs.
pub(super) async fn backfill(cx: &Cx) -> Answer {
    let (schedule, _) = read(cx).await?;
    let from = past(cx, "from", &cx.form.need::<String>("from")?)?;
    let until = cx.form.get("until").map_or(Ok(cx.now), |text| past(cx, "until", text))?.min(cx.now);
    if from >= until {
        return Err(refused("from", &"enter a time in the past, before the end of the range"));
    }

    let range = ["--from", &Rfc3339(from).to_string(), "--until", &Rfc3339(until).to_string()].map(str::to_owned);
    let line = line(&schedule, "backfill", &range.each_ref().map(String::as_str));
    let times = count_times(&schedule, from, until)?;
    if times > BACKFILL_TIMES_MAX.into() {
        return Err(refused(
            "from",
            &format!("the range has more than 1,000 scheduled times; shorten it, or run `{line}`"),
        ));
    }

    if cx.form.get("counted").is_none() {
        let body = html! {
            p.soft {
                @if times == 0 {
                    "No runs were scheduled in this range."
                } @else {
                    "All runs start immediately. Scheduled times that already have a run are skipped."
                }
            }
            dl.facts { dt { "From" } dd { (cx.exact(from)) } dt { "Until" } dd { (cx.exact(until)) } }
            input type="hidden" name="from" value=(range[1]);
            input type="hidden" name="until" value=(range[3]);
            input type="hidden" name="counted" value=(times);
        };
        let heading = format!("Backfill {} of {}?", plural(times, "scheduled time"), schedule.name);
        let question =
            Confirm::new(heading, format!("Create up to {}", plural(times, "run")), page(cx, &schedule), body);
        let question = if times == 0 {
            Confirm { question: "Nothing to backfill".to_owned(), button: None, ..question }
        } else {
            question.command(line)
        };
        return question.reply(cx, Section::Schedules);
    }

    let mut args = BackfillSchedule::new(&schedule.name, from, until);
    args.namespace = Some(schedule.namespace.clone());
    let done = cx.engine.backfill_schedule(args).await?;
    found(done.outcome)?;

    let rest = done.next.map_or(String::new(), |at| format!(" Backfill again for the remaining runs from {at}."));
    let said = format!(
        "Created {}. {} already had a run.{rest}",
        plural(done.created.into(), "run"),
        plural(done.existing.into(), "scheduled time")
    );
    Reply::done(page(cx, &schedule), said)
}

/// Counts the scheduled times from `from` up to, but not including, `until`, within the schedule's own start and end.
fn count_times(schedule: &ScheduleView, from: TimestampMs, until: TimestampMs) -> EngineResult<u64> {
    let start = schedule.starts_at.map(|at| at.0);
    let calendar = Calendar::new(schedule.cron.as_deref(), schedule.time_zone.as_deref(), schedule.every_ms, start)?;
    // `count_between` excludes its start and includes its end, so both move back by one millisecond.
    let after = start.map_or(from, |start| start.max(from)).minus(1);
    let last = schedule.ends_at.map_or(until.minus(1), |end| end.0.min(until.minus(1)));
    Ok(if after < last { calendar.count_between(after, last) } else { 0 })
}
