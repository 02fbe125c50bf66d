//! Connecting to the server for the first time.

use crate::dialer::Dialer;
use crate::options::PostgresOptions;
use crate::pool::Pool;
use crate::stats::Counters;
use crate::watch::{ListenerContext, Watch};
use crate::wire::Purpose;
use leasehold_backend::{StoreResult, SystemClock};
use std::sync::Arc;

/// The connections by what they are for.
pub(crate) struct Pools {
    pub(crate) dialer: Arc<Dialer>,
    pub(crate) commits: Pool,
    pub(crate) ownership: Pool,
    pub(crate) heartbeats: Arc<Pool>,
    pub(crate) readers: Arc<Pool>,
    pub(crate) watch: Watch,
}

/// Connects once, to find out whether the server can be had at all.
///
/// # Errors
///
/// `Refused` for a URL that cannot be read and for what only a person can
/// mend; `Busy` for a failure that may pass.
pub(crate) async fn open(options: &PostgresOptions, purpose: Purpose, counters: &Arc<Counters>) -> StoreResult<Pools> {
    let dialer = Arc::new(Dialer::new(options, purpose, Arc::clone(counters))?);
    let pool = |name, size| Pool::new(name, size, Arc::clone(&dialer));
    let commits = pool("commits", 1);
    commits.put_back(dialer.connect().await?);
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
        ownership: pool("ownership", 1),
        heartbeats: Arc::new(pool("heartbeats", 1)),
        readers: Arc::new(pool("reads", options.readers)),
        watch: Watch::new(context),
        dialer,
    })
}
