//! Logging to the standard error output. Only the binary installs it.

use crate::config::{Log, LogFormat};
use std::io::{IsTerminal, stderr};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::LevelFilter;

/// The crates whose bare name is accepted as a filter. Any other plain word must be a level.
const TARGETS: [&str; 9] = ["leasehold", "axum", "hyper", "ractor", "redis", "rustls", "sqlx", "tokio", "tower"];

/// The warning that a debug build shows, so that nobody judges the server's speed by it. `None` in a release build.
pub const UNOPTIMISED: Option<&str> = if cfg!(debug_assertions) {
    Some("this server is unoptimised and several times slower; `cargo build --release` builds the optimised one")
} else {
    None
};

/// Starts logging.
///
/// # Errors
///
/// Fails if `log.filter` is invalid.
pub fn init(log: &Log) -> Result<(), String> {
    // Reporting a failed write would panic once the terminal is gone.
    let logging = tracing_subscriber::fmt().log_internal_errors(false);
    let logging = logging.with_env_filter(filter(&log.filter)?).with_writer(stderr);
    let started = match log.format {
        LogFormat::Text => logging.with_ansi(stderr().is_terminal()).try_init(),
        LogFormat::Json => logging.json().flatten_event(true).try_init(),
    };
    started.map_err(|error| error.to_string())
}

/// Reads `log.filter`.
pub fn filter(text: &str) -> Result<EnvFilter, String> {
    let directives: Vec<_> = text.split(',').map(str::trim).map(directive).collect::<Result<_, _>>()?;
    let builder = EnvFilter::builder().with_default_directive(LevelFilter::INFO.into());
    builder.parse(directives.join(",")).map_err(|error| format!("log.filter: {error}"))
}

/// Normalises one comma-separated part of the filter, and rejects a mistyped level such as `inof`.
///
/// `EnvFilter` would take such a word for the name of a crate, and would then log nothing else.
fn directive(text: &str) -> Result<String, String> {
    if let Some((target, word)) = text.rsplit_once('=') {
        return Ok(format!("{}={}", target.trim(), level(word.trim())));
    }
    let word = level(text);
    // These characters show that the word is a crate, a module path or a span filter.
    if word.parse::<LevelFilter>().is_ok() || word.contains(['_', ':', '[', ']']) || TARGETS.contains(&word) {
        return Ok(word.to_owned());
    }
    Err(format!("log.filter: {text:?} is not a log level; use error, warn, info, debug, trace, off, or target=level"))
}

/// Translates the level names of other programs.
fn level(word: &str) -> &str {
    match word.to_ascii_lowercase().as_str() {
        "warning" | "warnings" => "warn",
        "err" | "errors" | "fatal" | "critical" => "error",
        "information" | "notice" => "info",
        "verbose" => "debug",
        "none" | "silent" => "off",
        _ => word,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_level_is_taken_under_its_usual_names_and_a_slip_is_refused() {
        for (given, meant) in [
            ("warning", "warn"),
            ("WARNING", "warn"),
            ("info, sqlx = Warning,", "sqlx=warn,info"),
            ("leasehold_actors", "leasehold_actors=trace"),
            ("", "info"),
        ] {
            assert_eq!(filter(given).unwrap().to_string(), meant);
        }
        assert!(filter("inof").unwrap_err().contains("\"inof\" is not a log level"));
    }
}
