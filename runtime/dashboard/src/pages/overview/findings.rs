//! Shows the engine's findings, each with a button for its remedy, and sums them up in one verdict.

use super::facts::{Facts, Lane, Trouble, in_states};
use crate::prelude::*;
use leasehold_contract::{BulkFilter, Finding, Severity};
use leasehold_core::access::lane_owner;
use leasehold_core::explain::Cause;
use leasehold_core::ids::Namespace;
use leasehold_core::state::{LaneState, PublicState};
use leasehold_core::steps::UNDO_TAG;
use std::collections::BTreeSet;

/// The maximum number of findings with the same code that are shown at first, so that they cannot hide the others.
const ALIKE_MAX: usize = 5;

pub(super) fn show(cx: &Cx, facts: &Facts) -> Html {
    let mut shown = Vec::<&Finding>::new();
    let shows_all = cx.query.get("findings").is_some();
    for found in facts.found() {
        if shows_all || shown.iter().filter(|other| other.code == found.code).count() < ALIKE_MAX {
            shown.push(found);
        }
    }
    let further = total(facts) - shown.len();
    html! {
        @if !shown.is_empty() {
            ul #findings .card.findings aria-label="Findings" {
                @for found in shown { (row(cx, facts, found)) }
                @if further > 0 {
                    li {
                        p.soft { "And " (grouped(further as u64)) " more like these." }
                        @if !shows_all { div.row { (button("Show more", &cx.links.overview().with("findings", "all"))) } }
                    }
                }
            }
        }
    }
}

/// Returns the number of findings, including those that the engine left out of its response.
fn total(facts: &Facts) -> usize {
    facts.findings.as_ref().map_or(0, |page| page.items.len() + page.omitted as usize)
}

fn row(cx: &Cx, facts: &Facts, found: &Finding) -> Html {
    let (name, tone, label) = match found.severity {
        Severity::Failure => ("failed", Tone::Bad, "Failure"),
        Severity::Notice => ("suspended", Tone::Ask, "Needs a decision"),
        _ => ("warning", Tone::Late, "Warning"),
    };
    let group = found.subject.as_ref().filter(|_| matches!(found.code.as_str(), "kind_failing" | "undo_error"));
    let remedy = of_failures(cx, facts, found).or_else(|| remedy(cx, found).map(|(text, to)| button(text, &to)));
    html! {
        li data-code=(found.code) {
            (mark(name, tone, label))
            p {
                b { (summary(found)) } " "
                span.soft {
                    @if let Some(id) = group { a href=(cx.links.errors().with("group", id)) { (found.detail) } }
                    @else { (found.detail) }
                }
            }
            @if let Some(remedy) = remedy { div.row { (remedy) } }
        }
    }
}

/// Renders a summary. The engine puts the name of a lane between backticks.
fn summary(found: &Finding) -> Html {
    let lane = found.lane_id.as_ref();
    match lane.and_then(|lane| Some((lane, found.summary.split_once(&format!("`{lane}`"))?))) {
        Some((lane, (before, after))) => html! { (before) code { (lane) } (after) },
        None => html! { (found.summary) },
    }
}

