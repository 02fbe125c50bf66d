//! Reads suspensions, waitpoints and signals directly from the store.
//!
//! An execution's `Waits` record has its latest suspension and the ids of its open waitpoints. Each waitpoint and
//! signal is a separate record.

use crate::engine::records::{required, typed};
use crate::engine::{EngineHandle, paging};
use crate::write::last_suspension::{resume_signal, view};
use leasehold_backend::StoreError;
use leasehold_contract::{
    EngineResult, ListPendingWaitpoints, PendingWaitpointPage, ResumeSignal, SuspendedPage, SuspensionView,
    WaitpointName, WaitpointTokenRead,
};
use leasehold_core::error::{EngineError, Entity};
use leasehold_core::handle::HandlePayload;
use leasehold_core::ids::{ExecutionId, WaitpointId};
use leasehold_core::partition::Partition;
use leasehold_core::record::{
    Record, RecordKey, RecordKind, Signal, SignalBytes, SignalKey, SignalPayload, Suspended, WaitKey, WaitRecord,
    Waitpoint, WaitpointOwner, Waits,
};
use leasehold_core::token::{Keyring, Kids};
use leasehold_core::wait_lists::{self, Page, SuspendedCursor, SuspendedInfo, observed_signals};
use std::sync::Arc;

/// Signals whose records and payloads are read at once.
const SIGNALS_AT_ONCE: usize = 64;

impl EngineHandle {
    /// Returns the signals that resumed the handle's attempt.
    pub(super) async fn observed(&self, held: &HandlePayload) -> EngineResult<Vec<ResumeSignal>> {
        const OP: &str = "observe_signals";
        let execution = held.execution_id;
        let partition = held.execution_id.home();
        if partition.index >= self.partition_count() {
            return Ok(Vec::new());
        }
        let Some(waits) = self.waits(OP, execution).await? else { return Ok(Vec::new()) };
        self.signals(OP, execution, &observed_signals(&waits, held.attempt_index)).await
    }

    /// Returns an execution's latest suspension with its signals.
    pub(super) async fn last_suspension(&self, execution_id: ExecutionId) -> EngineResult<Option<SuspensionView>> {
        const OP: &str = "read_suspension";
        let partition = execution_id.home();
        if partition.index >= self.partition_count() {
            return Ok(None);
        }
        let keys = [WaitKey::Waits(execution_id.uuid()).into(), RecordKey::Execution(execution_id.uuid())];
        let mut records = self.read(OP, partition, &keys).await?.into_iter();
        let waits = typed::<Waits>(&keys[0], records.next().flatten())?;
        let execution = records.next().flatten();
        let Some(suspension) = waits.as_ref().and_then(|waits| waits.current.as_ref()) else { return Ok(None) };
        let keys = suspension.observed();
        let signals = self.signals(OP, execution_id, &keys).await?;
        let last = view(suspension, &keys, signals);

        // A suspension of an earlier attempt is returned only if the current attempt inherits it.
        let execution = execution.as_ref().and_then(Record::as_execution);
        let Some(execution) = execution.filter(|it| it.current_attempt_index() != last.attempt_index) else {
            return Ok(Some(last));
        };
        Ok(last.is_inherited(self, execution_id, execution.is_valid_step(suspension)?).await?.then_some(last))
    }

    /// Resolves a waitpoint's id or key to its id. A key is looked up in the execution's latest suspension.
    pub(super) async fn find_waitpoint(&self, id: ExecutionId, name: &WaitpointName) -> EngineResult<WaitpointId> {
        const OP: &str = "deliver_approval_signal";
        if let Some(waitpoint_id) = name.id() {
            return Ok(waitpoint_id);
        }
        self.get(OP, id).await?;
        let waits = self.waits(OP, id).await?;
        let mut bound = waits.iter().flat_map(|waits| &waits.current).flat_map(|current| &current.waitpoints);
        let found = bound.find(|waitpoint| name.key() == Some(&*waitpoint.waitpoint_key));
        found.map(|waitpoint| waitpoint.waitpoint_id).ok_or(EngineError::not_found(Entity::Waitpoint))
    }

    /// Reads the waits of an execution for its worker.
    async fn waits(&self, op: &'static str, execution_id: ExecutionId) -> EngineResult<Option<Arc<Waits>>> {
        self.read_wait(op, execution_id.home(), WaitKey::Waits(execution_id.uuid())).await
    }

    /// Reads signals with their payloads, in the order of `keys`.
    async fn signals(
        &self,
        op: &'static str,
        execution: ExecutionId,
        keys: &[SignalKey],
    ) -> EngineResult<Vec<ResumeSignal>> {
        let partition = execution.home();
        let mut signals = Vec::with_capacity(keys.len());
        for keys in keys.chunks(SIGNALS_AT_ONCE) {
            let keys: Vec<RecordKey> = keys.iter().map(|key| WaitKey::Signal(execution.uuid(), *key).into()).collect();
            let records = self.read(op, partition, &keys).await?;
            let found: Vec<Arc<Signal>> =
                keys.iter().zip(records).map(|(key, record)| required(key, record)).collect::<Result<_, _>>()?;

            // A large payload is a separate record.
            let is_stored = |signal: &&Arc<Signal>| matches!(signal.payload, Some(SignalPayload::Stored(_)));
            let keys: Vec<RecordKey> = found
                .iter()
                .filter(is_stored)
                .map(|signal| WaitKey::SignalBytes(execution.uuid(), signal.key).into())
                .collect();
            let records = self.read(op, partition, &keys).await?;
            let mut stored = keys.iter().zip(records);
            for signal in &found {
                let bytes = match is_stored(&signal).then(|| stored.next()).flatten() {
                    Some((key, record)) => typed::<SignalBytes>(key, record)?,
                    None => None,
                };
                signals.push(resume_signal(signal, bytes.as_deref())?);
            }
        }
        Ok(signals)
    }

