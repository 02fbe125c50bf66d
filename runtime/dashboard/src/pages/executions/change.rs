//! Cancels, replays or reprioritises all matches of a filter, after a preview that counts them.
//!
//! The form includes the preview's time range, its count and the job's id. So the job changes nothing newer than the
//! preview and no more executions than were counted, and a second click does not start a second job.

use super::GroupNames;
use super::filter::{BULK_PARAMETERS, Filter};
use super::search::has_time;
use crate::fields::refused;
use crate::prelude::*;
use leasehold_contract::{BulkAction, BulkFilter, StartBulk};
use leasehold_core::time::Rfc3339;
use tokio::time::Instant;

pub(super) fn action(cx: &Cx) -> EngineResult<BulkAction> {
    let actions = ["cancel", "replay", "priority"];
    let name = cx.path.get("action").unwrap_or_default();
    BulkAction::parse(name).ok_or_else(|| leasehold_input::unknown("action", name, &actions).into())
}

/// Returns the verb of a change, and its effect.
pub(super) const fn words(action: BulkAction) -> (&'static str, &'static str) {
    match action {
        BulkAction::Cancel => (
            "Cancel",
            "The executions and their unfinished children are cancelled immediately. Running handlers are asked to \
             stop, and undos run.",
        ),
        BulkAction::Replay => (
            "Replay",
            "Each execution runs again and keeps its finished steps, except that a completed execution repeats all \
             steps. A workflow that could build on reversed work, such as a refund, is refused and listed.",
        ),
        BulkAction::Priority => {
            ("Reprioritise", "Higher priorities start sooner. Running and suspended executions are not changed.")
        }
    }
}

/// Returns the heading and the button's text for a change to `number` executions.
pub(super) fn counted(verb: &str, number: u64) -> (String, Option<String>) {
    match number {
        0 => (format!("Nothing to {}", verb.to_lowercase()), None),
        _ => (format!("{verb} {}?", plural(number, "execution")), Some(format!("{verb} {}", grouped(number)))),
    }
}

/// Renders the field that an action needs: the new priority, or else an optional reason.
pub(super) fn fields(action: BulkAction) -> Html {
    if action != BulkAction::Priority {
        return field("Reason", "reason", "", "Optional. Stored with each execution.");
    }
    html! { label.field { span { "Priority" } input type="number" name="priority" min="0" required autofocus; } }
}

/// Builds a bulk job from the action and the filter in the URL.
fn request(cx: &Cx) -> EngineResult<StartBulk> {
    let action = action(cx)?;
    // Ignoring an unsupported filter would change more executions than the viewer intended.
    if let Some((word, _)) =
        cx.query.pairs().iter().find(|(word, _)| word != "back" && !BULK_PARAMETERS.contains(&word.as_str()))
    {
        return Err(refused(&leasehold_input::shown(word), &"bulk jobs do not support this filter; remove it"));
    }
    let mut filter = Filter::read(cx)?.search.bulk_filter();
    filter.state.get_or_insert_with(|| if action == BulkAction::Replay { "failed,expired" } else { "open" }.to_owned());
    Ok(StartBulk::new(action, filter))
}

pub(super) async fn preview(cx: &Cx) -> Answer {
    let mut request = request(cx)?;

    // Fix the end of the time range, so that the job leaves out what arrives after this preview. The dry run of a
    // priority change needs some priority, although the viewer has not entered one yet.
    let soon = cx.now.plus(1);
    request.filter.until = Some(Rfc3339(request.filter.until.map_or(soon, |until| until.0.min(soon))));
    request.dry_run = true;
    request.priority = (request.action == BulkAction::Priority).then_some(0);

    // Count the matches page by page, until the end or the time limit.
    let began = Instant::now();
    let mut report = cx.engine.start_bulk(request.clone()).await?;
    let mut matched = report.matched;
    let mut left_out = report.refused;
    while report.next.is_some() && has_time(began).await {
        request.filter.cursor = report.next;
        report = cx.engine.start_bulk(request.clone()).await?;
        matched += report.matched;
        left_out += report.refused;
    }

    let (verb, effect) = words(request.action);
    let is_counted = report.next.is_none();
    let changed = matched - left_out;
    let is_none = is_counted && changed == 0;
    let filter = &report.filter;
    let has_list = Filter::read(cx)?.has_list();
    let conditions = conditions(cx, filter).await;

    let body = html! {
        @if !is_none { p.soft { (effect) } }
        (conditions)
        @if has_list {
            (notice(Tone::Late, html! {
                "Bulk jobs support only one lane and one kind. A comma is treated as part of the name."
            }))
        }
        @if !is_counted {
            (notice(Tone::Late, html! {
                "Counting stopped after two seconds. The job also changes all older matches."
            }))
        }
        @if left_out > 0 {
            (notice(Tone::Late, html! {
                "This leaves out " (plural(left_out, "matching execution")) ". To replay a child, replay its parent. "
                "A workflow can be replayed once its undos have finished."
            }))
        }
        @if !is_none {
            (fields(request.action))
            input type="hidden" name="job" value=(report.bulk_id);
            input type="hidden" name="since" value=[filter.since];
            input type="hidden" name="until" value=[filter.until];
            @if is_counted { input type="hidden" name="most" value=(matched); }
        }
    };

    let (question, button) = if is_counted {
        counted(verb, changed)
    } else {
        (format!("{verb} at least {}?", plural(changed, "execution")), Some(format!("{verb} all")))
    };
    let destroys = request.action == BulkAction::Cancel;
    let command = (!is_none).then(|| command_line(request.action, filter));
    let back = cx.links.executions().with_all(cx.query.pairs()).without("back");
    Confirm { question, body, button, destroys, command, back }.reply(cx, Section::Executions)
}

