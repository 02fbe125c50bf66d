//! Reads settings from environment variables.
//!
//! The server corrects harmless mistakes, such as quotes or whitespace around a value, or a single underscore as in
//! `LEASEHOLD_STORE_PATH`. If a name looks misspelled or a value is ambiguous, it refuses to start and tells you why.
//!
//! It ignores names that may belong to another program, such as Kubernetes's `*_SERVICE_*` and `*_PORT*`. That can
//! include a misspelled `cluster`, `access`, TLS or store timeout setting without a double underscore.

use super::{Config, ConfigError};
use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use toml::{Table, Value};

const PREFIX: &str = "LEASEHOLD_";

/// Separates the section from the key in a variable's name.
const SEPARATOR: &str = "__";

/// The server refuses to start if an unknown name is within this many typing errors of a setting's name.
const TYPOS_MAX: usize = 2;

/// Names that other programs use for a setting.
const SYNONYMS: [(&str, &str); 9] = [
    ("LISTEN", "http.listen"),
    ("HTTP_ADDR", "http.listen"),
    ("HTTP_BIND", "http.listen"),
    ("HTTP_AUTH_TOKEN", "http.token"),
    ("LOG_LEVEL", "log.filter"),
    ("STORE_FILE", "store.path"),
    ("STORE_SQLITE_PATH", "store.path"),
    ("STORE_TYPE", "store.kind"),
    ("STORE_URL", "store.postgres.url"),
];

/// Settings whose value is one of a few lower-case words.
const WORDS: [&str; 4] = ["store.kind", "store.synchronous", "store.redis.durability", "log.format"];

/// Every setting under its dotted key, with its default.
type Settings = BTreeMap<String, Value>;

/// Overrides the settings of the configuration file with the environment variables.
///
/// `config` and `table` are the same file, as typed settings and as raw TOML. Each variable is written into the table,
/// which is then parsed again, so that an error names the variable that caused it.
pub fn apply(
    mut config: Config,
    table: &mut Table,
    variables: impl IntoIterator<Item = (OsString, OsString)>,
) -> Result<Config, ConfigError> {
    let settings = settings()?;
    let mut seen = BTreeMap::new();
    // The store's path bypasses the table, because TOML cannot hold a path that is not UTF-8.
    let mut path = config.store.path.clone();

    // Sort the variables, so that the result does not depend on their order in the environment.
    for (name, given) in variables.into_iter().collect::<BTreeMap<_, _>>() {
        let name = name.to_string_lossy();
        let refused = |reason: String| ConfigError::Variable { variable: name.escape_debug().to_string(), reason };
        let Some(key) = key_of(&name, &settings).map_err(refused)? else { continue };

        let value = cleaned(&given);
        if let Some((other, earlier)) = seen.insert(key, (name.to_string(), value.to_owned()))
            && earlier != value
        {
            return Err(refused(format!("{other} sets {key} to another value; remove one of them")));
        }

        if key == "store.path" {
            path = store_path(&given).map_err(refused)?;
            continue;
        }

        let text = value.to_str().ok_or_else(|| refused("the value is not UTF-8; save it as UTF-8".to_owned()))?;
        if key == "http.token" && text.is_empty() && !(given.is_empty() && config.http.token.0.is_empty()) {
            return Err(refused(
                "the value is blank, which would disable authentication; set a token, or unset the environment variable"
                    .into(),
            ));
        }
        // Do not correct a prefix silently: an existing store may use it with or without the quotes or whitespace.
        if key == "store.redis.prefix" && value != given {
            let raw = given.to_string_lossy();
            return Err(refused(format!(
                "{raw:?} has whitespace or quotes around it; remove them, or set this prefix in the configuration file"
            )));
        }

        let value = read_as(key, &settings[key], text).map_err(refused)?;
        set(table, key, value).map_err(refused)?;
        config = table.clone().try_into().map_err(|error: toml::de::Error| refused(error.message().to_owned()))?;
    }

    config.store.path = path;
    Ok(config)
}

/// Lists all settings, by flattening the default configuration.
pub fn settings() -> Result<Settings, ConfigError> {
    let defaults = Table::try_from(Config::default()).map_err(|error| ConfigError::Together(error.to_string()))?;
    let (mut settings, mut open) = (Settings::new(), Vec::from_iter(defaults));
    while let Some((key, value)) = open.pop() {
        if let Value::Table(section) = value {
            open.extend(section.into_iter().map(|(inner, value)| (format!("{key}.{inner}"), value)));
        } else {
            settings.insert(key, value);
        }
    }
    Ok(settings)
}

/// Returns a dotted key as part of a variable's name: `store.path` gives `STORE__PATH` with the separator `__`.
fn spelled(key: &str, separator: &str) -> String {
    key.to_ascii_uppercase().replace('.', separator)
}

