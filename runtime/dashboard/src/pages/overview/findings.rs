//! Turns the facts into findings with their remedies, and into one verdict.

use super::facts::{Facts, LANES_READ, LANES_SHOWN, Lane, Trouble};
use crate::prelude::*;
use leasehold_contract::ErrorGroup;
use leasehold_core::steps::UNDO_TAG;

/// The most findings about groups of errors. The page of errors has the rest.
const GROUPS_MAX: usize = 4;

/// The age from which an open undo is reported.
const UNDO_LATE_MS: u64 = 300_000;

pub(super) struct Finding {
    tone: Tone,
    /// True if the verdict counts it among its lanes.
    is_of_lane: bool,
    what: String,
    detail: Markup,
    remedy: Markup,
}

impl Finding {
    const fn new(tone: Tone, what: String, detail: Markup, remedy: Markup) -> Self {
        Self { tone, is_of_lane: false, what, detail, remedy }
    }

    fn of_lane(self) -> Self {
        Self { is_of_lane: true, ..self }
    }

    pub fn show(&self) -> Markup {
        let (name, label) = match self.tone {
            Tone::Bad => ("failed", "Failure"),
            Tone::Ask => ("suspended", "Question"),
            _ => ("warning", "Warning"),
        };
        html! {
            li {
                (mark(name, self.tone, label))
                p { b { (self.what) } " " span.soft { (self.detail) } }
                @if !self.remedy.0.is_empty() { div.row { (self.remedy) } }
            }
        }
    }
}

pub(super) fn all(cx: &Cx, facts: &Facts) -> Vec<Finding> {
    let mut found = Vec::new();
    of_server(cx, facts, &mut found);
    of_undos(cx, facts, &mut found);
    found.extend(facts.lanes.iter().take(LANES_SHOWN).filter_map(|lane| of_lane(cx, lane)));
    let further = facts.lanes.iter().skip(LANES_SHOWN).filter(|lane| lane.trouble.is_some()).count() as u64;
    if further > 0 {
        let what = format!("Work also waits or fails in {}.", plural(further, "further lane"));
        found.push(Finding::new(Tone::Late, what, html! {}, button("All lanes", &cx.links.lanes())).of_lane());
    }
    let groups = facts.errors.iter().flat_map(|page| &page.items);
    let (undos, others): (Vec<_>, Vec<_>) = groups.partition(|group| group.is_undo);
    let mut of_groups = undos.into_iter().chain(others).filter_map(|group| of_group(cx, facts, group));
    found.extend(of_groups.by_ref().take(GROUPS_MAX));
    if let further @ 1.. = of_groups.count() as u64 {
        let what = format!("The page of errors has {} like these.", plural(further, "further group"));
        found.push(Finding::new(Tone::Late, what, html! {}, button("All errors", &cx.links.errors())).of_lane());
    }
    let reviews: Vec<_> =
        facts.approvals.iter().flat_map(|page| &page.items).filter(|item| item.needs_review).collect();
    if let Some(first) = reviews.first() {
        let what = format!("{} for an operator's review.", verb(reviews.len() as u64, "approval", "wait"));
        let detail = html! { "The first is " (first.kind) ", suspended " (cx.ago(first.suspended_at.0)) "." };
        found.push(Finding::new(Tone::Ask, what, detail, button("Review", &cx.links.execution(first.execution_id))));
    }
    found
}

/// Writes a counted subject with its verb: `1 execution waits`, `2 executions wait`.
fn verb(number: u64, thing: &str, verb: &str) -> String {
    format!("{} {verb}{}", plural(number, thing), if number == 1 { "s" } else { "" })
}

