//! Defines `EngineHandle`, which implements every operation of the engine, and the helpers that the services share.
//!
//! The operations themselves are in `services`, and `derived.rs` connects most of them to the table of operations.
//!
//! Writes go through the router to the partition's actor, which responds once they are durable. Most reads go directly
//! to the store. The expiry of a running lease is an exception. The owner confirms renewals before it stores them, so
//! only the owner knows the promised expiry, which may be later than the stored one.
//!
//! Many helpers take `op`, the name of the public operation, which appears in the error if the store fails.

pub(crate) mod arguments;
mod derived;
mod duties;
mod named;
mod ownership_term;
pub(crate) mod paging;
mod parts;
pub(crate) mod records;
pub(crate) mod remote_answers;
pub(crate) mod remote_calls;
pub(crate) mod rotation;
mod start;

use crate::env::Env;
pub use crate::services::events::LogTrimmed;
use crate::services::events::trimmer::Trimmer;
use crate::shared::finishes::Finishes;
use crate::shared::known_limits::KnownLimits;
use crate::shared::relays::Relays;
use crate::write::router::Router;
use futures::FutureExt;
use leasehold_backend::{Loaded, StoreError, urgency};
use leasehold_contract::{EngineResult, Handle};
use leasehold_core::command::{Command, Operation, Reply};
use leasehold_core::error::{BugKind, EngineError, Entity};
use leasehold_core::handle::{BackendTag, HandlePayload};
use leasehold_core::ids::ExecutionId;
use leasehold_core::partition::Partition;
use leasehold_core::record::{BlobKey, Execution, RecordKey};
use leasehold_core::state::OwnershipState;
use leasehold_core::time::TimestampMs;
pub use parts::Node;
use rotation::Rotation;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use tracing::Instrument;

/// A running engine. Clones are cheap and mean the same engine.
#[derive(Clone)]
pub struct EngineHandle {
    pub(crate) env: Arc<Env>,
    pub(crate) router: Router,
    pub(crate) node: Node,
    /// The state that this node keeps between two trims of the event logs. The lock allows one trim at a time.
    pub(crate) log_trimmer: Arc<tokio::sync::Mutex<Trimmer>>,
    /// Chooses the partition at which `claim_for_worker` starts to search.
    pub(crate) rotation: Arc<Rotation>,
    /// True once `requeue_stranded` has started its search for stuck work, which runs only once.
    pub(crate) stranded: Arc<AtomicBool>,
    /// The `finish_messages` calls in flight, which a poll may wait for.
    pub(crate) finishes: Finishes,
    /// The readers behind `watch_actor`. All watchers of one durable actor share one.
    pub(crate) relays: Relays,
    /// The budgets and quota policies that a submit may name without a read.
    pub(crate) known_limits: KnownLimits,
}

impl std::fmt::Debug for EngineHandle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("EngineHandle").field("env", &self.env).finish_non_exhaustive()
    }
}

impl EngineHandle {
    /// A handle on the engine behind the router.
    pub(crate) fn new(env: Arc<Env>, router: Router, node: Node) -> Self {
        Self {
            env,
            router,
            node,
            log_trimmer: Arc::default(),
            rotation: Arc::new(Rotation::default()),
            stranded: Arc::default(),
            finishes: Finishes::default(),
            relays: Relays::default(),
            known_limits: KnownLimits::default(),
        }
    }

    /// Returns the kind of store that this engine runs on. A handle, the token with which a worker refers to its
    /// lease, contains it.
    pub(crate) fn tag(&self) -> BackendTag {
        self.env.backend.tag()
    }

    /// Sends a command to the owner of its execution, and waits until the outcome is durable.
    ///
    /// This is not an `async fn`, because that future would reserve space for the arguments, and every caller copies
    /// it.
    pub(crate) fn submit<O: Operation>(
        &self,
        execution_id: ExecutionId,
        op: O,
    ) -> impl Future<Output = EngineResult<O::Outcome>> {
        let span = tracing::debug_span!("engine", op = O::NAME, %execution_id);
        let reply = self.submit_command(execution_id, op.into_command(), O::MINTED).instrument(span);
        reply.map(|reply| O::outcome(reply?).map_err(|_| EngineError::bug(BugKind::Panic, "unexpected reply type")))
    }

    /// Sends a command, and sends it again if its execution was still in the store's inbox.
    ///
    /// `minted` means that the command's ids were generated for this call, so the partition need not look them up.
    async fn submit_command(&self, id: ExecutionId, command: Command, minted: bool) -> EngineResult<Reply> {
        let again = self.may_be_in_inbox(&command).then(|| command.clone());
        let command = match (self.router.submit_command(command, minted).await, again) {
            (Err(EngineError::NotFound { entity: Entity::Execution }), Some(command)) => command,
            (reply, _) => return reply,
        };
        Box::pin(async {
            // Turn the inbox's entry into an execution now. `needed` keeps that read from being rejected under
            // overload.
            urgency::needed(self.admit_from_inbox(command.name(), id)).await?;
            self.router.submit_command(command, false).await
        })
        .await
    }

