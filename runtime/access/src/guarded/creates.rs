//! Checks the calls that create executions, flows, children and undos, for a [confined caller](crate#terms).
//!
//! That caller's new work is [checked and gets the caller's limits](super::work). A caller can also choose ids. If the
//! chosen id belongs to a [foreign](crate#terms) execution or flow, the call fails with `id_taken` instead of reporting
//! a duplicate.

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

/// Says who chose the ids of a bulk create.
enum Ids {
    /// The caller chose them, so they may exist already.
    Chosen,
    /// They were just generated.
    New,
}

/// Returns the error for a chosen id that is foreign. It reveals nothing else about the id's owner.
pub(super) fn taken(field: &str, id: &dyn Display) -> EngineError {
    Denial::IdTaken.error(format!("{field}: {id} is taken; choose another"))
}

impl Checked {
    /// Checks the namespace, lane and priority of a new execution, and adds the caller's limits to its policy.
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

    /// Turns the outcome `Duplicate` into `id_taken` if the execution with the chosen id is foreign.
    ///
    /// A create never changes an execution that has its id. So the owner can be checked afterwards, and only a
    /// duplicate costs a read.
    async fn reject_foreign_duplicate(
        &self,
        chosen: ExecutionId,
        outcome: CreateOutcome,
    ) -> EngineResult<CreateOutcome> {
        if outcome == (CreateOutcome::Duplicate { execution_id: chosen }) && self.ownership(chosen).await?.is_foreign()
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

    /// Creates an execution under a generated id, which cannot collide with a foreign one.
    pub(super) async fn create_under_new_id(&self, mut args: CreateExecution) -> EngineResult<CreateOutcome> {
        if self.caller.confinement().is_some() {
            self.confine_create(&mut args).await?;
        }
        self.engine().create_under_new_id(args).await
    }

    pub(super) async fn create_executions(&self, all: Vec<CreateExecution>) -> Outcomes {
        self.create_all(all, Ids::Chosen).await
    }

    pub(super) async fn create_under_new_ids(&self, all: Vec<CreateExecution>) -> Outcomes {
        self.create_all(all, Ids::New).await
    }

    /// Creates the executions that pass their checks. A denial fails only its own item, like any other error.
    async fn create_all(&self, all: Vec<CreateExecution>, ids: Ids) -> Outcomes {
        let engine = self.engine();
        let create = |all| match ids {
            Ids::New => engine.create_under_new_ids(all),
            Ids::Chosen => engine.create_executions(all),
        };
        if self.caller.confinement().is_none() {
            return create(all).await;
        }
        if all.len() > BULK_MAX {
            return Err(EngineError::invalid_input(format!(
                "cannot create {} executions in one request; send at most {BULK_MAX} at a time",
                all.len()
            )));
        }

        // Check each item. Its verdict is its id if it has passed, and otherwise the error.
        let mut verdicts = Vec::with_capacity(all.len());
        let mut passed = Vec::with_capacity(all.len());
        for mut args in all {
            let verdict = self.confine_create(&mut args).await.map(|()| args.execution_id);
            passed.extend(verdict.is_ok().then_some(args));
            verdicts.push(verdict);
        }

        // The engine returns one outcome for each item that has passed. Merge those with the denials, in order.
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

    /// Compares a request with an existing execution. It adds the caller's limits to the request first, because the
    /// stored execution got them too, and they must not count as a difference.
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
        if !is_new && self.caller.confinement().is_some() && self.flow_ownership(flow_id).await?.is_foreign() {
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

        // Check the owner before the call. The engine recognises a repeated flow by a digest, which a caller could
        // match for a foreign flow.
        if self.flow_ownership(spec.flow_id).await?.is_foreign() {
            return Err(taken("flow_id", &spec.flow_id));
        }

        // The members' ids are checked only if the engine finds one in use. Reading them all in advance would cost as
        // much as submitting the flow.
        let answer = self.engine().submit_flow(spec).await;
        if let Err(error) = &answer
            && let Some(id) = error.refused_value(RefusalCause::IdTaken)
            && let Ok(id) = id.parse()
            && self.ownership(id).await?.is_foreign()
        {
            return Err(taken("execution_id", &id.plain()));
        }
        answer
    }

    /// Checks the children and undos in a write to the journal. They create executions, so they need the scope
    /// `submit`.
    pub(super) async fn write_steps(&self, mut args: WriteSteps) -> EngineResult<StepsWritten> {
        if args.entries.iter().any(|entry| entry.child.is_some() || entry.undo.is_some()) {
            self.caller.require(Scope::Submit, "starting a child or registering an undo")?;
            if self.caller.confinement().is_some() {
                Box::pin(self.confine_children(&mut args)).await?;
            }
        }
        self.engine().write_steps(args).await
    }

    /// Checks the children and undos in a write of steps, with the lane, priority and budgets that they inherit.
    async fn confine_children(&self, args: &mut WriteSteps) -> EngineResult<()> {
        let parent = self.engine().read_execution_info(args.execution_id).await?;
        let parent = parent.ok_or_else(EngineError::execution_not_found)?;
        let terms = self.engine().read_execution_policy(ReadExecutionPolicy::new(args.execution_id)).await?;

        // The children of an actor's method do not inherit its lane. A method is recognised by the capability that it
        // requires of its worker.
        let of_actors = MailboxAddress::capability_of("");
        let is_method = terms.required_capabilities.iter().any(|one| one.starts_with(&of_actors));
        let lane = (!is_method).then_some(&parent.lane_id);

        // A child inherits its parent's budgets, but an undo does not.
        for entry in &mut args.entries {
            for (child, inherited) in [(&mut entry.child, &terms.budget_ids[..]), (&mut entry.undo, &[][..])] {
                let Some(child) = child else { continue };
                let default = NewWork { lane, priority: parent.priority, actor: None, inherited };
                self.confine_child(&parent, default, child).await?;
            }
        }
        Ok(())
    }

    /// Checks a child, an undo, a tell or a reminder, and adds the caller's limits.
    ///
    /// `default` has the values that it inherits. A message to an actor inherits none of them.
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

        // An inherited priority above the ceiling is lowered instead of rejected, because the worker did not choose it.
        child.priority = child.priority.or(self.caller.max_priority().filter(|most| default.priority > *most));
        let lane = child.lane_id.as_ref().or(default.lane);
        let priority = child.priority.unwrap_or(default.priority);
        self.confine_new_work(NewWork { lane, priority, ..default }, &mut child.policy).await
    }
}
