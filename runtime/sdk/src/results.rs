//! Decodes the result of an execution, and the values in a journal.
//!
//! Both are usually JSON. But a handler can also return plain text, which a caller should still be able to read as a
//! `String`.

use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::Result;

/// Reads a result as JSON, and a missing result as `null`.
///
/// A handler registered with `WorkerBuilder::on` stores a `String` result without quotes. So if decoding fails, text
/// that is not JSON is read as a string, and so is text that looks like a number or a boolean.
pub(crate) fn decode<T: DeserializeOwned>(result: Option<&[u8]>) -> Result<T> {
    // Valid JSON that is `null`, an array, an object or a string is never taken for text.
    json_or_text(result, |text| !text.trim_start().starts_with(['n', '[', '{', '"']) || !is_json(text))
}

/// Reads a step's value or a message. Unlike [`decode`], it never reads a number or a boolean as a string.
pub(crate) fn decode_value<T: DeserializeOwned>(value: Option<&[u8]>) -> Result<T> {
    json_or_text(value, |text| !is_json(text))
}

/// Decodes JSON. If that fails and `may_be_text` agrees, decodes the bytes as the content of a string.
fn json_or_text<T: DeserializeOwned>(bytes: Option<&[u8]>, may_be_text: fn(&str) -> bool) -> Result<T> {
    let bytes = bytes.unwrap_or(b"null");
    crate::decoding::decode(bytes).or_else(|error| match str::from_utf8(bytes) {
        // Decoding `0` tests whether `T` also accepts a number, as `Value` does. Such a type expects JSON, so broken
        // JSON must stay an error for it.
        Ok(text) if may_be_text(text) && serde_json::from_slice::<T>(b"0").is_err() => {
            serde_json::from_slice(&serde_json::to_vec(text)?).or(Err(error))
        }
        _ => Err(error),
    })
}

fn is_json(text: &str) -> bool {
    serde_json::from_str::<IgnoredAny>(text).is_ok()
}
