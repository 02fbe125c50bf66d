//! Reads the constants of the engine from JSON.

use leasehold_core::wire::intern;
use serde::{Deserialize, Deserializer};

/// A constant of the engine. Behind the alias, serde does not try to borrow it from the input.
pub(crate) type Word = &'static str;

pub(crate) fn word<'de, D: Deserializer<'de>>(from: D) -> Result<Word, D::Error> {
    String::deserialize(from).map(|word| intern(&word))
}
