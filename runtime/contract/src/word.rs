//! Deserialises fields of type `&'static str`, which hold one of the engine's fixed strings.

use leasehold_core::wire::intern;
use serde::{Deserialize, Deserializer};

/// One of the engine's fixed strings. Serde would try to borrow a plain `&str` field from the input, and the alias
/// prevents that.
pub(crate) type Word = &'static str;

/// Reads a string, and interns it to give it a static lifetime.
pub(crate) fn word<'de, D: Deserializer<'de>>(from: D) -> Result<Word, D::Error> {
    String::deserialize(from).map(|word| intern(&word))
}
