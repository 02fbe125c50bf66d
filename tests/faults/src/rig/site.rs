//! Starts a private server, and names the stores on it.

use super::options::{BackendName, Server};
use crate::Fallible;
use leasehold::{PostgresOptions, RedisOptions, SqliteOptions};
use leasehold_backend::{Backend, SystemClock};
use leasehold_core::partition::PartitionConfig;
use leasehold_postgres::PostgresBackend;
use leasehold_redis::RedisBackend;
use leasehold_services::{Flavour, Postgres, PostgresConfig, Redis, RedisConfig, ValkeyCluster};
use leasehold_sqlite::SqliteBackend;
use std::path::PathBuf;
use std::sync::Arc;
use tempfile::TempDir;

/// A running server that keeps its data on a disk, or a folder for SQLite.
pub enum Site {
    /// A folder for SQLite files.
    Folder(TempDir),
    /// PostgreSQL.
    Postgres(Postgres),
    /// One Valkey server.
    Valkey(Redis),
    /// A Valkey Cluster.
    ValkeyCluster(ValkeyCluster),
}

impl Site {
    /// Starts a server for so many nodes. It blocks until the server answers.
    pub fn start(server: Server, nodes: u8) -> Fallible<Self> {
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
    pub fn for_one_node(backend: BackendName) -> Fallible<Self> {
        match backend {
            BackendName::Sqlite => Ok(Self::Folder(tempfile::tempdir_in("/var/tmp")?)),
            BackendName::Postgres => Self::start(Server::Postgres, 1),
            BackendName::Redis => Self::start(Server::Redis, 1),
        }
    }

    /// Returns the store with this file name, schema or prefix.
    pub fn store(&self, name: &str) -> Store {
        let (name, class) = (name.to_owned(), Class::Acknowledged);
        match self {
            Self::Folder(folder) => Store::Sqlite(folder.path().join(name)),
            Self::Postgres(server) => Store::Postgres { url: server.url(), schema: name },
            Self::Valkey(server) => Store::Redis { urls: vec![server.url()], prefix: name, class },
            Self::ValkeyCluster(servers) => Store::Redis { urls: servers.primary_urls(), prefix: name, class },
        }
    }
}

/// The durability class of an acknowledged write on Valkey and Redis.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    /// As durable as the server's own persistence settings make it.
    Acknowledged,
    /// The disk has it.
    Fsynced,
    /// One replica has it.
    Replicated,
}

/// The address of a store.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the names are those of the configuration")]
pub enum Store {
    Sqlite(PathBuf),
    Postgres { url: String, schema: String },
    Redis { urls: Vec<String>, prefix: String, class: Class },
}

impl Store {
    /// Returns the same store behind another port of this machine.
    pub(crate) fn through(&self, port: u16) -> Self {
        let redirect = |url: &mut String| {
            if let Some((before, after)) = url.rsplit_once(':') {
                *url = format!("{before}:{port}{}", after.find('/').map_or("", |at| &after[at..]));
            }
        };
        let mut store = self.clone();
        match &mut store {
            Self::Sqlite(_) => {}
            Self::Postgres { url, .. } => redirect(url),
            Self::Redis { urls, .. } => urls.iter_mut().for_each(redirect),
        }
        store
    }

    /// Connects, and prepares the connection for reading.
    pub(crate) async fn prepared(&self, config: PartitionConfig) -> Fallible<Arc<dyn Backend>> {
        let store = self.open().await?;
        store.prepare(&config).await?;
        Ok(store)
    }

    /// Connects with the defaults of the product.
    pub async fn open(&self) -> Fallible<Arc<dyn Backend>> {
        Ok(match self {
            Self::Sqlite(path) => {
                Arc::new(SqliteBackend::open(SqliteOptions::new(path), Arc::new(SystemClock::default())).await?)
            }
            Self::Postgres { url, schema } => {
                let options = PostgresOptions { schema: schema.clone(), ..PostgresOptions::new(url) };
                Arc::new(PostgresBackend::open(options).await?)
            }
            Self::Redis { urls, prefix, .. } => {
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
            Self::Redis { urls, prefix, class } => vec![
                ("STORE__KIND", "redis".to_owned()),
                ("STORE__REDIS__URL", urls.join(",")),
                ("STORE__REDIS__PREFIX", prefix.clone()),
                ("STORE__REDIS__DURABILITY", format!("{class:?}").to_lowercase()),
            ],
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_port_leaves_the_rest_of_an_address() {
        let postgres = Store::Postgres { url: "postgres://me@127.0.0.1:5432/db".to_owned(), schema: String::new() };
        let urls = vec!["redis://127.0.0.1:6379".to_owned()];
        let redis = Store::Redis { urls, prefix: String::new(), class: Class::Fsynced };
        let urls = [postgres, redis].map(|store| store.through(7).settings().remove(1).1);
        assert_eq!(urls, ["postgres://me@127.0.0.1:7/db", "redis://127.0.0.1:7"]);
    }
}
