//! Converts the waitpoints and signals of format 1. They were stored under the waitpoint's id, and later formats store
//! them under their execution, so that retention can find everything that an execution has left.
//!
//! The conversion replaces each such record by records under new names, beneath the execution that owns the waitpoint.

use super::{Move, Row};
use crate::{Backend, StoreResult, kept_name, kept_row};
use leasehold_core::codec::{Stored, decode};
use leasehold_core::error::EngineError;
use leasehold_core::ids::{ExecutionId, SignalId, WaitpointId};
use leasehold_core::partition::Partition;
use leasehold_core::record::{
    Record, RecordKey, SignalBytes, SignalDedup, SignalDedupKey, SignalKey, WaitKey, WaitRecord, Waitpoint,
};
use leasehold_core::time::TimestampMs;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use uuid::Uuid;

// The first byte of a record's name in format 1.
const WAITPOINT: u8 = 2;
const SIGNAL: u8 = 3;
const SIGNAL_BYTES: u8 = 4;
const SIGNAL_DEDUP: u8 = 5;

/// The kinds of record that each pass over a partition converts. Waitpoints come first, because the payloads and
/// idempotency keys of signals find their execution through them.
pub(super) const PASSES: [RangeInclusive<u8>; 2] = [WAITPOINT..=WAITPOINT, SIGNAL..=SIGNAL_DEDUP];

/// A signal's payload as format 1 stored it, without its execution.
#[derive(bincode::Encode, bincode::Decode)]
struct OldBytes(SignalKey, Vec<u8>);

impl Stored for OldBytes {
    const KIND: &'static str = SignalBytes::KIND;
}

/// A signal's idempotency key as format 1 stored it: the key, the signal and the expiry, without the execution.
#[derive(bincode::Encode, bincode::Decode)]
struct OldDedup(SignalDedupKey, SignalId, TimestampMs);

impl Stored for OldDedup {
    const KIND: &'static str = SignalDedup::KIND;
}

type Owners = BTreeMap<WaitpointId, ExecutionId>;

/// Returns the moves that convert one batch of rows.
pub(super) async fn convert(store: &dyn Backend, partition: Partition, rows: &[Row]) -> StoreResult<Vec<Move>> {
    let owners = owners(store, partition, rows).await?;
    let mut moves = Vec::new();
    for (name, bytes) in rows {
        // A damaged row gets no move, so it stays in place and does not stop the upgrade.
        let records = successors(name, bytes, &owners).unwrap_or_else(|error| {
            tracing::warn!(
                %partition,
                waitpoint = ?waitpoint_of(name),
                %error,
                "the upgrade skipped a damaged record; run `leasehold doctor --deep` after the upgrade"
            );
            Vec::new()
        });
        for record in records.into_iter().map(Record::Wait) {
            // A store must know whether the record's kind is *listed*, which means that it supports range scans.
            let listed = kept_name(&record.key())?.0.is_listed();
            moves.push(Move { from: name.clone(), to: kept_row(&record)?, listed });
        }
    }
    Ok(moves)
}

/// Parses an old name, which starts with one byte for the kind and the 16 bytes of the waitpoint's id.
fn waitpoint_of(name: &[u8]) -> Option<WaitpointId> {
    Uuid::from_slice(name.get(1..17)?).ok().map(WaitpointId::from_uuid)
}

/// Looks up the execution of each row that only has a waitpoint id. The first pass has stored that mapping.
async fn owners(store: &dyn Backend, partition: Partition, rows: &[Row]) -> StoreResult<Owners> {
    let lacking = rows.iter().filter(|(name, _)| matches!(name[..], [SIGNAL_BYTES | SIGNAL_DEDUP, ..]));
    let keys: Vec<RecordKey> =
        lacking.filter_map(|(name, _)| Some(WaitKey::WaitpointOwner(waitpoint_of(name)?).into())).collect();

    let mut owners = Owners::new();
    for keys in keys.chunks(crate::PAGE_MAX) {
        for record in store.load(partition, keys, &[]).await?.records {
            if let Some(Record::Wait(WaitRecord::WaitpointOwner(owner))) = record {
                owners.insert(owner.waitpoint_id, owner.execution_id);
            }
        }
    }
    Ok(owners)
}

/// Returns the new records that replace one old row.
fn successors(name: &[u8], bytes: &[u8], owners: &Owners) -> Result<Vec<WaitRecord>, EngineError> {
    let owner = |id| owners.get(&id).copied().ok_or_else(|| EngineError::corruption("signal", "waitpoint", "missing"));
    Ok(match name {
        [WAITPOINT, ..] => {
            let waitpoint: Waitpoint = decode(bytes)?;
            vec![WaitRecord::WaitpointOwner(Arc::new(waitpoint.owner())), WaitRecord::Waitpoint(Arc::new(waitpoint))]
        }
        [SIGNAL, ..] => vec![WaitRecord::Signal(Arc::new(decode(bytes)?))],
        [SIGNAL_BYTES, ..] => {
            let OldBytes(key, bytes) = decode(bytes)?;
            vec![WaitRecord::SignalBytes(Arc::new(SignalBytes { key, bytes, execution_id: owner(key.waitpoint_id)? }))]
        }
        [SIGNAL_DEDUP, ..] => {
            let OldDedup(key, signal_id, expires_at) = decode(bytes)?;
            let execution_id = owner(key.waitpoint_id)?;
            vec![WaitRecord::SignalDedup(Arc::new(SignalDedup { key, signal_id, expires_at, execution_id }))]
        }
        _ => return Err(EngineError::corruption("kept", "name", "this record type cannot be converted")),
    })
}
