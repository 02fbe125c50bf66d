//! Parses and validates user input, such as JSON, policies and times, for HTTP, the CLI, the SDK and the settings.
//!
//! This crate is internal to `leasehold`. Its items are hidden from the docs.
//!
//! Every refusal names the cause and the remedy. These checks stay out of
//! `leasehold-core`: the engine parses stored requests again, and a stricter
//! rule there would drop work that it has already acknowledged.

#![doc(hidden)]

mod attach;
mod circle;
mod erased;
mod fields;
mod json;
mod json_error;
mod keys;
mod names;
mod policy;
mod priority;
mod text;
mod time;
mod unescape;
mod whole;

pub use attach::attach_limits;
pub use circle::circle;
pub use fields::known_fields;
pub use json::{from_json, from_json_ignoring};
pub use json_error::JsonError;
pub use keys::KeyMode;
pub use names::{nearest, shown, unknown};
pub use policy::policy;
pub use priority::priority;
pub use text::{TextReader, json_bytes, text};
pub use time::{Instant, duration, instant, instant_ms, rfc3339};
pub use unescape::unescaped;

use leasehold_core::error::EngineError;

/// Refused input. The message names cause and remedy; the caller adds the field.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InputError(String);

impl From<InputError> for EngineError {
    fn from(error: InputError) -> Self {
        Self::invalid_input(error.0)
    }
}
