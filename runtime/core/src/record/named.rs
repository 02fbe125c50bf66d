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

    /// Returns a record with the same key but no content, which a deletion can carry in place of the whole record. A
    /// kind that can be large overrides this. `None` means that the record itself is used.
    fn stand_in(&self) -> Option<Self> {
        None
    }
}

/// The key of a [`Named`] record.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
pub struct NamedKey {
    /// The kind.
    pub kind: RecordKind,
    /// The bytes that the record built from its fields. The stored name is the kind's byte followed by these.
    #[serde(with = "crate::encoding::binary")]
    pub name: Arc<[u8]>,
}

impl RecordKind {
    /// Concatenates parts into the key of a [`Named`] record. Keys sort by these bytes, so numbers must be big-endian.
    ///
    /// If the first part is a uuid, [`under`](Self::under) gives the range of all records that start with it.
    pub fn key(self, parts: &[&[u8]]) -> RecordKey {
        RecordKey::Named(NamedKey { kind: self, name: parts.concat().into() })
    }
}
