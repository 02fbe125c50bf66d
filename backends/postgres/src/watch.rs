//! Listens for notifications of new rows in the inbox, the table into which applications insert submits. Without them,
//! a submit would wait for the node's next poll.
//!
//! # Model
//!
//! ```text
//!  an application, another node ──NOTIFY──▶ this connection ──▶ hints
//!  announce ──▶ this connection ──NOTIFY──▶ other nodes
//! ```
//!
//! A [hint](leasehold_backend::Hints) makes the node read the inbox now. The channel is named after the store's schema,
//! and notifications have no payload. The node ignores its own. Announcements within [`MERGE_FOR`] are sent as one. The
//! engine's commits never notify, because `NOTIFY` takes a server-wide lock during the commit.
//!
//! The connection opens when hints are first requested, so a store that is only read or migrated does not need it.
//!
//! # Failures
//!
//! Notifications can be lost, so the node also polls the inbox. A lost connection is reopened immediately, and then
//! with the backoff [`RECONNECT`]. Each new connection gives a hint, for anything that was missed. A silent
//! connection is probed every [`PROBE_EVERY`], in case it has died. Behind a pooler the store does not listen, because
//! transaction mode has no lasting session.

use crate::connection::within;
use crate::dialer::Dialer;
use leasehold_backend::sql::Counters;
use leasehold_backend::{Backoff, Clock, Hinter, Hints, SystemClock};
use sqlx::postgres::{PgListener, PgPoolOptions};
use sqlx::{AssertSqlSafe, Executor};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::task::AbortHandle;

/// Time for which further announcements are merged after one was sent.
const MERGE_FOR: Duration = Duration::from_millis(10);

/// The pauses before a connection is made again.
const RECONNECT: Backoff = Backoff::new(Duration::from_millis(100), Duration::from_secs(5));

/// Interval between liveness probes of a silent connection.
const PROBE_EVERY: Duration = Duration::from_secs(20);

/// The settings and shared state of a listener.
pub(crate) struct ListenerContext {
    pub(crate) dialer: Arc<Dialer>,
    /// The notification channel, named after the store's schema.
    pub(crate) channel: String,
    /// The timeout for connecting.
    pub(crate) connect: Duration,
    /// The timeout for one round trip.
    pub(crate) trip: Duration,
    pub(crate) counters: Arc<Counters>,
    /// Always the real clock, even if the store has a test clock, because the network runs in real time.
    pub(crate) clock: SystemClock,
}

/// Receives hints for this node, and notifies other nodes.
pub(crate) struct Watch {
    shared: Arc<Shared>,
    /// `None` if the store does not listen.
    task: Option<AbortHandle>,
}

#[derive(Default)]
struct Shared {
    hinter: Hinter,
    /// Starts the listener when hints are first requested.
    wanted: Notify,
    /// Asks the listener to notify the other nodes.
    announced: Notify,
    /// True once heartbeats look into the inbox.
    heartbeats_check_inbox: AtomicBool,
    /// True if one of them has found an entry since the last probe.
    heartbeat_found_entries: AtomicBool,
}

impl Watch {
    /// Spawns the listener. Without a context, the watch neither receives nor sends notifications.
    pub(crate) fn new(context: Option<ListenerContext>) -> Self {
        let shared = Arc::<Shared>::default();
        let task = context.map(|context| tokio::spawn(keep_listening(context, Arc::clone(&shared))).abort_handle());
        Self { shared, task }
    }

    /// Subscribes to hints, and starts the listener if this is the first request.
    pub(crate) fn hints(&self) -> Hints {
        if self.task.is_none() {
            return Hints::never();
        }
        self.shared.wanted.notify_one();
        self.shared.hinter.hints()
    }

    /// Notes that a heartbeat has looked into the inbox. While heartbeats find nothing, silence needs no probe.
    pub(crate) fn looked(&self, has_entries: bool) {
        self.shared.heartbeats_check_inbox.store(true, Relaxed);
        self.shared.heartbeat_found_entries.fetch_or(has_entries, Relaxed);
    }

