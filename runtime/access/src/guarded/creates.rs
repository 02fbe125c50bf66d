//! Confines all that creates work: executions, flows, children, undos and schedules.

use super::Checked;
use crate::denial::Denial;
use leasehold_contract::{
    BULK_MAX, CreateExecution, CreateFlowOutcome, CreateOutcome, DeclareSchedules, EngineError, EngineResult, FlowSpec,
    JsonText, PutSchedule, ReadExecutionPolicy, ScheduleAnswer, SchedulesDeclared, StepsWritten, SubmitFlowOutcome,
    WriteSteps,
};
use leasehold_core::error::ValidationKind;
use leasehold_core::ids::{ExecutionId, FlowId, LaneId, Namespace};
use leasehold_operations::Scope;
use serde_json::value::RawValue;
use std::fmt::Display;

/// Returns the refusal of a chosen id that is foreign. It says nothing else about its owner.
pub(super) fn taken(field: &str, id: &dyn Display) -> EngineError {
    Denial::IdTaken.error(format!("{field}: {id} is taken; choose another"))
}

impl Checked {
    fn check_lane(&self, lane: &LaneId) -> EngineResult<()> {
        match self.caller.confinement() {
            Some(own) if !self.caller.may_use_lane(lane) => Err(Denial::LaneRefused.error(format!(
                "{} cannot submit to the lane {lane}; use a lane named {own}:NAME, or one that the key got by --lane",
                self.caller.name()
            ))),
            _ => Ok(()),
        }
    }

    fn attach_limits(&self, args: &mut CreateExecution) -> EngineResult<()> {
        if let Some(policy) = self.limited(args.policy_json.as_deref(), &[])? {
            args.policy_json = Some(policy.into());
        }
        Ok(())
    }

    fn confine_create(&self, args: &mut CreateExecution) -> EngineResult<()> {
        self.check_namespace(&args.namespace)?;
        self.check_lane(&args.lane_id)?;
        self.attach_limits(args)
    }

    /// A create changes nothing that has its id. So only a duplicate costs a read.
    async fn unless_taken(&self, chosen: ExecutionId, outcome: CreateOutcome) -> EngineResult<CreateOutcome> {
        if outcome == (CreateOutcome::Duplicate { execution_id: chosen })
            && self.sees(chosen, false).await? == Some(false)
        {
            return Err(taken("execution_id", &chosen.plain()));
        }
        Ok(outcome)
    }

    pub(super) async fn create_execution(&self, mut args: CreateExecution) -> EngineResult<CreateOutcome> {
        if self.caller.confinement().is_none() {
            return self.engine().create_execution(args).await;
        }
        self.confine_create(&mut args)?;
        let chosen = args.execution_id;
        self.unless_taken(chosen, self.engine().create_execution(args).await?).await
    }

    /// A denial is the outcome of its item, as every other refusal is.
    pub(super) async fn create_executions(
        &self,
        mut all: Vec<CreateExecution>,
    ) -> EngineResult<Vec<EngineResult<CreateOutcome>>> {
        if self.caller.confinement().is_none() {
            return self.engine().create_executions(all).await;
        }
        if all.len() > BULK_MAX {
            return Err(EngineError::invalid_input(format!("{} executions at once, at most {BULK_MAX}", all.len())));
        }
        let mut verdicts = Vec::with_capacity(all.len());
        all.retain_mut(|args| {
            let verdict = self.confine_create(args).map(|()| args.execution_id);
            let passes = verdict.is_ok();
            verdicts.push(verdict);
            passes
        });
        let mut created = self.engine().create_executions(all).await?.into_iter();
        let mut outcomes = Vec::with_capacity(verdicts.len());
        for verdict in verdicts {
            let unanswered = EngineError::OutcomeUnknown { op: "create_executions" };
            let outcome = match verdict.and_then(|chosen| Ok((chosen, created.next().unwrap_or(Err(unanswered))?))) {
                Ok((chosen, outcome)) => self.unless_taken(chosen, outcome).await,
                Err(error) => Err(error),
            };
            outcomes.push(outcome.inspect_err(|error| self.access.note(error, &self.caller, "create_executions")));
        }
        Ok(outcomes)
    }

