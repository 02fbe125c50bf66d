//! Converts [kept records](crate#terms) to and from the binary name and the opaque bytes that a store holds.
//!
//! The core defines both the name and the bytes. All stores use these helpers, which also verify that a record that
//! is read back belongs under its name.
//!
//! Only executions, attempts, lanes and the idempotency keys of submits have their own tables. All other records are
//! kept records, so a new kind of record needs no new table. The first byte of a name gives the record's kind.

use crate::{StoreError, StoreResult};
use leasehold_core::error::EngineError;
use leasehold_core::partition::Partition;
use leasehold_core::record::{Record, RecordKey, RecordKind, RecordRange};
use std::fmt;
use std::ops::Range;

/// The kind and the name under which a record is kept.
///
/// # Errors
///
/// [`StoreError::Permanent`] for a record that has columns of its own.
pub fn kept_name(key: &RecordKey) -> StoreResult<(RecordKind, Vec<u8>)> {
    key.kept().ok_or_else(|| StoreError::permanent(format!("{key:?} is not the key of a named record")))
}

/// The name under which a record is kept, and its bytes.
///
/// # Errors
///
/// [`StoreError::Permanent`] for a record that has columns of its own and for
/// one over the size limit.
pub fn kept_row(record: &Record) -> StoreResult<(Vec<u8>, Vec<u8>)> {
    let (_, name) = kept_name(&record.key())?;
    match record.kept_bytes() {
        Some(Ok(bytes)) => Ok((name, bytes)),
        Some(Err(error)) => Err(StoreError::permanent(error.to_string())),
        None => Err(StoreError::permanent(format!("{:?} cannot be encoded as a named record", record.key()))),
    }
}

/// Reads a kept record back from what a store has under a name.
///
/// # Errors
///
/// [`StoreError::Corrupt`], with the partition and the name, if the bytes do not decode as this kind or the record
/// belongs under a different name.
pub fn kept_record(partition: Partition, kind: RecordKind, name: &[u8], bytes: &[u8]) -> StoreResult<Record> {
    Record::from_kept(kind, name, bytes).map_err(|error| {
        let place = format!("kept[{}/{}]", partition.number(), Hex(name));
        EngineError::corruption(&place, "record", &error.to_string()).into()
    })
}

/// Returns the bounds of the names to scan in `range`, starting after the key `after`.
///
/// # Errors
///
/// [`StoreError::Permanent`] if the kind does not support scans, or the key is outside the range.
pub fn kept_bounds(range: RecordRange, after: Option<&RecordKey>) -> StoreResult<Range<Vec<u8>>> {
    if !range.kind.is_listed() {
        return Err(StoreError::permanent(format!("records of the kind {:?} cannot be listed", range.kind)));
    }

    let mut start = range.prefix();
    let mut end = range.prefix();
    if let Some(key) = after {
        let (_, name) = kept_name(key)?;
        if !name.starts_with(&start) {
            return Err(StoreError::permanent(format!("{key:?} is outside {range:?}")));
        }
        // Appending a zero byte gives the smallest name after this one.
        start = name;
        start.push(0);
    }

    // Incrementing the prefix gives the smallest name that no longer starts with it.
    while let Some(last) = end.pop() {
        if last < u8::MAX {
            end.push(last + 1);
            break;
        }
    }
    Ok(start..end)
}

/// Displays bytes as hexadecimal.
struct Hex<'b>(&'b [u8]);

impl fmt::Display for Hex<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use leasehold_core::ids::{SignalId, WaitpointId};
    use leasehold_core::record::{SignalBytes, SignalKey, WaitRecord};
    use std::sync::Arc;
    use uuid::Uuid;

    fn bytes_of_a_signal(number: u128) -> Record {
        let key = SignalKey {
            waitpoint_id: WaitpointId::from_uuid(Uuid::from_u128(number)),
            signal_id: SignalId::from_uuid(Uuid::from_u128(2)),
        };
        Record::Wait(WaitRecord::SignalBytes(Arc::new(SignalBytes {
            key,
            bytes: vec![1, 2, 3],
            execution_id: leasehold_core::ids::ExecutionId::from_parts(7, uuid::Uuid::nil()),
        })))
    }

    #[test]
    fn a_record_reads_back_under_its_name_and_is_reported_with_any_other() {
        let (name, bytes) = kept_row(&bytes_of_a_signal(1)).unwrap();
        let read = |name: &[u8], bytes: &[u8]| kept_record(Partition::flow(7), RecordKind::SignalBytes, name, bytes);
        assert_eq!(read(&name, &bytes).unwrap(), bytes_of_a_signal(1));
        let (other, _) = kept_row(&bytes_of_a_signal(255)).unwrap();
        for (name, bytes) in [(&other, &bytes[..]), (&other, &[][..])] {
            let error = read(name, bytes).unwrap_err();
            assert!(matches!(error, StoreError::Corrupt(_)), "{error:?}");
            let place = format!("kept[7/0b{:032x}{:032x}{:032x}]", 0, 255, 2);
            assert!(error.to_string().contains(&place), "{error}");
        }
    }

    #[test]
    fn a_record_with_columns_of_its_own_has_no_name() {
        assert!(matches!(kept_name(&RecordKey::Execution(Uuid::nil())), Err(StoreError::Permanent { .. })));
    }
}
