//! Implements the operations on retention, which deletes finished work and old events.
//!
//! The owner of the system partition runs the *sweep* for the whole cluster:
//!
//! | File | Job |
//! |---|---|
//! | `duty.rs` | Decides when to sweep, and when to trim the event logs |
//! | `sweep.rs` | Finds what is due, one bounded turn at a time |
//! | `removal.rs` | Sends the commands that delete it |
//! | `reports.rs` | Tells the sweeping node what has finished on the other nodes |
//! | `preview.rs` | Counts what a rule would delete |
//!
//! A *class* is the executions under one rule: the default, or a lane's own. An *end* is an execution's entry in the
//! store's index by completion time. Some things are due for deletion at a time that this index does not show, such as
//! an execution with its own retention period. Each has a `CleanupMarker`, which some fields and commands call a
//! reminder.
//!
//! The store does not remember deleted ids, so a 404 cannot tell you whether an id ever existed. The error message says
//! up to what time retention has deleted finished executions in that partition. The operation `read_removal_horizon`
//! returns the same time.

mod duty;
mod preview;
mod removal;
mod reports;
mod sweep;

pub(crate) use duty::run;
pub(crate) use reports::take_report;

use crate::cluster::Peer;
use crate::engine::{EngineHandle, remote_calls};
use leasehold_contract::{
    EngineResult, FlowRetentionSet, GetRetention, LaneRetention, ReadRemovalHorizon, RemovalHorizon, RetentionSettings,
    RetentionTrimmed, SetFlowRetention, SetRetention, TrimRetention,
};
use leasehold_core::command::{ChangeRetention, KeepFlow, RuleChange};
use leasehold_core::error::EngineError;
use leasehold_core::ids::LaneId;
use leasehold_core::partition::Partition;
use leasehold_core::retention::{Horizon, Keep, RetentionRules};
use leasehold_core::time::{Rfc3339, TimestampMs};
use std::sync::Arc;

/// The most entries that one call of `trim_retention` looks at.
const TRIM_MAX: u32 = 20_000;

/// Describes all rules. The summary sentence is about `lane`, or about the default rule.
fn settings(engine: &EngineHandle, rules: &RetentionRules, lane: Option<&LaneId>) -> EngineResult<RetentionSettings> {
    let mut settings = RetentionSettings::default();
    let keep = lane.and_then(|lane| rules.lanes.get(lane)).unwrap_or(&rules.executions);
    let (place, others) = match lane {
        Some(lane) => (format!(" of lane {lane}"), ""),
        None if rules.lanes.is_empty() => (String::new(), ""),
        None => (String::new(), " Some lanes have their own rule."),
    };
    let failures = rules.kept_failures()?;
    let longer = failures.of(rules, lane).map(|ms| Keep { max_age_ms: Some(ms), max_count: None });
    let longer = longer.map_or_default(|keep| format!(", and failed ones at least {keep}"));
    settings.summary =
        format!("Finished executions{place} are kept {keep}{longer}; events are kept {}.{others}", rules.events);

    settings.keep_failed_ms = failures.of(rules, None);
    settings.lanes_keep_failed_ms.extend(failures.0.into_iter().filter_map(|(lane, ms)| Some((lane?.to_string(), ms))));
    settings.executions = rules.executions;
    settings.events = rules.events;
    for (lane_id, Keep { max_age_ms, max_count }) in rules.lanes.clone() {
        settings.lanes.push(LaneRetention {
            lane_id,
            forever: max_age_ms.or(max_count).is_none(),
            max_age_ms,
            max_count,
        });
    }
    settings.trouble.clone_from(&engine.env.retention.reports.lock().trouble);
    Ok(settings)
}

pub(crate) async fn get_retention(engine: &EngineHandle, args: GetRetention) -> EngineResult<RetentionSettings> {
    let rules = sweep::stored_rules(engine, "get_retention").await?;
    settings(engine, &rules, args.lane_id.as_ref())
}