/// Returns the filter as the names and values of CLI options.
fn flags(filter: &BulkFilter) -> Vec<(&'static str, String)> {
    let states = |list: &str| leasehold_core::search::Filter::parse_states(list).ok();
    // Write `open` or `ended` in place of the full list of those states.
    let short = |list: &String| {
        ["open", "ended"].into_iter().find(|word| states(word) == states(list)).unwrap_or(list).to_owned()
    };
    let all = [
        ("state", filter.state.as_ref().map(short)),
        ("lane", filter.lane.as_ref().map(ToString::to_string)),
        ("kind", filter.kind.clone()),
        ("namespace", filter.namespace.as_ref().map(ToString::to_string)),
        ("tag", filter.tag.clone()),
        ("flow", filter.flow_id.map(|id| id.to_string())),
        ("error", filter.error.clone()),
        ("since", filter.since.map(|at| at.to_string())),
        ("until", filter.until.map(|at| at.to_string())),
    ];
    all.into_iter().filter_map(|(name, value)| Some((name, value?))).collect()
}

/// Lists the conditions of a job.
pub(in crate::pages) async fn conditions(cx: &Cx, filter: &BulkFilter) -> Html {
    let groups = GroupNames::read(cx, &[filter.error.as_deref()]).await;
    html! {
        dl.facts {
            @for (name, value) in flags(filter) {
                dt { (name[..1].to_uppercase()) (name[1..]) }
                dd {
                    @match (name, filter.since, filter.until) {
                        ("since", Some(at), _) | ("until", _, Some(at)) => (cx.exact(at.0)),
                        ("state", ..) => (value.replace(',', ", ").replace('_', " ")),
                        ("error", ..) => (groups.shown(&value)),
                        _ => (value),
                    }
                }
            }
        }
    }
}

fn command_line(action: BulkAction, filter: &BulkFilter) -> String {
    let words = |(name, value): (&str, String)| {
        // A value with a leading dash would be read as a flag.
        if value.starts_with('-') { vec![format!("--{name}={value}")] } else { vec![format!("--{name}"), value] }
    };
    let flags: Vec<_> = flags(filter).into_iter().flat_map(words).collect();
    let priority = (action == BulkAction::Priority).then_some("PRIORITY");
    command(
        &["bulk", action.as_str()]
            .into_iter()
            .chain(priority)
            .chain(flags.iter().map(String::as_str))
            .collect::<Vec<_>>(),
    )
}

/// Starts the job that the viewer has confirmed, within the preview's time range and count.
pub(super) async fn start(cx: &Cx) -> Answer {
    let mut request = request(cx)?;
    let time = |name| cx.form.get(name).map(|text| leasehold_input::instant(text).map(Rfc3339)).transpose();
    request.filter.since = time("since")?.or(request.filter.since);
    request.filter.until = time("until")?.or(request.filter.until);
    request.filter.limit = cx.form.parse("most")?;
    request.bulk_id = Some(cx.form.need("job")?);
    request.reason = cx.form.get("reason").map(str::to_owned);
    request.priority = if request.action == BulkAction::Priority { Some(cx.form.need("priority")?) } else { None };
    let report = cx.engine.start_bulk(request).await?;
    Reply::done(cx.links.bulk(report.bulk_id), "The job has started. It continues if you leave this page.")
}
