//! Judges the errands of a program. No rule reads a clock.

use super::{ARMS, Deed, END, Errand, Mishap, Way, all};
use crate::proof::Findings;
use crate::proof::program::UNDONE;
use serde::Deserialize;
use std::collections::BTreeSet;
use std::fmt;

/// All that the outside knows of a program's errands.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Evidence {
    pub(crate) visits: Vec<Visit>,
    /// The execution and the attempt of each lease that was taken from its worker.
    pub(crate) lost: Vec<(String, u64)>,
    /// The items in the states of all its actors.
    pub(crate) items: Vec<String>,
    pub(crate) reports: Vec<Report>,
}

/// One call of an errand to the outside. Its times are the ticks of a counter.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Visit {
    pub errand: String,
    /// The name of the call, or the number of the pages that are left.
    pub call: String,
    pub execution: String,
    pub attempt: u64,
    /// The `now` of its method, if it has read that.
    pub now: Option<i64>,
    pub start: u64,
    /// The time of its answer, or at which its caller hung up.
    pub end: u64,
}

/// An execution whose loss is in the findings.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Report {
    pub execution: String,
    /// The answer of `explain`, as text.
    pub explain: String,
}

impl fmt::Display for Visit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { errand, call, execution, attempt, start, end, .. } = self;
        let now = self.now.map_or_default(|now| format!(", now {now}"));
        write!(f, "[{start}-{end} {errand}: {call}, {execution}, attempt {attempt}{now}]")
    }
}

impl Evidence {
    fn visits_of(&self, errand: &Errand) -> impl Iterator<Item = &Visit> {
        self.visits.iter().filter(|visit| visit.errand == errand.name)
    }

    /// Returns the calls of an errand's runs that had their lease, or lost it only by a timeout.
    fn held(&self, errand: &Errand) -> Vec<&Visit> {
        let is_held = |visit: &&Visit| !self.lost.contains(&(visit.execution.clone(), visit.attempt));
        self.visits_of(errand).filter(is_held).collect()
    }

    /// Counts the executions of an errand that have made a call.
    fn callers(&self, errand: &Errand, call: &str) -> usize {
        let visits = self.visits_of(errand).filter(|visit| visit.call == call);
        visits.map(|visit| &visit.execution).collect::<BTreeSet<_>>().len()
    }

    fn count(&self, item: &str) -> usize {
        self.items.iter().filter(|own| *own == item).count()
    }

    /// Counts the times that an errand has run to its end. A chain has ended once each page has run.
    fn runs(&self, errand: &Errand) -> usize {
        if !errand.way.is_task() {
            return self.count(&errand.name);
        }
        let pages = errand.deeds.iter().map(|deed| if let Deed::Chain { pages, .. } = deed { *pages } else { 0 });
        let calls = (1..=pages.sum()).map(|page: usize| page.to_string()).chain([END.to_owned()]);
        let counts: Vec<_> = calls.map(|call| self.callers(errand, &call)).collect();
        if counts.contains(&0) { 0 } else { counts.into_iter().max().unwrap_or_default() }
    }

    fn reports_of(&self, errand: &Errand) -> impl Iterator<Item = &Report> {
        self.reports.iter().filter(|report| self.visits_of(errand).any(|visit| visit.execution == report.execution))
    }
}

/// Judges the errands that a client has sent in this order, as if nothing were still under way.
pub fn judge(errands: &[Errand], evidence: &Evidence, findings: &mut Findings) {
    for errand in errands {
        account(errand, 1, evidence, findings);
    }
    order(errands, evidence, findings);
    let every = all(errands);
    for key in every.iter().map(|errand| &errand.key).filter(|key| !key.is_empty()).collect::<BTreeSet<_>>() {
        let own = every.iter().filter(|errand| errand.key == *key);
        exclusion(own.flat_map(|errand| evidence.held(errand)).collect(), findings);
    }
    for errand in every.iter().filter(|errand| errand.reads_now) {
        time(errand, evidence, findings);
    }
}

