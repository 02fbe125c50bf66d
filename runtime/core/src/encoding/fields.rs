//! Helps serde with two types of fields in the messages between nodes: static strings, which it cannot deserialise into
//! owned data, and byte strings, which it would encode wastefully.

use serde::{Deserialize, Deserializer, Serializer};

/// A `&'static str` field. Without the alias, serde's derive would borrow it from the message.
pub(crate) type Word = &'static str;

/// Reads a [`Word`].
pub(crate) fn word<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Word, D::Error> {
    String::deserialize(deserializer).map(|word| super::intern(&word))
}

/// Encodes a field as one byte string. By default, serde would write an array of numbers.
pub(crate) mod binary {
    use super::{Deserialize, Deserializer, Serializer};

    pub(crate) fn serialize<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(bytes)
    }

    pub(crate) fn deserialize<'de, T: From<Vec<u8>>, D: Deserializer<'de>>(deserializer: D) -> Result<T, D::Error> {
        bytes::Bytes::deserialize(deserializer).map(|bytes| Vec::from(bytes).into())
    }
}
