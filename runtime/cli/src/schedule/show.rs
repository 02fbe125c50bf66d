//! Prints the answers of the `leasehold schedule` commands. A *run* here is an execution or a flow that a schedule has
//! created.

use crate::error::CliError;
use crate::output;
use crate::render::{self, span};
use crate::server::Server;
use crate::table::Table;
use leasehold_contract::{Flows, Reads, ScheduleAnswer, ScheduleOutcome, SchedulePage, ScheduleRun, ScheduleView};
use leasehold_core::explain::quoted;
use leasehold_core::ids::{ExecutionId, FlowId};
use leasehold_core::state::PublicState;
use leasehold_core::time::Rfc3339;
use serde_json::json;
use serde_json::value::RawValue;

/// The characters of a payload or a policy.
const JSON_CHARS_MAX: usize = 200;

fn utc(at: Option<Rfc3339>) -> String {
    crate::time::utc(at.map(|at| at.0)).replace(".000Z", "Z")
}

/// Formats a time in UTC, followed by the local time in the schedule's time zone.
fn zoned(at: Rfc3339, schedule: &ScheduleView) -> String {
    let zone = schedule.time_zone.as_deref().filter(|zone| *zone != "UTC");
    let local = zone.and_then(|zone| crate::time::in_zone(at.0, zone));
    local.map_or_else(|| utc(Some(at)), |local| format!("{} ({local})", utc(Some(at))))
}

/// Reads the state of a run, which retention may have removed.
async fn run_state(server: &Server, run: &ScheduleRun) -> Result<&'static str, CliError> {
    let state = match (run.execution_id, run.flow_id) {
        (Some(id), _) => server.ask(server.engine.read_execution_state(id)).await?.map(PublicState::as_str),
        (_, Some(id)) => server.ask(server.engine.describe_flow(id)).await?.map(|flow| flow.public_flow_state.as_str()),
        _ => Some(""),
    };
    Ok(state.unwrap_or("(removed)"))
}

/// Shows a schedule with its definition and its runs.
pub(super) async fn whole(server: &Server, found: &ScheduleAnswer, as_json: bool) -> Result<(), CliError> {
    answer(found, as_json);
    let Some(schedule) = found.schedule.as_ref().filter(|one| !(as_json || one.runs.is_empty())) else { return Ok(()) };
    let mut runs = Table::new(["TIME", "CAUSE", "RUN", "STATE"]);
    for run in &schedule.runs {
        let (id, state) = (run_id(run.execution_id, run.flow_id), run_state(server, run).await?);
        runs.row([&zoned(run.scheduled_at, schedule), run.cause.as_str(), &id, state]);
    }
    output::data(&format!("\n{runs}"));
    Ok(())
}

fn timing(schedule: &ScheduleView) -> String {
    match (&schedule.cron, &schedule.time_zone) {
        (Some(cron), Some(zone)) => format!("{cron} in {zone}"),
        _ => format!("every {}", span(schedule.every_ms.unwrap_or(0))),
    }
}

fn state(schedule: &ScheduleView) -> String {
    let state = output::plain(&json!(schedule.state));
    if schedule.is_queued { format!("{state}, next run queued until the previous run finishes") } else { state }
}

pub(super) fn run_id(execution: Option<ExecutionId>, flow: Option<FlowId>) -> String {
    execution.map(|id| id.plain()).or(flow.map(|id| id.to_string())).unwrap_or_default()
}

/// Prints the server's warnings.
pub(super) fn warnings(texts: &[String]) {
    for text in texts {
        output::warn(text);
    }
}

/// Prints the server's warnings about a schedule. Also warns if the clock has moved backwards, or if the schedule could
/// not create its last run.
fn warn(schedule: &ScheduleView) {
    warnings(&schedule.warnings);
    let name = quoted(&schedule.name);
    let note = |text: String| output::warn(&format!("{name} {text}"));
    if schedule.ahead_at.is_some() {
        let (until, namespace) = (utc(schedule.ahead_at), quoted(schedule.namespace.as_str()));
        note(format!(
            "will not run until {until}, because the clock moved backwards; \
             to restart it from the current time, run `leasehold schedule resume {name} --namespace {namespace}`"
        ));
    }
    if let Some(refusal) = &schedule.refusal {
        note(format!("could not create its last run: {refusal}"));
    }
}

