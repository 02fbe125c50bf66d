//! Listens for notifications from outside writers on one connection.
//!
//! # Model
//!
//! ```text
//!  an application, another node ──NOTIFY──▶ this connection ──▶ hints
//!  announce ──▶ this connection ──NOTIFY──▶ other nodes
//! ```
//!
//! The channel has the name of the store's schema, and what is sent carries
//! nothing. What this node says itself comes back to it and is passed over.
//! Several announcements within [`REST`] go out as one. Nothing is sent in a
//! commit of the engine: a transaction that notifies holds a lock of the whole
//! server while it ends.
//!
//! The connection is made when somebody first asks for hints, so that a store
//! that is only read or migrated does without.
//!
//! # Failures
//!
//! Any word may be lost; whoever listens looks into the inbox from time to
//! time all the same. A connection that ends is made again, at first at once
//! and then ever more rarely up to [`BACKOFF_MAX`], and gives a hint when it
//! stands, for what was missed. One that hears nothing is asked for an answer
//! every [`PROBE_EVERY`], so that it does not stay deaf for good. Behind a
//! pooler in transaction mode there is no session that could listen.

use crate::connection::within;
use crate::dialer::Dialer;
use crate::stats::Counters;
use leasehold_backend::{Clock, Hinter, Hints, SystemClock};
use sqlx::postgres::{PgListener, PgPoolOptions};
use sqlx::{AssertSqlSafe, Executor};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::task::AbortHandle;

/// Time for which further announcements are merged after one was sent.
const REST: Duration = Duration::from_millis(10);

/// The first pause before a connection is made again; doubled each time.
const BACKOFF: Duration = Duration::from_millis(100);

/// The longest such pause.
const BACKOFF_MAX: Duration = Duration::from_secs(5);

/// Interval between liveness probes of a silent connection.
const PROBE_EVERY: Duration = Duration::from_secs(20);

/// The settings and shared state of a listener.
pub(crate) struct ListenerContext {
    pub(crate) dialer: Arc<Dialer>,
    /// The notification channel, named after the store's schema.
    pub(crate) channel: String,
    /// For a connection to be made.
    pub(crate) connect: Duration,
    /// For an answer.
    pub(crate) trip: Duration,
    pub(crate) counters: Arc<Counters>,
    /// The machine's, also where the store is given another one: a network
    /// does not wait for that.
    pub(crate) clock: SystemClock,
}

/// Hints for this node, and word for others.
pub(crate) struct Watch {
    shared: Arc<Shared>,
    /// None where nobody can listen.
    task: Option<AbortHandle>,
}

#[derive(Default)]
struct Shared {
    hinter: Hinter,
    /// Somebody asks for hints.
    wanted: Notify,
    /// Something is to be told to others.
    news: Notify,
    /// True once heartbeats look into the inbox.
    is_covered: AtomicBool,
    /// True if one of them has found an entry since the last probe.
    was_needed: AtomicBool,
}

impl Watch {
    /// Without a context nothing is heard and nothing is told.
    pub(crate) fn new(context: Option<ListenerContext>) -> Self {
        let shared = Arc::<Shared>::default();
        let task = context.map(|context| tokio::spawn(keep_listening(context, Arc::clone(&shared))).abort_handle());
        Self { shared, task }
    }

    pub(crate) fn hints(&self) -> Hints {
        if self.task.is_none() {
            return Hints::never();
        }
        self.shared.wanted.notify_one();
        self.shared.hinter.hints()
    }

    /// Notes that a heartbeat has looked into the inbox. While heartbeats find nothing, silence needs no probe.
    pub(crate) fn looked(&self, has_entries: bool) {
        self.shared.is_covered.store(true, Relaxed);
        self.shared.was_needed.fetch_or(has_entries, Relaxed);
    }

    pub(crate) fn announce(&self) {
        self.shared.news.notify_one();
    }

    pub(crate) fn close(&self) {
        if let Some(task) = &self.task {
            task.abort();
        }
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.close();
    }
}

async fn keep_listening(context: ListenerContext, shared: Arc<Shared>) {
    shared.wanted.notified().await;
    let mut pause = BACKOFF;
    while !context.dialer.has_pooler() {
        let mut stood = false;
        let Err(error) = listen(&context, &shared, &mut stood).await;
        if stood {
            tracing::warn!(%error, "lost the LISTEN connection to PostgreSQL; reconnecting");
            pause = BACKOFF;
        } else {
            tracing::debug!(%error, ?pause, "could not LISTEN for inbox notifications; retrying");
            context.clock.sleep(pause).await;
            pause = (pause * 2).min(BACKOFF_MAX);
        }
    }
}

/// The statement that tells whoever listens for a schema.
pub(crate) fn notify(schema: &str) -> String {
    format!("NOTIFY \"{schema}\"")
}

enum Next {
    /// Somebody has told something, or the connection is gone.
    Heard(Result<Option<u32>, sqlx::Error>),
    /// Nothing was heard for long.
    Silence,
    /// Something is to be told.
    News,
}

/// Listens for as long as the connection stands.
async fn listen(
    context: &ListenerContext,
    shared: &Shared,
    stood: &mut bool,
) -> Result<std::convert::Infallible, sqlx::Error> {
    let options = context.dialer.session_options().await;
    let options = options.map_err(|obstacle| sqlx::Error::Configuration(obstacle.to_string().into()))?;
    // One of its own each time: what is left of a connection that hangs must
    // not keep the next one waiting.
    let pool = PgPoolOptions::new().max_connections(1).max_lifetime(None).idle_timeout(None);
    let pool = pool.acquire_timeout(context.connect).connect_lazy_with(options);
    Counters::add(&context.counters.connects, 1);
    let mut listener = within(context.connect, PgListener::connect_with(&pool)).await?;
    listener.eager_reconnect(false);
    let own_pid = sqlx::query_scalar::<_, i32>("SELECT pg_backend_pid()").fetch_one(&mut listener);
    let own_pid = within(context.trip, own_pid).await?.cast_unsigned();
    within(context.trip, listener.listen(&context.channel)).await?;
    *stood = true;
    shared.hinter.hint();
    let mut rested = context.clock.monotonic();
    loop {
        let next = tokio::select! {
            heard = tokio::time::timeout(PROBE_EVERY, listener.try_recv()) => {
                heard.map_or(Next::Silence, |heard| Next::Heard(heard.map(|word| word.map(|word| word.process_id()))))
            }
            () = told(context, shared, rested) => Next::News,
        };
        let text = match next {
            Next::Heard(Ok(Some(pid))) => {
                if pid != own_pid {
                    shared.hinter.hint();
                }
                continue;
            }
            Next::Heard(Ok(None)) => return Err(sqlx::Error::WorkerCrashed),
            Next::Heard(Err(error)) => return Err(error),
            Next::Silence if shared.is_covered.load(Relaxed) && !shared.was_needed.swap(false, Relaxed) => continue,
            Next::Silence => "SELECT 1".to_owned(),
            Next::News => notify(&context.channel),
        };
        Counters::add(&context.counters.statements, 1);
        Counters::add(&context.counters.round_trips, 1);
        within(context.trip, listener.execute(AssertSqlSafe(text))).await?;
        rested = context.clock.monotonic() + REST;
    }
}

/// Ends when something is to be told, and not before the rest is over.
async fn told(context: &ListenerContext, shared: &Shared, rested: Duration) {
    context.clock.sleep_until(rested).await;
    shared.news.notified().await;
}
