//! Finds the kinds that fail too often, and the undos that have failed lately.
//!
//! It examines the error groups of `list_errors`, each of which counts similar failures of one kind. Either of two
//! rules raises the finding `kind_failing`:
//!
//! 1. A *surge*: one error group accounts for more than 5 % of a namespace's attempts in a lane. This rule ignores an
//!    error if every occurrence was retried and executions of that kind are still finishing.
//! 2. More than 20 % of a kind's attempts in a lane fail, whatever their errors.
//!
//! The severity is `warning` instead of `failure` if the error was always retried, or is a deadlock between actors.

use super::Scope;
use super::wording::{counted, finding};
use crate::services::stats::{list_errors, list_kinds};
use leasehold_contract::{
    EngineResult, ErrorGroup, FindingPage, KindStats, LaneErrors, ListErrors, ListKinds, Severity,
};
use leasehold_core::mailbox::{DEADLOCK, REJECTED};
use leasehold_core::search::headline;
use std::collections::{BTreeMap, BTreeSet};

/// The period whose failures are considered.
const RECENT_MS: u64 = 600_000;

/// Fewer failures are no surge, however quiet the lane is.
const SURGE_MIN: u64 = 3;

/// A surge is more than one in this many of a namespace's attempts in a lane.
const SURGE_ONE_IN: u64 = 20;

/// A kind also fails too often if at least this many of its own attempts fail, whatever their errors.
const KIND_MIN: u64 = 5;

/// They must be more than one in this many of the kind's attempts in a lane.
const KIND_ONE_IN: u64 = 5;

/// Returns true for an actor's deliberate rejections of messages.
fn is_rejection(group: &ErrorGroup) -> bool {
    group.category.as_deref().is_some_and(|category| category.starts_with(REJECTED))
}

/// Applies the second rule. It catches a rare kind in a busy lane, and a kind whose errors all differ.
fn fails_often(kind: &KindStats, groups: &[&ErrorGroup]) -> bool {
    let failures: u64 = groups
        .iter()
        .filter(|group| group.kind == kind.kind && group.namespace == kind.namespace && !is_rejection(group))
        .flat_map(|group| &group.lanes)
        .filter(|part| part.lane_id == kind.lane_id)
        .map(|part| part.failed + part.retried)
        .sum();
    failures >= KIND_MIN && failures * KIND_ONE_IN > kind.counts.ended + kind.retried
}

pub(super) async fn check(scope: Scope<'_>) -> EngineResult<FindingPage> {
    let mut errors = ListErrors::default();
    let mut kinds = ListKinds::default();
    errors.namespace = scope.namespace.cloned();
    errors.window_ms = Some(RECENT_MS);
    errors.limit = Some(1000);
    kinds.namespace = scope.namespace.cloned();
    kinds.window_ms = Some(RECENT_MS);
    let (errors, kinds) = futures::try_join!(list_errors(scope.engine, errors), list_kinds(scope.engine, kinds))?;

    // The number of executions that have finished in each namespace and lane.
    let mut ended = BTreeMap::<_, u64>::new();
    for row in &kinds.items {
        *ended.entry((&row.namespace, &row.lane_id)).or_default() += row.counts.ended;
    }
    let mut page = FindingPage::default();
    // The kinds that already have a finding.
    let mut named = BTreeSet::new();

    // A misused step has its own finding for as long as its executions wait.
    let groups: Vec<_> = errors.items.iter().filter(|group| !group.is_misuse() || group.failed > 0).collect();
    // `failing` has the kinds that meet the second rule, and `ending` those whose executions are still finishing.
    let failing = kinds.items.iter().filter(|row| fails_often(row, &groups));
    let failing: BTreeSet<_> = failing.map(|row| (&row.namespace, &row.kind, &row.lane_id)).collect();
    let ending = kinds.items.iter().filter(|row| row.counts.ended > 0);
    let ending: BTreeSet<_> = ending.map(|row| (&row.namespace, &row.kind, &row.lane_id)).collect();

    for &group in &groups {
        // Applies both rules to the group's failures in one lane.
        let is_surge = |part: &&LaneErrors| {
            let attempts = ended.get(&(&group.namespace, &part.lane_id)).copied().unwrap_or(0) + part.retried;
            let failures = part.failed + part.retried;
            let kind = (&group.namespace, &group.kind, &part.lane_id);

            // Successful steps are not counted, so a few retries in long, healthy workflows would look like a surge.
            let recovers = part.failed == 0 && ending.contains(&kind);
            (!recovers && failures >= SURGE_MIN && failures * SURGE_ONE_IN > attempts) || failing.contains(&kind)
        };
        let kind = &group.kind;
        let surge = group.lanes.iter().find(is_surge);
        let times = |count| counted(count, "time", "times");
        let (code, severity, summary) = match group.failed {
            1.. if group.is_undo => ("undo_error", Severity::Failure, format!("The undo {kind} has failed.")),
            _ if is_rejection(group) => continue,
            // One cause often produces several groups. Report only the worst for each kind, which comes first.
            _ if surge.is_none() || !named.insert((&group.namespace, kind)) => continue,
            // A message that was sent with `tell` runs again after a deadlock, so that usually costs only time.
            failed if group.category.as_deref() == Some(DEADLOCK) => {
                ("kind_failing", Severity::Warning, format!("{kind} has deadlocked {} recently.", times(failed)))
            }
            0 => ("kind_failing", Severity::Warning, format!("{kind} was retried {} recently.", times(group.retried))),
            failed => ("kind_failing", Severity::Failure, format!("{kind} has failed {} recently.", times(failed))),
        };

        let alike = errors.items.iter().filter(|other| other.kind == *kind && other.namespace == group.namespace);
        let detail = match (headline(&group.sample), alike.count() as u64 - 1) {
            (line, 0) => line.to_owned(),
            (line, others) => format!("{line} · and {}", counted(others, "other error", "other errors")),
        };
        let mut found = finding(code, severity, summary, detail, &["errors", &format!("--kind={kind}")]);
        found.count = group.failed + group.retried;
        found.execution_id = group.execution_ids.first().copied();
        found.kind = Some(kind.clone());
        found.subject = Some(group.id.clone());
        found.lane_id = surge.map(|part| part.lane_id.clone());
        page.items.push(found);
    }
    Ok(page)
}