/// Prints the answer about one schedule. The definition is included only for `schedule show`.
pub(super) fn answer(answer: &ScheduleAnswer, as_json: bool) {
    if as_json {
        return render::show(answer, true);
    }
    let Some(schedule) = answer.schedule.as_ref().filter(|_| answer.outcome != ScheduleOutcome::Deleted) else {
        return output::data(answer.outcome.as_str());
    };
    let is_whole = answer.outcome == ScheduleOutcome::Found;
    let mut pairs = vec![
        if is_whole { ("namespace", schedule.namespace.to_string()) } else { ("outcome", answer.outcome.to_string()) },
        ("name", schedule.name.clone()),
        ("state", state(schedule)),
        ("timing", timing(schedule)),
    ];
    if is_whole {
        pairs.extend(definition(answer, schedule));
    }
    let labels = std::iter::once("next").chain(std::iter::repeat(""));
    pairs.extend(labels.zip(answer.upcoming.iter().map(|at| zoned(*at, schedule))));
    let mut table = Table::of_pairs();
    for (name, value) in pairs.iter().filter(|(_, value)| !value.is_empty()) {
        table.row([*name, value]);
    }
    output::data(&table.to_string());
    warn(schedule);
}

fn definition(answer: &ScheduleAnswer, schedule: &ScheduleView) -> Vec<(&'static str, String)> {
    let mut pairs = vec![
        ("starts at", utc(schedule.starts_at)),
        ("ends at", utc(schedule.ends_at)),
        ("overlap", schedule.overlap.to_string()),
        ("unclaimed run", if schedule.replace_unclaimed { "is replaced" } else { "" }.to_owned()),
        ("catch up", schedule.catch_up.to_string()),
        ("catch up window", schedule.catch_up_window_ms.map_or_default(span)),
        ("jitter", Some(schedule.jitter_ms).filter(|ms| *ms > 0).map_or_default(span)),
    ];

    if let Some(work) = &answer.execution {
        let json = |json: Option<&RawValue>| output::shortened(json.map_or("", RawValue::get), JSON_CHARS_MAX);
        let tags: Vec<_> = work.tags.iter().map(|(key, value)| format!("{key}={value}")).collect();
        pairs.extend([
            ("kind", work.execution_kind.clone()),
            ("lane", work.lane_id.as_ref().map_or("default", |lane| lane.as_str()).to_owned()),
            ("priority", if work.priority == 0 { String::new() } else { work.priority.to_string() }),
            ("tags", tags.join(" ")),
            ("payload", json(work.payload.as_deref())),
            ("payload as base64", output::shortened(work.input_payload.as_deref().unwrap_or(""), JSON_CHARS_MAX)),
            ("policy", json(work.policy.as_deref())),
        ]);
    }
    if let Some(flow) = &answer.flow {
        let members: Vec<_> = flow.members.iter().map(|member| member.name.as_str()).collect();
        pairs.extend([("flow", flow.flow_kind.clone()), ("members", members.join(", "))]);
    }

    let counts = schedule.counts;
    let times = format!(
        "{} started, {} skipped, {} missed, {} refused (without triggers and backfills)",
        counts.started, counts.skipped, counts.missed, counts.refused
    );
    pairs.push(("times", times));
    pairs
}

pub(super) fn page(page: &SchedulePage, as_json: bool) {
    if as_json {
        return render::show(page, true);
    }
    let mut table = Table::new(["NAMESPACE", "NAME", "STATE", "TIMING", "NEXT", "LAST RUN"]);
    for schedule in &page.items {
        let (next, last) = (utc(schedule.next_at), utc(schedule.runs.first().map(|run| run.created_at)));
        table.row([schedule.namespace.as_str(), &schedule.name, &state(schedule), &timing(schedule), &next, &last]);
    }
    table.show_or("no schedules");
    page.items.iter().for_each(warn);
    render::more("cursor", page.next.as_deref());
}
