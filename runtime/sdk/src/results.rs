//! Decodes the result of an execution.

use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::Result;

/// Reads a result as JSON, and a missing result as `null`.
///
/// A handler of `on` stores a `String` without quotes, so text that is not JSON is read as a string.
pub(crate) fn decode<T: DeserializeOwned>(result: Option<&[u8]>) -> Result<T> {
    let bytes = result.unwrap_or(b"null");
    serde_json::from_slice(bytes).or_else(|error| match quote_plain_text(bytes) {
        // A type that also accepts a number, such as `Value`, asks for JSON. Broken JSON must stay an error for it.
        Some(quoted) if serde_json::from_slice::<T>(b"0").is_err() => serde_json::from_slice(&quoted).or(Err(error)),
        _ => Err(error),
    })
}

/// Returns `None` for valid JSON, so that a result of another type is never mistaken for a string.
fn quote_plain_text(bytes: &[u8]) -> Option<Vec<u8>> {
    let text = str::from_utf8(bytes).ok().filter(|_| serde_json::from_slice::<IgnoredAny>(bytes).is_err())?;
    serde_json::to_vec(text).ok()
}
