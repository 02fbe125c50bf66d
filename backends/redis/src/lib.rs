//! The store in Valkey or Redis, one primary or a Cluster.
//!
//! This crate is machinery of `leasehold`. Only what the stable crates need of it is meant for applications.
//!
//! # Model
//!
//! A partition is a fixed set of keys with one hash tag. One call of a Lua function checks the partition's
//! [epoch, nonce and commit count](leasehold_backend::Expected) and applies its changes. The calls for one primary
//! share a pipeline. The server knows no rules of the engine: this crate derives all writes, including index entries,
//! and the function only checks and applies them.
//!
//! `docs/internals/stores/redis.md` lists the keys.
//!
//! # Round trips
//!
//! A commit or a page takes one round trip, to all affected primaries at once. `take_partitions` takes four (nodes,
//! heads, takeover, nodes), `take_given` three and `stored_index` two. `list_expired_leases` takes one per thousand
//! active executions of the fullest partition.
//!
//! A heartbeat is one command. The checks that follow it send one command per primary of a Cluster, two with Sentinels,
//! and one per primary while memory is full.
//!
//! # Durability
//!
//! [`Durability`] says which failures an acknowledged commit survives. The command that waits for the disk or for
//! replicas ends the pipeline of commits. Commits have their own connection, so the wait delays no other call. If too
//! few acknowledgements arrive, the outcome is unknown. The node then takes the partition again, and checks whether the
//! commit was applied. That takeover waits in the same way, which covers all earlier writes. So a commit that turns out
//! to be applied is as durable as any other.
//!
//! # Failures
//!
//! The functions check everything before their first write. If a write still fails, the partition's head is marked
//! `broken`, and all later calls for that partition fail. If a pipeline gets no response, a commit has an unknown
//! outcome and is never resent, while a read is sent once more. A call that the server did not start, because the slot
//! has moved or the functions are missing, is resent after the cause is fixed.
//!
//! A server that was restarted or replaced may have lost commits. The next heartbeat then ends the node's lease, so
//! that the node rejoins and reloads everything.
//!
//! When memory is full, commits that add executions, payloads or flows to a partition are rejected. All others use a
//! function that may run without free memory, so running work can still finish, suspend and receive signals.

mod address;
mod commit;
mod connection;
mod errors;
#[doc(hidden)]
pub mod inspect;
mod keys;
mod keyspace;
mod lease;
mod library;
mod membership;
mod memory;
mod nodes;
mod options;
mod prepare;
mod read;
mod server;
mod stats;
mod tls;
mod transfer;
mod upgrade;
mod values;

pub use keyspace::{KeyCount, Keyspace};
pub use options::{Durability, RedisOptions};
pub use server::Server;
pub use stats::Stats;

use address::Address;
use connection::{Call, ChannelTimeouts, Connections, Role, Runs, SendOptions, Timeouts, TopologyBuilder, Wait};
use keys::{Keys, SYSTEM_TAG};
use leasehold_backend::transfer::require_unmarked;
use leasehold_backend::{Hints, Inbox, InboxEntry, Lifecycle, NodeRow, StoreError, StoreIdentity, StoreResult};
use leasehold_core::handle::BackendTag;
use leasehold_core::ids::ExecutionId;
use leasehold_core::partition::PartitionConfig;
use leasehold_core::time::TimestampMs;
use leasehold_macros::async_impl;
use memory::Memory;
use parking_lot::RwLock;
use stats::Counters;
use std::sync::Arc;

/// A store in Valkey or Redis.
pub struct RedisBackend {
    options: RedisOptions,
    keys: Keys,
    connections: Arc<Connections>,
    /// Remembers whether a server's memory is full.
    memory: Arc<Memory>,
    /// Held while the checks of a heartbeat run.
    checks: Arc<tokio::sync::Mutex<()>>,
    prepared: RwLock<Option<Prepared>>,
}

/// The data available once the store is prepared.
#[derive(Clone)]
struct Prepared {
    config: PartitionConfig,
    /// The command that makes a write as durable as configured, if one is needed.
    wait: Option<Wait>,
}

impl std::fmt::Debug for RedisBackend {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RedisBackend").field("options", &self.options).finish_non_exhaustive()
    }
}

impl RedisBackend {
    /// Connects, and finds out whether it is a Cluster. Nothing is written.
    ///
    /// # Errors
    ///
    /// [`StoreError::Refused`] for an unusable address or prefix, and for a
    /// refused login or certificate. [`StoreError::Busy`] for a failure that
    /// may pass: no server answers, or none is a primary.
    pub async fn open(options: RedisOptions) -> StoreResult<Self> {
        Self::open_as(Role::Primary, options).await
    }

