//! Defines the records of a journal. Their keys begin with the execution's uuid, so retention finds them by a prefix.
//!
//! Each entry is one `StoredStep`, so an append rewrites no earlier entry. Records have a size limit, so a value over
//! 64 KiB is split into parts, and continues in `StepBytes` records.

use super::head::Sums;
use super::{Binary, EntryKind, JsonText, PostedSpawn, StepEntry};
use crate::error::EngineError;
use crate::ids::ExecutionId;
use crate::record::{Extensions, Named, RecordKey, RecordKind};
use bincode::{Decode, Encode};
use bytes::Bytes;
use std::sync::Arc;

/// The most bytes of a value that one record holds.
pub const PART_BYTES: usize = 64 << 10;

/// The record of an entry, with the first part of its value. Apart from an erasure, only its extensions change.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct StoredStep {
    execution_id: ExecutionId,
    /// The entry. Its value is cut after the first part.
    pub(crate) entry: StepEntry,
    /// The bytes of the value in further parts.
    rest: u32,
    /// The total bytes and messages of all earlier entries. A workflow's restart discards the entries before some
    /// position, and can then update the journal's totals by reading only one entry.
    pub(crate) before: Sums,
    extensions: Extensions,
}

/// A further part of a large value.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct StepBytes {
    execution_id: ExecutionId,
    seq: u64,
    part: u32,
    bytes: Binary,
}

/// Maps the idempotency key of a message to the message's entry. It stays even after a restart has deleted that entry.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct MessageKey {
    pub(crate) execution_id: ExecutionId,
    pub(crate) key: String,
    pub(crate) seq: u64,
}

/// Returns the bytes of an entry's value, in whichever form.
fn value_of(entry: &mut StepEntry) -> Option<&mut Bytes> {
    entry.value.as_mut().map(|JsonText(bytes)| bytes).or(entry.value_base64.as_mut().map(|Binary(bytes)| bytes))
}

impl StoredStep {
    /// Returns the child that the entry is about.
    pub const fn child_id(&self) -> Option<ExecutionId> {
        self.entry.child_id
    }

    /// Splits an entry into its `StoredStep` and the further parts of a large value.
    pub(crate) fn split(execution_id: ExecutionId, mut entry: StepEntry, before: Sums) -> (Self, Vec<StepBytes>) {
        let seq = entry.seq;
        let mut rest = Bytes::new();
        if let Some(value) = value_of(&mut entry) {
            // Copy the first part, because the value may be a slice of a large request, which the cache would then keep
            // alive.
            rest = std::mem::take(value);
            *value = Bytes::copy_from_slice(&rest.split_to(rest.len().min(PART_BYTES)));
        }
        let first = Self { execution_id, entry, rest: rest.len() as u32, before, extensions: Extensions::default() };
        let parts = (0..).zip(rest.chunks(PART_BYTES)).map(|(part, bytes)| StepBytes {
            execution_id,
            seq,
            part,
            bytes: Binary(rest.slice_ref(bytes)),
        });
        (first, parts.collect())
    }

    /// Returns the key of an entry. Keys sort by `seq`.
    pub fn key_of(id: ExecutionId, seq: u64) -> RecordKey {
        RecordKind::StepEntry.key(&[id.uuid().as_bytes(), &seq.to_be_bytes()])
    }

    /// Returns the number of the entry.
    pub const fn seq(&self) -> u64 {
        self.entry.seq
    }

    /// Returns the kind of the entry.
    pub const fn kind(&self) -> EntryKind {
        self.entry.kind
    }

    /// Returns what the parent knows of its child, if the entry started a child that may be in another partition.
    pub fn posted(&self) -> Result<Option<PostedSpawn>, EngineError> {
        self.extensions.get()
    }

    /// Returns a copy with this knowledge of the child.
    pub(crate) fn with_posted(&self, tag: &PostedSpawn) -> Result<Self, EngineError> {
        let mut next = self.clone();
        next.extensions.set(tag)?;
        Ok(next)
    }

    /// Returns the size of the entry with its whole value.
    pub fn size(&self) -> usize {
        self.entry.size() + self.rest as usize
    }

    /// Returns records without content that have the keys of the further parts, so that those can be deleted without a
    /// load.
    pub(crate) fn hollow_parts(&self) -> impl Iterator<Item = StepBytes> {
        (0..self.rest.div_ceil(PART_BYTES as u32)).map(|part| StepBytes::hollow(self.execution_id, self.seq(), part))
    }

    /// Returns the keys of the further parts of its value, in order.
    pub fn part_keys(&self) -> Vec<RecordKey> {
        self.hollow_parts().map(|part| part.key()).collect()
    }

    /// Returns the entry with its whole value, given the records of [`Self::part_keys`].
    ///
    /// # Errors
    ///
    /// `corruption` if they do not add up to the value.
    pub fn shown(&self, parts: &[Arc<StepBytes>]) -> Result<StepEntry, EngineError> {
        let found: usize = parts.iter().map(|part| part.bytes.0.len()).sum();
        if found != self.rest as usize {
            let fault = format!("entry {} of {} has {found} of {} bytes", self.seq(), self.execution_id, self.rest);
            return Err(EngineError::corruption("step", "value", &fault));
        }
        let mut entry = self.entry.clone();
        if let Some(value) = value_of(&mut entry).filter(|_| found > 0) {
            let all: Vec<&[u8]> =
                std::iter::once(&value[..]).chain(parts.iter().map(|part| &part.bytes.0[..])).collect();
            *value = all.concat().into();
        }
        Ok(entry)
    }
}

impl Named for StoredStep {
    fn key(&self) -> RecordKey {
        Self::key_of(self.execution_id, self.seq())
    }

    fn weight(&self) -> usize {
        size_of::<Self>() + self.entry.size()
    }

    fn stand_in(&self) -> Option<Self> {
        let entry = StepEntry { seq: self.seq(), ..StepEntry::default() };
        Some(Self::split(self.execution_id, entry, Sums::default()).0)
    }
}

impl StepBytes {
    /// Returns a part without content, which stands for the real one in a deletion.
    fn hollow(execution_id: ExecutionId, seq: u64, part: u32) -> Self {
        Self { execution_id, seq, part, bytes: Binary(Bytes::new()) }
    }
}

impl Named for StepBytes {
    fn key(&self) -> RecordKey {
        RecordKind::StepBytes.key(&[
            self.execution_id.uuid().as_bytes(),
            &self.seq.to_be_bytes(),
            &self.part.to_be_bytes(),
        ])
    }

    fn weight(&self) -> usize {
        200 + self.bytes.0.len()
    }

    fn stand_in(&self) -> Option<Self> {
        Some(Self::hollow(self.execution_id, self.seq, self.part))
    }
}

impl MessageKey {
    pub(crate) fn key_of(id: ExecutionId, key: &str) -> RecordKey {
        RecordKind::MessageKey.key(&[id.uuid().as_bytes(), key.as_bytes()])
    }
}

impl Named for MessageKey {
    fn key(&self) -> RecordKey {
        Self::key_of(self.execution_id, &self.key)
    }
}