    /// Returns the token with which a signal can be sent to a waitpoint, and the execution that the waitpoint is for.
    pub(super) async fn token_of(
        &self,
        partition: Partition,
        waitpoint_id: WaitpointId,
    ) -> EngineResult<Option<WaitpointTokenRead>> {
        let partition = self.flow_partition(partition)?;
        const OP: &str = "read_waitpoint_token";
        let owner = self.read_wait::<WaitpointOwner>(OP, partition, WaitKey::WaitpointOwner(waitpoint_id)).await?;
        let Some(owner) = owner else { return Ok(None) };
        let key = WaitKey::Waitpoint(owner.execution_id.uuid(), waitpoint_id);
        let waitpoint = self.read_wait::<Waitpoint>(OP, partition, key).await?;
        Ok(waitpoint.and_then(|waitpoint| {
            let token = waitpoint.token.clone().filter(|token| !token.reveal().is_empty())?;
            Some(WaitpointTokenRead { execution_id: waitpoint.execution_id, token })
        }))
    }

    /// Returns a page of an execution's open waitpoints, ordered by id.
    pub(super) async fn pending_waitpoints(&self, args: ListPendingWaitpoints) -> EngineResult<PendingWaitpointPage> {
        const OP: &str = "list_pending_waitpoints";
        let execution = self.get(OP, args.execution_id).await?;
        let partition = execution.id.home();
        let waits_key = WaitKey::Waits(execution.id.uuid());
        let Some(waits) = self.read_wait::<Waits>(OP, partition, waits_key.clone()).await? else {
            return Ok(Page { entries: Vec::new(), next_cursor: None });
        };

        // Read `Waits` again together with the waitpoints, so that the page comes from one snapshot.
        let mut keys: Vec<RecordKey> = vec![waits_key.into()];
        let mut open = waits.open_waitpoints.clone();
        open.sort_unstable();
        open.retain(|id| args.after.is_none_or(|after| *id > after));
        let limit = args.limit.unwrap_or(wait_lists::PENDING_WAITPOINTS_DEFAULT);
        let more = open.len() > limit.clamp(1, wait_lists::PENDING_WAITPOINTS_MAX);
        open.truncate(limit.clamp(1, wait_lists::PENDING_WAITPOINTS_MAX) + 1);
        keys.extend(open.into_iter().map(|id| RecordKey::from(WaitKey::Waitpoint(execution.id.uuid(), id))));

        let records = self.env.backend.load(partition, &keys, &[]).await.map_err(self.store_failed(OP))?.records;
        let mut records = keys.iter().zip(records);
        let waits = match records.next() {
            Some((key, record)) => typed::<Waits>(key, record)?.unwrap_or(waits),
            None => waits,
        };
        let waitpoints: Vec<Arc<Waitpoint>> =
            records.map(|(key, record)| required(key, record)).collect::<Result<_, _>>()?;

        let mut page =
            wait_lists::list_pending_waitpoints(&waits, waitpoints.iter().map(Arc::as_ref), args.after, args.limit);
        // A waitpoint that closed between the two reads must not end the list early.
        if more && page.next_cursor.is_none() {
            page.next_cursor = page.entries.last().map(|entry| entry.waitpoint_id);
        }
        Ok(page)
    }

    /// Returns a page of a partition's suspended executions.
    pub(super) async fn suspended(
        &self,
        partition: Partition,
        cursor: Option<SuspendedCursor>,
        limit: usize,
    ) -> EngineResult<SuspendedPage> {
        let index = self.flow_partition(partition)?;
        if let Some(foreign) = cursor.filter(|cursor| cursor.execution_id.home() != index) {
            let id = foreign.execution_id;
            let detail = format!("cursor {id} is not in partition {partition}; use a cursor from its own pages");
            return Err(EngineError::invalid_input(detail));
        }
        let backend = &self.env.backend;
        let page = paging::page(cursor, limit, place, |after, limit| async move {
            let after = after
                .map(|after| RecordKey::Wait(WaitKey::Suspended(after.suspended_at_ms, after.execution_id.uuid())));
            let records = backend.scan_kept(index, RecordKind::Suspended.into(), after.as_ref(), limit).await?;
            records.into_iter().map(suspended).collect::<Result<Vec<_>, _>>().map_err(StoreError::Corrupt)
        });
        let (entries, next_cursor) = page.await.map_err(self.store_failed("list_suspended"))?;
        let entries = entries.iter().map(|entry| SuspendedInfo {
            execution_id: entry.execution_id,
            suspended_at_ms: entry.since,
            reason: entry.reason.clone(),
        });
        Ok(Page { entries: entries.collect(), next_cursor })
    }

    /// Returns the ids (*kids*) of the keys with which a partition signs waitpoint tokens.
    pub(super) async fn kids(&self, partition: Partition) -> EngineResult<Kids> {
        let partition = self.flow_partition(partition)?;
        let ring = self.read_wait::<Keyring>("list_waitpoint_hmac_kids", partition, WaitKey::Keyring).await?;
        Ok(ring.unwrap_or_default().kids(self.router.partition_time()))
    }
}

fn place(entry: &Arc<Suspended>) -> SuspendedCursor {
    SuspendedCursor { suspended_at_ms: entry.since, execution_id: entry.execution_id }
}

fn suspended(record: Record) -> EngineResult<Arc<Suspended>> {
    let key = record.key();
    match record {
        Record::Wait(WaitRecord::Suspended(entry)) => Ok(entry),
        _ => Err(crate::engine::records::wrong_kind(&key)),
    }
}
