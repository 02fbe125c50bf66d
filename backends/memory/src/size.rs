//! Measures commits and the answers of reads in rows and bytes.
//!
//! The simulated network derives the duration of a call from this size, so that larger calls take longer.

use leasehold_backend::{
    AuditPage, Batch, DueEntry, Ended, ExpiredLease, HeadPages, InboxEntry, KeyPage, Loaded, LoggedEvent, ReadyGroup,
    StoredIndex,
};
use leasehold_core::event::EventId;
use leasehold_core::ids::{ExecutionId, LaneId};
use leasehold_core::record::{Attempt, Blob, Execution, Record};
use leasehold_core::time::TimestampMs;
use std::sync::Arc;

/// The assumed bytes of a row without its payload or result.
const ROW_BYTES: usize = 256;

/// The size of a request or an answer.
#[derive(Clone, Copy, Default)]
pub(crate) struct Size {
    pub rows: usize,
    pub bytes: usize,
}

impl Size {
    const fn of(rows: usize, blob_bytes: usize) -> Self {
        Self { rows, bytes: rows * ROW_BYTES + blob_bytes }
    }

    const fn plus(self, other: Self) -> Self {
        Self { rows: self.rows + other.rows, bytes: self.bytes + other.bytes }
    }
}

/// A value that travels between a node and the store. By default it is one row.
pub(crate) trait Measured {
    fn size(&self) -> Size {
        Size::of(1, 0)
    }
}

impl Measured for () {}
impl Measured for Arc<Attempt> {}
impl Measured for Arc<Execution> {}
impl Measured for AuditPage {}
impl Measured for DueEntry {}
impl Measured for Ended {}
impl Measured for EventId {}
impl Measured for ExecutionId {}
impl Measured for ExpiredLease {}
impl Measured for InboxEntry {}
impl Measured for KeyPage {}
impl Measured for LaneId {}
impl Measured for LoggedEvent {}
impl Measured for ReadyGroup {}
impl Measured for Record {}
impl Measured for StoredIndex {}
impl Measured for TimestampMs {}

impl Measured for Blob {
    fn size(&self) -> Size {
        Size::of(1, self.len())
    }
}

impl<T: Measured> Measured for Option<T> {
    fn size(&self) -> Size {
        self.as_ref().map_or_default(T::size)
    }
}

impl<T: Measured> Measured for Vec<T> {
    fn size(&self) -> Size {
        self.iter().map(T::size).fold(Size::default(), Size::plus)
    }
}

impl Measured for Loaded {
    fn size(&self) -> Size {
        self.records.size().plus(self.blobs.size())
    }
}

impl Measured for HeadPages {
    fn size(&self) -> Size {
        self.active.size().plus(self.groups.size()).plus(self.due.size()).plus(self.kept.size())
    }
}

impl Measured for Batch {
    fn size(&self) -> Size {
        let blobs = self.parts.iter().flat_map(|part| &part.changes.blobs).filter_map(|blob| blob.bytes.as_ref());
        Size::of(self.parts.iter().map(|part| part.changes.rows()).sum(), blobs.map(Blob::len).sum())
    }
}
