//! Registers, refreshes and removes workers.
//!
//! The system partition lists the live workers, to show operators who serves which lanes and kinds. That list never
//! affects a lease. A *logical worker* is the name that an application gives its worker, and an *instance* is one
//! process of it. A remote worker stays listed by heartbeats, and one inside a node for as long as that node lives.

use crate::capability::CapabilitySet;
use crate::command::flow::{FlowView, Halt, On};
use crate::command::{PartitionRule, Subject, text};
use crate::error::EngineError;
use crate::ids::{LaneId, Namespace, NodeId, WorkerId, WorkerInstanceId};
use crate::log::Notice;
use crate::partition::Partition;
use crate::record::{Named, RecordKey, Registration};
use crate::time::{Rfc3339, TimestampMs};
use crate::view::View;
use serde::{Deserialize, Serialize};
use std::ops::RangeInclusive;
use std::sync::Arc;
use utoipa::ToSchema;

/// The most kinds that a registration names.
pub const WORKER_KINDS_MAX: usize = 256;

/// The default time that a worker stays listed after its last heartbeat.
pub const WORKER_TTL_MS: u64 = 30_000;

pub(crate) const NAMESPACE: &str = "default";

pub(crate) const REGISTRY: Subject = Subject::Partition(Partition::SYSTEM);

/// Arguments of `register_worker`. Refused with `invalid_input`, also for a live instance of another worker.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct RegisterWorker {
    /// The logical worker.
    pub worker_id: WorkerId,
    /// Its process.
    pub worker_instance_id: WorkerInstanceId,
    /// The namespace in which it is listed; `default` if absent.
    pub namespace: Option<Namespace>,
    /// The lanes that it serves, 1 to 64.
    pub lanes: Vec<LaneId>,
    /// The capabilities that it offers.
    #[serde(default)]
    pub capabilities: Vec<String>,
    /// The kinds that it has handlers for, at most 256. Empty means unknown.
    #[serde(default)]
    pub kinds: Vec<String>,
    /// The number of executions that it runs at most.
    pub slots: Option<u32>,
    /// The version of its program, at most 256 bytes.
    pub version: Option<String>,
    /// True while it takes no new work.
    #[serde(default)]
    pub resting: bool,
    /// The time that it stays listed without a heartbeat: a second to a day, 30 seconds if absent.
    pub liveness_ttl_ms: Option<u64>,
}

impl RegisterWorker {
    /// Returns arguments with the defaults.
    pub const fn new(worker_id: WorkerId, worker_instance_id: WorkerInstanceId, lanes: Vec<LaneId>) -> Self {
        Self {
            worker_id,
            worker_instance_id,
            namespace: None,
            lanes,
            capabilities: Vec::new(),
            kinds: Vec::new(),
            slots: None,
            version: None,
            resting: false,
            liveness_ttl_ms: None,
        }
    }

    /// Validates the arguments, and builds the record to store.
    fn record(&self, node: Option<NodeId>, now: TimestampMs) -> Result<Registration, EngineError> {
        let ttl_ms = self.liveness_ttl_ms.unwrap_or(WORKER_TTL_MS);
        within("liveness_ttl_ms", ttl_ms, 1000..=86_400_000)?;
        within("lanes", self.lanes.len() as u64, 1..=64)?;
        within("kinds", self.kinds.len() as u64, 0..=WORKER_KINDS_MAX as u64)?;
        self.kinds.iter().try_for_each(|kind| text::name("kinds", kind))?;
        text::optional(text::line, "version", self.version.as_deref())?;

        Ok(Registration {
            namespace: self.namespace.clone().unwrap_or_else(|| Namespace::new(NAMESPACE)),
            instance: self.worker_instance_id.clone(),
            worker_id: self.worker_id.clone(),
            lanes: self.lanes.iter().cloned().collect(),
            capabilities: CapabilitySet::parse_offered(self.capabilities.iter().map(String::as_str))?,
            kinds: self.kinds.iter().cloned().collect(),
            slots: self.slots,
            version: self.version.clone(),
            resting: self.resting,
            node,
            ttl_ms,
            registered_at: now,
            heard_at: now,
        })
    }
}

/// Refuses a value outside the range, and names the field in the error.
pub(crate) fn within(field: &str, value: u64, range: RangeInclusive<u64>) -> Result<(), EngineError> {
    if range.contains(&value) {
        return Ok(());
    }
    Err(EngineError::invalid_input(format!(
        "{field}: must be from {} to {}, but is {value}",
        range.start(),
        range.end()
    )))
}

/// Outcome of `register_worker`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "outcome", rename_all = "snake_case")]
pub enum RegisterOutcome {
    /// The instance was not listed before.
    Registered,
    /// The instance was listed. Its description is replaced.
    Refreshed,
}

/// Registers a worker. For a worker inside a node's process, an unchanged registration is not written again.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct EnlistWorker {
    /// The worker.
    pub worker: RegisterWorker,
    /// The node in whose process it runs.
    pub node: Option<NodeId>,
}

