//! Turns the configuration into the options of the stores, the engine and HTTP.

pub mod edge;

pub use edge::{Edge, edge};

use crate::config::{Cluster, Config, Durability, Http, StoreKind, Synchronous, Waitpoints};
use leasehold::cluster::Tls;
use leasehold::embed::{EngineOptions, WaitpointKey};
use leasehold::{Node, NodeBuilder, PostgresOptions, RedisOptions, SqliteOptions};
use leasehold_backend::Obstacle;
use leasehold_core::partition::PartitionConfig;
use leasehold_core::token::SecretHex;
use leasehold_http::{BodyLimits, ConnectionLimits, check_listener};
use std::num::NonZeroU32;
use std::time::Duration;
use thiserror::Error;

/// A store on a server whose address is not configured.
#[derive(Debug, Error)]
#[error("store.{store}.url: not set, but store.kind is \"{store}\"; set it to the server's address, such as {example}")]
pub struct NoAddress {
    store: &'static str,
    example: &'static str,
}

/// Reads the files for TLS between nodes.
pub fn cluster_tls(cluster: &Cluster) -> Result<Option<Tls>, String> {
    let read = || Tls::from_files(&cluster.tls_cert, &cluster.tls_key, &cluster.tls_ca);
    (!cluster.tls_cert.is_empty()).then(read).transpose().map_err(|error| format!("cluster.tls_*: {error}"))
}

pub fn connection_limits(http: &Http) -> ConnectionLimits {
    let mut limits = ConnectionLimits::default();
    limits.max_connections = NonZeroU32::new(http.max_connections).map(size);
    limits.idle_timeout = ms(http.idle_timeout_ms);
    limits
}

pub fn in_flight_bytes(http: &Http) -> usize {
    http.limits.in_flight_bytes.get().try_into().unwrap_or(usize::MAX)
}

pub fn limits(http: &Http) -> BodyLimits {
    BodyLimits {
        create: size(http.limits.create_bytes),
        bulk: size(http.limits.bulk_bytes),
        complete: size(http.limits.complete_bytes),
        signal: size(http.limits.signal_bytes),
        flow: size(http.limits.flow_bytes),
        other: size(http.limits.other_bytes),
    }
}

/// The partitions a configuration asks for.
pub fn partitions(config: &Config) -> PartitionConfig {
    PartitionConfig {
        num_flow_partitions: config.partitions.flow.get(),
        num_budget_partitions: config.partitions.budget.get(),
        num_quota_partitions: config.partitions.quota.get(),
    }
}

/// Checks all settings without touching the store, and returns those of the server's port.
///
/// # Errors
///
/// A description of each setting with which the server does not start.
pub fn check(config: &Config) -> Result<Edge, String> {
    let mut mistakes: Vec<_> = unused_store_urls(config).map(|unused| unused.to_string()).collect();
    match store_mistakes(config) {
        Ok(found) => mistakes.extend(found.iter().map(Obstacle::to_string)),
        Err(error) => mistakes.push(error.to_string()),
    }
    mistakes.extend(config.cluster.listen.and_then(|_| cluster_tls(&config.cluster).err()));
    mistakes.extend(crate::log::filter(&config.log.filter).err());

    match protected_edge(config) {
        Ok(edge) if mistakes.is_empty() => return Ok(edge),
        checked => mistakes.extend(checked.err()),
    }
    Err(mistakes.join("\n"))
}

/// Returns the mistakes for which the store refuses to open, in a server and in an embedded node alike.
fn store_mistakes(config: &Config) -> Result<Vec<Obstacle>, NoAddress> {
    Ok(match config.store.kind {
        StoreKind::Postgres => postgres_options(config)?.mistakes(),
        StoreKind::Redis => redis_options(config)?.mistakes(),
        StoreKind::Sqlite | StoreKind::Memory => Vec::new(),
    })
}

fn protected_edge(config: &Config) -> Result<Edge, String> {
    let edge = edge(config)?;
    check_listener(config.http.listen, edge.token.as_ref(), config.http.allow_insecure).map_err(|error| {
        format!("http.listen: {error}; set http.token, or set http.allow_insecure = true to run without one")
    })?;
    Ok(edge)
}

