//! Bounds and quotes texts that come from outside.
//!
//! A text that passes these checks fits every store: it has a known size and carries no NUL,
//! which some stores cannot keep in text. The store itself would reject it too late, because a failed commit also
//! fails the commands that were staged after it.

use crate::error::EngineError;
use std::ops::RangeInclusive;

/// The most a kind, creator, encoding, category, digest or idempotency key
/// may take, in bytes.
pub const KIND_BYTES_MAX: usize = 256;

/// The most a reason, detail or message for people may take, in bytes.
pub const REASON_BYTES_MAX: usize = 4096;

/// The most an opaque document kept for the caller may take, in bytes.
pub const DOCUMENT_BYTES_MAX: usize = 16 * 1024;

/// Quotes a word for a POSIX shell, unless it needs none.
pub fn quoted(word: &str) -> String {
    // In zsh, a word that starts with `=` would be expanded to the path of a command.
    let is_plain =
        word.starts_with(|c| c != '=') && word.chars().all(|c| c.is_ascii_alphanumeric() || "-_./:=".contains(c));
    if is_plain { word.to_owned() } else { format!("'{}'", word.replace('\'', r"'\''")) }
}

/// Refuses a name that is empty, too long or carries a NUL.
pub(crate) fn name(field: &str, value: &str) -> Result<(), EngineError> {
    within(field, value, 1..=KIND_BYTES_MAX)
}

/// Refuses a label that is too long or carries a NUL; empty is fine.
pub(crate) fn label(field: &str, value: &str) -> Result<(), EngineError> {
    within(field, value, 0..=KIND_BYTES_MAX)
}

/// Refuses a label that is too long or carries a control character.
pub(crate) fn line(field: &str, value: &str) -> Result<(), EngineError> {
    if value.contains(char::is_control) {
        return Err(EngineError::invalid_input(format!("{field}: must not contain a control character")));
    }
    label(field, value)
}

/// Refuses a text for people that is too long or carries a NUL.
pub(crate) fn reason(field: &str, value: &str) -> Result<(), EngineError> {
    within(field, value, 0..=REASON_BYTES_MAX)
}

/// Refuses an opaque document that is too long or carries a NUL.
pub(crate) fn document(field: &str, value: &str) -> Result<(), EngineError> {
    within(field, value, 0..=DOCUMENT_BYTES_MAX)
}

/// Makes a text storable: replaces NUL and cuts out the middle of what is too long.
///
/// Keeps both ends, because a stack trace has its cause at one of them. `bytes_max` must be at least 7.
pub fn fitted(value: &str, bytes_max: usize) -> String {
    const GAP: &str = " [...] ";
    let mut text = value.replace('\0', "\u{fffd}");
    if text.len() > bytes_max {
        let half = (bytes_max - GAP.len()) / 2;
        text.replace_range(text.floor_char_boundary(half)..text.ceil_char_boundary(text.len() - half), GAP);
    }
    text
}

/// Applies a check to a text that may be absent.
pub(crate) fn optional(
    check: fn(&str, &str) -> Result<(), EngineError>,
    field: &str,
    value: Option<&str>,
) -> Result<(), EngineError> {
    value.map_or(Ok(()), |value| check(field, value))
}

/// Rejects a text whose length in bytes is outside this range, or that contains a NUL. The error names `field`.
fn within(field: &str, value: &str, bytes: RangeInclusive<usize>) -> Result<(), EngineError> {
    if value.len() < *bytes.start() {
        return Err(EngineError::invalid_input(format!("{field}: must not be empty")));
    }
    if value.len() > *bytes.end() {
        let detail = format!("{field}: {} bytes, at most {} are allowed", value.len(), bytes.end());
        return Err(EngineError::invalid_input(detail));
    }
    if value.contains('\0') {
        return Err(EngineError::invalid_input(format!("{field}: must not contain a NUL byte")));
    }
    Ok(())
}