/// Checks that an errand stands or is reported as often as it was sent, and so for all that it has sent.
fn account(errand: &Errand, sent: usize, evidence: &Evidence, findings: &mut Findings) {
    let (runs, undone) = (evidence.runs(errand), evidence.count(&format!("{}{UNDONE}", errand.name)));
    let reports: Vec<_> = evidence.reports_of(errand).collect();
    let text = format!("{}: sent {sent}, ran {runs}, undone {undone}, reported {}", errand.name, reports.len());
    // A task's last call may come from an attempt that has timed out.
    let settled = if errand.way.is_task() { runs.max(reports.len()) } else { runs + reports.len() };
    if settled < sent + undone {
        let rule = match errand.way {
            Way::Tell | Way::Post => "dropped tell",
            Way::Ask => "dropped ask",
            Way::Reminder | Way::Period => "dropped reminder",
            Way::Ordered | Way::Task => "dropped task or child",
        };
        findings.add(rule, text);
    } else if settled > sent + undone {
        findings.add(if errand.way == Way::Ask { "no undo" } else { "errand repeated" }, text);
    } else if errand.is_too_large && runs > 0 {
        findings.add("limit not kept", text);
    }
    if let Some(report) = reports.iter().find(|report| !has_cause(errand, report)) {
        findings.add("loss without a cause", format!("{}: {}", errand.name, report.explain));
    }
    if runs > 0 {
        findings.seen.extend(kinds(errand));
    }
    for next in errand.sent() {
        account(next, runs, evidence, findings);
    }
}

/// Returns true if the program itself has kept an errand from running.
fn has_cause(errand: &Errand, report: &Report) -> bool {
    // On a slow machine each try may time out.
    let is_late = errand.mishap == Some(Mishap::Outlasts) && report.explain.contains("attempt_timeout");
    // The step of its arm has no undo, so it cannot yield to an ask that changes its state.
    let is_outdated = errand.reads_now && errand.asks() && report.explain.contains("rest on an earlier state");
    errand.is_too_large || is_late || is_outdated
}

fn kinds(errand: &Errand) -> impl Iterator<Item = &'static str> {
    let way = match errand.way {
        Way::Tell => Some("told method"),
        Way::Ordered => Some("ordered task"),
        Way::Task => None,
        Way::Ask => Some("method's ask"),
        Way::Post => Some("method's tell"),
        Way::Reminder => Some("reminder"),
        Way::Period => Some("period"),
    };
    let is_chain = errand.deeds.iter().any(|deed| matches!(deed, Deed::Chain { is_detached: true, .. }));
    let others = [
        (is_chain, "detached chain"),
        (errand.reads_now, "branch on now"),
        (errand.mishap == Some(Mishap::Fails), "retried message"),
    ];
    way.into_iter().chain(others.into_iter().filter_map(|(has_occurred, kind)| has_occurred.then_some(kind)))
}

/// Checks that each call of a client's errand precedes all calls of its later ones of that key.
fn order(errands: &[Errand], evidence: &Evidence, findings: &mut Findings) {
    for (place, earlier) in errands.iter().enumerate().filter(|(_, errand)| !errand.key.is_empty()) {
        let later = errands[place + 1..].iter().filter(|later| later.key == earlier.key);
        let first = later.flat_map(|later| evidence.held(later)).min_by_key(|visit| visit.start);
        let last = evidence.held(earlier).into_iter().max_by_key(|visit| visit.end);
        if let Some((last, first)) = last.zip(first).filter(|(last, first)| last.end > first.start) {
            findings.add("broken order", format!("{last} and {first}"));
        }
    }
}

/// Checks that the calls of one key do not overlap. No errand makes two at once.
fn exclusion(mut visits: Vec<&Visit>, findings: &mut Findings) {
    visits.sort_by_key(|visit| visit.start);
    if let Some([one, next]) = visits.windows(2).find(|pair| pair[0].end > pair[1].start) {
        findings.add("overlap on one key", format!("{one} and {next}"));
    }
}

/// Checks that all runs of a message see one `now`, and so take one arm. None of them fails before its first step.
fn time(errand: &Errand, evidence: &Evidence, findings: &mut Findings) {
    let visits: Vec<_> = evidence.visits_of(errand).collect();
    let pairs = visits.iter().flat_map(|one| visits.iter().map(move |other| (one, other)));
    for (one, other) in pairs.filter(|(one, other)| one.execution == other.execution) {
        if one.now.zip(other.now).is_some_and(|(one, other)| one < other) {
            findings.add("changed now", format!("{one} and {other}"));
        }
        if [&one.call, &other.call] == ARMS {
            findings.add("both paths", format!("{one} and {other}"));
        }
    }
}
