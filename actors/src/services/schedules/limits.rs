//! Refuses a schedule that names a budget or a quota policy which does not exist.

use super::get_schedule;
use crate::services::limits::known::{LimitCheck, not_found};
use leasehold_contract::{EngineResult, GetSchedule, PutSchedule, ScheduledExecution, ScheduledFlow};
use leasehold_core::record::limits::LimitId;

/// Fails if a schedule names a missing limit that its stored definition does not name too. That exception lets a
/// worker start after an operator has deleted a limit of its schedule.
pub(super) async fn require_limits(check: &mut LimitCheck<'_>, name: String, args: &PutSchedule) -> EngineResult<()> {
    for (limit, kind) in scheduled_limits(args.execution.as_ref(), args.flow.as_ref()) {
        if check.exists(limit).await? {
            continue;
        }

        let mut read = GetSchedule::new(name.clone());
        read.namespace.clone_from(&args.namespace);
        let stored = get_schedule(check.engine, read).await?;
        if !scheduled_limits(stored.execution.as_ref(), stored.flow.as_ref()).iter().any(|(old, _)| *old == limit) {
            return Err(not_found(limit, kind));
        }
    }
    Ok(())
}

/// Returns each limit that a schedule names, with the kind of its task.
fn scheduled_limits<'a>(
    execution: Option<&'a ScheduledExecution>,
    flow: Option<&'a ScheduledFlow>,
) -> Vec<(LimitId, &'a str)> {
    let members = flow.iter().flat_map(|flow| &flow.members).map(|member| (&member.policy, &member.execution_kind));
    let tasks = execution.map(|execution| (&execution.policy, &execution.execution_kind)).into_iter().chain(members);
    let mut limits = Vec::new();
    for (policy, kind) in tasks {
        let named = LimitId::named_by(policy.as_ref().map(|policy| policy.get().as_bytes()));
        limits.extend(named.into_iter().map(|limit| (limit, kind.as_str())));
    }
    limits
}
