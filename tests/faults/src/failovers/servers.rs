//! Starts a store with a replica or a backup, lets that copy fall behind, and puts it in the store's place.

use crate::Fallible;
use crate::faults::demoted::pair;
use crate::options::Failover;
use crate::rig::nodes::Seat;
use crate::rig::site::{Class, Store};
use crate::rig::time::Patience;
use leasehold_services::{Flavour, Postgres, PostgresConfig, Redis, RedisConfig, Reply, SENTINEL_NAME, ValkeyCluster};
use rustix::process::Signal;
use std::path::Path;
use std::process::Command;
use tempfile::TempDir;

/// The time after which Valkey replaces a silent primary. A busy machine must not cause a failover by itself.
const DOWN_AFTER_MS: &str = "5000";

/// The shards of a Cluster. The replica of server `n` is server `n + SHARDS`.
pub(super) const SHARDS: usize = 3;

const BACKUP: &str = "backup.db";

pub(super) enum Servers {
    Sqlite(TempDir),
    Postgres { primary: Box<Postgres>, standby: Box<Postgres> },
    Sentinel { primary: Box<Redis>, replica: Box<Redis>, sentinel: Box<Redis> },
    Cluster { cluster: ValkeyCluster, shard: usize },
}

impl Servers {
    /// Starts the servers. In a Cluster, `shard` is the one that will fail.
    pub async fn start(failover: Failover, shard: usize) -> Fallible<Self> {
        match failover {
            Failover::Restore => Ok(Self::Sqlite(tempfile::tempdir()?)),
            Failover::Postgres => {
                let config = PostgresConfig { durable: true, ..PostgresConfig::default() };
                let primary = Postgres::start(&config)?;
                let standby = Postgres::start(&PostgresConfig { standby_of: Some(primary.url()), ..config })?;
                Ok(Self::Postgres { primary: primary.into(), standby: standby.into() })
            }
            Failover::Sentinel => {
                let flavour = Flavour::Valkey;
                let (primary, replica) = pair(flavour)?;
                let config = RedisConfig { flavour, sentinel_of: Some(primary.port()), ..RedisConfig::default() };
                let sentinel = Redis::start(&config)?;
                let replicas = || sentinel.command(&["SENTINEL", "REPLICAS", SENTINEL_NAME]);
                until("the Sentinel to find the replica", || Ok(replicas()? != Reply::List(Vec::new()))).await?;
                Ok(Self::Sentinel { primary: primary.into(), replica: replica.into(), sentinel: sentinel.into() })
            }
            Failover::ValkeyCluster | Failover::StalledReplica => {
                let cluster = ValkeyCluster::start(&RedisConfig::default())?;
                for server in cluster.nodes() {
                    server.command(&["CONFIG", "SET", "cluster-node-timeout", DOWN_AFTER_MS])?;
                    server.command(&["CONFIG", "SET", "cluster-replica-validity-factor", "0"])?;
                }
                Ok(Self::Cluster { cluster, shard })
            }
        }
    }

    pub fn store(&self) -> Store {
        let valkey = |urls| Store::Redis { urls, prefix: "shop".to_owned(), class: Class::Acknowledged };
        match self {
            Self::Sqlite(folder) => Store::Sqlite(folder.path().join("shop.db")),
            Self::Postgres { primary, standby } => {
                let url =
                    format!("postgres://postgres@127.0.0.1:{},127.0.0.1:{}/postgres", primary.port(), standby.port());
                Store::Postgres { url, schema: "shop".to_owned() }
            }
            Self::Sentinel { sentinel, .. } => valkey(vec![format!("{}?sentinel={SENTINEL_NAME}", sentinel.url())]),
            Self::Cluster { cluster, .. } => valkey(cluster.urls()),
        }
    }

    /// Gives the copy everything that the store has now, and nothing that comes later.
    pub async fn stop_replication(&self, program: &Path, node: &Seat) -> Fallible {
        match self {
            Self::Sqlite(folder) => {
                let mut backup = Command::new(program);
                backup.current_dir(folder).env_clear().args(["backup", BACKUP, "--url", &node.url()]);
                let output = backup.output()?;
                if output.status.success() { Ok(()) } else { Err(String::from_utf8_lossy(&output.stderr).into()) }
            }
            Self::Postgres { primary, standby } => {
                let end = primary.sql("SELECT pg_current_wal_flush_lsn()")?;
                let has_all = format!("SELECT pg_last_wal_receive_lsn() >= '{end}'");
                until("the standby to catch up", || Ok(standby.sql(&has_all)? == "t")).await?;

                standby.sql("ALTER SYSTEM SET primary_conninfo = ''")?;
                standby.reload()?;
                until("the standby to disconnect", || {
                    Ok(standby.sql("SELECT count(*) FROM pg_stat_wal_receiver")? == "0")
                })
                .await
            }
            Self::Sentinel { primary, replica, .. } => disconnect(primary, replica).await,
            Self::Cluster { cluster, shard } => {
                disconnect(&cluster.nodes()[*shard], &cluster.nodes()[shard + SHARDS]).await
            }
        }
    }

    /// Kills the store, and waits until the copy serves. Returns the address from now on.
    pub async fn fail_over(&mut self, node: &mut Seat) -> Fallible<Store> {
        match self {
            Self::Sqlite(folder) => {
                let restored = Store::Sqlite(folder.path().join(BACKUP));
                node.end(Signal::KILL).await?;
                node.point_to(&restored);
                node.start().await?;
                return Ok(restored);
            }
            Self::Postgres { primary, standby } => {
                primary.kill()?;
                standby.sql("SELECT pg_promote()")?;
            }
            Self::Sentinel { primary, replica, sentinel } => {
                primary.kill()?;
                sentinel.command(&["SENTINEL", "SET", SENTINEL_NAME, "down-after-milliseconds", DOWN_AFTER_MS])?;
                promoted(replica).await?;
            }
            Self::Cluster { cluster, shard } => {
                cluster.node(*shard).kill()?;
                promoted(cluster.node(*shard + SHARDS)).await?;
            }
        }
        Ok(self.store())
    }
}

/// Cuts only the replication link, so that the replica stays healthy for Sentinels and for the Cluster.
async fn disconnect(primary: &Redis, replica: &Redis) -> Fallible {
    let offset =
        |server: &Redis| -> Fallible<u64> { Ok(server.info("master_repl_offset")?.ok_or("no offset")?.parse()?) };
    let end = offset(primary)?;
    until("the replica to catch up", || Ok(offset(replica)? >= end)).await?;

    replica.command(&["CONFIG", "SET", "masterauth", "wrong"])?;
    replica.command(&["CLIENT", "KILL", "TYPE", "master"])?;
    Ok(())
}

async fn promoted(replica: &Redis) -> Fallible {
    // A promotion closes the replica's connections.
    until("a promotion", || Ok(replica.info("role").is_ok_and(|role| role.as_deref() == Some("master")))).await
}

pub(super) async fn until(awaited: &str, has_happened: impl Fn() -> Fallible<bool>) -> Fallible {
    let patience = Patience::default();
    while !has_happened()? {
        patience.wait_for(awaited).await?;
    }
    Ok(())
}
