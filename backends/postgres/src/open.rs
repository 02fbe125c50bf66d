//! Creates the connection pools, and opens the first connection.
//!
//! Each purpose has its own connections, so that slow reads cannot delay a commit, and a slow commit cannot delay a
//! heartbeat.

use crate::connection::Purpose;
use crate::dialer::Dialer;
use crate::idle::Idle;
use crate::options::PostgresOptions;
use crate::pool::Pool;
use crate::watch::{ListenerContext, Watch};
use leasehold_backend::sql::Counters;
use leasehold_backend::{StoreResult, SystemClock};
use std::sync::Arc;
use tokio::sync::OnceCell;

/// The connection pools, one for each purpose.
pub(crate) struct Pools {
    /// Opens the connections of all pools.
    pub(crate) dialer: Arc<Dialer>,
    pub(crate) commits: Pool,
    /// For registering nodes, taking partitions and changing the schema.
    pub(crate) ownership: Pool,
    pub(crate) heartbeats: Arc<Pool>,
    pub(crate) readers: Arc<Pool>,
    /// Listens for notifications of new inbox rows.
    pub(crate) watch: Watch,
    has_opened_all: OnceCell<()>,
}

impl Pools {
    /// Opens a connection each for commits, ownership and reads, once. Heartbeats can use that of ownership.
    ///
    /// A node that cannot get these three must not join a cluster, where it would take partitions from healthy nodes.
    pub(crate) async fn open_all(&self) -> StoreResult<()> {
        let open = async || {
            for pool in [&self.commits, &self.ownership, &*self.readers] {
                pool.put_back(pool.own_connection().await?);
            }
            Ok(())
        };
        self.has_opened_all.get_or_try_init(open).await.copied()
    }
}

/// Creates the pools, and connects once to check that the server can be used.
///
/// # Errors
///
/// `Refused` for an invalid URL or another problem that needs an operator, and `Busy` for a transient failure.
pub(crate) async fn open(options: &PostgresOptions, purpose: Purpose, counters: &Arc<Counters>) -> StoreResult<Pools> {
    let dialer = Arc::new(Dialer::new(options, purpose, Arc::clone(counters))?);
    let [for_commits, for_ownership, for_reads] = Idle::group();
    let pool = |name, size, idle| Pool::with_idle(name, size, Arc::clone(&dialer), idle);
    let commits = pool("commits", 1, for_commits);
    commits.put_back(dialer.connect().await?);
    // `LISTEN` needs a lasting session, which a connection pooler does not provide.
    let context = (options.listen && !dialer.has_pooler()).then(|| ListenerContext {
        dialer: Arc::clone(&dialer),
        channel: options.schema.clone(),
        connect: dialer.timeouts.connect,
        trip: dialer.timeouts.trip(),
        counters: Arc::clone(counters),
        clock: SystemClock::default(),
    });
    Ok(Pools {
        commits,
        ownership: pool("ownership", 1, for_ownership),
        // Another runtime drives this connection, so it is not shared.
        heartbeats: Arc::new(Pool::new("heartbeats", 1, Arc::clone(&dialer))),
        readers: Arc::new(pool("reads", options.readers, for_reads)),
        watch: Watch::new(context),
        has_opened_all: OnceCell::new(),
        dialer,
    })
}