    async fn open_as(role: Role, options: RedisOptions) -> StoreResult<Self> {
        options.check_prefix()?;

        let reads = Timeouts { connect: options.connect_timeout, response: options.response_timeout };
        let writes = Timeouts { response: options.response_timeout + options.durability_timeout, ..reads };
        let topology_builder = TopologyBuilder {
            address: Address::parse(&options.urls)?,
            role,
            readers: options.readers,
            timeouts: ChannelTimeouts { reads, writes },
            counters: Arc::<Counters>::default(),
            runs: Arc::<Runs>::default(),
            heartbeats: Arc::default(),
        };

        let connections = Arc::new(Connections::new(topology_builder));
        connections.discover().await.map_err(|error| server::of_pipeline_error(&error))?;
        Ok(Self {
            keys: Keys::new(&options.prefix),
            options,
            connections,
            memory: Arc::default(),
            checks: Arc::default(),
            prepared: RwLock::default(),
        })
    }

    /// Returns the store's counters.
    pub fn stats(&self) -> Stats {
        self.connections.counters.read()
    }

    /// Counts the writes to sorted sets that only change their encoding. [`Stats`] leaves them out.
    #[doc(hidden)]
    pub fn encoding_writes(&self) -> u64 {
        self.connections.counters.long_members.load(std::sync::atomic::Ordering::Relaxed)
    }

    /// Returns true if the store is on a Cluster.
    pub fn is_cluster(&self) -> bool {
        self.connections.topology().clustered
    }

    fn prepared(&self) -> Option<Prepared> {
        self.prepared.read().clone()
    }

    fn set_prepared(&self, config: PartitionConfig, wait: Option<Wait>) {
        *self.prepared.write() = Some(Prepared { config, wait });
    }

    /// Returns the partition counts. Fails until the store is prepared.
    fn config(&self) -> StoreResult<PartitionConfig> {
        self.prepared().map(|prepared| prepared.config).ok_or_else(nodes::not_prepared)
    }

    /// Returns the command that makes a write as durable as configured, if one is needed.
    fn wait(&self) -> Option<Wait> {
        self.prepared().and_then(|prepared| prepared.wait)
    }

    /// Returns the time of [`RedisOptions::clock`] as an argument, or an empty string to use the server's clock.
    fn given_time(&self) -> String {
        self.options.clock.as_ref().map_or_default(|clock| clock.now().0.to_string())
    }
}

#[async_impl]
impl Lifecycle for RedisBackend {
    fn tag(&self) -> BackendTag {
        BackendTag::Valkey
    }

    fn exclusive(&self) -> bool {
        self.options.exclusive
    }

    async fn location(&self) -> StoreResult<String> {
        Ok(format!("{} {}", Address::parse(&self.options.urls)?.location(), self.options.prefix))
    }

    async fn prepare(&self, config: &PartitionConfig) -> StoreResult<StoreIdentity> {
        let identity = prepare::prepare(self, config, None).await?;
        // A store that `leasehold migrate --to` has marked as its source or target must not be served.
        require_unmarked(self).await?;
        Ok(identity)
    }

    async fn format(&self) -> StoreResult<u32> {
        upgrade::format(self).await
    }

    async fn switch_format(&self, gone: &[NodeRow]) -> StoreResult<Vec<NodeRow>> {
        upgrade::bar(self, library::Function::Switch.about_nodes(&self.keys), gone).await
    }

    async fn ping(&self) -> StoreResult<()> {
        let call = Call::new(SYSTEM_TAG, vec![redis::cmd("PING")]);
        self.connections.call(&SendOptions::READ, call).await.read()?;
        // An open connection must not hide that new logins are refused.
        self.connections.check_login().await.map_err(|error| StoreError::busy(error.text()))
    }

    async fn now(&self) -> StoreResult<TimestampMs> {
        nodes::now(self).await
    }

    async fn close(&self) {
        self.connections.close().await;
    }
}

#[async_impl]
impl Inbox for RedisBackend {
    async fn inbox(&self, _after: Option<i64>, _limit: usize) -> StoreResult<Vec<InboxEntry>> {
        // An application's transaction cannot span this store.
        Ok(Vec::new())
    }

    async fn inbox_of(&self, _execution: ExecutionId) -> StoreResult<Option<InboxEntry>> {
        Ok(None)
    }

    fn watch(&self) -> Option<Hints> {
        None
    }

    /// Does nothing, because applications cannot insert into this store, so there is nothing to announce.
    fn announce(&self) {}
}
