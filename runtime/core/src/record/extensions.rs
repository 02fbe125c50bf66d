//! Lets a record gain optional fields, each under a tag of its own.
//!
//! A program that does not know a tag keeps its bytes and writes them back.

use crate::encoding;
use crate::error::EngineError;
use crate::format::Format;
use crate::tail::Tail;
use std::collections::BTreeMap;

/// The value of one tag.
pub trait Extension: bincode::Encode + bincode::Decode<()> {
    /// Its number. It is unique among all kinds of records, and is never used again for another value.
    const TAG: u16;
}

/// Returns the first format that may hold a tag. The lists of released formats are closed.
const fn first_format(tag: u16) -> Format {
    match tag {
        1..=3 | 10 | 20..=26 | 30..=32 | 50 | 60 | 61 | 75 | 80..=83 => Format::FOUR,
        62..=66 | 100 | 110..=113 | 120 | 121 | 130..=132 | 140..=144 | 150 | 151 | 170 | 185..=187 => Format::FIVE,
        _ => Format::SIX,
    }
}

/// The tagged fields of a record. It is the record's last field, and takes no stored byte while it is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct Extensions(Tail<BTreeMap<u16, Vec<u8>>>);

impl Extensions {
    /// Returns the value of a tag.
    ///
    /// # Errors
    ///
    /// `corruption` if its bytes are no such value.
    pub fn get<T: Extension>(&self) -> Result<Option<T>, EngineError> {
        let bytes = self.0.get().and_then(|tags| tags.get(&T::TAG));
        bytes.map(|bytes| encoding::decode_bare(bytes).map_err(|fault| corrupt(T::TAG, &fault))).transpose()
    }

    /// Sets the value of a tag.
    ///
    /// # Errors
    ///
    /// `corruption` if the value cannot be encoded.
    pub fn set<T: Extension>(&mut self, value: &T) -> Result<(), EngineError> {
        let bytes = bincode::encode_to_vec(value, encoding::config());
        let bytes = bytes.map_err(|error| corrupt(T::TAG, &error.to_string()))?;
        self.0.change(|tags| drop(tags.insert(T::TAG, bytes)));
        Ok(())
    }

    /// Sets the value of a tag, or removes the tag.
    pub(crate) fn keep<T: Extension>(&mut self, value: Option<&T>) -> Result<(), EngineError> {
        self.remove::<T>();
        value.map_or(Ok(()), |value| self.set(value))
    }

    /// Returns true if a tag is set.
    pub fn contains<T: Extension>(&self) -> bool {
        self.0.get().is_some_and(|tags| tags.contains_key(&T::TAG))
    }

    /// Removes a tag.
    pub fn remove<T: Extension>(&mut self) {
        self.0.change(|tags| drop(tags.remove(&T::TAG)));
    }

    /// Returns true if no tag is set.
    pub fn is_empty(&self) -> bool {
        self.0.get().is_none()
    }

    /// Returns the first format that may hold all its tags.
    pub fn first_format(&self) -> Format {
        self.0.get().and_then(|tags| tags.keys().copied().map(first_format).max()).unwrap_or(Format::THREE)
    }

    /// Returns about the bytes that it takes in memory.
    pub fn weight(&self) -> usize {
        self.0.get().map_or(0, |tags| tags.values().map(|bytes| 64 + bytes.len()).sum())
    }
}

fn corrupt(tag: u16, fault: &str) -> EngineError {
    EngineError::corruption("extension", &format!("tag {tag}"), fault)
}
