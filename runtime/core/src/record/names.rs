//! Builds the sortable names under which a store holds records as opaque bytes, and the ranges that a scan reads.

use super::RecordKind;
use uuid::Uuid;

impl RecordKind {
    /// Returns the records of this kind whose names begin with the id of an execution or a flow.
    pub const fn under(self, id: Uuid) -> RecordRange {
        RecordRange { kind: self, under: Some(id) }
    }
}

/// Records of one kind whose names are adjacent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordRange {
    /// The kind.
    pub kind: RecordKind,
    under: Option<Uuid>,
}

impl From<RecordKind> for RecordRange {
    fn from(kind: RecordKind) -> Self {
        Self { kind, under: None }
    }
}

impl RecordRange {
    /// Returns the bytes that open every name in the range.
    pub fn prefix(&self) -> Vec<u8> {
        name(self.kind, &[self.under.as_ref().map_or(&[][..], |id| id.as_bytes())])
    }
}

/// Encodes a signed number as bytes that sort in the same order. Flipping the sign bit puts negative numbers first.
pub fn ordered(number: i64) -> [u8; 8] {
    (number ^ i64::MIN).to_be_bytes()
}

/// Joins the byte of a kind and the parts of a key to a stored name.
pub(super) fn name(kind: RecordKind, parts: &[&[u8]]) -> Vec<u8> {
    let mut name = Vec::with_capacity(1 + parts.iter().map(|part| part.len()).sum::<usize>());
    name.push(kind.byte());
    for part in parts {
        name.extend_from_slice(part);
    }
    name
}
