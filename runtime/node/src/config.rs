//! Loads the configuration from a file and the environment, which takes precedence.
//!
//! Every key has a default in [`Config::default`]. `cluster.toml` at the root of the repository documents each key with
//! its default, and a test compares the two. An error names its file and line, or its variable.

mod access;
mod address;
mod cluster;
mod timeouts;
mod variables;

pub use access::{Access, Dashboard};
pub use address::server_address;
pub use cluster::Cluster;

use leasehold_core::token::Keyring;
use serde::{Deserialize, Serialize};
use std::ffi::OsString;
use std::fmt;
use std::net::SocketAddr;
use std::num::{NonZeroU16, NonZeroU32, NonZeroU64};
use std::path::{Path, PathBuf};
use thiserror::Error;
use timeouts::TimeoutMs;
use toml::Table;

/// The file that is read when none is named and it is there.
pub const DEFAULT_FILE: &str = "cluster.toml";

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Metrics {
    pub namespaces: Vec<leasehold_core::ids::Namespace>,
}

/// The configuration.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    pub store: Store,
    pub partitions: Partitions,
    pub waitpoints: Waitpoints,
    pub http: Http,
    pub access: Access,
    pub dashboard: Dashboard,
    pub node: Engine,
    pub cluster: Cluster,
    pub metrics: Metrics,
    pub log: Log,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StoreKind {
    Sqlite,
    Postgres,
    Redis,
    Memory,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Durability {
    Acknowledged,
    Fsynced,
    Replicated,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Synchronous {
    Full,
    Normal,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Store {
    pub kind: StoreKind,
    pub wait_ms: u32,
    pub path: PathBuf,
    pub synchronous: Synchronous,
    pub readers: NonZeroU32,
    pub writer_cache_kib: NonZeroU32,
    pub reader_cache_kib: NonZeroU32,
    pub wal_reserve_mib: u32,
    pub wal_limit_mib: NonZeroU32,
    pub postgres: Postgres,
    pub redis: Redis,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Postgres {
    pub url: Token,
    pub schema: String,
    pub pooler: bool,
    pub readers: NonZeroU32,
    pub connect_timeout_ms: TimeoutMs,
    pub acquire_timeout_ms: TimeoutMs,
    pub lock_timeout_ms: TimeoutMs,
    pub statement_timeout_ms: TimeoutMs,
    pub answer_timeout_ms: TimeoutMs,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Redis {
    pub url: Token,
    pub prefix: String,
    pub durability: Durability,
    pub require_aof: bool,
    pub replicas: NonZeroU32,
    pub readers: NonZeroU32,
    pub connect_timeout_ms: TimeoutMs,
    pub response_timeout_ms: TimeoutMs,
    pub durability_timeout_ms: TimeoutMs,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Partitions {
    pub flow: NonZeroU16,
    pub budget: NonZeroU16,
    pub quota: NonZeroU16,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Waitpoints {
    pub kid: String,
    pub secret_hex: Token,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Http {
    #[serde(deserialize_with = "address::listen")]
    pub listen: SocketAddr,
    pub token: Token,
    pub allow_insecure: bool,
    pub read_only: bool,
    pub tls_cert: String,
    pub tls_key: String,
    pub cors_origins: Vec<String>,
    pub hosts: Vec<String>,
    pub max_connections: u32,
    pub idle_timeout_ms: NonZeroU32,
    pub body_timeout_ms: NonZeroU32,
    pub hmac_grace_ms: u64,
    pub limits: Limits,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[expect(clippy::struct_field_names, reason = "the fields are the keys of the file, with their unit last")]
pub struct Limits {
    pub create_bytes: NonZeroU32,
    pub bulk_bytes: NonZeroU32,
    pub complete_bytes: NonZeroU32,
    pub signal_bytes: NonZeroU32,
    pub flow_bytes: NonZeroU32,
    pub other_bytes: NonZeroU32,
    pub in_flight_bytes: NonZeroU64,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Engine {
    pub lease_ms: NonZeroU32,
    pub heartbeat_ms: NonZeroU32,
    pub shutdown_ms: NonZeroU32,
    pub cache_mib: NonZeroU32,
    pub ready_window: NonZeroU32,
    pub due_window: NonZeroU32,
    pub claim_batch: NonZeroU32,
    pub permits_partition: NonZeroU32,
    pub permits_holders: NonZeroU32,
    pub permits_node: NonZeroU32,
    pub permits_namespace: NonZeroU32,
    pub permit_wait_ms: NonZeroU32,
    pub command_deadline_ms: NonZeroU32,
    pub commit_rows: NonZeroU32,
    pub commit_parts: NonZeroU32,
    pub event_buffer: NonZeroU32,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Log {
    pub filter: String,
    pub format: LogFormat,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LogFormat {
    Text,
    Json,
}

/// A bearer token, a key's secret, or an address that may hold a password;
/// empty for none. It is neither shown nor written anywhere.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Token(pub String);

impl<'de> Deserialize<'de> for Token {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        // The usual message would quote a secret made of digits.
        String::deserialize(deserializer).map(Self).map_err(|_| serde::de::Error::custom("expected a quoted string"))
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.shown())
    }
}

impl Token {
    const fn shown(&self) -> &'static str {
        if self.0.is_empty() { "" } else { "…" }
    }
}

impl Serialize for Token {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.shown())
    }
}

/// Converts a default value, which is never zero.
fn of(number: u32) -> NonZeroU32 {
    NonZeroU32::new(number).unwrap_or(NonZeroU32::MIN)
}

impl Default for Store {
    fn default() -> Self {
        Self {
            kind: StoreKind::Sqlite,
            wait_ms: 60_000,
            path: "leasehold.db".into(),
            synchronous: Synchronous::Full,
            readers: of(4),
            writer_cache_kib: of(16 * 1024),
            reader_cache_kib: of(8 * 1024),
            wal_reserve_mib: 32,
            wal_limit_mib: of(1024),
            postgres: Postgres::default(),
            redis: Redis::default(),
        }
    }
}

impl Default for Postgres {
    fn default() -> Self {
        Self {
            url: Token::default(),
            schema: "leasehold".to_owned(),
            pooler: false,
            readers: of(4),
            connect_timeout_ms: TimeoutMs(3000),
            acquire_timeout_ms: TimeoutMs(5000),
            lock_timeout_ms: TimeoutMs(2000),
            statement_timeout_ms: TimeoutMs(5000),
            answer_timeout_ms: TimeoutMs(2000),
        }
    }
}

impl Default for Redis {
    fn default() -> Self {
        Self {
            url: Token::default(),
            prefix: "leasehold".to_owned(),
            durability: Durability::Acknowledged,
            require_aof: true,
            replicas: of(1),
            readers: of(2),
            connect_timeout_ms: TimeoutMs(2000),
            response_timeout_ms: TimeoutMs(3000),
            durability_timeout_ms: TimeoutMs(2000),
        }
    }
}

impl Default for Partitions {
    fn default() -> Self {
        let of = |number| NonZeroU16::new(number).unwrap_or(NonZeroU16::MIN);
        Self { flow: of(256), budget: of(32), quota: of(32) }
    }
}

impl Default for Waitpoints {
    fn default() -> Self {
        Self { kid: "k1".to_owned(), secret_hex: Token::default() }
    }
}

impl Waitpoints {
    /// Validates the configured signing key. Without a secret there is nothing to check, because the engine generates
    /// one.
    fn check(&self) -> Result<(), String> {
        if self.secret_hex.0.is_empty() {
            return Ok(());
        }
        let seeded = Keyring::default().seed(&self.kid, &self.secret_hex.0);
        seeded.map(drop).map_err(|error| format!("waitpoints: {error}"))
    }
}

impl Default for Http {
    fn default() -> Self {
        Self {
            listen: SocketAddr::from(([127, 0, 0, 1], 7420)),
            token: Token::default(),
            allow_insecure: false,
            read_only: false,
            tls_cert: String::new(),
            tls_key: String::new(),
            cors_origins: Vec::new(),
            hosts: Vec::new(),
            max_connections: 0,
            idle_timeout_ms: of(75_000),
            body_timeout_ms: of(30_000),
            hmac_grace_ms: 86_400_000,
            limits: Limits::default(),
        }
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            create_bytes: of(3 << 19),
            bulk_bytes: of(32 << 20),
            complete_bytes: of(3 << 19),
            signal_bytes: of(1 << 18),
            flow_bytes: of(32 << 20),
            other_bytes: of(1 << 16),
            in_flight_bytes: of(128 << 20).into(),
        }
    }
}

impl Default for Engine {
    fn default() -> Self {
        Self {
            lease_ms: of(15_000),
            heartbeat_ms: of(5_000),
            shutdown_ms: of(15_000),
            cache_mib: of(64),
            ready_window: of(256),
            due_window: of(1024),
            claim_batch: of(16),
            permits_partition: of(1024),
            permits_holders: of(1024),
            permits_node: of(16_384),
            permits_namespace: of(8192),
            permit_wait_ms: of(1_000),
            command_deadline_ms: of(30_000),
            commit_rows: of(4096),
            commit_parts: of(1024),
            event_buffer: of(4096),
        }
    }
}

impl Default for Log {
    fn default() -> Self {
        Self { filter: "info".to_owned(), format: LogFormat::Text }
    }
}

/// Why a configuration cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ConfigError {
    /// The file cannot be read.
    #[error("{path}: {reason}")]
    File { path: String, reason: String },
    /// A line of the file.
    #[error("{path}:{line}: {reason}")]
    Line { path: String, line: usize, reason: String },
    /// A variable.
    #[error("{variable}: {reason}")]
    Variable { variable: String, reason: String },
    /// Values that do not go together, wherever they come from.
    #[error("{0}")]
    Together(String),
}

impl ConfigError {
    /// Locates a syntax or type error in the file's `text`.
    fn of_toml(path: &str, text: &str, error: &toml::de::Error) -> Self {
        let line = error.span().map_or(1, |span| text[..span.start].matches('\n').count() + 1);
        let mut reason = error.message().trim_end().replace('\n', ", ");

        // The parser's words for a Windows path do not mention its backslashes.
        let has_backslash = text.lines().nth(line - 1).is_some_and(|line| line.contains('\\'));
        if has_backslash && ["unicode", "escape"].iter().any(|word| reason.contains(word)) {
            reason.push_str(
                r"; a backslash in double quotes starts an escape, so put the value in single quotes, as in 'C:\jobs.db'",
            );
        }
        Self::Line { path: path.to_owned(), line, reason }
    }
}

impl Config {
    /// Reads the named file, else [`DEFAULT_FILE`] if it is there, and then
    /// the variables.
    ///
    /// # Errors
    ///
    /// Returns an error that names the mistake and its location.
    pub fn load(
        path: Option<&Path>,
        variables: impl IntoIterator<Item = (OsString, OsString)>,
    ) -> Result<Self, ConfigError> {
        let file = path.unwrap_or(Path::new(DEFAULT_FILE));
        let shown = file.display().to_string();
        let unreadable = |reason: String| ConfigError::File { path: shown.clone(), reason };
        let bytes = match std::fs::read(file) {
            Ok(bytes) => bytes,
            // A link that leads nowhere was meant to be read, and may have set a token.
            Err(error) if path.is_none() && error.kind() == std::io::ErrorKind::NotFound && !file.is_symlink() => {
                Vec::new()
            }
            Err(error) => return Err(unreadable(error.to_string())),
        };
        let text = leasehold_input::text(&bytes).map_err(|error| unreadable(error.to_string()))?;
        Self::parse(&shown, &text, variables)
    }

    fn parse(
        path: &str,
        text: &str,
        variables: impl IntoIterator<Item = (OsString, OsString)>,
    ) -> Result<Self, ConfigError> {
        let at = |error: &toml::de::Error| ConfigError::of_toml(path, text, error);
        let config: Self = toml::from_str(text).map_err(|error| at(&error))?;
        let mut table: Table = toml::from_str(text).map_err(|error| at(&error))?;
        let mut config = variables::apply(config, &mut table, variables)?;
        cluster::shorten_lease(&mut config, &table);
        config.check().map_err(ConfigError::Together)?;
        Ok(config)
    }

    /// Checks the constraints that involve several settings.
    fn check(&self) -> Result<(), String> {
        if self.node.heartbeat_ms.get() > self.node.lease_ms.get() / 2 {
            return Err(format!(
                "node.heartbeat_ms: {} is more than half of node.lease_ms ({}), so one late heartbeat would let the \
                 lease expire; lower it, or raise node.lease_ms",
                self.node.heartbeat_ms, self.node.lease_ms
            ));
        }
        if self.store.kind == StoreKind::Sqlite && self.store.path.as_os_str().is_empty() {
            return Err("store.path: must not be empty; set it to the path of the SQLite file".to_owned());
        }
        self.cluster.check(self)?;
        self.waitpoints.check()
    }
}

#[cfg(test)]
mod tests;