fn of_server(cx: &Cx, facts: &Facts, found: &mut Vec<Finding>) {
    let system = || {
        if cx.is_confined() {
            html! {}
        } else {
            button("Open system", &cx.links.system())
        }
    };
    let missing = &facts.stats.missing_nodes;
    if !missing.is_empty() {
        let what = format!("{} missing.", if missing.len() == 1 { "A node is" } else { "Nodes are" });
        let detail = html! { "No answer from " (missing.join(", ")) ", so the numbers here are too low." };
        found.push(Finding::new(Tone::Bad, what, detail, system()));
    }
    if let stuck @ 1.. = facts.stats.stuck.values().sum::<u64>() {
        let reasons: Vec<_> = facts.stats.stuck.keys().map(|reason| reason.replace('_', " ")).collect();
        let what = format!("{} {} stuck.", plural(stuck, "execution"), if stuck == 1 { "is" } else { "are" });
        let detail =
            html! { "The watchdog reports: " (reasons.join(", ")) ". Run " code { "leasehold doctor --deep" } "." };
        found.push(Finding::new(Tone::Bad, what, detail, system()));
    }
}

/// Reports undos from the stored counts, which outlast a restart and the hour of a group of errors.
fn of_undos(cx: &Cx, facts: &Facts, found: &mut Vec<Finding>) {
    let tag = format!("{}={}", UNDO_TAG.0, UNDO_TAG.1);
    let list = |text, states| button(text, &cx.links.executions().with("tag", &tag).with("state", states));
    if let count @ 1.. = facts.stats.total.unreversed {
        let what = format!("{} a step that its undo did not reverse.", verb(count, "ended execution", "keep"));
        let detail = html! { "Mend the cause, and replay the undo." };
        found.push(Finding::new(Tone::Bad, what, detail, list("Show the failed undos", "failed,expired,cancelled")));
    }
    let oldest = facts.lanes.iter().filter_map(|lane| Some((lane.stats.oldest_undo_ms?, &lane.id))).max();
    if let Some((ms, lane)) = oldest.filter(|(ms, _)| *ms >= UNDO_LATE_MS) {
        let what = format!("An undo in the lane {lane} is still open after {}.", rough(ms));
        let detail =
            html! { "Further undos, replays and successors of its execution wait until it ends or is cancelled." };
        found.push(Finding::new(Tone::Late, what, detail, list("Show the open undos", "open")));
    }
}

fn of_lane(cx: &Cx, lane: &Lane) -> Option<Finding> {
    let what = match lane.trouble? {
        Trouble::NoWorker => format!("No worker serves the lane {}.", lane.id),
        _ if lane.waits_long() && !lane.is_stopped() => format!("The lane {} is behind.", lane.id),
        _ => return None,
    };
    let oldest = rough(lane.stats.oldest_runnable_ms.unwrap_or(0));
    let detail = html! {
        (verb(lane.stats.runnable, "execution", "wait")) @if lane.stats.runnable > 1 { ", the oldest" } " for " (oldest) "."
    };
    let remedy = button("Explain the oldest", &cx.links.to("/oldest").with("lane", &lane.id));
    Some(Finding::new(Tone::Late, what, detail, remedy).of_lane())
}

fn of_group(cx: &Cx, facts: &Facts, group: &ErrorGroup) -> Option<Finding> {
    let page = cx.links.errors().with("group", &group.id);
    let cause = html! { a href=(page) { (group.sample.lines().next().unwrap_or_default()) } };
    let open =
        |text| html! { @if let Some(id) = group.execution_ids.first() { (button(text, &cx.links.execution(*id))) } };
    let kind = &group.kind;
    if group.is_undo && group.failed > 0 {
        let what = format!("The undo {kind} has failed, so its step is not reversed.");
        return Some(Finding::new(Tone::Bad, what, cause, open("Open the undo")));
    }
    if group.is_misuse() {
        let what = format!("{kind} misuses a step, and waits for corrected code.");
        return Some(Finding::new(Tone::Late, what, cause, open("Show the step")));
    }
    let surge_of = |group: &ErrorGroup| facts.surges.iter().find(|surge| surge.group == group.id);
    let surge = surge_of(group)?;
    // One cause often shows as several groups, such as those of a step and of its execution. A kind names its worst.
    let groups = facts.errors.iter().flat_map(|page| &page.items);
    let mut of_kind = groups.filter(|other| other.kind == *kind && surge_of(other).is_some());
    of_kind.next().filter(|worst| worst.id == group.id)?;
    let cause = html! {
        (cause)
        @if let others @ 1.. = of_kind.count() as u64 {
            " · " a href=(cx.links.errors()) { "and " (plural(others, "other error")) }
        }
    };
    let since = cx.format(group.first_at.0, "%H:%M");
    let times = |number| if number == 1 { "once".to_owned() } else { format!("{} times", grouped(number)) };
    let is_running = facts.lanes.iter().any(|lane| lane.id == surge.lane && !lane.is_stopped());
    let remedy = html! {
        @if !cx.may(Scope::Operate) {
            (button("Show the error", &page))
        } @else {
            @if is_running {
                (ask("Pause lane", &cx.links.lane_state(surge.lane.as_str(), "paused").back_to(&cx.here)))
            }
            @if group.failed > 0 {
                @let list = cx.links.search(&group.search.clone().into());
                (ask(&format!("Replay {}", grouped(group.failed)), &cx.links.change_all("replay", &list).back_to(&cx.here)))
            } @else {
                (button("Show the error", &page))
            }
        }
    };
    let (tone, what) = match group.failed {
        0 => (Tone::Late, format!("{kind} was retried {} since {since}.", times(group.retried))),
        failed => (Tone::Bad, format!("{kind} has failed {} since {since}.", times(failed))),
    };
    Some(Finding::new(tone, what, cause, remedy).of_lane())
}

