//! Finds out whether the executions of error groups have been replayed since they failed.
//!
//! In doubt, a failure counts as unrepaired. That includes an execution that retention has removed, because a kind
//! whose executions are removed as soon as they fail must still be reported.

use super::OP;
use crate::engine::EngineHandle;
use crate::services::search::scan;
use leasehold_contract::{EngineResult, ErrorGroup, SEARCH_READ_MAX};
use leasehold_core::explain::Cause;
use leasehold_core::ids::Namespace;
use leasehold_core::record::Execution;
use leasehold_core::search::{Filter, Group, IN_GROUP};
use leasehold_core::state::PublicState;
use std::collections::BTreeSet;

/// A kind within its namespace.
pub(super) type Kind<'a> = (&'a Namespace, &'a str);

pub(super) const fn kind_of(group: &ErrorGroup) -> Kind<'_> {
    (&group.namespace, group.kind.as_str())
}

/// Returns the kinds of the groups that still have a failed execution, or one that is failing again.
pub(super) async fn unrepaired_kinds<'a>(
    engine: &EngineHandle,
    groups: &[&'a ErrorGroup],
) -> EngineResult<BTreeSet<Kind<'a>>> {
    // While a kind keeps failing, its latest failure settles the question with one read.
    let mut kinds = BTreeSet::new();
    for group in groups {
        if !kinds.contains(&kind_of(group)) && !are_examples_repaired(engine, group).await? {
            kinds.insert(kind_of(group));
        }
    }

    // For the other kinds, one scan covers the period in which they failed.
    let others = || groups.iter().filter(|group| !kinds.contains(&kind_of(group)));
    let Some(since) = others().map(|group| group.first_at.0).min() else { return Ok(kinds) };
    let filter = Filter {
        states: vec![PublicState::Failed, PublicState::Expired],
        since: Some(since),
        until: others().map(|group| group.last_at.0.plus(1)).max(),
        ..Filter::default()
    };
    let group_id = |execution: &Execution| {
        let (category, reason) = Group::last_failure(execution);
        Some(Group::new(execution, category, reason).id())
    };
    let found = scan(engine, &filter, Filter::matches, None, SEARCH_READ_MAX, group_id).await?;

    let is_left = |group: &&&ErrorGroup| found.next.is_some() || found.items.contains(&group.id);
    kinds.extend(groups.iter().filter(is_left).map(|group| kind_of(group)));
    Ok(kinds)
}

/// Returns true if each execution that a group names has recovered, was cancelled, or was replayed and has not failed
/// since.
async fn are_examples_repaired(engine: &EngineHandle, group: &ErrorGroup) -> EngineResult<bool> {
    let members = Filter { error: Some(format!("{IN_GROUP}{}", group.id)), ..Filter::default() };
    let is_repaired = |one: &Execution| {
        let is_running_anew = one.replay_count > 0 && Cause::of(one) != Some(Cause::StepBackoff);
        !members.matches(one) && (one.vector().is_terminal() || is_running_anew)
    };
    for id in &group.execution_ids {
        if !engine.find(OP, *id).await?.is_some_and(|execution| is_repaired(&execution)) {
            return Ok(false);
        }
    }
    Ok(true)
}