/// Changes a rule. This runs on the sweeping node, so that no deletion starts under the old rule once it has returned.
pub(crate) async fn set_retention(engine: &EngineHandle, args: SetRetention) -> EngineResult<RetentionSettings> {
    let args = &args;
    let change = change(engine, args)?;
    if args.dry_run {
        let rules = change.apply(&*sweep::stored_rules(engine, preview::OP).await?)?;
        let mut settings = settings(engine, &rules, args.lane_id.as_ref())?;
        settings.would_remove = Some(preview::count(engine, &rules, args).await?);
        return Ok(settings);
    }

    let set = |peer: Option<Arc<Peer>>| async move {
        match peer {
            Some(peer) => remote_calls::call(&peer, remote_calls::SET_RETENTION, args).await,
            None => set_here(engine, args.clone()).await,
        }
    };
    engine.router.at_owner(Partition::SYSTEM, set).await
}

/// Checks the arguments, and returns their command.
fn change(engine: &EngineHandle, args: &SetRetention) -> EngineResult<ChangeRetention> {
    let keep = Keep { max_age_ms: args.max_age_ms, max_count: args.max_count };
    if [keep != Keep::FOREVER, args.forever, args.inherit].into_iter().filter(|given| *given).count() != 1 {
        return Err(EngineError::invalid_input(
            "set exactly one of these: limits (max_age_ms, max_count or both), forever, or inherit",
        ));
    }
    if args.keep_failed_ms.is_some() && (args.events || keep == Keep::FOREVER) {
        return Err(EngineError::invalid_input(
            "keep_failed_ms: requires max_age_ms or max_count, and cannot be combined with events",
        ));
    }

    let change = match (args.lane_id.clone(), args.events) {
        (Some(_), true) => {
            return Err(EngineError::invalid_input(
                "events: cannot be combined with a lane, because the event log has one rule for all lanes",
            ));
        }
        (Some(lane), false) => RuleChange::Lane(lane, (!args.inherit).then_some(keep)),
        _ if args.inherit => {
            return Err(EngineError::invalid_input(
                "inherit: requires a lane, because only a lane can inherit the default rule",
            ));
        }
        (None, true) => RuleChange::Events(keep),
        (None, false) => RuleChange::Executions(keep),
    };
    let born_format = engine.env.retention.born_format();
    Ok(ChangeRetention { born_format, change, keep_failed_ms: args.keep_failed_ms })
}

/// Changes a rule on the node that owns the system partition. The lock on the plan keeps the sweep out meanwhile.
pub(crate) async fn set_here(engine: &EngineHandle, args: SetRetention) -> EngineResult<RetentionSettings> {
    let shared = &engine.env.retention;
    let change = change(engine, &args)?;
    let mut plan = shared.plan.lock().await;
    if engine.env.cluster.is_some() {
        // Fail if this node no longer owns the system partition.
        engine.router.handle(Partition::SYSTEM)?;
    }

    // Discard the cached rules first, because the change may be committed even if this call fails.
    plan.rules = None;
    plan.stored = true;
    let rules = engine.router.submit(change).await?;
    drop(plan);

    // A node that misses this reads the rules before its next trim.
    remote_calls::call_all::<()>(engine, remote_calls::REREAD_RULES, &()).await;
    let settings = settings(engine, &rules, args.lane_id.as_ref())?;
    tracing::info!(rules = ?settings.summary, "retention was set");
    Ok(settings)
}

pub(crate) async fn set_flow_retention(
    engine: &EngineHandle,
    args: SetFlowRetention,
) -> EngineResult<FlowRetentionSet> {
    if args.max_age_ms.is_some() == args.inherit {
        return Err(EngineError::invalid_input("set exactly one of max_age_ms and inherit"));
    }
    let summary = engine.router.submit(KeepFlow { flow_id: args.flow_id, retention_ms: args.max_age_ms }).await?;
    let mut set = FlowRetentionSet::default();
    set.max_age_ms = args.max_age_ms;
    set.due_at = summary.kept_until().map(Rfc3339);
    Ok(set)
}

