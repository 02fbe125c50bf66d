//! Finds the schedules whose last finished run has failed or expired. One such run is enough.
//!
//! Open and cancelled runs are ignored. The finding ends when a later run or a replay succeeds, when the schedule is
//! paused, or when retention removes the failed run.

use super::wording::finding;
use super::{OP, Scope};
use crate::engine::EngineHandle;
use leasehold_contract::{EngineResult, Finding, Flows, Severity};
use leasehold_core::envelope::readable;
use leasehold_core::flow::{PublicFlowState, StateCounts};
use leasehold_core::ids::FlowId;
use leasehold_core::partition::Partition;
use leasehold_core::record::flow::{FlowKey, FlowRecord};
use leasehold_core::record::{Execution, Record, RecordKey};
use leasehold_core::schedule::{RunId, Schedule};
use leasehold_core::search::{Group, headline};
use leasehold_core::state::PublicState;
use std::sync::Arc;

/// The meaning of one run for its schedule.
enum Verdict {
    /// The run has succeeded, or retention has removed it.
    Healthy,
    Failed(Box<Finding>),
    /// The run is open or was cancelled, so the run before it decides.
    Undecided,
}

/// Checks the schedules of one partition. Each round reads one more run of every undecided schedule, in one batch.
pub(super) async fn check(scope: Scope<'_>, schedules: &[Arc<Schedule>]) -> EngineResult<Vec<Finding>> {
    let mut findings = Vec::new();
    let mut undecided: Vec<_> = schedules
        .iter()
        .filter(|schedule| schedule.is_active() && schedule.timer_at.is_some())
        .filter(|schedule| scope.covers(&schedule.address.namespace))
        .filter_map(|schedule| Some((schedule, schedule.runs.split_first()?)))
        .collect();

    while let Some((first, _)) = undecided.first() {
        let keys: Vec<_> = undecided.iter().map(|(_, (run, _))| key_of(run.id)).collect();
        let records = scope.engine.read(OP, Partition::flow(first.address.partition), &keys).await?;

        for ((schedule, (run, earlier)), record) in std::mem::take(&mut undecided).into_iter().zip(records) {
            let verdict = match (run.id, record) {
                (_, Some(Record::Execution(execution))) => judge_execution(schedule, &execution),
                (RunId::Flow(id), Some(Record::Flow(FlowRecord::Summary(summary)))) => {
                    judge_flow(scope.engine, schedule, id, &summary.counts).await?
                }
                _ => Verdict::Healthy,
            };
            match verdict {
                Verdict::Healthy => {}
                Verdict::Failed(found) => findings.push(*found),
                Verdict::Undecided => undecided.extend(earlier.split_first().map(|runs| (schedule, runs))),
            }
        }
    }
    Ok(findings)
}

fn key_of(run: RunId) -> RecordKey {
    match run {
        RunId::Execution(id) => RecordKey::Execution(id.uuid()),
        RunId::Flow(id) => FlowKey::Summary(id).into(),
    }
}

fn judge_execution(schedule: &Schedule, execution: &Execution) -> Verdict {
    match execution.vector().public_state() {
        PublicState::Completed => Verdict::Healthy,
        PublicState::Failed | PublicState::Expired => {
            let reason = headline(readable(Group::last_failure(execution).1));
            let mut found = describe(schedule, reason.to_owned(), &["explain", &execution.id.plain()]);
            found.lane_id = Some(execution.lane_id.clone());
            found.kind = Some(execution.spec.kind.to_string());
            found.execution_id = Some(execution.id);
            Verdict::Failed(found)
        }
        _ => Verdict::Undecided,
    }
}

async fn judge_flow(
    engine: &EngineHandle,
    schedule: &Schedule,
    id: FlowId,
    counts: &StateCounts,
) -> EngineResult<Verdict> {
    let state = match counts.public_flow_state() {
        // The counts cannot tell a failure from a cancelled flow, or from the loser of a race.
        PublicFlowState::Failed => engine.describe_flow(id).await?.map(|flow| flow.public_flow_state),
        state => Some(state),
    };
    Ok(match state {
        None | Some(PublicFlowState::Completed) => Verdict::Healthy,
        Some(PublicFlowState::Failed) => {
            let detail = format!("{} of {} members completed.", counts.of(PublicState::Completed), counts.total());
            Verdict::Failed(describe(schedule, detail, &["flow", "show", &id.to_string()]))
        }
        Some(_) => Verdict::Undecided,
    })
}

fn describe(schedule: &Schedule, detail: String, command: &[&str]) -> Box<Finding> {
    let summary = format!("The last run of the schedule {} failed.", schedule.address.name);
    let mut found = finding("schedule_failed", Severity::Failure, summary, detail, command);
    found.namespace = Some(schedule.address.namespace.clone());
    found.subject = Some(schedule.address.name.clone());
    Box::new(found)
}