fn spelled(number: usize) -> String {
    const WORDS: [&str; 10] = ["No", "One", "Two", "Three", "Four", "Five", "Six", "Seven", "Eight", "Nine"];
    WORDS.get(number).map_or_else(|| grouped(number as u64), |word| (*word).to_owned())
}

/// Writes `One lane needs attention`, with the form of the verb that fits the number.
fn counted(number: usize, thing: &str, one: &str, several: &str) -> String {
    if number == 1 { format!("One {thing} {one}") } else { format!("{} {thing}s {several}", spelled(number)) }
}

/// Returns the heading of the page, and the sentence below it.
pub(super) fn verdict(cx: &Cx, facts: &Facts, found: &[Finding]) -> (String, String) {
    let stats = &facts.stats;
    if !stats.exact {
        let (counted, all) = (stats.counted_partitions, stats.partitions);
        return (
            "Still counting".to_owned(),
            format!("{counted} of {all} partitions are counted, so the numbers may be too low."),
        );
    }
    let troubled = facts.lanes.iter().filter(|lane| lane.trouble.is_some()).count();
    let stopped = facts.lanes.iter().filter(|lane| lane.trouble.is_none() && lane.is_stopped()).count();
    // A namespace may also have work in shared lanes, which no count here covers.
    let has_errors = facts.errors.as_ref().is_ok_and(|page| !page.items.is_empty());
    let unsure = cx.namespace.as_ref().filter(|_| has_errors || facts.lanes.is_empty());
    let heading = match found.len() {
        0 if let Some(name) = unsure => format!("Only the private lanes of {name} are counted"),
        0 if facts.is_whole() && stats.next.is_none() => "All is well".to_owned(),
        0 => "Not all could be checked".to_owned(),
        _ if troubled > 0 && found.iter().all(|finding| finding.is_of_lane) => {
            counted(troubled, "lane", "needs attention", "need attention")
        }
        all => counted(all, "thing", "needs attention", "need attention"),
    };
    let mut sentences = Vec::new();
    let is_well = |lane: &&Lane| lane.trouble.is_none() && !lane.is_stopped() && !lane.is_idle();
    if let well @ 1.. = facts.lanes.iter().filter(is_well).count() {
        sentences.push(counted(well, "lane", "keeps up.", "keep up."));
    }
    if stopped > 0 {
        sentences.push(counted(stopped, "lane", "is paused.", "are paused."));
    }
    if found.is_empty() && !cx.is_confined() {
        sentences.push("Nothing is stuck.".to_owned());
    }
    if stats.next.is_some() {
        sentences.push(format!("Only the first {} lanes are judged.", grouped(LANES_READ.into())));
    }
    if let Err(error) = &facts.workers {
        sentences.push(format!("The workers are unknown. {}", sentence(error)));
    }
    if let Some(name) = &cx.namespace {
        sentences.push(format!("Counts cover the private lanes of {name}, such as {name}:mail, and no shared lane."));
    }
    (heading, sentences.join(" "))
}
