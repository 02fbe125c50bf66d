//! Reads a set of schedules or a flow from a file as people save it.

use crate::error::{CliError, invalid};
use crate::flow::{compact, decode};
use crate::payload;
use serde::de::DeserializeOwned;
use std::path::Path;

/// The maximum size of a file. It has room for the largest set of schedules, including whitespace.
const BYTES_MAX: usize = 8 << 20;

/// Reads a JSON object. `needs` names its required fields, for error messages.
///
/// Whitespace and comments are removed, so reformatting the file does not change the schedule.
pub(super) fn read<T: DeserializeOwned>(path: &Path, needs: &str) -> Result<T, CliError> {
    let name = if path == Path::new("-") { "stdin".into() } else { path.to_string_lossy() };
    let bytes = payload::file_bytes(path, BYTES_MAX)?;
    if bytes.len() > BYTES_MAX {
        return Err(invalid(&name, format!("the file exceeds the limit of {BYTES_MAX} bytes")));
    }
    let text = decode(&name, &bytes, needs)?;
    if !text.trim_start().starts_with('{') {
        return Err(invalid(&name, format!("expected an object with {needs}")));
    }
    let parse = |text: &str| {
        leasehold_input::from_json::<T>(text.as_bytes()).map_err(|error| match error.line {
            0 => invalid(&name, error),
            line => invalid(&format!("{name}:{line}"), error),
        })
    };
    // Parse the original text first, so that an error has the right line number.
    parse(&text)?;
    parse(&compact(&text))
}
