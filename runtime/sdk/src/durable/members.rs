//! Encodes and decodes the JSON of durable actors' states and arguments, and splits a JSON object into its fields.

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;
use std::collections::BTreeMap;

/// The fields (*members*) of a JSON object, with their values as raw text.
pub(super) type Members = BTreeMap<String, Box<RawValue>>;

/// Decodes JSON. The error names the field.
pub(super) fn decode<T: DeserializeOwned>(json: &[u8]) -> Result<T, String> {
    crate::decoding::decode(json).map_err(|error| error.to_string())
}

/// Serialises a value. `subject` names it in the error.
pub(super) fn encode(subject: &str, value: &impl Serialize) -> Result<Vec<u8>, String> {
    crate::json::to_vec(value).map_err(|error| format!("the {subject} cannot be serialized as JSON: {error}"))
}

/// Returns the fields of a JSON object. For any other input the map is empty.
pub(super) fn members(json: &[u8]) -> Members {
    decode(json).unwrap_or_default()
}