/// Finds store URLs that are set but have no effect, which usually means that `store.kind` was forgotten.
///
/// The kind is not inferred from the URL, because a server that has run like this would abandon its work.
pub fn unused_store_urls(config: &Config) -> impl Iterator<Item = Obstacle> {
    let store = &config.store;
    let urls = [(StoreKind::Postgres, "postgres", &store.postgres.url), (StoreKind::Redis, "redis", &store.redis.url)];
    urls.into_iter().filter(|(kind, _, url)| *kind != store.kind && !url.0.trim().is_empty()).map(|(_, name, _)| {
        Obstacle::new(
            format!("store.{name}.url is set but not used, because store.kind is not \"{name}\""),
            format!(
                "Set store.kind to \"{name}\", or remove the URL. If a server has run with these settings, its work is \
                 in the other store, so first move it with `leasehold migrate --to URL`"
            ),
        )
    })
}

pub fn builder(config: &Config) -> Result<NodeBuilder, NoAddress> {
    let builder = Node::builder().on_current_runtime().options(engine_options(config));
    Ok(match config.store.kind {
        StoreKind::Sqlite => builder.sqlite_with(sqlite_options(config)),
        StoreKind::Postgres => builder.postgres(postgres_options(config)?),
        StoreKind::Redis => builder.redis(redis_options(config)?),
        StoreKind::Memory => builder.memory(),
    })
}

/// Settings of the PostgreSQL store.
pub fn postgres_options(config: &Config) -> Result<PostgresOptions, NoAddress> {
    let store = &config.store.postgres;
    let url = Some(store.url.0.trim()).filter(|url| !url.is_empty());
    let url = url.ok_or(NoAddress { store: "postgres", example: "postgres://role:password@host:5432/database" })?;
    Ok(PostgresOptions {
        schema: store.schema.clone(),
        pooler: store.pooler,
        readers: store.readers.get(),
        timeouts: leasehold_postgres::Timeouts {
            connect: store.connect_timeout_ms.into(),
            acquire: store.acquire_timeout_ms.into(),
            lock: store.lock_timeout_ms.into(),
            statement: store.statement_timeout_ms.into(),
            answer: store.answer_timeout_ms.into(),
        },
        ..PostgresOptions::new(url)
    })
}

/// Settings of the Valkey or Redis store.
pub fn redis_options(config: &Config) -> Result<RedisOptions, NoAddress> {
    let store = &config.store.redis;
    let mut urls = store.url.0.split(',').map(str::trim).filter(|url| !url.is_empty()).map(str::to_owned);
    let first = urls.next().ok_or(NoAddress { store: "redis", example: "redis://host:6379" })?;
    let mut options = RedisOptions {
        prefix: store.prefix.clone(),
        durability: match store.durability {
            Durability::Acknowledged => leasehold::embed::Durability::Acknowledged,
            Durability::Fsynced => leasehold::embed::Durability::Fsynced,
            Durability::Replicated => leasehold::embed::Durability::Replicated(store.replicas.get()),
        },
        require_aof: store.require_aof,
        readers: size(store.readers),
        connect_timeout: store.connect_timeout_ms.into(),
        response_timeout: store.response_timeout_ms.into(),
        durability_timeout: store.durability_timeout_ms.into(),
        ..RedisOptions::new(first)
    };
    options.urls.extend(urls);
    Ok(options)
}

/// The approximate number of 4 KiB pages, with their headers, in one MiB of SQLite's write-ahead log.
const PAGES_PER_MIB: u32 = 250;

/// Settings of the SQLite store.
pub fn sqlite_options(config: &Config) -> SqliteOptions {
    let store = &config.store;
    let defaults = SqliteOptions::new(&store.path);
    // Start a background checkpoint at half of the log's limit, long before a commit would have to do that work.
    let half_the_limit = (store.wal_limit_mib.get() / 2).saturating_mul(PAGES_PER_MIB);
    SqliteOptions {
        checkpoint_pages: defaults.checkpoint_pages.min(half_the_limit),
        synchronous: match store.synchronous {
            Synchronous::Full => leasehold::embed::Synchronous::Full,
            Synchronous::Normal => leasehold::embed::Synchronous::Normal,
        },
        readers: store.readers.get(),
        writer_cache_kib: store.writer_cache_kib.get(),
        reader_cache_kib: store.reader_cache_kib.get(),
        wal_reserve_bytes: u64::from(store.wal_reserve_mib) << 20,
        wal_limit_bytes: u64::from(store.wal_limit_mib.get()) << 20,
        ..defaults
    }
}

