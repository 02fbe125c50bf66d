//! Gives `leasehold cluster` its access to a cluster: opens the store without creating or upgrading it, and asks the
//! nodes for their reports.

use super::CommandError;
use crate::config::{Config, StoreKind};
use crate::options::{cluster_tls, partitions, postgres_options, redis_options};
use leasehold::cluster::{ClusterReport, Tcp};
use leasehold_actors::cluster::REPORT_ROUTE;
use leasehold_backend::{Backend, Entropy, Membership, Obstacle, Setting, StoreError, SystemClock, SystemEntropy};
use leasehold_contract::EngineResult;
use leasehold_core::ids::NodeId;
use leasehold_core::partition::PartitionConfig;
use leasehold_core::wire;
use leasehold_link::{Channel, Endpoint, Link};
use leasehold_postgres::{PostgresBackend, inspect as postgres};
use leasehold_redis::{RedisBackend, inspect as redis};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// The time limit for a series of calls to a remote store. Each call also has its own timeout, so only a store with
/// high latency takes this long.
pub const FAR_STORE_MAX: Duration = Duration::from_mins(2);

const CLOSE_PATIENCE: Duration = Duration::from_secs(8);

/// The time limit for a node's response. It exceeds a link's connect timeout, whose error names the cause.
const NODE_PATIENCE: Duration = Duration::from_millis(2500);

/// An open store, with all that a call to its nodes needs.
pub struct Access {
    backend: Box<dyn Backend>,
    /// The partition counts that the store has, which may differ from the configured ones.
    pub partitions: PartitionConfig,
    /// Its secret is empty if none is configured. [`Self::endpoint`] then reads the secret from the store.
    endpoint: Endpoint,
}

/// Fails if the calls take longer than [`FAR_STORE_MAX`].
pub async fn in_time<T, E: Into<CommandError>>(calls: impl Future<Output = Result<T, E>>) -> Result<T, CommandError> {
    let late = |_| StoreError::busy(format!("the store did not respond within {} s", FAR_STORE_MAX.as_secs()));
    timeout(FAR_STORE_MAX, calls).await.map_err(late)?.map_err(Into::into)
}

/// Returns the error for a database that holds no usable store. Without an obstacle, it is simply not set up.
fn unusable(obstacle: Option<Obstacle>) -> CommandError {
    let missing =
        "the configured store is not set up, so it has no cluster; run this command with a node's configuration";
    obstacle.map_or_else(|| CommandError::Refused(missing.to_owned()), |obstacle| StoreError::from(obstacle).into())
}

fn outdated() -> CommandError {
    CommandError::Refused(
        "the store has an older format than this binary; use the same version as the nodes, or run `leasehold migrate`"
            .to_owned(),
    )
}

impl Access {
    pub async fn open(config: &Config) -> Result<Self, CommandError> {
        in_time(Box::pin(Self::connect(config))).await
    }

    async fn connect(config: &Config) -> Result<Self, CommandError> {
        let tls = cluster_tls(&config.cluster).map_err(CommandError::Refused)?;
        let asked = partitions(config);

        // Inspect the store before opening it, because this command must not create or upgrade it. A store that only
        // awaits the format upgrade is usable as it is.
        let (backend, store, partitions): (Box<dyn Backend>, _, _) = match config.store.kind {
            StoreKind::Postgres => {
                let options = postgres_options(config)?;
                let report = postgres::inspect(options.clone()).await?;
                let postgres::Contents::Store { store_id, partitions, .. } = report.contents else {
                    return Err(unusable(report.obstacle(&asked)));
                };
                if report.upgrade.is_some() && !report.awaits_switch() {
                    return Err(outdated());
                }
                (Box::new(PostgresBackend::open(options).await?), store_id, partitions)
            }
            StoreKind::Redis => {
                let options = redis_options(config)?;
                let report = redis::inspect(options.clone(), &asked, false).await?;
                let redis::Contents::Store { store_id, partitions, .. } = report.contents else {
                    return Err(unusable(report.obstacle(&asked)));
                };
                // The library is this version's Lua functions, which opening the store would otherwise load.
                let lacks_library = report.functions.iter().any(|found| found.own == redis::Own::Missing);
                if report.upgrade.is_some() && !report.awaits_switch() || lacks_library {
                    return Err(outdated());
                }
                let backend: Box<dyn Backend> = Box::new(RedisBackend::open(options).await?);
                // The store needs no conversion and has its library, so this only reads.
                backend.prepare(&partitions).await?;
                (backend, store_id, partitions)
            }
            StoreKind::Sqlite | StoreKind::Memory => {
                return Err(CommandError::Refused(
                    "store.kind: only \"postgres\" and \"redis\" support a cluster; pass a node's configuration with \
                     --config or environment variables"
                        .to_owned(),
                ));
            }
        };

        let entropy = Arc::new(SystemEntropy::default());
        let endpoint = Endpoint {
            network: Arc::new(Tcp::outbound(tls)),
            clock: Arc::new(SystemClock::default()),
            node: entropy.uuid().into(),
            entropy,
            store,
            secret: config.cluster.secret.0.as_bytes().into(),
        };
        Ok(Self { backend, partitions, endpoint })
    }

    pub fn store(&self) -> &dyn Membership {
        self.backend.membership().expect("a store on a server has a membership")
    }

    pub async fn format(&self) -> Result<u32, CommandError> {
        in_time(self.backend.format()).await
    }

    /// Returns the identity and the secret with which this command connects to nodes.
    pub async fn endpoint(&self) -> Result<Endpoint, CommandError> {
        let mut endpoint = self.endpoint.clone();
        if endpoint.secret.is_empty() {
            endpoint.secret = in_time(self.store().read_setting(Setting::Secret)).await?.unwrap_or_default().into();
        }
        Ok(endpoint)
    }

    pub async fn close(self) {
        drop(timeout(CLOSE_PATIENCE, self.backend.close()).await);
    }
}

/// Returns a link to a node.
pub fn link(endpoint: &Endpoint, node: NodeId, address: &str) -> Link {
    Link::new(endpoint.clone(), node, address.to_owned(), NODE_PATIENCE)
}

/// Asks a node for its report. The error says why it did not respond.
pub async fn report(link: &Link) -> Result<ClusterReport, String> {
    // The request has no arguments, so it is an empty map.
    let request = wire::encode(&BTreeMap::<u8, u8>::new()).map_err(|error| error.to_string())?;
    let answer = timeout(NODE_PATIENCE, link.call(Channel::Control, REPORT_ROUTE, request)).await;
    let answer = answer.map_err(|_| "it is frozen or overloaded")?.map_err(|failure| failure.to_string())?;
    wire::decode_answer::<EngineResult<ClusterReport>>(&answer).and_then(|it| it).map_err(|error| error.to_string())
}