/// Returns the setting that a variable names, or `None` if the variable has another purpose.
fn key_of<'a>(name: &str, settings: &'a Settings) -> Result<Option<&'a str>, String> {
    // Accept a setting's name with single or double underscores.
    let keys = || settings.keys().map(String::as_str);
    let rest = name.strip_prefix(PREFIX).unwrap_or_default().to_ascii_uppercase();
    let flat = rest.replace(SEPARATOR, "_");
    if let Some(key) = keys().find(|key| spelled(key, "_") == flat) {
        return Ok(Some(key));
    }

    let has_section = rest.contains(SEPARATOR);
    // Kubernetes sets `_SERVICE_` and `_PORT` variables for a Service whose name begins with `leasehold`.
    if rest.starts_with("TEST_") || !has_section && (name.contains("_SERVICE_") || name.contains("_PORT")) {
        return Ok(None);
    }

    // The name is no setting. Reject it if it resembles one or has a double underscore, and otherwise ignore it.
    // Names such as LEASEHOLD_TLS_CERT may belong to a proxy beside a single node.
    let may_be_foreign = |key: &str| {
        let is_store_timeout = key.starts_with("store.") && key.ends_with("_timeout_ms");
        is_store_timeout || ["cluster.", "http.tls_", "access."].iter().any(|start| key.starts_with(start))
    };
    let keys = || keys().filter(|key| name.contains(SEPARATOR) || !may_be_foreign(key));
    let synonym = SYNONYMS.iter().find(|(synonym, _)| *synonym == flat).map(|(_, key)| *key);
    match synonym.or_else(|| keys().find(|key| is_shortened(&flat, key))).or_else(|| mistyped(name, keys())) {
        Some(key) => Err(format!("unknown key; did you mean {PREFIX}{}?", spelled(key, SEPARATOR))),
        None if has_section => Err(format!("unknown key, expected one of {}", neighbours(&rest, settings))),
        None => Ok(None),
    }
}

/// Returns true for a name that lacks the key's section or unit.
fn is_shortened(flat: &str, key: &str) -> bool {
    let lacks_section = key.match_indices('.').any(|(at, _)| spelled(&key[at + 1..], "_") == flat);
    let lacks_unit = matches!(spelled(key, "_").strip_prefix(flat), Some("_MS" | "_KIB" | "_MIB" | "_BYTES" | "_HEX"));
    // Single words, such as URL and TOKEN, belong to the commands.
    flat.contains('_') && (lacks_section || lacks_unit)
}

/// Returns the setting whose variable is within `TYPOS_MAX` typing errors of `name`, counting only letters and digits.
fn mistyped<'a>(name: &str, keys: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let letters = |text: &str| text.replace(|c: char| !c.is_ascii_alphanumeric(), "").to_ascii_uppercase();
    let name = letters(name);
    let start = name.get(..PREFIX.len() - 1)?;
    if strsim::osa_distance(start, &letters(PREFIX)) > TYPOS_MAX {
        return None;
    }
    let (typos, key) = keys.map(|key| (strsim::osa_distance(&name, &letters(&format!("{PREFIX}{key}"))), key)).min()?;
    (typos <= TYPOS_MAX).then_some(key)
}

/// Lists the entries of the deepest section that a name spells correctly.
fn neighbours(rest: &str, settings: &Settings) -> String {
    let dotted = rest.to_ascii_lowercase().replace(SEPARATOR, ".") + ".";
    let mut sections = dotted.rmatch_indices('.').map(|(at, _)| &dotted[..=at]);
    let section = sections.find(|section| settings.keys().any(|key| key.starts_with(section))).unwrap_or_default();
    let mut names: Vec<_> = settings.keys().filter_map(|key| key.strip_prefix(section)?.split('.').next()).collect();
    names.dedup();
    names.join(", ")
}

/// Removes blanks, line ends and one pair of quotes around a value.
fn cleaned(given: &OsStr) -> &OsStr {
    OsStr::from_bytes(match given.as_bytes().trim_ascii() {
        [b'"', inner @ .., b'"'] | [b'\'', inner @ .., b'\''] => inner.trim_ascii(),
        bare => bare,
    })
}

/// Reads the store's path. A mistake in it would start the server on a new, empty store.
fn store_path(given: &OsStr) -> Result<PathBuf, String> {
    let path = Path::new(cleaned(given));
    let (raw, text) = (given.to_string_lossy(), path.to_string_lossy());
    if path != given && Path::new(given).exists() {
        return Err(format!("a file named {raw:?} exists; rename it, with its -wal file, to {text:?}"));
    }
    let quotes = ['"', '\'', '“', '”'];
    let unseen = |c: char| c.is_control() || matches!(c, '\u{a0}' | '\u{200b}' | '\u{feff}');
    if (text.contains(unseen) || text.contains(" #") || text.trim_matches(quotes) != text) && !path.exists() {
        return Err(format!("{text:?} contains a stray quote, a comment or an invisible character; remove it"));
    }
    Ok(path.to_owned())
}

/// Reads a value as the type of its default.
fn read_as(key: &str, default: &Value, text: &str) -> Result<Value, String> {
    let lower = text.to_ascii_lowercase();
    Ok(match default {
        Value::Integer(_) => Value::Integer(text.parse().map_err(|_| format!("{text:?} is not a whole number"))?),
        Value::Float(_) => Value::Float(text.parse().map_err(|_| format!("{text:?} is not a number such as 0.5"))?),
        Value::Boolean(_) => Value::Boolean(lower.parse().map_err(|_| format!("{text:?} is neither true nor false"))?),
        // A list may also be written as in the file.
        Value::Array(_) => text.parse().ok().filter(Value::is_array).unwrap_or_else(|| {
            let entries = text.split(',').map(|entry| entry.trim().trim_matches(['"', '\'']));
            Value::Array(entries.filter(|entry| !entry.is_empty()).map(Value::from).collect())
        }),
        _ if WORDS.contains(&key) => Value::String(lower),
        _ => Value::from(text),
    })
}

/// Writes a value into the table under a dotted key, and creates the sections on the way.
fn set(table: &mut Table, key: &str, value: Value) -> Result<(), String> {
    let Some((section, rest)) = key.split_once('.') else {
        table.insert(key.to_owned(), value);
        return Ok(());
    };
    match table.entry(section).or_insert_with(|| Value::Table(Table::new())) {
        Value::Table(table) => set(table, rest, value),
        _ => Err("the configuration file has a value where a section is expected".to_owned()),
    }
}
