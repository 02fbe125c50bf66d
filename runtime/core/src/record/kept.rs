//! Names and encodes the records that a store keeps as opaque bytes.
//!
//! Data that no query filters on needs no columns. Each such record is one row, whose name is the byte of its kind
//! followed by the parts of its key. So a store needs one table for all kinds, and lists a kind by scanning a prefix.

use super::flow::{FlowKey, FlowRecord};
use super::names::{name, ordered};
use super::{NamedRecord, Record, RecordKey, RecordKind, SignalDedupKey, SuspendDedupKey, WaitKey, WaitRecord};
use crate::codec::{decode, encode};
use crate::error::EngineError;
use crate::ids::WaitpointId;
use crate::time::TimestampMs;
use std::sync::Arc;
use uuid::Uuid;

impl WaitKey {
    /// Returns the kind and the stored name. Most names start with the execution's uuid, so that retention finds an
    /// execution's records by a prefix.
    fn kept(&self) -> (RecordKind, Vec<u8>) {
        let of = |kind, parts: &[&[u8]]| (kind, name(kind, parts));
        let uuid = |id: &Uuid| *id.as_bytes();
        let of_waitpoint = |kind, execution: &Uuid, id: WaitpointId, rest: &[u8]| {
            of(kind, &[&uuid(execution), &uuid(&id.as_uuid()), rest])
        };
        match self {
            Self::Waits(id) => of(RecordKind::Waits, &[&uuid(id)]),
            Self::WaitpointOwner(id) => of(RecordKind::WaitpointOwner, &[&uuid(&id.as_uuid())]),
            Self::Waitpoint(execution, id) => of_waitpoint(RecordKind::Waitpoint, execution, *id, &[]),
            Self::Signal(execution, key) => {
                of_waitpoint(RecordKind::Signal, execution, key.waitpoint_id, &uuid(&key.signal_id.as_uuid()))
            }
            Self::SignalBytes(execution, key) => {
                of_waitpoint(RecordKind::SignalBytes, execution, key.waitpoint_id, &uuid(&key.signal_id.as_uuid()))
            }
            Self::SignalDedup(execution, SignalDedupKey { waitpoint_id, key }) => {
                of_waitpoint(RecordKind::SignalDedup, execution, *waitpoint_id, key.as_bytes())
            }
            Self::SuspendDedup(SuspendDedupKey { execution, key }) => {
                of(RecordKind::SuspendDedup, &[&uuid(execution), key.as_bytes()])
            }
            Self::Suspended(TimestampMs(since), id) => of(RecordKind::Suspended, &[&ordered(*since), &uuid(id)]),
            Self::Keyring => of(RecordKind::Keyring, &[]),
        }
    }
}

impl FlowKey {
    /// Returns the kind and the stored name, which starts with the flow's id.
    fn kept(&self) -> (RecordKind, Vec<u8>) {
        let flow = *self.flow_id().as_uuid().as_bytes();
        let of = |kind, parts: &[&[u8]]| {
            let mut all: Vec<&[u8]> = vec![&flow];
            all.extend_from_slice(parts);
            (kind, name(kind, &all))
        };
        match self {
            Self::Flow(_) => of(RecordKind::Flow, &[]),
            Self::Summary(_) => of(RecordKind::Summary, &[]),
            Self::MemberPage(_, page) => of(RecordKind::MemberPage, &[&page.to_be_bytes()]),
            Self::Member(_, id) => of(RecordKind::Member, &[id.as_bytes()]),
            Self::Edge(_, id) => of(RecordKind::Edge, &[id.as_uuid().as_bytes()]),
            Self::OutPage(_, id, page) => of(RecordKind::OutPage, &[id.as_bytes(), &page.to_be_bytes()]),
            Self::InPage(_, id, page) => of(RecordKind::InPage, &[id.as_bytes(), &page.to_be_bytes()]),
            Self::Continuation(_) => of(RecordKind::Continuation, &[]),
            Self::SiblingCancels(_, id) => of(RecordKind::SiblingCancels, &[id.as_bytes()]),
            Self::PendingCancels(_) => of(RecordKind::PendingCancels, &[]),
            Self::Build(_) => of(RecordKind::Build, &[]),
        }
    }
}

impl RecordKey {
    /// The kind and the name under which a store keeps the record; none for
    /// kinds that have columns of their own.
    pub fn kept(&self) -> Option<(RecordKind, Vec<u8>)> {
        match self {
            Self::Wait(key) => Some(key.kept()),
            Self::Flow(key) => Some(key.kept()),
            Self::Named(key) => Some((key.kind, name(key.kind, &[&key.name]))),
            Self::Execution(_) | Self::Attempt(_) | Self::Idempotency(_) | Self::Lane(_) => None,
        }
    }
}

/// Generates `bytes_of` and `record_of`, which encode and decode a kept record of any kind. The invocation lists the
/// kinds of waits and flows, and `NamedRecord` handles all others.
macro_rules! codecs {
    ($($wrap:ident $records:ident: $($kind:ident)+;)+) => {
        fn bytes_of(record: &Record) -> Option<Result<Vec<u8>, EngineError>> {
            match record {
                $($(Record::$wrap($records::$kind(kept)) => Some(encode(&**kept)),)+)+
                Record::Named(named) => Some(named.encode()),
                Record::Execution(_) | Record::Attempt(_) | Record::Idempotency(_) | Record::Lane(_) => None,
            }
        }

        fn record_of(kind: RecordKind, bytes: &[u8]) -> Result<Record, EngineError> {
            match kind {
                $($(RecordKind::$kind => Ok(Record::$wrap($records::$kind(Arc::new(decode(bytes)?)))),)+)+
                _ => NamedRecord::decode(kind, bytes).map(Record::Named),
            }
        }
    };
}