fn engine_options(config: &Config) -> EngineOptions {
    let node = &config.node;
    EngineOptions {
        partitions: partitions(config),
        node_lease: ms(node.lease_ms),
        heartbeat_every: ms(node.heartbeat_ms),
        cache_bytes: size(node.cache_mib) << 20,
        ready_window: size(node.ready_window),
        due_window: size(node.due_window),
        permits_partition: size(node.permits_partition),
        permits_holders: size(node.permits_holders),
        permits_node: size(node.permits_node),
        permits_namespace: size(node.permits_namespace),
        permit_wait: ms(node.permit_wait_ms),
        command_deadline: ms(node.command_deadline_ms),
        claim_batch: node.claim_batch.get(),
        commit_rows: size(node.commit_rows),
        commit_parts: size(node.commit_parts),
        event_buffer: size(node.event_buffer),
        waitpoint_key: waitpoint_key(&config.waitpoints),
        ..EngineOptions::default()
    }
}

fn waitpoint_key(waitpoints: &Waitpoints) -> WaitpointKey {
    if waitpoints.secret_hex.0.is_empty() {
        return WaitpointKey::Generated;
    }
    let secret_hex = SecretHex::new(waitpoints.secret_hex.0.clone());
    WaitpointKey::Configured { kid: waitpoints.kid.clone(), secret_hex }
}

pub fn ms(ms: NonZeroU32) -> Duration {
    Duration::from_millis(u64::from(ms.get()))
}

fn size(number: NonZeroU32) -> usize {
    number.get() as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_defaults_of_the_configuration_are_the_engines() {
        let config = Config::default();
        assert_eq!(format!("{:?}", engine_options(&config)), format!("{:?}", EngineOptions::default()));
        assert_eq!(format!("{:?}", sqlite_options(&config)), format!("{:?}", SqliteOptions::new("leasehold.db")));
        assert_eq!(limits(&config.http), BodyLimits::default());
        assert_eq!(format!("{:?}", connection_limits(&config.http)), format!("{:?}", ConnectionLimits::default()));
        let entropy = std::sync::Arc::new(leasehold_backend::SystemEntropy::default());
        let http = leasehold_http::HttpOptions::new(PartitionConfig::default(), entropy);
        assert_eq!(ms(config.http.body_timeout_ms), http.body_timeout);
        assert_eq!(in_flight_bytes(&config.http), http.in_flight_bytes);
        assert!(postgres_options(&config).is_err() && redis_options(&config).is_err());
        let mut config = config;
        config.store.postgres.url.0 = "postgres://x/y".to_owned();
        config.store.redis.url.0 = "redis://x".to_owned();
        let postgres = PostgresOptions::new("postgres://x/y");
        assert_eq!(format!("{:?}", postgres_options(&config).unwrap()), format!("{postgres:?}"));
        assert_eq!(format!("{:?}", redis_options(&config).unwrap()), format!("{:?}", RedisOptions::new("redis://x")));
    }

    #[test]
    fn each_timeout_reaches_its_store() {
        let text = "[store.postgres]\nurl = 'postgres://x/y'\nconnect_timeout_ms = 101\nacquire_timeout_ms = 102\n\
            lock_timeout_ms = 103\nstatement_timeout_ms = 104\nanswer_timeout_ms = 105\n[store.redis]\n\
            url = 'redis://x'\nconnect_timeout_ms = 106\nresponse_timeout_ms = 107\ndurability_timeout_ms = 108";
        let config: Config = toml::from_str(text).unwrap();
        let postgres = postgres_options(&config).unwrap().timeouts;
        let times = [postgres.connect, postgres.acquire, postgres.lock, postgres.statement, postgres.answer];
        assert_eq!(times.map(|time| time.as_millis()), [101, 102, 103, 104, 105]);
        let redis = redis_options(&config).unwrap();
        let times = [redis.connect_timeout, redis.response_timeout, redis.durability_timeout];
        assert_eq!(times.map(|time| time.as_millis()), [106, 107, 108]);
    }

    #[test]
    fn several_addresses_are_separated_by_commas() {
        let mut config = Config::default();
        config.store.redis.url.0 = "redis://a:1, redis://b:2,".to_owned();
        assert_eq!(redis_options(&config).unwrap().urls, ["redis://a:1", "redis://b:2"]);
    }
}
