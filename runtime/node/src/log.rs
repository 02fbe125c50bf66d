//! Logging to the standard error output. Only the binary installs it.

use crate::config::{Log, LogFormat};
use std::io::{IsTerminal, stderr};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::LevelFilter;

/// Crates whose name alone is a filter, and could be taken for a level.
const TARGETS: [&str; 9] = ["leasehold", "axum", "hyper", "ractor", "redis", "rustls", "sqlx", "tokio", "tower"];

/// Modules of `leasehold_actors` that release 0.1.0 logged under another path. A filter may still name that path.
const MOVED: [(&str, &str); 11] = [
    ("admission", "services::limits"),
    ("committer", "write::committer"),
    ("delivery", "write::delivery"),
    ("dispatcher", "write::dispatcher"),
    ("engine", "services"),
    ("inbox", "services::inbox::actor"),
    ("journal", "env::failure_log"),
    ("keyed", "apps::keyed"),
    ("partition", "write::partition"),
    ("time", "env::time"),
    ("trouble", "env::store_health"),
];

/// Modules that an earlier release logged under another name: the parent's path, the old name and the new name.
const RENAMED: [(&str, &str, &str); 18] = [
    ("leasehold_", "backend::background", "platform::background"),
    ("leasehold_actors::apps::", "keyed", "live"),
    ("leasehold_actors::cluster::", "demand", "remote_claims"),
    ("leasehold_actors::cluster::", "news", "peer_status"),
    ("leasehold_actors::cluster::", "steward", "rebalancer"),
    ("leasehold_actors::node::", "life", "incarnation"),
    ("leasehold_actors::write::partition::", "commit::ending", "commit::outcome"),
    ("leasehold_actors::write::partition::", "lifecycle::head", "lifecycle::initial_load"),
    ("leasehold_actors::write::partition::", "reconcilers::turns", "reconcilers::jobs"),
    ("leasehold_actors::write::partition::", "scanners::head", "lifecycle::initial_load"),
    ("leasehold_actors::write::partition::", "scanners::recovery", "lifecycle::recovery"),
    ("leasehold_fleet::", "places", "capacity"),
    ("leasehold_fleet::", "presence", "registration"),
    ("leasehold_fleet::", "repeat", "retry"),
    ("leasehold_postgres::", "wire", "connection"),
    ("leasehold_redis::", "wire::survey", "connection::discovery"),
    ("leasehold_redis::", "wire", "connection"),
    ("leasehold_sdk::waits::", "door", "calls"),
];

/// The warning of a build with cargo's profile `dev`, which a person may mistake for the real server.
pub const UNOPTIMISED: Option<&str> = if cfg!(debug_assertions) {
    Some("this server is unoptimised and several times slower; `cargo build --release` builds the optimised one")
} else {
    None
};

/// Starts logging.
///
/// # Errors
///
/// A filter that cannot be used.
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
    let directives: Vec<_> =
        directives.into_iter().flat_map(|given| [moved(&given), renamed(&given), Some(given)]).flatten().collect();
    let builder = EnvFilter::builder().with_default_directive(LevelFilter::INFO.into());
    builder.parse(directives.join(",")).map_err(|error| format!("log.filter: {error}"))
}

/// Returns the same directive for the present path of a module that has moved.
fn moved(directive: &str) -> Option<String> {
    let path = directive.strip_prefix("leasehold_actors::")?;
    MOVED.iter().find_map(|(old, new)| Some(format!("leasehold_actors::{new}{}", path.strip_prefix(old)?)))
}

/// Returns the same directive for the present name of a module that was renamed.
fn renamed(directive: &str) -> Option<String> {
    RENAMED.iter().find_map(|(parent, old, new)| {
        let rest = directive.strip_prefix(parent)?.strip_prefix(old)?;
        Some(format!("{parent}{new}{rest}"))
    })
}

/// Refuses a word that is no level: as a target it would silence the whole log.
fn directive(text: &str) -> Result<String, String> {
    if let Some((target, word)) = text.rsplit_once('=') {
        return Ok(format!("{}={}", target.trim(), level(word.trim())));
    }
    let word = level(text);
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
            ("leasehold_actors::journal=off", "leasehold_actors::env::failure_log=off,leasehold_actors::journal=off"),
            ("leasehold_fleet::places=off", "leasehold_fleet::capacity=off,leasehold_fleet::places=off"),
            ("leasehold_redis::wire=off", "leasehold_redis::connection=off,leasehold_redis::wire=off"),
            ("", "info"),
        ] {
            assert_eq!(filter(given).unwrap().to_string(), meant);
        }
        assert!(filter("inof").unwrap_err().contains("\"inof\" is not a log level"));
    }
}
