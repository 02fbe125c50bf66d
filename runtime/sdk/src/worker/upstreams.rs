//! Extracts the results of the members on which a flow member depends.
//!
//! The engine combines the member's own payload and those results into one JSON object, which this file takes apart.

use super::{Call, FromCall, HandlerError, Payload, Rejection, category};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use leasehold_core::ids::ExecutionId;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;
use std::collections::BTreeMap;

/// The input of a member declared with [`crate::Flow::with_results`]: its own payload, and its upstreams' results.
///
/// The JSON object always has `payload` and `results`, with `null` for an absent payload or result. The other fields
/// appear only when needed. `payload_base64` and `results_base64` contain values that are not JSON, and `missing` has
/// the state of each upstream that has not succeeded.
///
/// If the results exceed 1 MiB in total, `too_large` has the execution id of each upstream whose result did not fit.
/// Read that result from `/v1/executions/{E}/result`.
///
/// The methods return permanent errors, except that a value of the wrong type is a transient error.
///
/// ```
/// # use leasehold_sdk::{HandlerError, Json, Upstreams};
/// async fn report(upstreams: Upstreams) -> Result<Json<u64>, HandlerError> {
///     Ok(Json(upstreams.result::<u64>("europe")? + upstreams.result::<u64>("asia")?))
/// }
/// ```
#[derive(Clone, Debug, Deserialize)]
pub struct Upstreams {
    payload: Box<RawValue>,
    payload_base64: Option<String>,
    results: BTreeMap<String, Box<RawValue>>,
    #[serde(default)]
    results_base64: BTreeMap<String, String>,
    #[serde(default)]
    missing: BTreeMap<String, String>,
    #[serde(default)]
    too_large: BTreeMap<String, ExecutionId>,
}

/// Returns the permanent error for a value that is missing or damaged.
fn unreadable(name: &str, cause: impl std::fmt::Display) -> HandlerError {
    HandlerError::permanent(format!("{name}: {cause}")).with_category(category::EXTRACTOR_PAYLOAD_DECODE)
}

/// Returns the error for a value of another type. It is retried, because a worker with newer code may decode it.
fn undecodable(name: &str, cause: &serde_json::Error) -> HandlerError {
    HandlerError::transient(format!("{name}: {cause}")).with_category(category::EXTRACTOR_PAYLOAD_DECODE)
}

impl Upstreams {
    /// Reads the member's own payload as JSON.
    pub fn payload<T: DeserializeOwned>(&self) -> Result<T, HandlerError> {
        crate::decoding::decode(&self.payload_bytes()?).map_err(|error| undecodable("payload", &error))
    }

    /// Returns the member's own payload; `null` if it has none.
    pub fn payload_bytes(&self) -> Result<Vec<u8>, HandlerError> {
        match &self.payload_base64 {
            Some(text) => STANDARD.decode(text).map_err(|error| unreadable("payload", error)),
            None => Ok(self.payload.get().into()),
        }
    }

    /// Reads an upstream's result as JSON.
    pub fn result<T: DeserializeOwned>(&self, name: &str) -> Result<T, HandlerError> {
        crate::results::decode(Some(&self.result_bytes(name)?)).map_err(|error| undecodable(name, &error))
    }

    /// Returns an upstream's result; `null` if it completed without one.
    pub fn result_bytes(&self, name: &str) -> Result<Vec<u8>, HandlerError> {
        if let Some(text) = self.results_base64.get(name) {
            return STANDARD.decode(text).map_err(|error| unreadable(name, error));
        }
        if let Some(state) = self.missing.get(name) {
            return Err(unreadable(name, format!("this member has no result, because its state is {state}")));
        }
        if let Some(id) = self.too_large.get(name) {
            return Err(unreadable(name, format!("the result is too large to pass on; read it from {id}")));
        }
        let unknown = || leasehold_input::unknown("upstream", name, &self.names().collect::<Vec<_>>());
        self.results.get(name).map(|json| json.get().into()).ok_or_else(|| unreadable("results", unknown()))
    }

    /// Returns the names of the upstreams that have completed.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.results.keys().chain(self.results_base64.keys()).chain(self.too_large.keys()).map(String::as_str)
    }

    /// Returns the state of each upstream that has not completed.
    pub const fn missing(&self) -> &BTreeMap<String, String> {
        &self.missing
    }

    /// Returns the executions whose results did not fit into the payload.
    pub const fn too_large(&self) -> &BTreeMap<String, ExecutionId> {
        &self.too_large
    }
}

impl FromCall for Upstreams {
    fn from_call(call: &Call) -> Result<Self, Rejection> {
        Payload::from_call(call).map(|Payload(upstreams)| upstreams).map_err(|rejection| Rejection {
            reason: format!("{}; declare the member with `with_results`", rejection.reason),
            ..rejection
        })
    }
}