impl PartitionRule for EnlistWorker {
    fn subject(&self) -> Subject {
        REGISTRY
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<RegisterOutcome, Halt> {
        let view = &mut view.view;
        let now = on.context.now;
        let mut new = self.worker.record(self.node, now)?;

        // Remove an expired registration first, so that the worker counts as new.
        sweep(view, &new.key(), &[], now);
        let Some(old) = view.named::<Registration>(&new.key()) else {
            let (namespace, worker_id, worker_instance_id) = names(&new);
            view.notify(now, Notice::WorkerRegistered { namespace, worker_id, worker_instance_id });
            view.put_named(new);
            return Ok(RegisterOutcome::Registered);
        };

        if old.worker_id != new.worker_id {
            return Err(EngineError::invalid_input("instance_id reassigned").into());
        }
        new.registered_at = old.registered_at;
        new.heard_at = old.heard_at;
        if self.node.is_none() || new != *old {
            view.put_named(Registration { heard_at: now, ..new });
        }
        Ok(RegisterOutcome::Refreshed)
    }
}

/// Arguments of `heartbeat_worker`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct HeartbeatWorker {
    /// The process.
    pub worker_instance_id: WorkerInstanceId,
    /// The namespace in which it is listed; `default` if absent.
    pub namespace: Option<Namespace>,
}

impl HeartbeatWorker {
    /// Returns arguments for the default namespace.
    pub const fn new(worker_instance_id: WorkerInstanceId) -> Self {
        Self { worker_instance_id, namespace: None }
    }
}

/// Outcome of `heartbeat_worker`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "outcome", rename_all = "snake_case")]
pub enum HeartbeatOutcome {
    /// The instance stays listed.
    Refreshed {
        /// The time by which the next heartbeat must arrive.
        expires_at: Rfc3339,
    },
    /// The instance is unknown, expired or marked dead. It must register again.
    NotRegistered,
}

impl PartitionRule for HeartbeatWorker {
    fn subject(&self) -> Subject {
        REGISTRY
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<HeartbeatOutcome, Halt> {
        let view = &mut view.view;
        let now = on.context.now;
        let Some(old) = live_registration(view, self.namespace.as_ref(), &self.worker_instance_id, now) else {
            return Ok(HeartbeatOutcome::NotRegistered);
        };
        view.put_named(Registration { heard_at: now, ..(*old).clone() });
        Ok(HeartbeatOutcome::Refreshed { expires_at: Rfc3339(now.plus(old.ttl_ms)) })
    }
}

/// Arguments of `mark_worker_dead`. Refused with `invalid_input` for a malformed reason.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct MarkWorkerDead {
    /// The process.
    pub worker_instance_id: WorkerInstanceId,
    /// The namespace in which it is listed; `default` if absent.
    pub namespace: Option<Namespace>,
    /// The reason for the event log, at most 256 bytes on one line.
    pub reason: Option<String>,
}

impl MarkWorkerDead {
    /// Returns arguments for the default namespace.
    pub fn new(worker_instance_id: WorkerInstanceId, reason: impl Into<String>) -> Self {
        Self { worker_instance_id, namespace: None, reason: Some(reason.into()) }
    }
}

/// Outcome of `mark_worker_dead`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "outcome", rename_all = "snake_case")]
pub enum MarkDeadOutcome {
    /// This call removed the instance.
    Marked,
    /// The instance was not listed.
    NotRegistered,
}

impl PartitionRule for MarkWorkerDead {
    fn subject(&self) -> Subject {
        REGISTRY
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<MarkDeadOutcome, Halt> {
        text::optional(text::line, "reason", self.reason.as_deref())?;
        let view = &mut view.view;
        let now = on.context.now;
        let Some(old) = live_registration(view, self.namespace.as_ref(), &self.worker_instance_id, now) else {
            return Ok(MarkDeadOutcome::NotRegistered);
        };

        let (namespace, worker_id, worker_instance_id) = names(&old);
        let reason = self.reason.clone().unwrap_or_default();
        view.notify(now, Notice::WorkerMarkedDead { namespace, worker_id, worker_instance_id, reason });
        view.set(old.key(), None);
        Ok(MarkDeadOutcome::Marked)
    }
}

/// Removes the given registrations if they have expired or their node is dead. Returns how many were removed.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct SweepWorkers {
    /// The keys of the registrations.
    pub keys: Vec<RecordKey>,
    /// Nodes that have ended.
    pub dead_nodes: Vec<NodeId>,
}

impl PartitionRule for SweepWorkers {
    fn subject(&self) -> Subject {
        REGISTRY
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<usize, Halt> {
        Ok(self.keys.iter().filter(|key| sweep(&mut view.view, key, &self.dead_nodes, on.context.now)).count())
    }
}

/// Deletes a registration that has expired or whose node is dead. Returns true if it did.
fn sweep(view: &mut View<'_>, key: &RecordKey, dead_nodes: &[NodeId], now: TimestampMs) -> bool {
    let Some(old) = view.named::<Registration>(key).filter(|old| !old.lives(now, dead_nodes)) else { return false };
    let (namespace, worker_id, worker_instance_id) = names(&old);
    view.notify(now, Notice::WorkerExpired { namespace, worker_id, worker_instance_id });
    view.set(old.key(), None);
    true
}

fn names(worker: &Registration) -> (Namespace, WorkerId, WorkerInstanceId) {
    (worker.namespace.clone(), worker.worker_id.clone(), worker.instance.clone())
}

fn live_registration(
    view: &mut View<'_>,
    namespace: Option<&Namespace>,
    instance: &WorkerInstanceId,
    now: TimestampMs,
) -> Option<Arc<Registration>> {
    let key = Registration::key_of(namespace.map_or(NAMESPACE, Namespace::as_str), instance.as_str());
    view.named::<Registration>(&key).filter(|worker| worker.lives(now, &[]))
}
