//! Confines the creates of executions, flows, children and undos.

use super::Checked;
use super::work::{NewWork, actor_of};
use crate::denial::Denial;
use leasehold_contract::{
    BULK_MAX, ChildRequest, CreateExecution, CreateFlowOutcome, CreateOutcome, EngineError, EngineResult,
    ExecutionInfo, FlowSpec, MailboxAddress, ReadExecutionPolicy, StepsWritten, SubmitFlowOutcome, WriteSteps,
};
use leasehold_core::error::RefusalCause;
use leasehold_core::ids::{ExecutionId, FlowId, Namespace};
use leasehold_operations::Scope;
use std::fmt::Display;

type Outcomes = EngineResult<Vec<EngineResult<CreateOutcome>>>;

/// Returns the refusal of a chosen id that is foreign. It says nothing else about its owner.
pub(super) fn taken(field: &str, id: &dyn Display) -> EngineError {
    Denial::IdTaken.error(format!("{field}: {id} is taken; choose another"))
}

impl Checked {
    async fn confine_create(&self, args: &mut CreateExecution) -> EngineResult<()> {
        self.caller.check_namespace(&args.namespace)?;
        let actor = actor_of(args.policy_json.as_deref())?;
        let work =
            NewWork { lane: Some(&args.lane_id), priority: args.priority, actor: actor.as_deref(), inherited: &[] };
        self.check_receiver(work).await?;
        if let Some(policy) = self.check_new_work(work, args.policy_json.as_deref())? {
            args.policy_json = Some(policy.into());
        }
        Ok(())
    }

    /// A create changes nothing that has its id. So only a duplicate costs a read.
    async fn reject_foreign_duplicate(
        &self,
        chosen: ExecutionId,
        outcome: CreateOutcome,
    ) -> EngineResult<CreateOutcome> {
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
        self.confine_create(&mut args).await?;
        let chosen = args.execution_id;
        self.reject_foreign_duplicate(chosen, self.engine().create_execution(args).await?).await
    }

    pub(super) async fn create_under_new_id(&self, mut args: CreateExecution) -> EngineResult<CreateOutcome> {
        if self.caller.confinement().is_some() {
            self.confine_create(&mut args).await?;
        }
        self.engine().create_under_new_id(args).await
    }

    pub(super) async fn create_executions(&self, all: Vec<CreateExecution>) -> Outcomes {
        self.create_all(all, false).await
    }

    pub(super) async fn create_under_new_ids(&self, all: Vec<CreateExecution>) -> Outcomes {
        self.create_all(all, true).await
    }

