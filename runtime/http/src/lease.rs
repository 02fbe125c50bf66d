//! Reads the proof that a request comes from the holder of a lease.
//!
//! A worker can send either the *handle*, an opaque value that came with its task and contains the fence, or the fields
//! of the fence itself.

use crate::api::Api;
use crate::error::Refusal;
use leasehold_contract::EngineError;
use leasehold_core::command::{CommandSource, FenceTriple};
use leasehold_core::error::ValidationKind;
use leasehold_core::handle::{Handle, HandleKind, HandlePayload};
use leasehold_core::ids::{AttemptIndex, ExecutionId, LaneId, LeaseEpoch, LeaseFence, WorkerInstanceId};
use leasehold_operations::{LeaseFields, Operation};
use leasehold_wire::{Base64, Fence, fields};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;

/// A handle together with its decoded content.
#[derive(Clone, Debug)]
pub(crate) struct Held {
    pub handle: Handle,
    pub payload: HandlePayload,
}

/// A request's proof of its lease.
#[derive(Clone, Debug)]
pub(crate) enum Proof {
    /// The handle that came with the task.
    Handle(Box<Held>),
    /// The fence, which may be incomplete or empty. The engine checks that.
    Fence(FenceTriple),
}

impl Api {
    /// Builds the proof for an execution from a request's `handle` and `fence`.
    pub fn proof(&self, target: ExecutionId, handle: Option<Base64>, fence: Option<&Fence>) -> Result<Proof, Refusal> {
        let Some(handle) = handle else {
            return Ok(Proof::Fence(fence.map(triple).transpose()?.unwrap_or_default()));
        };
        if fence.is_some() {
            return Err(Refusal::invalid_input("handle and fence: give only one of them"));
        }
        let held = self.held(handle)?;
        if held.payload.execution_id != target {
            let own = held.payload.execution_id;
            return Err(Refusal::invalid_input(format!(
                "handle: this handle is for the execution {own}, but the path names {target}"
            )));
        }
        Ok(Proof::Handle(Box::new(held)))
    }

    fn held(&self, handle: Base64) -> Result<Held, Refusal> {
        // HTTP does not carry the handle's kind, which grants no rights.
        let handle =
            Handle { backend: self.tag(), kind: HandleKind::Fresh, opaque: handle.decoded("handle")?.to_vec() };
        Ok(Held { payload: handle.decode(self.tag())?, handle })
    }

    /// Completes the JSON arguments of a route that is generated from `row` in the table of operations.
    ///
    /// It adds the parameters of the path, which the body may repeat but not contradict. If the operation takes a
    /// lease, it also replaces a `handle` by the fields of that lease.
    pub fn complete_fields(
        &self,
        row: &Operation,
        path: BTreeMap<String, String>,
        fields: &mut Map<String, Value>,
    ) -> Result<(), Refusal> {
        for (name, text) in path {
            // An execution's id has several spellings, so two ids are compared after parsing.
            let id = |text: &str| (name == "execution_id").then(|| ExecutionId::parse(text).ok()).flatten();
            let agrees = |given: &str| given == text || id(given).is_some_and(|given| Some(given) == id(&text));
            let given = fields.insert(name.clone(), text.as_str().into()).filter(|given| !given.is_null());
            if given.is_some_and(|given| !given.as_str().is_some_and(agrees)) {
                return Err(Refusal::invalid_input(format!(
                    "{name}: the body and the path have different values; leave it out of the body"
                )));
            }
        }
        row.lease_fields.map_or(Ok(()), |form| self.unpack_handle(form, fields))
    }

    /// Replaces a `handle` among the arguments of a generated route by the fields that name its lease.
    fn unpack_handle(&self, form: LeaseFields, fields: &mut Map<String, Value>) -> Result<(), Refusal> {
        let Some(handle) = fields.remove("handle").filter(|handle| !handle.is_null()) else { return Ok(()) };
        let unreadable = |error| Refusal::invalid_input(format!("handle: {error}"));
        let lease = self.held(serde_json::from_value(handle).map_err(unreadable)?)?.payload;
        let (name, value) = match form {
            LeaseFields::Fence => ("fence", json!(lease.fence())),
            LeaseFields::Epoch => ("lease_epoch", json!(lease.lease_epoch)),
        };
        if fields.insert(name.to_owned(), value).is_some_and(|given| !given.is_null()) {
            return Err(Refusal::invalid_input(format!("handle and {name}: give only one of them")));
        }
        let own = lease.execution_id;
        if let Some(given) = fields.insert("execution_id".to_owned(), json!(own)).filter(|given| !given.is_null()) {
            let named: ExecutionId = fields::parse("execution_id", given.as_str().unwrap_or_default())?;
            if named != own {
                return Err(Refusal::invalid_input(format!(
                    "handle: this handle is for the execution {own}, but the request names {named}"
                )));
            }
        }
        Ok(())
    }

    /// Returns a handle for an operation that accepts no bare fence. The engine checks a lease only by its fence, so
    /// the other fields of a handle that is built here are placeholders.
    pub fn handle_of(&self, target: ExecutionId, proof: Proof) -> Result<Handle, Refusal> {
        let fence = match proof {
            Proof::Handle(held) => return Ok(held.handle),
            Proof::Fence(fence) => required(&fence)?,
        };
        let payload = HandlePayload {
            execution_id: target,
            attempt_index: AttemptIndex(0),
            attempt_id: fence.attempt_id,
            lease_id: fence.lease_id,
            lease_epoch: fence.lease_epoch,
            lease_ttl_ms: 1,
            lane_id: LaneId::new("-"),
            worker_instance_id: WorkerInstanceId::new("-"),
        };
        Ok(Handle::encode(self.tag(), HandleKind::Fresh, &payload))
    }
}

/// Returns the complete fence, or the engine's error for an incomplete one.
fn required(fence: &FenceTriple) -> Result<LeaseFence, Refusal> {
    let missing = || EngineError::validation(ValidationKind::FenceRequired, "a handle or a fence proves the lease");
    Ok(fence.shape()?.ok_or_else(missing)?)
}

/// Parses the source of a request that ends a lease; the default is the lease holder. Operators must identify
/// themselves, so that a worker that omits its proof is not taken for one.
pub(crate) fn source(given: Option<&str>) -> CommandSource {
    given.filter(|text| !text.is_empty()).map_or(CommandSource::LeaseHolder, CommandSource::parse)
}

/// Returns the fence as the engine takes it.
fn triple(fence: &Fence) -> Result<FenceTriple, Refusal> {
    Ok(FenceTriple {
        lease_id: fields::parse_optional("lease_id", fence.lease_id.as_deref())?,
        lease_epoch: fence.lease_epoch.map(LeaseEpoch),
        attempt_id: fields::parse_optional("attempt_id", fence.attempt_id.as_deref())?,
    })
}
