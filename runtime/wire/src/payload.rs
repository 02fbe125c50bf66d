//! Carries payloads and results as JSON, beside their base64 form.
//!
//! A user's JSON travels as its text, so numbers, order and spelling stay as they are.

use crate::base64::Base64;
use bytes::Bytes;
use leasehold_contract::EngineError;
use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use std::fmt;
use utoipa::ToSchema;

/// The encoding stored with bytes that were given as JSON.
const ENCODING: &str = "json";

/// The deepest nesting in an answer's JSON payload. Common parsers stop at 64 levels.
const DEPTH_MAX: u8 = 48;

/// A field with any JSON in it. Unlike `Option`, it distinguishes `null` from an absent field.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
#[schema(value_type = Value, description = "Any JSON. It is stored as the text that was sent.")]
pub struct JsonPayload(Option<Box<RawValue>>);

impl<'de> Deserialize<'de> for JsonPayload {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Box::deserialize(deserializer).map(|json| Self(Some(json)))
    }
}

/// Bytes from one of the two forms, with their encoding.
pub struct Given {
    /// The content, if either form was given.
    pub bytes: Option<Bytes>,
    /// The label of the content's encoding.
    pub encoding: Option<String>,
}

impl JsonPayload {
    /// Returns true if the request lacks the field.
    pub const fn is_absent(&self) -> bool {
        self.0.is_none()
    }

    /// Returns the content of whichever field the request has: this JSON field, or its base64 alternative.
    ///
    /// `names` are the names of the two fields, in that order. Giving both is an error, unless the JSON is `null`.
    pub fn or_base64(
        self,
        base64: Option<Base64>,
        encoding: Option<String>,
        names: [&str; 2],
    ) -> Result<Given, EngineError> {
        let [json_name, base64_name] = names;
        match (self.0, base64) {
            (Some(json), None) => Ok(Given {
                bytes: Some(String::from(Box::<str>::from(json)).into()),
                encoding: encoding.or_else(|| Some(ENCODING.to_owned())),
            }),
            (Some(json), Some(_)) if json.get() != "null" => {
                Err(EngineError::invalid_input(format!("{json_name} and {base64_name}: give only one of them")))
            }
            (_, base64) => {
                let remedy = format!("; JSON and plain text go into `{json_name}`");
                Ok(Given { bytes: base64.map(|text| text.decoded_or(base64_name, &remedy)).transpose()?, encoding })
            }
        }
    }
}

/// Returns stored bytes as JSON, if every common parser can read them.
///
/// One payload with deep nesting, a number beyond `f64` or half a surrogate pair
/// would make a whole answer unreadable. Such a payload travels as base64 only.
pub fn as_json(bytes: &[u8]) -> Option<Box<RawValue>> {
    Portable(DEPTH_MAX).deserialize(&mut serde_json::Deserializer::from_slice(bytes)).ok()?;
    serde_json::from_slice(bytes).ok()
}

/// Parses a value without keeping it, within the given number of levels.
#[derive(Clone, Copy)]
struct Portable(u8);

impl<'de> DeserializeSeed<'de> for Portable {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(Self(self.0.checked_sub(1).ok_or_else(|| Error::custom("too deep"))?))
    }
}

macro_rules! accept {
    ($($visit:ident($($value:ty)?)),*) => {
        $(fn $visit<E: Error>(self $(, _: $value)?) -> Result<(), E> { Ok(()) })*
    };
}

impl<'de> Visitor<'de> for Portable {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    accept!(visit_unit(), visit_bool(bool), visit_i64(i64), visit_u64(u64), visit_f64(f64), visit_str(&str));

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        while items.next_element_seed(self)?.is_some() {}
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<(), A::Error> {
        while members.next_entry_seed(self, self)?.is_some() {}
        Ok(())
    }
}