pub(crate) async fn trim_retention(engine: &EngineHandle, args: TrimRetention) -> EngineResult<RetentionTrimmed> {
    let args = &args;
    let trim = |peer: Option<Arc<Peer>>| async move {
        match peer {
            Some(peer) => remote_calls::call(&peer, remote_calls::TRIM_RETENTION, args).await,
            None => trim_here(engine, args.clone()).await,
        }
    };
    engine.router.at_owner(Partition::SYSTEM, trim).await
}

/// In a cluster, makes the sweep look in the store for ends and cleanup markers, instead of waiting seconds for the
/// other nodes' reports. Returns false outside a cluster.
fn force_rescan(engine: &EngineHandle) -> bool {
    let env = &engine.env;
    if env.cluster.is_some() {
        // Act as after a takeover, and as if every partition had a marker that is long overdue.
        env.retention.reports.lock().inherited = true;
        env.options.partitions.flows().for_each(|home| env.retention.report_reminder(home, TimestampMs(0)));
    }
    env.cluster.is_some()
}

/// Sweeps and then trims the event logs without pausing, until nothing is due or the limit is reached.
pub(crate) async fn trim_here(engine: &EngineHandle, args: TrimRetention) -> EngineResult<RetentionTrimmed> {
    let limit = args.limit.unwrap_or(TRIM_MAX);
    if !(1..=TRIM_MAX).contains(&limit) {
        return Err(EngineError::invalid_input(format!("limit: must be from 1 to {TRIM_MAX}, but is {limit}")));
    }

    let shared = &engine.env.retention;
    let mut work = removal::Work::default();
    let mut trimmed = RetentionTrimmed::default();
    force_rescan(engine);
    shared.plan.lock().await.abandon();

    let mut sweep_has_more = true;
    let mut log_has_more = true;
    let mut removed = 0;
    while (sweep_has_more || log_has_more) && work.entries < limit as usize {
        let mut plan = shared.plan.lock().await;
        let rules = sweep::rules(engine, &mut plan).await?;
        // The duty must see what this turn leaves to do.
        shared.wake.notify_one();
        if sweep_has_more {
            sweep_has_more = sweep::turn(engine, &mut plan, &rules, &mut work).await?;
            // A removal can leave cleanup markers for its remaining records, possibly on other nodes, so look again.
            if !sweep_has_more && removed < work.executions + work.flows {
                removed = work.executions + work.flows;
                sweep_has_more = force_rescan(engine);
            }
        } else {
            let log = engine.trim_log(rules.events.max_age_ms, rules.events.max_count).await?;
            work.entries += 1 + log.removed as usize;
            log_has_more = log.more;
            trimmed.events += log.removed;
        }
    }

    trimmed.executions = work.executions;
    trimmed.flows = work.flows;
    trimmed.has_more = sweep_has_more || log_has_more;
    Ok(trimmed)
}

pub(crate) async fn read_removal_horizon(
    engine: &EngineHandle,
    args: ReadRemovalHorizon,
) -> EngineResult<RemovalHorizon> {
    let partition = match (args.execution_id, args.flow_id) {
        (Some(id), None) => id.home(),
        (None, Some(id)) => engine.flow_home(id),
        _ => return Err(EngineError::invalid_input("set exactly one of execution_id and flow_id")),
    };
    let mut answer = RemovalHorizon::default();
    if engine.env.options.partitions.contains(partition) {
        let horizon = engine.load_named::<Horizon>("read_removal_horizon", partition, Horizon::record_key()).await?;
        answer.removed_up_to = horizon.map(|horizon| Rfc3339(horizon.up_to));
    }
    Ok(answer)
}
