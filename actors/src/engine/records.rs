//! Reads many records of one partition from the store in bounded chunks, and converts them to their types.
//!
//! The services use these helpers for reads that need no partition actor. `op` is the public operation, which appears
//! in the error if the store fails.
//!
//! Each chunk may come from a newer snapshot than the one before. Callers must read immutable data, or
//! document that their result can mix snapshots.

use super::EngineHandle;
use leasehold_contract::EngineResult;
use leasehold_core::error::EngineError;
use leasehold_core::ids::FlowId;
use leasehold_core::partition::Partition;
use leasehold_core::record::flow::{FlowKey, FlowRecord};
use leasehold_core::record::{Record, RecordKey, WaitKey, WaitRecord};
use std::sync::Arc;

/// Records asked of the store at once.
const LOAD_KEYS: usize = 256;

/// Builds the corruption error for a record of the wrong kind.
pub(crate) fn wrong_kind(key: &RecordKey) -> EngineError {
    EngineError::corruption(key.kind(), "kind", "unexpected record type")
}

/// Builds the corruption error for a referenced record that is missing.
pub(crate) fn missing(key: &RecordKey) -> EngineError {
    EngineError::corruption(key.kind(), &format!("{key:?}"), "missing")
}

/// Converts `NotFound` to `None`, for a read whose records retention may have deleted meanwhile.
pub(crate) fn unless_removed<T>(read: EngineResult<T>) -> EngineResult<Option<T>> {
    match read {
        Err(EngineError::NotFound { .. }) => Ok(None),
        read => read.map(Some),
    }
}

/// A type that can be extracted from a `Record`. Types that implement `Named` use `named.rs` instead.
pub(crate) trait FromRecord: Sized {
    /// The record, if it is of this kind.
    fn of(record: Record) -> Option<Arc<Self>>;
}

// Implements `FromRecord` for the types in each variant of `Record` that wraps another enum.
macro_rules! from_record {
    ($($wrap:ident $records:ident: $($kind:ident = $type:ty),+;)+) => {
        $($(impl FromRecord for $type {
            fn of(record: Record) -> Option<Arc<Self>> {
                match record {
                    Record::$wrap($records::$kind(record)) => Some(record),
                    _ => None,
                }
            }
        })+)+
    };
}

from_record! {
    Wait WaitRecord:
        Waits = leasehold_core::record::Waits,
        Waitpoint = leasehold_core::record::Waitpoint,
        WaitpointOwner = leasehold_core::record::WaitpointOwner,
        Signal = leasehold_core::record::Signal,
        SignalBytes = leasehold_core::record::SignalBytes,
        Suspended = leasehold_core::record::Suspended,
        Keyring = leasehold_core::token::Keyring;
    Flow FlowRecord:
        Flow = leasehold_core::record::flow::Flow,
        Summary = leasehold_core::record::flow::FlowSummary,
        MemberPage = leasehold_core::record::flow::MemberPage,
        Member = leasehold_core::record::flow::Member,
        Edge = leasehold_core::record::flow::Edge,
        OutPage = leasehold_core::record::flow::OutPage,
        InPage = leasehold_core::record::flow::InPage;
}

impl FromRecord for leasehold_core::record::Execution {
    fn of(record: Record) -> Option<Arc<Self>> {
        match record {
            Record::Execution(execution) => Some(execution),
            _ => None,
        }
    }
}

/// Converts an optional record to its type. A record of another type is corruption.
pub(crate) fn typed<T: FromRecord>(key: &RecordKey, record: Option<Record>) -> EngineResult<Option<Arc<T>>> {
    record.map(|record| T::of(record).ok_or_else(|| wrong_kind(key))).transpose()
}

/// Converts a record that must exist, because another record refers to it. A missing record is corruption.
pub(crate) fn required<T: FromRecord>(key: &RecordKey, record: Option<Record>) -> EngineResult<Arc<T>> {
    typed(key, record)?.ok_or_else(|| missing(key))
}

impl EngineHandle {
    /// Returns the partition of a flow and all its members.
    pub(crate) fn flow_home(&self, flow_id: FlowId) -> Partition {
        Partition::flow(self.env.options.partitions.of_flow(flow_id))
    }

    /// Reads records, and returns them in the order of `keys`.
    pub(crate) async fn read(
        &self,
        op: &'static str,
        partition: Partition,
        keys: &[RecordKey],
    ) -> EngineResult<Vec<Option<Record>>> {
        let mut records = Vec::with_capacity(keys.len());
        for keys in keys.chunks(LOAD_KEYS) {
            let loaded = self.env.backend.load(partition, keys, &[]).await.map_err(self.store_failed(op))?;
            records.extend(loaded.records);
        }
        Ok(records)
    }

    /// Reads one record, which may be absent.
    pub(crate) async fn read_one<T: FromRecord>(
        &self,
        op: &'static str,
        partition: Partition,
        key: impl Into<RecordKey>,
    ) -> EngineResult<Option<Arc<T>>> {
        let key = key.into();
        let record = self.read(op, partition, std::slice::from_ref(&key)).await?.pop().flatten();
        typed(&key, record)
    }

    /// Reads records that other records refer to. A missing one is corruption, unless its whole flow has been deleted.
    pub(crate) async fn read_required<T: FromRecord>(
        &self,
        op: &'static str,
        partition: Partition,
        keys: impl IntoIterator<Item = impl Into<RecordKey>>,
    ) -> EngineResult<Vec<Arc<T>>> {
        let keys: Vec<RecordKey> = keys.into_iter().map(Into::into).collect();
        let records = self.read(op, partition, &keys).await?;
        if let Some((RecordKey::Flow(key), _)) = keys.iter().zip(&records).find(|(_, record)| record.is_none()) {
            self.check_flow_exists(op, key.flow_id()).await?;
        }
        keys.iter().zip(records).map(|(key, record)| required(key, record)).collect()
    }

    /// Fails with `flow_not_found` if the flow is gone, for example because retention deleted it during a read.
    pub(crate) async fn check_flow_exists(&self, op: &'static str, flow_id: FlowId) -> EngineResult<()> {
        let header = self.read(op, self.flow_home(flow_id), &[FlowKey::Flow(flow_id).into()]).await?.pop().flatten();
        header.map(drop).ok_or(EngineError::not_found(leasehold_core::error::Entity::Flow))
    }

    /// Reads one of a flow's records.
    pub(crate) async fn read_flow<T: FromRecord>(
        &self,
        op: &'static str,
        key: FlowKey,
    ) -> EngineResult<Option<Arc<T>>> {
        self.read_one(op, self.flow_home(key.flow_id()), key).await
    }

    /// Reads one of the records about suspensions, waitpoints and signals.
    pub(crate) async fn read_wait<T: FromRecord>(
        &self,
        op: &'static str,
        partition: Partition,
        key: WaitKey,
    ) -> EngineResult<Option<Arc<T>>> {
        self.read_one(op, partition, key).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use leasehold_core::record::flow::Edge;
    use uuid::Uuid;

    #[test]
    fn what_another_record_names_and_is_not_there_is_corruption() {
        let key = RecordKey::from(FlowKey::Edge(Uuid::nil().into(), Uuid::nil().into()));
        assert!(typed::<Edge>(&key, None).unwrap().is_none());
        let missing = required::<Edge>(&key, None).unwrap_err();
        assert_eq!(missing.code(), "corruption");
        let other = crate::tests::fixture::created();
        assert_eq!(typed::<Edge>(&key, Some(Record::Execution(other))).unwrap_err().code(), "corruption");
    }
}