/// Returns the text and the link of a button that leads to the relevant page, if the viewer may open that page.
fn remedy(cx: &Cx, found: &Finding) -> Option<(&'static str, Link)> {
    let links = &cx.links;
    let subject = found.subject.as_deref();
    let lane = found.lane_id.as_ref();
    let list = || links.executions().maybe("lane", lane).maybe("kind", found.kind.as_ref());
    let undos = |states| links.executions().with("tag", format!("{}={}", UNDO_TAG.0, UNDO_TAG.1)).with("state", states);
    let is_own_lane =
        lane.is_some_and(|lane| !cx.is_confined() || lane_owner(lane) == cx.namespace.as_ref().map(Namespace::as_str));

    Some(match found.code.as_str() {
        "store_failing" | "store_slow" | "store_filling" | "node_missing" | "executions_stuck" | "restarts_repeat"
        | "commits_lost" | "replica_lagging"
            if !cx.is_confined() =>
        {
            ("Open system", links.system())
        }
        "key_expiring" if !cx.is_confined() && cx.has(Scope::Admin) => ("Show the API keys", links.access()),

        "no_worker" | "lane_behind" | "work_stalled" if is_own_lane => {
            ("Explain the oldest", links.to("/oldest").with("lane", lane?))
        }
        "lane_paused" | "lane_disabled" if is_own_lane => ("Open the lane", links.lane(lane?.as_str())),
        "budget_spent" if !cx.is_confined() => ("Open the budget", links.budget(subject?)),
        "budget_spent" | "limit_stopped" => ("Open limits", links.to("/limits")),
        "approval_missing" => ("Open the approvals", links.approvals()),

        "undo_failed" => ("Show the failed undos", undos("failed,expired,cancelled")),
        "undo_late" => ("Show the open undos", undos("open")),
        "work_stranded" => ("Open the execution", links.execution(found.execution_id?)),
        "run_overdue" => ("Open the oldest", links.execution(found.execution_id?)),
        "undo_error" => ("Open the undo", links.execution(found.execution_id?)),
        "period_lost" | "step_refused" | "create_refused" => ("Open the latest", links.execution(found.execution_id?)),
        "kind_failing" => ("Show the error", links.errors().with("group", subject?)),

        code if code.starts_with("schedule_") => {
            ("Open the schedule", links.schedule(found.namespace.as_ref()?, subject?))
        }
        code if code.starts_with("mailbox_") => {
            let (name, key) = subject?.split_once('/')?;
            if found.count > 1 {
                ("Show the mailboxes", links.actors().with("stuck", true).with("q", format!("{name}/")))
            } else {
                ("Open the mailbox", links.actor(found.namespace.as_ref()?, name, key))
            }
        }

        "handler_missing" | "step_misused" | "step_unstored" | "codec_failing" => {
            ("Show the work", list().with("waits_for", &found.code))
        }
        _ if lane.is_some() => ("Show the work", list().with("state", "waiting,resumable")),
        code => ("Show the work", list().with("waits_for", Cause::parse(code)?.as_str())),
    })
}

/// Renders an operator's buttons for a `kind_failing` finding: pause its lane, and replay its kind's failed
/// executions.
fn of_failures(cx: &Cx, facts: &Facts, found: &Finding) -> Option<Html> {
    let id = found.subject.as_ref().filter(|_| found.code == "kind_failing" && cx.may(Scope::Operate))?;
    let group = facts.errors.iter().flat_map(|page| &page.items).find(|group| group.id == *id)?;
    let running = facts.lanes.iter().find(|lane| Some(&lane.id) == found.lane_id.as_ref() && !lane.is_stopped());

    // The finding counts all errors of the kind, so the button replays them all.
    let groups = facts.errors.iter().flat_map(|page| &page.items);
    let alike = groups.filter(|other| other.namespace == group.namespace && other.kind == group.kind);
    let searches = alike.filter(|other| other.failed > 0 && !other.is_rejection()).map(|other| other.search.clone());
    let failures = searches.reduce(|one, other| {
        let since = [one.since, other.since].into_iter().flatten().min_by_key(|at| at.0);
        BulkFilter { error: None, since, ..one }
    });

    Some(html! {
        @if let Some(lane) = running {
            (ask("Pause lane", &cx.links.lane_state(lane.id.as_str(), "paused").back_to(&cx.here)))
        }
        @if let Some(failures) = failures.filter(|_| group.failed > 0) {
            @let list = cx.links.search(&failures.into());
            (ask("Replay all", &cx.links.change_all("replay", &list).back_to(&cx.here)))
        } @else {
            (button("Show the error", &cx.links.errors().with("group", id)))
        }
    })
}

