//! The environment variables that stand in for options.
//!
//! Clap does not read them, because a profile ranks above some variables and below every option that was typed.

use std::ffi::OsString;
use std::path::PathBuf;

pub(crate) struct Variables {
    pub url: Option<String>,
    pub token: Option<String>,
    pub ca_file: Option<PathBuf>,
    pub config: Option<PathBuf>,
    pub profile: Option<String>,
}

impl Variables {
    pub fn read() -> Self {
        let text = |name| variable(name).map(|value| value.to_string_lossy().into_owned());
        Self {
            url: text("LEASEHOLD_URL"),
            token: text("LEASEHOLD_TOKEN"),
            ca_file: variable("LEASEHOLD_CA_FILE").map(PathBuf::from),
            config: variable("LEASEHOLD_CONFIG").map(PathBuf::from),
            profile: text("LEASEHOLD_PROFILE"),
        }
    }
}

/// Returns a variable without the blanks, line ends and quotes that `.env` files leave around values, as the server
/// reads it. An empty one counts as not set.
pub(crate) fn variable(name: &str) -> Option<OsString> {
    let given = std::env::var_os(name)?;
    let Some(text) = given.to_str().map(str::trim) else { return Some(given) };
    let unquoted = ['"', '\''].into_iter().find_map(|quote| text.strip_prefix(quote)?.strip_suffix(quote));
    Some(unquoted.unwrap_or(text).trim()).filter(|clean| !clean.is_empty()).map(OsString::from)
}
