//! Checks the calls that define a schedule or make it run, and audits changed definitions.
//!
//! A schedule's target is the execution or flow that it submits. Defining a schedule checks the target as [new
//! work](super::work). Triggering, backfilling, pausing or resuming it checks the stored target.
//!
//! A [confined caller](crate#terms) must not use a schedule to run work that it could not submit directly.

use super::Checked;
use super::subject::Name::{Change, Label, Namespace};
use super::work::{NewWork, malformed};
use leasehold_contract::{
    BackfillSchedule, DeclareSchedules, EngineResult, GetSchedule, PauseSchedule, PutSchedule, ResumeSchedule,
    ScheduleAnswer, ScheduleBackfilled, ScheduleOutcome, ScheduleTriggered, ScheduledExecution, ScheduledFlow,
    SchedulesDeclared, TriggerSchedule,
};
use serde_json::json;
use serde_json::value::RawValue;

/// Iterates over the executions of a target, each with its policy.
fn targets<'a>(
    execution: Option<&'a mut ScheduledExecution>,
    flow: Option<&'a mut ScheduledFlow>,
) -> impl Iterator<Item = (NewWork<'a>, &'a mut Option<Box<RawValue>>)> {
    let members = flow.into_iter().flat_map(|flow| &mut flow.members);
    let members = members.map(|one| (one.lane_id.as_ref(), one.priority, &mut one.policy));
    let all = members.chain(execution.map(|one| (one.lane_id.as_ref(), one.priority, &mut one.policy)));
    all.map(|(lane, priority, policy)| (NewWork { lane, priority, ..NewWork::default() }, policy))
}

impl Checked {
    /// Checks the target of a new definition, and adds the caller's limits to each of its executions.
    fn confine_schedule(&self, schedule: &mut PutSchedule) -> EngineResult<()> {
        if self.caller.confinement().is_none() {
            return Ok(());
        }
        schedule.namespace.iter().try_for_each(|given| self.caller.check_namespace(given))?;
        for (work, policy) in targets(schedule.execution.as_mut(), schedule.flow.as_mut()) {
            if let Some(json) = self.check_new_work(work, policy.as_ref().map(|json| json.get().as_bytes()))? {
                *policy = Some(RawValue::from_string(json).map_err(|error| malformed(error.to_string()))?);
            }
        }
        Ok(())
    }

    /// Writes an audit entry only if the definition has changed, and therefore after the call.
    pub(super) async fn put_schedule(&self, mut args: PutSchedule) -> EngineResult<ScheduleAnswer> {
        self.confine_schedule(&mut args)?;

        let name = args.name.clone();
        let mut namespace = args.namespace.clone();
        let change = json!({
            "cron": args.cron,
            "time_zone": args.time_zone,
            "every_ms": args.every_ms,
            "kind": args.execution.as_ref().map(|one| &one.execution_kind),
            "lane": args.execution.as_ref().map(|one| &one.lane_id),
            "flow": args.flow.as_ref().map(|flow| &flow.flow_kind),
        });

        let answer = self.engine().put_schedule(args).await?;
        if answer.outcome != ScheduleOutcome::Unchanged {
            self.audit_declared("put_schedule", &mut [Label(&name), Namespace(&mut namespace), Change(Ok(change))])
                .await;
        }
        Ok(self.shown_schedule(answer))
    }

    /// Checks each schedule. Workers repeat this call, so it is audited afterwards, and only if something has changed.
    pub(super) async fn declare_schedules(&self, mut args: DeclareSchedules) -> EngineResult<SchedulesDeclared> {
        args.schedules.iter_mut().try_for_each(|schedule| self.confine_schedule(schedule))?;
        let owner = args.owner.clone();
        let mut namespace = args.namespace.clone();
        let answer = self.engine().declare_schedules(args).await?;
        if !(answer.changed.is_empty() && answer.retired.is_empty()) {
            let change = Change(Ok(json!({"changed": answer.changed.join(","), "retired": answer.retired.join(",")})));
            self.audit_declared("declare_schedules", &mut [Label(&owner), Namespace(&mut namespace), change]).await;
        }
        Ok(answer)
    }

    /// Rejects a schedule whose target the caller could not submit itself.
    ///
    /// Returns false if the caller is confined and the schedule does not exist. The call must then not reach the
    /// engine, where it could find an unchecked schedule that was created meanwhile.
    async fn may_run(&self, name: &str) -> EngineResult<bool> {
        let Some(own) = self.caller.confinement() else { return Ok(true) };
        let mut read = GetSchedule::new(name);
        read.namespace = Some(own.clone());
        let mut stored = self.engine().get_schedule(read).await?;
        for (work, policy) in targets(stored.execution.as_mut(), stored.flow.as_mut()) {
            self.check_schedule_target(work, policy.as_ref().map(|json| json.get().as_bytes()))?;
        }
        Ok(stored.schedule.is_some())
    }

    pub(super) async fn trigger_schedule(&self, args: TriggerSchedule) -> EngineResult<ScheduleTriggered> {
        if !self.may_run(&args.name).await? {
            return Ok(ScheduleTriggered::new(ScheduleOutcome::NotFound, None));
        }
        self.engine().trigger_schedule(args).await
    }

    pub(super) async fn backfill_schedule(&self, args: BackfillSchedule) -> EngineResult<ScheduleBackfilled> {
        if !self.may_run(&args.name).await? {
            return Ok(ScheduleBackfilled::new(ScheduleOutcome::NotFound));
        }
        self.engine().backfill_schedule(args).await
    }

    /// Checks the target too, so that a caller cannot pause a schedule that it may not resume.
    pub(super) async fn pause_schedule(&self, args: PauseSchedule) -> EngineResult<ScheduleAnswer> {
        if !self.may_run(&args.name).await? {
            return Ok(ScheduleAnswer::new(ScheduleOutcome::NotFound));
        }
        Ok(self.shown_schedule(self.engine().pause_schedule(args).await?))
    }

    pub(super) async fn resume_schedule(&self, args: ResumeSchedule) -> EngineResult<ScheduleAnswer> {
        if !self.may_run(&args.name).await? {
            return Ok(ScheduleAnswer::new(ScheduleOutcome::NotFound));
        }
        Ok(self.shown_schedule(self.engine().resume_schedule(args).await?))
    }
}
