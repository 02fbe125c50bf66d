//! Defines the trait of the records whose key is simply a byte string that each record builds from its own fields. A
//! store keeps them as opaque bytes under that name, so a new kind needs no code in any store.

use super::{RecordKey, RecordKind};
use std::sync::Arc;

/// A record that makes its key from its own fields.
pub trait Named: Sized {
    /// Returns its key, made by [`RecordKind::key`].
    fn key(&self) -> RecordKey;

    /// Estimates the bytes that the record takes in memory, by which the partition's cache bounds its size. A kind that
    /// can be large overrides this.
    fn weight(&self) -> usize {
        300
    }

    /// Returns a record of the same key without content, for a deletion. A kind that can be large overrides this.
    fn stand_in(&self) -> Option<Self> {
        None
    }
}

/// The key of a [`Named`] record.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
pub struct NamedKey {
    /// The kind.
    pub kind: RecordKind,
    /// The name after the byte of the kind.
    #[serde(with = "crate::encoding::binary")]
    pub name: Arc<[u8]>,
}

impl RecordKind {
    /// Joins parts to the key of a [`Named`] record. Keys sort by these bytes, so numbers are big-endian.
    ///
    /// A name that opens with a uuid is in the range [`under`](Self::under) it.
    pub fn key(self, parts: &[&[u8]]) -> RecordKey {
        RecordKey::Named(NamedKey { kind: self, name: parts.concat().into() })
    }
}
