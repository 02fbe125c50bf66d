//! Starts a private server, and names the stores on it.

use super::options::Server;
use crate::BenchResult;
use crate::options::BackendName;
use leasehold::{PostgresOptions, RedisOptions, SqliteOptions};
use leasehold_backend::{Backend, SystemClock};
use leasehold_postgres::PostgresBackend;
use leasehold_redis::RedisBackend;
use leasehold_services::{Flavour, Postgres, PostgresConfig, Redis, RedisConfig, ValkeyCluster};
use leasehold_sqlite::SqliteBackend;
use std::path::PathBuf;
use std::sync::Arc;
use tempfile::TempDir;

/// A running server that keeps its data on a disk, or a folder for SQLite.
pub(super) enum Site {
    Folder(TempDir),
    Postgres(Postgres),
    Valkey(Redis),
    ValkeyCluster(ValkeyCluster),
}

impl Site {
    /// Starts a server for so many nodes. It blocks until the server answers.
    pub fn start(server: Server, nodes: u8) -> BenchResult<Self> {
        let valkey = RedisConfig { flavour: Flavour::Valkey, durable: true, ..RedisConfig::default() };
        Ok(match server {
            Server::Postgres => {
                let settings = vec![("max_connections".to_owned(), (40 + 20 * u32::from(nodes)).to_string())];
                let config = PostgresConfig { durable: true, settings, ..PostgresConfig::default() };
                Self::Postgres(Postgres::start(&config)?)
            }
            Server::Redis => Self::Valkey(Redis::start(&valkey)?),
            Server::ValkeyCluster => Self::ValkeyCluster(ValkeyCluster::start(&valkey)?),
        })
    }

    /// Prepares any kind of store for one node.
    pub fn for_one_node(backend: BackendName) -> BenchResult<Self> {
        match backend {
            BackendName::Sqlite => Ok(Self::Folder(tempfile::tempdir_in("/var/tmp")?)),
            BackendName::Postgres => Self::start(Server::Postgres, 1),
            BackendName::Redis => Self::start(Server::Redis, 1),
        }
    }

    /// Returns the store with this file name, schema or prefix.
    pub fn store(&self, name: &str) -> Store {
        let name = name.to_owned();
        match self {
            Self::Folder(folder) => Store::Sqlite(folder.path().join(name)),
            Self::Postgres(server) => Store::Postgres { url: server.url(), schema: name },
            Self::Valkey(server) => Store::Redis { urls: vec![server.url()], prefix: name },
            Self::ValkeyCluster(servers) => Store::Redis { urls: servers.primary_urls(), prefix: name },
        }
    }
}

/// The address of a store.
pub(super) enum Store {
    Sqlite(PathBuf),
    Postgres { url: String, schema: String },
    Redis { urls: Vec<String>, prefix: String },
}

impl Store {
    /// Connects with the defaults of the product.
    pub async fn open(&self) -> BenchResult<Arc<dyn Backend>> {
        Ok(match self {
            Self::Sqlite(path) => {
                Arc::new(SqliteBackend::open(SqliteOptions::new(path), Arc::new(SystemClock::default())).await?)
            }
            Self::Postgres { url, schema } => {
                let options = PostgresOptions { schema: schema.clone(), ..PostgresOptions::new(url) };
                Arc::new(PostgresBackend::open(options).await?)
            }
            Self::Redis { urls, prefix } => {
                let options = RedisOptions { urls: urls.clone(), prefix: prefix.clone(), ..RedisOptions::new("") };
                Arc::new(RedisBackend::open(options).await?)
            }
        })
    }

    /// Returns the keys that point a node to it, as its variables spell them.
    pub fn settings(&self) -> Vec<(&'static str, String)> {
        match self {
            Self::Sqlite(path) => vec![("STORE__PATH", path.display().to_string())],
            Self::Postgres { url, schema } => vec![
                ("STORE__KIND", "postgres".to_owned()),
                ("STORE__POSTGRES__URL", url.clone()),
                ("STORE__POSTGRES__SCHEMA", schema.clone()),
            ],
            Self::Redis { urls, prefix } => vec![
                ("STORE__KIND", "redis".to_owned()),
                ("STORE__REDIS__URL", urls.join(",")),
                ("STORE__REDIS__PREFIX", prefix.clone()),
            ],
        }
    }
}