    /// Asks the listener to notify the other nodes.
    pub(crate) fn announce(&self) {
        self.shared.announced.notify_one();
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

/// Listens and reconnects, until the task is aborted or a pooler is detected.
async fn keep_listening(context: ListenerContext, shared: Arc<Shared>) {
    shared.wanted.notified().await;
    let mut backoff = RECONNECT;
    while !context.dialer.has_pooler() {
        let mut was_listening = false;
        let Err(error) = listen(&context, &shared, &mut was_listening).await;
        if was_listening {
            tracing::warn!(%error, "lost the LISTEN connection to PostgreSQL; reconnecting");
            backoff.reset();
        } else {
            let pause = backoff.next_pause();
            tracing::debug!(%error, ?pause, "could not LISTEN for inbox notifications; retrying");
            context.clock.sleep(pause).await;
        }
    }
}

/// Returns the statement that notifies the listeners of a schema.
fn notify(schema: &str) -> String {
    format!("NOTIFY \"{schema}\"")
}

/// The event that has woken the listener.
enum Next {
    /// A notification from the session with this process id, or `Ok(None)` if the connection has closed.
    Heard(Result<Option<u32>, sqlx::Error>),
    /// Nothing has arrived for [`PROBE_EVERY`].
    Silence,
    /// The other nodes must be notified.
    Announce,
}

/// Connects, and listens until the connection fails. Sets `was_listening` once `LISTEN` has succeeded.
async fn listen(
    context: &ListenerContext,
    shared: &Shared,
    was_listening: &mut bool,
) -> Result<std::convert::Infallible, sqlx::Error> {
    let options = context.dialer.session_options().await;
    let options = options.map_err(|obstacle| sqlx::Error::Configuration(obstacle.to_string().into()))?;

    // Each try has its own pool, so that a hanging connection cannot block the next one.
    let pool = PgPoolOptions::new().max_connections(1).max_lifetime(None).idle_timeout(None);
    let pool = pool.acquire_timeout(context.connect).connect_lazy_with(options);
    Counters::add(&context.counters.connects, 1);
    let mut listener = within(context.connect, PgListener::connect_with(&pool)).await?;
    listener.eager_reconnect(false);

    let own_pid = sqlx::query_scalar::<_, i32>("SELECT pg_backend_pid()").fetch_one(&mut listener);
    let own_pid = within(context.trip, own_pid).await?.cast_unsigned();
    within(context.trip, listener.listen(&context.channel)).await?;
    *was_listening = true;

    // Notifications may have been missed while there was no connection.
    shared.hinter.hint();
    let mut next_send_at = context.clock.monotonic();
    loop {
        let next = tokio::select! {
            heard = tokio::time::timeout(PROBE_EVERY, listener.try_recv()) => {
                heard.map_or(Next::Silence, |heard| Next::Heard(heard.map(|sent| sent.map(|sent| sent.process_id()))))
            }
            () = announcement(context, shared, next_send_at) => Next::Announce,
        };

        let text = match next {
            Next::Heard(Ok(Some(pid))) => {
                if pid != own_pid {
                    shared.hinter.hint();
                }
                continue;
            }
            // The connection has closed. sqlx has no error for that, so any error serves to make the caller reconnect.
            Next::Heard(Ok(None)) => return Err(sqlx::Error::WorkerCrashed),
            Next::Heard(Err(error)) => return Err(error),
            // Heartbeats check the inbox and have found it empty, so no notification can have been missed.
            Next::Silence
                if shared.heartbeats_check_inbox.load(Relaxed)
                    && !shared.heartbeat_found_entries.swap(false, Relaxed) =>
            {
                continue;
            }
            Next::Silence => "SELECT 1".to_owned(),
            Next::Announce => notify(&context.channel),
        };

        Counters::add(&context.counters.statements, 1);
        Counters::add(&context.counters.round_trips, 1);
        within(context.trip, listener.execute(AssertSqlSafe(text))).await?;
        next_send_at = context.clock.monotonic() + MERGE_FOR;
    }
}

/// Waits for an announcement, but at least until `next_send_at`.
async fn announcement(context: &ListenerContext, shared: &Shared, next_send_at: Duration) {
    context.clock.sleep_until(next_send_at).await;
    shared.announced.notified().await;
}
