//! Reads the payload of an execution.

use crate::connection::Connection;
use crate::error::CliError;
use crate::output;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use leasehold_core::command::PAYLOAD_BYTES_MAX;
use leasehold_core::error::EngineError;
use std::fs::File;
use std::io::Read;
use std::path::Path;

/// Reads the payload from the command line or from a file, where `-` is stdin. A payload that is too large is rejected
/// here, so that the error does not depend on how much of the request the server reads.
pub(crate) fn read(text: Option<&str>, file: Option<&Path>, connection: &Connection) -> Result<Bytes, CliError> {
    let most = connection.bytes_max(PAYLOAD_BYTES_MAX);
    let bytes = match (text, file) {
        (Some(text), _) => text.as_bytes().to_vec(),
        (None, Some(path)) => file_bytes(path, most)?,
        (None, None) => Vec::new(),
    };
    if bytes.len() > most {
        return Err(EngineError::invalid_input(format!(
            "the payload exceeds the limit of {most} bytes; store the data elsewhere and send a reference"
        ))
        .into());
    }
    Ok(bytes.into())
}

/// Encodes bytes as base64, their form in requests and responses.
pub(crate) fn base64(bytes: &[u8]) -> String {
    STANDARD.encode(bytes)
}

/// Warns of a payload that is probably meant as JSON and that a worker cannot read as such.
pub(crate) fn warn_if_malformed(bytes: &[u8]) {
    if let Some(warning) = json_warning(bytes) {
        output::warn(&warning);
    }
}

/// Warns of a `--payload` that is plain text, such as `Ann` for `'"Ann"'`. A file may hold any format on purpose.
pub(crate) fn warn_if_unquoted(typed: Option<&str>) {
    let Some(text) = typed.filter(|text| !text.is_empty()) else { return };
    let is_json = serde_json::from_str::<serde::de::IgnoredAny>(text).is_ok();
    if !is_json && json_warning(text.as_bytes()).is_none() {
        output::note(
            "warning: the payload is not JSON, and is sent unchanged; most tasks expect JSON, \
             in which a string needs double quotes, as in --payload '\"Ann\"'",
        );
    }
}

fn json_warning(bytes: &[u8]) -> Option<String> {
    let text = leasehold_input::text(bytes).ok()?;
    let Err(error) = serde_json::from_str::<serde::de::IgnoredAny>(&text) else {
        return (text.as_bytes() != bytes).then(|| {
            "the payload is JSON with a byte-order mark or in UTF-16, and is sent unchanged; \
             most workers need it saved as plain UTF-8"
                .to_owned()
        });
    };
    // Ignore single quotes, which the Windows command prompt does not remove. An opening `[` alone does not suggest
    // JSON, because a log line may begin with one.
    let bare = text.trim().trim_matches('\'');
    (bare.starts_with('{') || bare.starts_with('[') && bare.ends_with(']')).then(|| {
        format!(
            "the payload looks like JSON but is not ({error}), and is sent unchanged; \
             JSON needs double quotes around field names and strings, and does not allow trailing commas"
        )
    })
}

/// Reads a file, or stdin for `-`. It stops after `max + 1` bytes, so the caller can tell that a file is too large.
pub(crate) fn file_bytes(path: &Path, max: usize) -> Result<Vec<u8>, CliError> {
    let mut bytes = Vec::new();
    open(path)?.take(max as u64 + 1).read_to_end(&mut bytes).map_err(|source| unreadable(path, source))?;
    Ok(bytes)
}

/// Opens a file, or the standard input for `-`.
pub(crate) fn open(path: &Path) -> Result<Box<dyn Read>, CliError> {
    if path == Path::new("-") {
        return Ok(Box::new(std::io::stdin().lock()));
    }
    Ok(Box::new(File::open(path).map_err(|source| unreadable(path, source))?))
}

fn unreadable(path: &Path, source: std::io::Error) -> CliError {
    CliError::Unreadable { path: path.display().to_string(), source }
}

#[cfg(test)]
mod tests {
    use super::json_warning;

    #[test]
    fn only_what_is_meant_as_json_and_is_none_gets_a_warning() {
        for text in ["{a:1}", "{\"a\": 1,}\r\n", "[1,]", "{\"a\": 1", "'{\"a\":1}'", "\u{feff}{a:1}"] {
            assert!(json_warning(text.as_bytes()).is_some_and(|warning| warning.contains("but is not")), "{text}");
        }
        for bytes in [&b""[..], b"hello", b"[INFO] started", b" {\"a\": 1e999}\n", b"{\xff", b"'quoted'"] {
            assert_eq!(json_warning(bytes), None);
        }
    }
}
