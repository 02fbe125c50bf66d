//! The store on a PostgreSQL server, 14 or newer.
//!
//! This crate is machinery of `leasehold`. Only what the stable crates need of it is meant for applications.
//!
//! # Model
//!
//! One schema holds all tables, which `docs/internals/stores/postgres.md` lists. Open and finished executions are in
//! separate tables. A commit of any size, for any number of partitions, is one statement of data-modifying `WITH`
//! queries (`write`), and each read is one statement too (`read`).
//!
//! # Round trips
//!
//! | call | round trips |
//! |---|---|
//! | `commit` | 1; one more after each takeover, or two more if the takeover races with the commit |
//! | heartbeats, `bury_node`, `now`, `ping`, node info, settings, `roster`, `owners` | 1 |
//! | `register_node` | 2 |
//! | `take_partitions`, `take_given` | 2 |
//! | every load, scan and list, also of many partitions | 1 |
//! | `landed`, which checks a commit whose response was lost | 1, and 1 more if every part was refused |
//! | `prepare` | 7 when the schema is up to date |
//!
//! A statement needs one more round trip the first time that a connection prepares it. Behind a connection pooler,
//! which `dialer` detects, each round trip becomes four: `BEGIN`, prepare, run and `COMMIT`.
//!
//! # Authority
//!
//! Only the node with a partition's current epoch and *nonce*, a random number of its owner, may write to it. Each
//! committer of a node has a row in the table `heads`, which every commit locks and advances. A takeover locks all
//! those rows of the nodes that lose a partition, so it never overlaps with their commits. `write` explains how a
//! former owner's commit is detected.
//!
//! # Failures
//!
//! If the server responds with an error, it has rolled everything back. If it does not respond, a write has an unknown
//! outcome, and a read is retried on a fresh connection. Every wait has a [timeout](Timeouts), both on the server and
//! here.
//!
//! Commits, ownership changes and heartbeats each have their own connection, so none of them waits for reads. Another
//! connection listens for new inbox rows (`watch`). While the server is at its connection limit, a pool without a
//! connection borrows one (`idle`).

mod address;
mod binds;
mod connection;
mod dialer;
mod errors;
mod form;
mod idle;
mod indexes;
#[doc(hidden)]
pub mod inspect;
mod lease;
mod location;
mod lookup;
mod mark;
mod membership;
mod open;
mod options;
mod ownership;
mod pool;
mod prepare;
mod read;
mod recorded;
mod refusal;
mod restart_detector;
mod row;
mod schema;
mod session;
mod switch;
mod takeover;
mod texts;
mod timeouts;
mod transfer;
mod trigger_repair;
mod triggers;
mod upgrade;
mod watch;
mod write;

pub use leasehold_backend::sql::Stats;
pub use options::PostgresOptions;
pub use recorded::RecordedCommit;
pub use timeouts::Timeouts;
pub use trigger_repair::restore_triggers;

use binds::Binds;
use connection::Purpose;
use leasehold_backend::sql::Counters;
use leasehold_backend::transfer::require_unmarked;
use leasehold_backend::{Clock, Lifecycle, NodeRow, StoreError, StoreIdentity, StoreResult};
use leasehold_core::handle::BackendTag;
use leasehold_core::partition::PartitionConfig;
use leasehold_core::time::TimestampMs;
use leasehold_macros::async_impl;
use open::Pools;
use pool::{Pool, Transaction};
use recorded::Recorder;
use restart_detector::RestartDetector;
use row::Row;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use texts::Texts;
use tokio::sync::RwLock;
use write::{OwnershipCache, Packs, Shapes};

/// Bounds the wait for the heartbeats' connection to close.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(100);

/// A store on a PostgreSQL server.
pub struct PostgresBackend {
    pools: Pools,
    /// Builds and caches the SQL texts for the store's schema.
    texts: Texts,
    /// A test clock, which replaces the server's.
    clock: Option<Arc<dyn Clock>>,
    counters: Arc<Counters>,
    /// Keeps the statements of commits for tests.
    recorder: Recorder,
    /// True if the caller has promised that no other node uses the store.
    exclusive: bool,
    /// True if the last write failed because the store is full.
    full: AtomicBool,
    /// Notices that the server may have lost commits.
    restart_detector: RestartDetector,
    /// The partitions that the node owns, so that a commit need not check each one.
    ownership_cache: Arc<OwnershipCache>,
    /// The *packs* that this process has written. A pack is one row that holds many recent claims of a partition, until
    /// they are *unpacked* into the executions' own rows.
    packs: Arc<Packs>,
    /// The variants of the commit statement that are in use.
    shapes: Shapes,
    /// This store's takeovers and unpacking hold this lock in shared mode, because they lock rows that its commits
    /// need. After a lock timeout, a commit takes it exclusively and tries again.
    upkeep: Arc<RwLock<()>>,
}

impl std::fmt::Debug for PostgresBackend {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let schema = self.texts.schema();
        f.debug_struct("PostgresBackend")
            .field("url", &self.pools.dialer.address.shown)
            .field("schema", &schema)
            .finish_non_exhaustive()
    }
}

impl PostgresBackend {
    /// Connects to the server. Nothing is looked at or changed before
    /// [`Lifecycle::prepare`].
    ///
    /// # Errors
    ///
    /// [`StoreError::Refused`] when the options are unusable or the server
    /// refuses the login. [`StoreError::Busy`] for a failure that may pass: the
    /// server is unreachable, starting, a standby or out of connections.
    pub async fn open(options: PostgresOptions) -> StoreResult<Self> {
        Self::open_to(Purpose::Serve, options).await
    }

