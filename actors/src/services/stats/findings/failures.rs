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
//!
//! The counts of failures never fall. So before it reports permanent failures, the check asks the store whether they
//! have all been replayed since (`repaired.rs`).

use super::repaired::kind_of;
use super::wording::{counted, finding};
use super::{Scope, repaired};
use crate::services::stats::{list_errors, list_kinds};
use leasehold_contract::{
    EngineResult, ErrorGroup, FindingPage, KindPage, KindStats, LaneErrors, ListErrors, ListKinds, Severity,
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

    // A misused step has its own finding for as long as its executions wait.
    let mut groups: Vec<_> = errors.items.iter().filter(|group| !group.is_misuse() || group.failed > 0).collect();
    let alarming = judge(&groups, &kinds);

    // Drop the permanent failures of each reported kind if none of them is left, and judge the rest again.
    let is_reported = |group: &ErrorGroup| alarming.items.iter().any(|found| found.subject.as_ref() == Some(&group.id));
    let reported: BTreeSet<_> = groups.iter().filter(|group| is_reported(group)).map(|group| kind_of(group)).collect();
    let is_suspect =
        |group: &&ErrorGroup| group.failed > 0 && !is_rejection(group) && reported.contains(&kind_of(group));
    let suspects: Vec<_> = groups.iter().copied().filter(is_suspect).collect();
    let unrepaired = repaired::unrepaired_kinds(scope.engine, &suspects).await?;
    groups.retain(|group| !is_suspect(group) || unrepaired.contains(&kind_of(group)));
    Ok(judge(&groups, &kinds))
}

/// Applies the rules to error groups, which are sorted worst first.
fn judge(groups: &[&ErrorGroup], kinds: &KindPage) -> FindingPage {
    // The number of executions that have finished in each namespace and lane.
    let mut ended = BTreeMap::<_, u64>::new();
    for row in &kinds.items {
        *ended.entry((&row.namespace, &row.lane_id)).or_default() += row.counts.ended;
    }
    let mut page = FindingPage::default();
    // The kinds that already have a finding.
    let mut named = BTreeSet::new();

    // `failing` has the kinds that meet the second rule, and `ending` those whose executions are still finishing.
    let failing = kinds.items.iter().filter(|row| fails_often(row, groups));
    let failing: BTreeSet<_> = failing.map(|row| (&row.namespace, &row.kind, &row.lane_id)).collect();
    let ending = kinds.items.iter().filter(|row| row.counts.ended > 0);
    let ending: BTreeSet<_> = ending.map(|row| (&row.namespace, &row.kind, &row.lane_id)).collect();

    for &group in groups {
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
        // The finding covers all of the kind's errors.
        let alike = || groups.iter().filter(|other| kind_of(other) == kind_of(group) && !is_rejection(other));
        let all_failed: u64 = alike().map(|other| other.failed).sum();
        let all_retried: u64 = alike().map(|other| other.retried).sum();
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
            0 => ("kind_failing", Severity::Warning, format!("{kind} was retried {} recently.", times(all_retried))),
            _ => ("kind_failing", Severity::Failure, format!("{kind} has failed {} recently.", times(all_failed))),
        };

        let detail = match (headline(&group.sample), alike().filter(|other| other.id != group.id).count() as u64) {
            (line, 0) => line.to_owned(),
            (line, others) => format!("{line} · and {}", counted(others, "other error", "other errors")),
        };
        let mut found = finding(code, severity, summary, detail, &["errors", &format!("--kind={kind}")]);
        found.count = if code == "kind_failing" { all_failed + all_retried } else { group.failed + group.retried };
        found.execution_id = group.execution_ids.first().copied();
        found.kind = Some(kind.clone());
        found.subject = Some(group.id.clone());
        found.lane_id = surge.map(|part| part.lane_id.clone());
        page.items.push(found);
    }
    page
}