codecs! {
    Wait WaitRecord: Waits Waitpoint WaitpointOwner Signal SignalBytes SignalDedup SuspendDedup Suspended Keyring;
    Flow FlowRecord:
        Flow Summary MemberPage Member Edge OutPage InPage Continuation SiblingCancels PendingCancels
        Build;
}

impl Record {
    /// The bytes a store keeps; none for kinds that have columns of their
    /// own.
    ///
    /// # Errors
    ///
    /// `corruption` for a record over the size limit.
    pub fn kept_bytes(&self) -> Option<Result<Vec<u8>, EngineError>> {
        bytes_of(self)
    }

    /// Reads a kept record back from the name and the bytes a store has.
    ///
    /// # Errors
    ///
    /// `corruption` for bytes that are no record of this kind, and for a
    /// record that belongs under another name.
    pub fn from_kept(kind: RecordKind, name: &[u8], bytes: &[u8]) -> Result<Self, EngineError> {
        let record = record_of(kind, bytes)?;
        match record.key().kept() {
            Some((_, own)) if own == name => Ok(record),
            _ => Err(EngineError::corruption(record.key().kind(), "name", "it belongs to another record")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::{EdgeId, ExecutionId, FlowId, SignalId};
    use crate::record::{RecordRange, SignalKey};

    fn uuid(number: u128) -> Uuid {
        Uuid::from_u128(number)
    }

    #[test]
    fn names_sort_as_their_keys_do_within_a_kind() {
        let at = |since, id| RecordKey::from(WaitKey::Suspended(TimestampMs(since), uuid(id)));
        let keys = [at(i64::MIN, 9), at(-1, 1), at(0, 0), at(0, 1), at(5, 0), at(i64::MAX, 0)];
        let names: Vec<_> = keys.iter().map(|key| key.kept().unwrap().1).collect();
        assert!(names.is_sorted());
        let flow = |id| RecordKey::from(FlowKey::Flow(FlowId::from_uuid(uuid(id))));
        assert!(flow(1).kept().unwrap().1 < flow(2).kept().unwrap().1);
    }

    #[test]
    fn names_of_different_records_differ() {
        let (waitpoint, flow) = (WaitpointId::from_uuid(uuid(1)), FlowId::from_uuid(uuid(1)));
        let signal = SignalKey { waitpoint_id: waitpoint, signal_id: SignalId::from_uuid(uuid(1)) };
        let dedup =
            |key: &str| WaitKey::SignalDedup(uuid(1), SignalDedupKey { waitpoint_id: waitpoint, key: key.into() });
        let keys: Vec<RecordKey> = vec![
            WaitKey::Waits(uuid(1)).into(),
            WaitKey::Waitpoint(uuid(1), waitpoint).into(),
            WaitKey::Signal(uuid(1), signal).into(),
            WaitKey::SignalBytes(uuid(1), signal).into(),
            dedup("a").into(),
            dedup("ab").into(),
            WaitKey::SuspendDedup(SuspendDedupKey { execution: uuid(1), key: "a".into() }).into(),
            WaitKey::Suspended(TimestampMs(1), uuid(1)).into(),
            WaitKey::Keyring.into(),
            WaitKey::WaitpointOwner(waitpoint).into(),
            FlowKey::Flow(flow).into(),
            FlowKey::Summary(flow).into(),
            FlowKey::MemberPage(flow, 1).into(),
            FlowKey::Member(flow, uuid(1)).into(),
            FlowKey::Edge(flow, EdgeId::from_uuid(uuid(1))).into(),
            FlowKey::OutPage(flow, uuid(1), 1).into(),
            FlowKey::InPage(flow, uuid(1), 1).into(),
            FlowKey::Continuation(flow).into(),
            FlowKey::SiblingCancels(flow, uuid(1)).into(),
            FlowKey::PendingCancels(flow).into(),
            FlowKey::Build(flow).into(),
        ];
        let mut names: Vec<_> = keys.iter().map(|key| key.kept().unwrap().1).collect();
        names.sort();
        names.dedup();
        assert_eq!(names.len(), keys.len());
    }

    #[test]
    fn a_record_is_read_back_under_its_own_name_and_under_no_other() {
        let key = SignalKey { waitpoint_id: WaitpointId::from_uuid(uuid(1)), signal_id: SignalId::from_uuid(uuid(2)) };
        let bytes =
            crate::record::SignalBytes { key, bytes: vec![1, 2, 3], execution_id: ExecutionId::from_parts(0, uuid(1)) };
        let record = Record::Wait(WaitRecord::SignalBytes(Arc::new(bytes)));
        let (kind, name) = record.key().kept().unwrap();
        let encoded = record.kept_bytes().unwrap().unwrap();
        assert_eq!(Record::from_kept(kind, &name, &encoded).unwrap(), record);
        let other = SignalKey { signal_id: SignalId::from_uuid(uuid(3)), ..key };
        let (_, other) = RecordKey::from(WaitKey::SignalBytes(uuid(1), other)).kept().unwrap();
        assert!(Record::from_kept(kind, &other, &encoded).is_err());
        assert!(Record::from_kept(RecordKind::Keyring, &name, &encoded).is_err());
    }

    #[test]
    fn a_name_begins_with_its_kind_and_its_execution() {
        let key = RecordKey::from(WaitKey::Waitpoint(Uuid::max(), WaitpointId::from_uuid(uuid(0))));
        let (kind, name) = key.kept().unwrap();
        assert_eq!(name, [&[9][..], &[255; 16], &[0; 16]].concat());
        assert_eq!(kind.under(Uuid::max()).prefix(), name[..17]);
        assert_eq!(RecordRange::from(kind).prefix(), [9]);
    }
}