    async fn open_to(purpose: Purpose, options: PostgresOptions) -> StoreResult<Self> {
        let texts = Texts::of(&options.schema)?;
        let counters = Arc::<Counters>::default();
        let pools = open::open(&options, purpose, &counters).await?;
        Ok(Self {
            pools,
            texts,
            clock: options.clock,
            counters,
            recorder: Recorder::default(),
            exclusive: options.exclusive,
            full: false.into(),
            restart_detector: RestartDetector::default(),
            ownership_cache: Arc::default(),
            shapes: Shapes::default(),
            packs: Arc::default(),
            upkeep: Arc::default(),
        })
    }

    /// Returns the store's counters.
    pub fn stats(&self) -> Stats {
        self.counters.read()
    }

    /// Starts or stops keeping the statements of commits.
    pub fn record_commits(&self, on: bool) {
        self.recorder.switch(on);
    }

    /// Takes the commits recorded so far.
    pub fn take_recorded(&self) -> Vec<RecordedCommit> {
        self.recorder.take()
    }

    fn recorder(&self) -> &Recorder {
        &self.recorder
    }

    fn texts(&self) -> &Texts {
        &self.texts
    }

    fn counters(&self) -> &Counters {
        &self.counters
    }

    fn restart_detector(&self) -> &RestartDetector {
        &self.restart_detector
    }

    fn ownership_cache(&self) -> &OwnershipCache {
        &self.ownership_cache
    }

    /// Returns the time of [`PostgresOptions::clock`], or `None` if the server's clock is used.
    fn given_time(&self) -> Option<i64> {
        self.clock.as_ref().map(|clock| clock.now().0)
    }

    /// Runs a reading statement. `binds` is a function, because a retry needs the values again.
    async fn read(&self, template: &'static str, binds: impl Fn() -> Binds) -> StoreResult<Vec<Row>> {
        self.read_text(&self.texts.get(template), binds).await
    }

    async fn read_text(&self, text: &Arc<str>, binds: impl Fn() -> Binds) -> StoreResult<Vec<Row>> {
        Counters::add(&self.counters.reads, 1);
        self.pools.readers.read(text, binds).await
    }

    /// Runs an idempotent statement on the connection for ownership changes.
    async fn run_on_ownership(&self, template: &'static str, binds: impl Fn() -> Binds) -> StoreResult<Vec<Row>> {
        self.run_idempotent(&self.pools.ownership, template, binds).await
    }

    /// Runs a statement that is safe to repeat, and retries it if the pooled connection has gone stale.
    async fn run_idempotent(
        &self,
        pool: &Pool,
        template: &'static str,
        binds: impl Fn() -> Binds,
    ) -> StoreResult<Vec<Row>> {
        let rows = pool.repeatable(&self.texts.get(template), binds).await;
        self.note_if_full(&rows);
        rows
    }

    async fn ownership_transaction(&self) -> StoreResult<Transaction<'_>> {
        self.pools.ownership.transaction().await
    }

    /// Sends a commit statement. It borrows a reader's connection if the connection for commits is in use.
    async fn write_batch(&self, text: Arc<str>, binds: Binds) -> StoreResult<()> {
        let written = self.pools.commits.write_or_borrow(&self.pools.readers, text, binds).await;
        self.note_if_full(&written);
        written.map(drop)
    }

    /// Remembers whether the store is full. Any other error says nothing about that.
    fn note_if_full<T>(&self, outcome: &StoreResult<T>) {
        match outcome {
            Ok(_) => self.full.store(false, Relaxed),
            Err(StoreError::Full { .. }) => self.full.store(true, Relaxed),
            Err(_) => {}
        }
    }
}

#[async_impl]
impl Lifecycle for PostgresBackend {
    fn tag(&self) -> BackendTag {
        BackendTag::Postgres
    }

    fn exclusive(&self) -> bool {
        self.exclusive
    }

    async fn location(&self) -> StoreResult<String> {
        location::location(self).await
    }

    async fn prepare(&self, config: &PartitionConfig) -> StoreResult<StoreIdentity> {
        let identity = prepare::prepare(self, config, None).await?;
        // A store that `leasehold migrate --to` has marked as its source or target must not be served.
        require_unmarked(self).await?;
        Ok(identity)
    }

    async fn format(&self) -> StoreResult<u32> {
        switch::format(self).await
    }

    async fn switch_format(&self, gone: &[NodeRow]) -> StoreResult<Vec<NodeRow>> {
        switch::switch(self, gone).await
    }

    async fn ping(&self) -> StoreResult<()> {
        self.read("SELECT 1", Binds::default).await?;
        // An old connection must not hide that new ones are refused.
        if self.pools.dialer.address.credentials.are_refused() {
            self.pools.dialer.reconnect().await?.close().await;
        }
        Ok(())
    }

    async fn now(&self) -> StoreResult<TimestampMs> {
        ownership::now(self).await
    }

    async fn close(&self) {
        self.pools.watch.close();
        self.pools.readers.close().await;
        self.pools.commits.close().await;
        self.pools.ownership.close().await;
        // Another runtime drives this connection, and may have stopped. The connection is dropped either way.
        _ = tokio::time::timeout(CLOSE_TIMEOUT, self.pools.heartbeats.close()).await;
    }
}
