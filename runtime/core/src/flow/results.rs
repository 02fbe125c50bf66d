//! Builds the payload of a flow member that receives, by name, the results of all the members that it depends on.
//!
//! The member is created with its own payload inside a JSON object, and with [`ENCODING`]. Each time enough of those
//! members have finished for it to run, their results are filled in.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use std::collections::BTreeMap;

pub use crate::command::flow::results::{own_payload, request};

/// The payload encoding of such a member.
pub const ENCODING: &str = "json+results";

/// The JSON object. Users' JSON is carried as its text.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Results {
    /// The member's own payload, if that is JSON.
    payload: Option<Box<RawValue>>,
    /// The member's own payload, if that is not JSON.
    #[serde(skip_serializing_if = "Option::is_none")]
    payload_base64: Option<String>,
    /// The results that are JSON, by the upstream's name.
    #[serde(rename = "results")]
    json: BTreeMap<String, Option<Box<RawValue>>>,
    /// The other results, as base64.
    #[serde(rename = "results_base64", skip_deserializing, skip_serializing_if = "BTreeMap::is_empty")]
    binary: BTreeMap<String, String>,
    /// The state of each upstream that has not succeeded.
    #[serde(skip_deserializing, skip_serializing_if = "BTreeMap::is_empty")]
    pub missing: BTreeMap<String, String>,
    /// The id of each upstream whose result did not fit.
    #[serde(skip_deserializing, skip_serializing_if = "BTreeMap::is_empty")]
    pub too_large: BTreeMap<String, String>,
}

/// Returns the bytes as JSON, or `None` if they are empty. If they are not JSON, the `Err` holds them as base64.
fn json_or_base64(bytes: &[u8]) -> Result<Option<Box<RawValue>>, String> {
    if bytes.is_empty() { Ok(None) } else { serde_json::from_slice(bytes).map_err(|_| STANDARD.encode(bytes)) }
}

impl Results {
    /// Returns an object without results around the member's own payload.
    pub fn around(own: &[u8]) -> Self {
        match json_or_base64(own) {
            Ok(payload) => Self { payload, ..Self::default() },
            Err(text) => Self { payload_base64: Some(text), ..Self::default() },
        }
    }

    /// Keeps the member's own payload and drops the results of an earlier run.
    pub fn emptied(stored: &[u8]) -> Self {
        serde_json::from_slice(stored)
            .map_or_else(|_| Self::around(stored), |old| Self { json: BTreeMap::new(), ..old })
    }

    /// Adds the result of the upstream with this name.
    pub fn insert(&mut self, name: String, result: &[u8]) {
        match json_or_base64(result) {
            Ok(json) => drop(self.json.insert(name, json)),
            Err(text) => drop(self.binary.insert(name, text)),
        }
    }

    pub fn to_bytes(&self) -> Bytes {
        // Writing into memory with string keys cannot fail.
        serde_json::to_vec(self).unwrap_or_default().into()
    }
}