    /// The stored execution has the caller's limits, which must not count as a difference.
    pub(super) async fn compare_execution(
        &self,
        existing: ExecutionId,
        request: &CreateExecution,
    ) -> EngineResult<Vec<&'static str>> {
        if self.caller.limits().is_empty() {
            return self.engine().compare_execution(existing, request).await;
        }
        let mut request = request.clone();
        self.attach_limits(&mut request)?;
        self.engine().compare_execution(existing, &request).await
    }

    pub(super) async fn create_flow(
        &self,
        flow_id: FlowId,
        kind: String,
        namespace: Namespace,
    ) -> EngineResult<CreateFlowOutcome> {
        self.check_namespace(&namespace)?;
        let outcome = self.engine().create_flow(flow_id, kind, namespace).await?;
        let is_new = matches!(outcome, CreateFlowOutcome::Created { .. });
        if !is_new && self.caller.confinement().is_some() && self.sees_flow(flow_id).await? == Some(false) {
            return Err(taken("flow_id", &flow_id));
        }
        Ok(outcome)
    }

    pub(super) async fn submit_flow(&self, mut spec: FlowSpec) -> EngineResult<SubmitFlowOutcome> {
        if self.caller.confinement().is_none() {
            return self.engine().submit_flow(spec).await;
        }
        self.check_namespace(&spec.namespace)?;
        spec.nodes.iter_mut().try_for_each(|node| self.confine_create(&mut node.execution))?;
        // A repeat is known by a digest that a caller could match. So the owner is read first.
        if self.sees_flow(spec.flow_id).await? == Some(false) {
            return Err(taken("flow_id", &spec.flow_id));
        }
        let answer = self.engine().submit_flow(spec).await;
        // The engine finds a member's id in use. Reading each before would cost as much as the flow.
        if let Err(EngineError::Validation { detail, .. }) = &answer
            && let Some(id) = detail.strip_prefix("execution_id: ").and_then(|rest| rest.strip_suffix(" is taken"))
            && let Ok(id) = id.parse()
            && self.sees(id, false).await? == Some(false)
        {
            return Err(taken("execution_id", &id.plain()));
        }
        answer
    }

    pub(super) async fn write_steps(&self, mut args: WriteSteps) -> EngineResult<StepsWritten> {
        if args.entries.iter().any(|entry| entry.child.is_some() || entry.undo.is_some()) {
            self.caller.require(Scope::Submit, "a child or an undo")?;
            if self.caller.confinement().is_some() {
                Box::pin(self.confine_children(&mut args)).await?;
            }
        }
        self.engine().write_steps(args).await
    }

    /// A child inherits its parent's namespace. Its parent's lane is private, as the lease has shown.
    async fn confine_children(&self, args: &mut WriteSteps) -> EngineResult<()> {
        let parent = args.execution_id;
        if !self.sees(parent, false).await?.ok_or_else(EngineError::execution_not_found)? {
            let detail = "a child would get its parent's namespace, to which this key has no access";
            return Err(Denial::NamespaceRefused.error(detail));
        }
        let mut inherited = Vec::new();
        if !self.caller.terms().budget_ids.is_empty() {
            inherited = self.engine().read_execution_policy(ReadExecutionPolicy::new(parent)).await?.budget_ids;
        }
        for entry in &mut args.entries {
            for (child, inherited) in [(&mut entry.child, &inherited[..]), (&mut entry.undo, &[][..])] {
                let Some(child) = child else { continue };
                child.lane_id.iter().try_for_each(|lane| self.check_lane(lane))?;
                if let Some(policy) = self.limited(child.policy.as_ref().map(|json| &json.bytes()[..]), inherited)? {
                    child.policy = Some(JsonText::new(policy).ok_or_else(|| unwritable("it is no JSON"))?);
                }
            }
        }
        Ok(())
    }

    fn confine_schedule(&self, schedule: &mut PutSchedule) -> EngineResult<()> {
        schedule.namespace.iter().try_for_each(|given| self.check_namespace(given))?;
        let execution = schedule.execution.iter_mut().map(|one| (&one.lane_id, &mut one.policy));
        let members = schedule.flow.iter_mut().flat_map(|flow| &mut flow.members);
        for (lane, policy) in execution.chain(members.map(|one| (&one.lane_id, &mut one.policy))) {
            self.check_lane(lane.as_ref().unwrap_or(&LaneId::new("default")))?;
            if let Some(json) = self.limited(policy.as_ref().map(|json| json.get().as_bytes()), &[])? {
                *policy = Some(RawValue::from_string(json).map_err(|error| unwritable(&error.to_string()))?);
            }
        }
        Ok(())
    }

    pub(super) async fn put_schedule(&self, mut args: PutSchedule) -> EngineResult<ScheduleAnswer> {
        if self.caller.confinement().is_some() {
            self.confine_schedule(&mut args)?;
        }
        Ok(self.shown_schedule(self.engine().put_schedule(args).await?))
    }

    pub(super) async fn declare_schedules(&self, mut args: DeclareSchedules) -> EngineResult<SchedulesDeclared> {
        if self.caller.confinement().is_some() {
            args.schedules.iter_mut().try_for_each(|schedule| self.confine_schedule(schedule))?;
        }
        self.engine().declare_schedules(args).await
    }
}

fn unwritable(cause: &str) -> EngineError {
    EngineError::validation(ValidationKind::InvalidPolicyJson, format!("it cannot take the key's limits: {cause}"))
}
