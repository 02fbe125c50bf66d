//! Reads a set of schedules or a flow from a file as people save it.

use crate::error::{CliError, invalid};
use crate::flow::{compact, decode};
use crate::payload;
use serde::de::DeserializeOwned;
use std::path::Path;

/// The most bytes of a file. It leaves room for the layout of the largest set.
const BYTES_MAX: usize = 8 << 20;

/// Reads an object that `needs` these fields. Layout and comments leave no trace, so a reformatted file changes nothing.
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
    // Only the text with its layout gives an error the right line.
    parse(&text)?;
    parse(&compact(&text))
}
