//! Finds the kinds that fail too often, and the undos that have failed lately.

use super::Scope;
use super::words::{counted, finding};
use crate::services::stats::{list_errors, list_kinds};
use leasehold_contract::{EngineResult, FindingPage, LaneErrors, ListErrors, ListKinds, Severity};
use leasehold_core::mailbox::{DEADLOCK, REJECTED};
use leasehold_core::search::headline;
use std::collections::{BTreeMap, BTreeSet};

const RECENT_MS: u64 = 600_000;

/// Fewer failures are no surge, however quiet the lane is.
const SURGE_MIN: u64 = 3;

/// A surge is more than one in this many of a namespace's attempts in a lane.
const SURGE_ONE_IN: u64 = 20;

pub(super) async fn check(scope: Scope<'_>) -> EngineResult<FindingPage> {
    let (mut errors, mut kinds) = (ListErrors::default(), ListKinds::default());
    (errors.namespace, errors.window_ms, errors.limit) = (scope.namespace.cloned(), Some(RECENT_MS), Some(1000));
    (kinds.namespace, kinds.window_ms) = (scope.namespace.cloned(), Some(RECENT_MS));
    let (errors, kinds) = futures::try_join!(list_errors(scope.engine, errors), list_kinds(scope.engine, kinds))?;
    let mut ended = BTreeMap::<_, u64>::new();
    for row in &kinds.items {
        *ended.entry((&row.namespace, &row.lane_id)).or_default() += row.counts.ended;
    }
    let (mut page, mut named) = (FindingPage::default(), BTreeSet::new());
    // A misuse is reported for as long as its executions wait.
    for group in errors.items.iter().filter(|group| !group.is_misuse() || group.failed > 0) {
        let is_surge = |part: &&LaneErrors| {
            let attempts = ended.get(&(&group.namespace, &part.lane_id)).copied().unwrap_or(0) + part.retried;
            part.failed + part.retried >= SURGE_MIN && (part.failed + part.retried) * SURGE_ONE_IN > attempts
        };
        let (kind, surge) = (&group.kind, group.lanes.iter().find(is_surge));
        let times = |count| counted(count, "time", "times");
        let (code, severity, summary) = match group.failed {
            1.. if group.is_undo => ("undo_error", Severity::Failure, format!("The undo {kind} has failed.")),
            _ if group.category.as_deref().is_some_and(|category| category.starts_with(REJECTED)) => continue,
            // One cause often shows as several groups. A kind names its worst, which comes first.
            _ if surge.is_none() || !named.insert((&group.namespace, kind)) => continue,
            // A told message runs again after it, so it mostly costs only time.
            failed if group.category.as_deref() == Some(DEADLOCK) => {
                ("kind_failing", Severity::Warning, format!("{kind} has met a deadlock {} lately.", times(failed)))
            }
            0 => ("kind_failing", Severity::Warning, format!("{kind} was retried {} lately.", times(group.retried))),
            failed => ("kind_failing", Severity::Failure, format!("{kind} has failed {} lately.", times(failed))),
        };
        let alike = errors.items.iter().filter(|other| other.kind == *kind && other.namespace == group.namespace);
        let detail = match (headline(&group.sample), alike.count() as u64 - 1) {
            (line, 0) => line.to_owned(),
            (line, others) => format!("{line} · and {}", counted(others, "other error", "other errors")),
        };
        let mut found = finding(code, severity, summary, detail, &["errors", &format!("--kind={kind}")]);
        (found.count, found.execution_id) = (group.failed + group.retried, group.execution_ids.first().copied());
        (found.kind, found.subject) = (Some(kind.clone()), Some(group.id.clone()));
        found.lane_id = surge.map(|part| part.lane_id.clone());
        page.items.push(found);
    }
    Ok(page)
}
