//! Parses and serialises identifiers as plain strings. Deserialising goes through each type's own parser, so an
//! identifier from JSON is validated like any other.

use std::fmt;
use std::marker::PhantomData;
use std::str::FromStr;

use serde::Deserializer;
use serde::de::{Error, Visitor};
use uuid::Uuid;

/// The maximum number of characters that an error quotes from a refused text, which may have any length.
const SHOWN_CHARS: usize = 80;

/// The beginning of a text from outside, for an error message.
pub(crate) fn shown(text: &str) -> String {
    text.chars().take(SHOWN_CHARS).collect()
}

/// Parses a uuid only in its hyphenated lower-case form. Other spellings would give one record several names.
pub(super) fn canonical_uuid(text: &str) -> Option<Uuid> {
    let uuid = Uuid::try_parse(text).ok()?;
    let mut buffer = Uuid::encode_buffer();
    (uuid.hyphenated().encode_lower(&mut buffer) == text).then_some(uuid)
}

/// A serde visitor that parses a string as a `T`. `expecting` describes the form in errors.
struct Text<T> {
    expecting: &'static str,
    into: PhantomData<T>,
}

impl<T> Visitor<'_> for Text<T>
where
    T: FromStr,
    T::Err: fmt::Display,
{
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.expecting)
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<T, E> {
        text.parse().map_err(E::custom)
    }
}

/// Decodes a string through the type's own parser, without an intermediate copy.
pub(crate) fn deserialize<'de, T, D>(deserializer: D, expecting: &'static str) -> Result<T, D::Error>
where
    D: Deserializer<'de>,
    T: FromStr,
    T::Err: fmt::Display,
{
    deserializer.deserialize_str(Text { expecting, into: PhantomData })
}

/// Implements serde, and the OpenAPI schema, as a plain string for a type that has `Display` and `FromStr`.
macro_rules! serde_as_text {
    ($name:ident, $expecting:literal) => {
        crate::schema::described!($name, text($expecting));

        impl serde::Serialize for $name {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }

        impl<'de> serde::Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                crate::ids::text::deserialize(deserializer, $expecting)
            }
        }
    };
}

pub(crate) use serde_as_text;