fn spelled(number: usize) -> String {
    const WORDS: [&str; 10] = ["No", "One", "Two", "Three", "Four", "Five", "Six", "Seven", "Eight", "Nine"];
    WORDS.get(number).map_or_else(|| grouped(number as u64), |word| (*word).to_owned())
}

/// Returns a sentence such as `One lane needs attention`, with the form of the verb that fits the number.
fn counted(number: usize, thing: &str, one: &str, several: &str) -> String {
    if number == 1 { format!("One {thing} {one}") } else { format!("{} {thing}s {several}", spelled(number)) }
}

/// Returns the heading of the page, and the sentence below it.
pub(super) fn verdict(cx: &Cx, facts: &Facts) -> (String, String) {
    let (notices, faults): (Vec<&Finding>, Vec<_>) =
        facts.found().iter().partition(|found| found.severity == Severity::Notice);
    // The heading counts lanes only if every fault is about a lane and no finding was left out. This is `None` if any
    // fault is not a lane's `Trouble`.
    let lanes: Option<BTreeSet<_>> =
        faults.iter().map(|found| Trouble::of(found).and(found.lane_id.as_ref())).collect();
    let heading = match (faults.len(), lanes.filter(|_| total(facts) == facts.found().len())) {
        (0, _) if !facts.stats.exact => "Still counting".to_owned(),
        (0, _) if !facts.is_whole() => "Some checks could not run".to_owned(),
        (0, _) if notices.is_empty() => "All is well".to_owned(),
        (0, _) => "Work is waiting for a decision".to_owned(),
        (_, Some(lanes)) => counted(lanes.len(), "lane", "needs attention", "need attention"),
        (_, None) => counted(total(facts), "thing", "needs attention", "need attention"),
    };

    let mut sentences = match &facts.findings {
        Ok(page) => page.unchecked.clone(),
        Err(error) => vec![format!("Could not check for problems. {}", sentence(error))],
    };

    // A problem without a lane, such as a spent budget or a store outage, can block any lane. So no lane is then called
    // healthy.
    if facts.is_whole() && faults.iter().all(|found| found.lane_id.is_some()) {
        let keeps_up = |lane: &&Lane| {
            let is_named = facts.found().iter().any(|found| found.lane_id.as_ref() == Some(&lane.id));
            !(is_named || lane.is_stopped() || lane.is_idle())
                && in_states(&lane.stats, &[PublicState::RateLimited]) == 0
        };
        if let well @ 1.. = facts.lanes.iter().filter(keeps_up).count() {
            sentences.push(counted(well, "lane", "is keeping up.", "are keeping up."));
        }
        let is_limited = in_states(&facts.stats.total, &[PublicState::RateLimited]) > 0;
        if facts.found().is_empty() && cx.namespace.is_none() && !is_limited {
            sentences.push("Nothing is stuck.".to_owned());
        }
    }

    // Neither of these is a finding by itself, but the operator must not overlook them.
    for (states, one, several) in [
        (&[PublicState::Failed, PublicState::Expired][..], "is still failed.", "are still failed."),
        (&[PublicState::RateLimited], "is waiting for a limit.", "are waiting for a limit."),
    ] {
        if let number @ 1.. = in_states(&facts.stats.total, states) {
            sentences.push(counted(number as usize, "execution", one, several));
        }
    }
    for (state, one, several) in
        [(LaneState::Paused, "is paused.", "are paused."), (LaneState::Disabled, "is disabled.", "are disabled.")]
    {
        if let number @ 1.. = facts.lanes.iter().filter(|lane| lane.state == Some(state)).count() {
            sentences.push(counted(number, "lane", one, several));
        }
    }
    if let Err(error) = &facts.workers {
        sentences.push(format!("Could not load the workers. {}", sentence(error)));
    }
    if let Some(name) = &cx.namespace {
        sentences.push(format!(
            "Counts cover the private lanes of {name}, such as {name}:mail. Warnings cover all work in the namespace."
        ));
    }

    (heading, sentences.join(" "))
}
