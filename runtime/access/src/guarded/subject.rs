//! Checks what the arguments of a confined caller name.
//!
//! A foreign id must get the answer of an unknown one, and an unknown id may become foreign at any moment.
//! So both are replaced by a *stand-in*, a random id that nothing has, and the engine answers for that.

use super::Checked;
use crate::caller::{TokenTarget, beyond_token};
use crate::denial::Denial;
use leasehold_contract::{EngineError, EngineResult, FenceTriple, Handle};
use leasehold_core::error::Entity;
use leasehold_core::handle::{BackendTag, HandlePayload};
use leasehold_core::ids::{BudgetId, BulkId, ExecutionId, FlowId, LaneId, LeaseId, Namespace, QuotaPolicyId};
use leasehold_operations::Scope;
use leasehold_platform::Entropy;
use std::fmt::Display;
use uuid::Uuid;

/// A part of a call's arguments that decides about access.
pub(super) enum Name<'a> {
    /// The scope that these arguments need in place of the row's. It stands first.
    Scope(Scope),
    /// An execution of the caller's namespace.
    Execution(&'a mut ExecutionId),
    /// The same, or for a worker one that it may be given.
    Task(&'a mut ExecutionId),
    /// An execution of its namespace whose input the call decides. The caller must be allowed to create it.
    Input(&'a mut ExecutionId),
    /// An execution of its namespace whose result the call decides. In a flow that is the input of others.
    Output(&'a mut ExecutionId),
    /// The name, the key and the namespace of a mailbox.
    Mailbox(&'a str, &'a str, &'a mut Option<Namespace>),
    /// The name of an actor whose state the call changes.
    State(&'a str),
    /// A priority within the caller's ceiling.
    Priority(i32),
    /// A time of retention within the caller's ceiling.
    Retention(u64),
    /// A flow of the caller's namespace.
    Flow(&'a mut FlowId),
    /// The same, where the partition of a stand-in would show in the answer.
    ExistingFlow(FlowId),
    /// An execution in a private lane. It has a lease if the engine refuses the call under any other.
    Lease(ExecutionId, Option<LeaseId>),
    /// The same in a handle, with true if the engine refuses the call under any other lease.
    Handle(&'a Handle, bool),
    /// A private lane.
    Lane(LaneId),
    /// A namespace, which becomes the caller's if it is absent.
    Namespace(&'a mut Option<Namespace>),
    /// A budget of the caller.
    Budget(BudgetId),
    /// The quota policy of the caller.
    Quota(QuotaPolicyId),
    /// Something of all namespaces.
    Everything(&'static str),
    /// A text for the audit, which is not checked.
    Label(&'a (dyn Display + Sync)),
    /// The id of a new bulk job. The audit chooses one if it is absent.
    Job(&'a mut Option<BulkId>),
    /// A JSON object with the change, for the audit. It must hold no payload and no secret.
    Change(serde_json::Result<serde_json::Value>),
}

impl Name<'_> {
    /// Names a write under a fence.
    pub fn fenced(execution_id: ExecutionId, fence: FenceTriple) -> Self {
        Self::Lease(execution_id, fence.shape().ok().flatten().map(|fence| fence.lease_id))
    }
}

/// The facts that the checks of a call leave for its error.
#[derive(Default)]
pub(super) struct ErrorFixes {
    /// Each stand-in with the id that it replaces.
    stand_ins: Vec<(Uuid, Uuid)>,
    /// An execution that has passed without a read.
    remembered: Option<ExecutionId>,
}

impl Checked {
    /// Refuses or replaces a name that is not the caller's.
    pub(super) async fn confine(&self, name: Name<'_>, fixes: &mut ErrorFixes) -> EngineResult<()> {
        let permissions = self.caller.permissions();
        let mut stand_in = |id| {
            let other = self.access.0.entropy.uuid();
            fixes.stand_ins.push((other, id));
            other
        };
        let is_task = matches!(name, Name::Task(_));
        let is_input = matches!(name, Name::Input(_));
        match name {
            Name::Scope(_) | Name::Label(_) | Name::Job(_) | Name::Change(_) => {}
            Name::Input(id) | Name::Output(id) => {
                match self.engine().read_execution_info(*id).await?.filter(|found| self.caller.sees(found)) {
                    Some(found) if is_input => self.check_could_create(&found).await?,
                    Some(found) if found.flow_id.is_some() => self.check_lane(&found.lane_id)?,
                    Some(_) => {}
                    None => *id = ExecutionId::from_parts(id.partition(), stand_in(id.uuid())),
                }
            }
            Name::Mailbox(name, key, namespace) => self.confine_mailbox(name, key, namespace)?,
            Name::State(name) => self.check_actor(name)?,
            Name::Priority(priority) => self.check_priority(priority)?,
            Name::Retention(ms) => self.check_retention(ms)?,
            Name::Execution(id) | Name::Task(id) => {
                if permissions
                    .token_target
                    .as_ref()
                    .is_some_and(|one| !matches!(one, TokenTarget::Execution(own, _) if *own == *id))
                {
                    return Err(beyond_token());
                }
                if self.sees(*id, is_task).await? != Some(true) {
                    *id = ExecutionId::from_parts(id.partition(), stand_in(id.uuid()));
                }
            }
            Name::Flow(id) => {
                if self.sees_flow(*id).await? != Some(true) {
                    *id = stand_in(id.as_uuid()).into();
                }
            }
            Name::ExistingFlow(id) => {
                if self.sees_flow(id).await? != Some(true) {
                    return Err(EngineError::not_found(Entity::Flow));
                }
            }
            Name::Lease(id, lease_id) => self.check_lease(id, lease_id, fixes).await?,
            Name::Handle(handle, is_proven) => {
                let held = self.decode_handle(handle)?;
                self.check_lease(held.execution_id, is_proven.then_some(held.lease_id), fixes).await?;
            }
            Name::Lane(lane) => self.check_private(&lane)?,
            Name::Namespace(given) => self.force_namespace(given)?,
            Name::Budget(id) => self.check_limit("budget", &id, permissions.budget_ids.contains(&id))?,
            Name::Quota(id) => self.check_limit("quota policy", &id, permissions.quota_policy_id == Some(id))?,
            Name::Everything(what) => self.caller.require_all_namespaces(what)?,
        }
        Ok(())
    }

    /// Makes an error read as if there had been no stand-in, and no remembered lease.
    pub(super) async fn fix_error(&self, error: &mut EngineError, fixes: &ErrorFixes) {
        if let EngineError::Validation { detail, .. } = error {
            for (stand_in, id) in &fixes.stand_ins {
                *detail = detail.replace(&stand_in.to_string(), &id.to_string());
            }
        }
        // The lease may be long gone, and the refusal may describe a foreign execution with the same id.
        if let Some(id) = fixes.remembered
            && let Err(other) = self.lane_of_lease(id).await
        {
            *error = other;
        }
    }

    /// Reads a handle as the engine will.
    pub(super) fn decode_handle(&self, handle: &Handle) -> EngineResult<HandlePayload> {
        handle.decode(BackendTag::parse(self.backend_label()).unwrap_or(handle.backend))
    }

    /// Returns whether an execution is the caller's; none if it is unknown.
    pub(super) async fn sees(&self, id: ExecutionId, is_task: bool) -> EngineResult<Option<bool>> {
        let is_worker = is_task && self.caller.has(Scope::Work);
        let found = self.engine().read_execution_info(id).await?;
        Ok(found.map(|found| self.caller.sees(&found) || is_worker && self.caller.owns_lane(&found.lane_id)))
    }

    /// Returns whether a flow is the caller's; none if it is unknown.
    pub(super) async fn sees_flow(&self, id: FlowId) -> EngineResult<Option<bool>> {
        Ok(self.engine().get_flow_namespace(id).await?.map(|found| self.is_own(Some(&found))))
    }

    /// Returns true if the caller may see what has this namespace, or has none.
    pub(super) fn is_own(&self, namespace: Option<&Namespace>) -> bool {
        self.caller.confinement().is_none_or(|own| Some(own) == namespace)
    }

    async fn check_lease(
        &self,
        id: ExecutionId,
        lease_id: Option<LeaseId>,
        fixes: &mut ErrorFixes,
    ) -> EngineResult<()> {
        let leases = &self.access.0.leases;
        if lease_id.and_then(|lease_id| leases.lane(id, lease_id)).is_some_and(|lane| self.caller.owns_lane(&lane)) {
            fixes.remembered = Some(id);
            return Ok(());
        }
        let lane = self.lane_of_lease(id).await?;
        if let Some(lease_id) = lease_id {
            leases.add(id, lease_id, lane);
        }
        Ok(())
    }

    /// Reads the lane of an execution, which must be private. A handle names one too, but anybody can write a handle.
    async fn lane_of_lease(&self, id: ExecutionId) -> EngineResult<LaneId> {
        let found = self.engine().read_execution_info(id).await?;
        let found = found.filter(|found| self.caller.sees(found) || self.caller.owns_lane(&found.lane_id));
        let lane = found.ok_or_else(EngineError::execution_not_found)?.lane_id;
        self.check_private(&lane).map(|()| lane)
    }

    fn check_private(&self, lane: &LaneId) -> EngineResult<()> {
        match self.caller.confinement() {
            Some(own) if !self.caller.owns_lane(lane) => Err(Denial::LaneRefused
                .error(format!("the lane {lane} is not private to {own}; private lanes are named {own}:NAME"))),
            _ => Ok(()),
        }
    }

    pub(super) fn force_namespace(&self, given: &mut Option<Namespace>) -> EngineResult<()> {
        let Some(own) = self.caller.confinement() else { return Ok(()) };
        self.caller.check_namespace(given.get_or_insert_with(|| own.clone()))
    }

    pub(super) fn check_limit(&self, kind: &str, id: &dyn Display, is_own: bool) -> EngineResult<()> {
        if is_own {
            return Ok(());
        }
        let detail = format!(
            "the {kind} {id} is not assigned to {}; \
             an administrator can assign it to an API key with --limit, or to a person with a grant",
            self.caller.name()
        );
        Err(Denial::LimitRefused.error(detail))
    }
}