    /// Decodes a worker's handle, the token that identifies its lease. Rejects one from another kind of store.
    pub(crate) fn open(&self, handle: &Handle) -> EngineResult<HandlePayload> {
        handle.decode(self.tag())
    }

    /// Returns a function that converts a store error for the operation `op`, and records it in the store's health.
    pub(crate) fn store_failed(&self, op: &'static str) -> impl FnOnce(StoreError) -> EngineError {
        move |error| {
            // A read that is rejected for its arguments, or to shed load, says nothing about the store's health.
            if !matches!(error, StoreError::Permanent { .. }) && !error.is_surplus() {
                self.env.store_health.note(&error);
            }
            crate::env::store_error::engine_error(op, self.tag(), error)
        }
    }

    /// Returns the number of partitions that hold executions.
    pub(crate) fn partition_count(&self) -> u16 {
        self.env.options.partitions.num_flow_partitions
    }

    /// Validates a partition that a caller has named. It must exist and hold executions.
    pub(crate) fn flow_partition(&self, partition: Partition) -> EngineResult<Partition> {
        if partition.holds_executions() && partition.index < self.partition_count() {
            return Ok(Partition::flow(partition.index));
        }
        Err(EngineError::invalid_input(format!(
            "partition {partition} is not one of this store's execution partitions"
        )))
    }

    /// Loads an execution and the given blobs, which are its payload or result, from one snapshot. An execution that
    /// retention is removing counts as absent.
    pub(crate) async fn load(
        &self,
        op: &'static str,
        id: ExecutionId,
        blobs: &[BlobKey],
    ) -> EngineResult<(Option<Arc<Execution>>, Vec<Option<bytes::Bytes>>)> {
        if id.partition() >= self.partition_count() {
            // The id is well formed, but this store has no such partition.
            return Ok((None, vec![None; blobs.len()]));
        }

        let loaded = self.load_once(op, id, blobs).await?;
        // `outside_writers` is true if applications can write to the store's inbox.
        if loaded.0.is_some() || !self.env.outside_writers {
            return Ok(loaded);
        }

        // An application may have just committed the execution to the store's inbox.
        self.admit_from_inbox(op, id).await?;
        self.load_once(op, id, blobs).await
    }

    /// Like [`Self::load`], without looking in the inbox.
    async fn load_once(
        &self,
        op: &'static str,
        id: ExecutionId,
        blobs: &[BlobKey],
    ) -> EngineResult<(Option<Arc<Execution>>, Vec<Option<bytes::Bytes>>)> {
        let keys = [RecordKey::Execution(id.uuid())];
        let loaded = self.env.backend.load(id.home(), &keys, blobs).await;
        let Loaded { records, blobs } = loaded.map_err(self.store_failed(op))?;
        let execution = records.into_iter().next().flatten().and_then(|record| record.as_execution().cloned());
        Ok((execution.filter(|found| !found.is_being_removed()), blobs))
    }

    /// Loads an execution, or returns `None` if it does not exist.
    pub(crate) async fn find(&self, op: &'static str, id: ExecutionId) -> EngineResult<Option<Arc<Execution>>> {
        self.load(op, id, &[]).await.map(|(execution, _)| execution)
    }

    /// Loads an execution that must exist.
    pub(crate) async fn get(&self, op: &'static str, id: ExecutionId) -> EngineResult<Arc<Execution>> {
        self.find(op, id).await?.ok_or_else(EngineError::execution_not_found)
    }

    /// Returns the lease expiry that the owner has promised, or the stored one if the owner does not respond. Returns
    /// `None` if the execution has no lease.
    pub(crate) async fn lease_expiry(&self, execution: &Execution) -> EngineResult<Option<TimestampMs>> {
        let Some(lease) = execution.lease.as_ref().filter(|_| execution.vector().is_active()) else {
            return Ok(None);
        };
        // The lease has expired or was revoked, so the owner has no later expiry for it.
        if execution.vector().ownership_state() != OwnershipState::Leased {
            return Ok(Some(lease.expires_at));
        }
        match self.router.lease_expires_at(execution.id).await {
            Ok(promised) => Ok(Some(promised.unwrap_or(lease.expires_at))),
            Err(error) if error.is_retryable() => Ok(Some(lease.expires_at)),
            Err(error) => Err(error),
        }
    }
}