    /// A denial is the outcome of its item, as every other refusal is.
    async fn create_all(&self, all: Vec<CreateExecution>, has_new_ids: bool) -> Outcomes {
        let engine = self.engine();
        let create = |all| if has_new_ids { engine.create_under_new_ids(all) } else { engine.create_executions(all) };
        if self.caller.confinement().is_none() {
            return create(all).await;
        }
        if all.len() > BULK_MAX {
            return Err(EngineError::invalid_input(format!(
                "cannot create {} executions in one request; send at most {BULK_MAX} at a time",
                all.len()
            )));
        }
        let mut verdicts = Vec::with_capacity(all.len());
        let mut passed = Vec::with_capacity(all.len());
        for mut args in all {
            let verdict = self.confine_create(&mut args).await.map(|()| args.execution_id);
            passed.extend(verdict.is_ok().then_some(args));
            verdicts.push(verdict);
        }
        let mut created = create(passed).await?.into_iter();
        let mut outcomes = Vec::with_capacity(verdicts.len());
        for verdict in verdicts {
            let unanswered = EngineError::OutcomeUnknown { op: "create_executions" };
            let outcome = match verdict.and_then(|chosen| Ok((chosen, created.next().unwrap_or(Err(unanswered))?))) {
                Ok((chosen, outcome)) => self.reject_foreign_duplicate(chosen, outcome).await,
                Err(error) => Err(error),
            };
            outcomes
                .push(outcome.inspect_err(|error| self.access.note_denial(error, &self.caller, "create_executions")));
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
        let policy_json = self.with_own_limits(request.policy_json.as_deref(), &[])?.map(Into::into);
        self.engine().compare_execution(existing, &CreateExecution { policy_json, ..request.clone() }).await
    }

    pub(super) async fn create_flow(
        &self,
        flow_id: FlowId,
        kind: String,
        namespace: Namespace,
    ) -> EngineResult<CreateFlowOutcome> {
        self.caller.check_namespace(&namespace)?;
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
        self.caller.check_namespace(&spec.namespace)?;
        for node in &mut spec.nodes {
            self.confine_create(&mut node.execution).await?;
        }
        // A repeat is known by a digest that a caller could match. So the owner is read first.
        if self.sees_flow(spec.flow_id).await? == Some(false) {
            return Err(taken("flow_id", &spec.flow_id));
        }
        let answer = self.engine().submit_flow(spec).await;
        // The engine finds a member's id in use. Reading each before would cost as much as the flow.
        if let Err(error) = &answer
            && let Some(id) = error.refused_value(RefusalCause::IdTaken)
            && let Ok(id) = id.parse()
            && self.sees(id, false).await? == Some(false)
        {
            return Err(taken("execution_id", &id.plain()));
        }
        answer
    }

    pub(super) async fn write_steps(&self, mut args: WriteSteps) -> EngineResult<StepsWritten> {
        if args.entries.iter().any(|entry| entry.child.is_some() || entry.undo.is_some()) {
            self.caller.require(Scope::Submit, "starting a child or registering an undo")?;
            if self.caller.confinement().is_some() {
                Box::pin(self.confine_children(&mut args)).await?;
            }
        }
        self.engine().write_steps(args).await
    }

    async fn confine_children(&self, args: &mut WriteSteps) -> EngineResult<()> {
        let parent = self.engine().read_execution_info(args.execution_id).await?;
        let parent = parent.ok_or_else(EngineError::execution_not_found)?;
        let terms = self.engine().read_execution_policy(ReadExecutionPolicy::new(args.execution_id)).await?;
        // A method passes its lane on to no child.
        let of_actors = MailboxAddress::capability_of("");
        let is_method = terms.required_capabilities.iter().any(|one| one.starts_with(&of_actors));
        let lane = (!is_method).then_some(&parent.lane_id);
        for entry in &mut args.entries {
            for (child, inherited) in [(&mut entry.child, &terms.budget_ids[..]), (&mut entry.undo, &[][..])] {
                let Some(child) = child else { continue };
                let default = NewWork { lane, priority: parent.priority, actor: None, inherited };
                self.confine_child(&parent, default, child).await?;
            }
        }
        Ok(())
    }

    /// Checks a child, an undo, a tell or a reminder. Unless it goes to an actor, it inherits from `default`.
    pub(super) async fn confine_child(
        &self,
        parent: &ExecutionInfo,
        default: NewWork<'_>,
        child: &mut ChildRequest,
    ) -> EngineResult<()> {
        if !self.caller.sees(parent) {
            let detail = "a child inherits its parent's namespace, which this API key cannot access";
            return Err(Denial::NamespaceRefused.error(detail));
        }
        let actor = actor_of(child.policy.as_ref().map(|json| &json.bytes()[..]))?;
        let default = if actor.is_some() { NewWork { actor: actor.as_deref(), ..NewWork::default() } } else { default };
        // The worker has not chosen an inherited priority, so that is lowered and not refused.
        child.priority = child.priority.or(self.caller.max_priority().filter(|most| default.priority > *most));
        let (lane, priority) = (child.lane_id.as_ref().or(default.lane), child.priority.unwrap_or(default.priority));
        self.confine_new_work(NewWork { lane, priority, ..default }, &mut child.policy).await
    }
}
