//! Checks the ids, lanes and limits in the arguments of a confined caller, or of the holder of a read token.
//!
//! The [crate's documentation](crate#terms) defines confined callers, foreign ids, private lanes, ceilings and read
//! tokens.
//!
//! Each operation lists the relevant parts of its arguments as [`Name`]s. [`Checked::confine`] accepts, rejects or
//! rewrites each of them before the engine sees the call.
//!
//! A caller must not be able to tell a foreign id from an unknown one. So a foreign id is replaced by a *stand-in*, a
//! random id that nothing has, and the engine gives its usual response for an unknown id. An unknown id is replaced
//! too, because another namespace could take it between the check and the call. If the engine's error quotes the
//! stand-in, [`Checked::fix_error`] puts the caller's id back.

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

/// Something that a call's arguments name, and that the access check or the audit log needs.
///
/// A variant holds a mutable reference if the check may rewrite that argument.
pub(super) enum Name<'a> {
    /// The scope that these arguments need instead of the row's scope. It must come first in the list.
    Scope(Scope),
    /// An execution, which must be in the caller's namespace.
    Execution(&'a mut ExecutionId),
    /// An execution that a worker reads in order to run it. It must be in the caller's namespace or, if the caller has
    /// the scope `work`, in one of its private lanes.
    Task(&'a mut ExecutionId),
    /// An execution whose payload the call can change, such as a flow member that gets a dependency. It must be in the
    /// caller's namespace, and have a lane and limits with which the caller could have created it.
    Input(&'a mut ExecutionId),
    /// An execution whose result the call sets. It must be in the caller's namespace. If it is a flow member, the
    /// caller must also be allowed to use its lane, because other members receive the result.
    Output(&'a mut ExecutionId),
    /// The address of a mailbox. Its namespace is treated like [`Self::Namespace`].
    Mailbox { name: &'a str, key: &'a str, namespace: &'a mut Option<Namespace> },
    /// The name of an actor whose state the call changes. It must begin with `NAMESPACE:`.
    State(&'a str),
    /// A priority, which must not exceed the caller's ceiling.
    Priority(i32),
    /// A retention time in milliseconds, which must not exceed the caller's ceiling.
    Retention(u64),
    /// A flow, which must be in the caller's namespace.
    Flow(&'a mut FlowId),
    /// Like [`Self::Flow`], but a foreign or unknown flow is rejected immediately as not found. A stand-in could belong
    /// to another partition than the call's executions, which the engine's error would reveal.
    ExistingFlow(FlowId),
    /// An execution that a worker is running. It must be in one of the caller's private lanes.
    ///
    /// `checked_lease` is set only if the engine rejects the call under any other lease. The lane can then be looked up
    /// in [`KnownLeases`](crate::leases::KnownLeases) instead of the store.
    Lease { id: ExecutionId, checked_lease: Option<LeaseId> },
    /// Like [`Self::Lease`], for the execution and the lease in a worker's handle.
    Handle { handle: &'a Handle, engine_checks_lease: bool },
    /// A lane, which must be private to the caller.
    Lane(LaneId),
    /// A namespace, which must be the caller's. An absent one is set to the caller's.
    Namespace(&'a mut Option<Namespace>),
    /// A budget, which must be assigned to the caller.
    Budget(BudgetId),
    /// A quota policy, which must be assigned to the caller.
    Quota(QuotaPolicyId),
    /// Describes something that spans all namespaces. A confined caller is rejected.
    Everything(&'static str),
    /// Text for the target of the audit entry. It is not checked.
    Label(&'a (dyn Display + Sync)),
    /// The name or id of an API key, for the target of the audit entry. It is not checked.
    ApiKey(&'a str),
    /// The id of a new bulk job. If it is absent, the audit generates it, so that the entry can name the job.
    Job(&'a mut Option<BulkId>),
    /// A JSON object that describes the change in the audit entry. It must contain no payload and no secret.
    Change(serde_json::Result<serde_json::Value>),
}

impl<'a> Name<'a> {
    /// Names a call that the engine accepts only under the handle's lease.
    pub const fn checked(handle: &'a Handle) -> Self {
        Self::Handle { handle, engine_checks_lease: true }
    }

    /// Names a call that can succeed although the handle's lease is not the current one. For example, the engine
    /// recognises a repeated suspension by its idempotency key, and finds signals by their attempt.
    pub const fn unchecked(handle: &'a Handle) -> Self {
        Self::Handle { handle, engine_checks_lease: false }
    }

    pub const fn mailbox(name: &'a str, key: &'a str, namespace: &'a mut Option<Namespace>) -> Self {
        Self::Mailbox { name, key, namespace }
    }

    /// Puts a JSON object into the audit entry.
    pub const fn change(change: serde_json::Value) -> Self {
        Self::Change(Ok(change))
    }

    /// Puts all the arguments into the audit entry.
    pub fn whole(args: &impl serde::Serialize) -> Self {
        Self::Change(serde_json::to_value(args))
    }

    /// Names a write that the engine checks against a fence.
    pub fn fenced(id: ExecutionId, fence: FenceTriple) -> Self {
        Self::Lease { id, checked_lease: fence.shape().ok().flatten().map(|fence| fence.lease_id) }
    }

    /// Names a worker's call that can succeed without the current lease. The execution's lane is then always read.
    pub const fn unfenced(id: ExecutionId) -> Self {
        Self::Lease { id, checked_lease: None }
    }
}

/// Says who has an id, from the caller's point of view.
pub(super) enum Ownership {
    Own,
    Foreign,
    /// Nothing has the id.
    Unknown,
}

impl Ownership {
    /// Returns the ownership of something that exists.
    pub const fn of_existing(is_own: bool) -> Self {
        if is_own { Self::Own } else { Self::Foreign }
    }

    pub const fn is_own(&self) -> bool {
        matches!(self, Self::Own)
    }

    pub const fn is_foreign(&self) -> bool {
        matches!(self, Self::Foreign)
    }
}

/// The facts about a call's checks that [`Checked::fix_error`] needs.
#[derive(Default)]
pub(super) struct ErrorFixes {
    /// Each stand-in, followed by the id that it replaces.
    stand_ins: Vec<(Uuid, Uuid)>,
    /// The execution whose lane was taken from the cache of leases, without a read.
    remembered: Option<ExecutionId>,
}

impl Checked {
    /// Checks one name. Returns a denial or substitutes a stand-in if the name is not the caller's.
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
            Name::Scope(_) | Name::Label(_) | Name::ApiKey(_) | Name::Job(_) | Name::Change(_) => {}
            Name::Input(id) | Name::Output(id) => {
                match self.engine().read_execution_info(*id).await?.filter(|found| self.caller.sees(found)) {
                    Some(found) if is_input => self.check_could_create(&found).await?,
                    Some(found) if found.flow_id.is_some() => self.check_lane(&found.lane_id)?,
                    Some(_) => {}
                    None => *id = ExecutionId::from_parts(id.partition(), stand_in(id.uuid())),
                }
            }
            Name::Mailbox { name, key, namespace } => self.confine_mailbox(name, key, namespace)?,
            Name::State(name) => self.check_actor(name)?,
            Name::Priority(priority) => self.check_priority(priority)?,
            Name::Retention(ms) => self.check_retention(ms)?,
            Name::Execution(id) | Name::Task(id) => {
                // A read token gives access only to the execution for which it was issued.
                if let Some(target) = &permissions.token_target
                    && !matches!(target, TokenTarget::Execution(own, _) if *own == *id)
                {
                    return Err(beyond_token());
                }

                let ownership = if is_task { self.task_ownership(*id).await? } else { self.ownership(*id).await? };
                if !ownership.is_own() {
                    *id = ExecutionId::from_parts(id.partition(), stand_in(id.uuid()));
                }
            }
            Name::Flow(id) => {
                if !self.flow_ownership(*id).await?.is_own() {
                    *id = stand_in(id.as_uuid()).into();
                }
            }
            Name::ExistingFlow(id) => {
                if !self.flow_ownership(id).await?.is_own() {
                    return Err(EngineError::not_found(Entity::Flow));
                }
            }
            Name::Lease { id, checked_lease } => self.check_lease(id, checked_lease, fixes).await?,
            Name::Handle { handle, engine_checks_lease } => {
                let held = self.decode_handle(handle)?;
                self.check_lease(held.execution_id, engine_checks_lease.then_some(held.lease_id), fixes).await?;
            }
            Name::Lane(lane) => self.check_private(&lane)?,
            Name::Namespace(given) => self.force_namespace(given)?,
            Name::Budget(id) => self.check_limit("budget", &id, permissions.budget_ids.contains(&id))?,
            Name::Quota(id) => self.check_limit("quota policy", &id, permissions.quota_policy_id == Some(id))?,
            Name::Everything(what) => self.caller.require_all_namespaces(what)?,
        }
        Ok(())
    }

    /// Rewrites the engine's error so that it reveals neither a stand-in nor a foreign execution.
    pub(super) async fn fix_error(&self, error: &mut EngineError, fixes: &ErrorFixes) {
        if let EngineError::Validation { detail, .. } = error {
            for (stand_in, id) in &fixes.stand_ins {
                *detail = detail.replace(&stand_in.to_string(), &id.to_string());
            }
        }

        // The cached lease may have ended long ago, and a foreign execution may have reused the id. The error would
        // then describe that execution. So make the check that the cache has skipped.
        if let Some(id) = fixes.remembered
            && let Err(other) = self.lane_of_lease(id).await
        {
            *error = other;
        }
    }

    /// Decodes a handle in the same way as the engine will.
    pub(super) fn decode_handle(&self, handle: &Handle) -> EngineResult<HandlePayload> {
        handle.decode(BackendTag::parse(self.backend_label()).unwrap_or(handle.backend))
    }

    /// Reads an execution to find out whether it is the caller's.
    pub(super) async fn ownership(&self, id: ExecutionId) -> EngineResult<Ownership> {
        let Some(found) = self.engine().read_execution_info(id).await? else { return Ok(Ownership::Unknown) };
        Ok(Ownership::of_existing(self.caller.sees(&found)))
    }

    /// Like [`Self::ownership`], but a worker also owns the foreign executions in its private lanes, which it must run.
    pub(super) async fn task_ownership(&self, id: ExecutionId) -> EngineResult<Ownership> {
        let Some(found) = self.engine().read_execution_info(id).await? else { return Ok(Ownership::Unknown) };
        let may_run = self.caller.has(Scope::Work) && self.caller.owns_lane(&found.lane_id);
        Ok(Ownership::of_existing(self.caller.sees(&found) || may_run))
    }

    /// Reads a flow's namespace to find out whether the flow is the caller's.
    pub(super) async fn flow_ownership(&self, id: FlowId) -> EngineResult<Ownership> {
        let Some(namespace) = self.engine().get_flow_namespace(id).await? else { return Ok(Ownership::Unknown) };
        Ok(Ownership::of_existing(self.is_own(Some(&namespace))))
    }

    /// Returns true if the caller may see something in this namespace. A confined caller sees nothing without one.
    pub(super) fn is_own(&self, namespace: Option<&Namespace>) -> bool {
        self.caller.confinement().is_none_or(|own| Some(own) == namespace)
    }

    /// Checks that an execution is in one of the caller's private lanes. A cached lease saves the read.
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

    /// Reads an execution's lane, and checks that it is private. The lane in a handle is not trusted, because anybody
    /// can forge a handle.
    async fn lane_of_lease(&self, id: ExecutionId) -> EngineResult<LaneId> {
        let found = self.engine().read_execution_info(id).await?;
        let found = found.filter(|found| self.caller.sees(found) || self.caller.owns_lane(&found.lane_id));
        let lane = found.ok_or_else(EngineError::execution_not_found)?.lane_id;
        self.check_private(&lane).map(|()| lane)
    }

    /// Rejects a lane that is not private to a confined caller.
    fn check_private(&self, lane: &LaneId) -> EngineResult<()> {
        match self.caller.confinement() {
            Some(own) if !self.caller.owns_lane(lane) => Err(Denial::LaneRefused
                .error(format!("the lane {lane} is not private to {own}; private lanes are named {own}:NAME"))),
            _ => Ok(()),
        }
    }

    /// For a confined caller, fills in an absent namespace and rejects any other than its own.
    pub(super) fn force_namespace(&self, given: &mut Option<Namespace>) -> EngineResult<()> {
        let Some(own) = self.caller.confinement() else { return Ok(()) };
        self.caller.check_namespace(given.get_or_insert_with(|| own.clone()))
    }

    /// Rejects a budget or quota policy that is not assigned to the caller.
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
