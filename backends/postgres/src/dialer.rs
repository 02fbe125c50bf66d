//! Opens connections to the PostgreSQL primary, which it finds among the hosts of the store's URL.
//!
//! Every new connection is probed before use. A standby is never used, because its reads lag behind commits. A primary
//! that is set to read only still serves reads. The store sends session settings when it connects. If they are refused
//! or dropped, a connection pooler such as `PgBouncer` must be in front of the server.
//!
//! Connections belong to a *generation*. A new one begins when the primary may have changed, and all pools then discard
//! their older connections.

use crate::address::Address;
use crate::connection::{Connection, ConnectionSettings, Purpose, within};
use crate::options::PostgresOptions;
use crate::refusal::Cause;
use crate::timeouts::Timeouts;
use crate::{errors, session};
use leasehold_backend::heartbeats::Heartbeats;
use leasehold_backend::sql::Counters;
use leasehold_backend::{Clock, Obstacle, StoreError, StoreResult, SystemClock};
use parking_lot::Mutex;
use sqlx::postgres::{PgConnectOptions, PgConnection};
use sqlx::{ConnectOptions, Executor, FromRow};
use std::io::ErrorKind;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, AtomicUsize, Ordering::SeqCst};
use std::time::Duration;
use tokio::time::Instant;

/// After the server has refused a connection because of its limit, a pool that needs one first tries to borrow another
/// pool's. This is the time for which it does so.
pub(crate) const LIMIT_HOLDS_FOR: Duration = Duration::from_secs(1);

/// Returns the fields of [`Probed`], and true if the settings sent at connect have arrived.
const PROBE: &str = "SELECT pg_is_in_recovery(), current_setting('transaction_read_only')::bool, \
    floor(extract(epoch FROM pg_postmaster_start_time()) * 1000000)::int8, \
    EXISTS (SELECT FROM pg_settings WHERE name = 'plan_cache_mode' AND source = 'client')";

/// A new connection and the state of its server.
struct Probed {
    connection: PgConnection,
    pooler: bool,
    standby: bool,
    read_only: bool,
    /// The server's start time in microseconds. It changes with a restart or a failover.
    started: i64,
}

/// The source of all connections of a store.
pub(crate) struct Dialer {
    pub(crate) address: Address,
    pub(crate) timeouts: Timeouts,
    /// Sends a second heartbeat if the first is slow. It also knows the store's latency, by which the timeout of a
    /// login is extended.
    pub(crate) heartbeats: Heartbeats,
    /// Measures the time for which connections are idle.
    pub(crate) clock: Arc<dyn Clock>,
    settings: Arc<ConnectionSettings>,
    /// True once a pooler was configured or detected.
    pooler: AtomicBool,
    /// The host that was used last. It is tried first.
    host: AtomicUsize,
    /// The start time of the server that was used last.
    started: AtomicI64,
    generation: AtomicU64,
    /// The last refusal because of a connection limit.
    limited_at: Mutex<Option<Instant>>,
}

impl Dialer {
    pub(crate) fn new(options: &PostgresOptions, purpose: Purpose, counters: Arc<Counters>) -> StoreResult<Self> {
        let address = Address::parse(&options.url)?;
        let connect = address.connect_timeout.unwrap_or(options.timeouts.connect);
        let timeouts = Timeouts { connect, ..options.timeouts };
        let pooled_begin = session::pooled_begin(&timeouts);
        Ok(Self {
            pooler: (options.pooler || address.pooler).into(),
            settings: Arc::new(ConnectionSettings { purpose, pooled_begin, trip: timeouts.trip(), counters }),
            clock: options.clock.clone().unwrap_or_else(|| Arc::new(SystemClock::default())),
            address,
            timeouts,
            heartbeats: Heartbeats::default(),
            host: AtomicUsize::default(),
            started: AtomicI64::default(),
            generation: AtomicU64::default(),
            limited_at: Mutex::default(),
        })
    }

    pub(crate) fn has_pooler(&self) -> bool {
        self.pooler.load(SeqCst)
    }

    /// Records that a pooler is in front of the server. From now on, nothing relies on session state.
    pub(crate) fn note_pooler(&self) {
        if !self.pooler.swap(true, SeqCst) {
            tracing::info!(
                "detected a connection pooler in front of PostgreSQL; each call runs in its own transaction"
            );
            self.retire_all();
        }
    }

    pub(crate) fn generation(&self) -> u64 {
        self.generation.load(SeqCst)
    }

    /// Returns true if the server has just refused a connection because of its limit.
    pub(crate) fn is_at_limit(&self) -> bool {
        self.limited_at.lock().is_some_and(|at| at.elapsed() < LIMIT_HOLDS_FOR)
    }

    /// Makes all pools discard the connections that exist now.
    pub(crate) fn retire_all(&self) {
        self.generation.fetch_add(1, SeqCst);
    }

    /// Returns the options for a session on the host that was used last.
    pub(crate) async fn session_options(&self) -> Result<PgConnectOptions, Obstacle> {
        Ok(session::at_connect(self.address.login(self.host.load(SeqCst)).await?, &self.timeouts, false))
    }

    /// Opens another connection for a running store. A refusal is logged and reported as `Busy`, so that work waits
    /// until an operator has fixed the cause.
    pub(crate) async fn reconnect(&self) -> StoreResult<Connection> {
        match self.connect().await {
            Ok(connection) => {
                if self.address.credentials.set_refused(false) {
                    tracing::info!("the PostgreSQL server accepts new connections again");
                }
                Ok(connection)
            }
            Err(StoreError::Refused { message }) => {
                if self.address.credentials.set_refused(true) {
                    tracing::error!(
                        cause = message,
                        "cannot open new connections to the store; open connections are still used, but check the \
                         store's credentials now"
                    );
                }
                Err(StoreError::busy(message))
            }
            Err(other) => Err(other),
        }
    }

    /// Connects to the first host that accepts writes. If none does, the last used host may serve as a read-only
    /// primary.
    ///
    /// # Errors
    ///
    /// `Refused` if the failure of any host needs a person; `Busy` otherwise.
    pub(crate) async fn connect(&self) -> StoreResult<Connection> {
        let last = self.host.load(SeqCst);
        let count = self.address.host_count();
        let mut readable = None;
        let mut failures = Vec::new();

        // Start with the host that was used last, and wrap around.
        for host in (last..count).chain(0..last) {
            let login = self.address.login(host).await?;
            let (cause, text) = match self.probe(&login).await {
                Ok(probed) if !probed.standby && !probed.read_only => return Ok(self.adopt(host, probed)),
                // Keep a server that takes no writes as a fallback. For serving, only the last used host qualifies,
                // because another read-only host may be a former primary with old data. An inspection accepts any host.
                Ok(probed) if !probed.standby && host == last || self.settings.purpose == Purpose::Inspect => {
                    readable.get_or_insert((host, probed));
                    continue;
                }
                Ok(probed) if probed.standby => (Cause::NoPrimary, errors::STANDBY.to_owned()),
                Ok(_) => (Cause::NoPrimary, "the server is set to read only".to_owned()),
                Err((cause, error)) => (cause, errors::text_of(&error)),
            };
            let label = if count > 1 { format!("{}:{}: ", login.get_host(), login.get_port()) } else { String::new() };
            failures.push((cause, label + &text));
        }

        readable.map(|(host, probed)| self.adopt(host, probed)).ok_or_else(|| self.failure(failures))
    }

    /// Connects to one host and reads its state. If that reveals a pooler, connects again without session settings.
    async fn probe(&self, login: &PgConnectOptions) -> Result<Probed, (Cause, sqlx::Error)> {
        let with_cause = |error| (Cause::of(&error), error);
        loop {
            let pooler = self.has_pooler();
            let options = session::at_connect(login.clone(), &self.timeouts, pooler);
            Counters::add(&self.settings.counters.connects, 1);
            match within(self.heartbeats.login_time(self.timeouts.connect), options.connect()).await.map_err(with_cause)
            {
                Ok(mut connection) => {
                    let rows = within(self.settings.trip, connection.fetch_all(sqlx::raw_sql(PROBE))).await;
                    let rows = rows.map_err(|error| match &error {
                        // The login has succeeded but the first query hangs, which is how a pooler without a free
                        // connection behaves.
                        sqlx::Error::Io(cause) if cause.kind() == ErrorKind::TimedOut => (Cause::Queued, error),
                        _ => with_cause(error),
                    })?;
                    let row = rows.first().ok_or(sqlx::Error::RowNotFound).and_then(FromRow::from_row);
                    let (standby, read_only, started, has_settings): (bool, bool, i64, bool) =
                        row.map_err(with_cause)?;
                    if pooler || has_settings {
                        return Ok(Probed { connection, pooler, standby, read_only, started });
                    }
                }
                Err((Cause::Settings, _)) if !pooler => {}
                Err(failure) => return Err(failure),
            }
            // The settings were refused or silently dropped, which is what poolers do.
            self.note_pooler();
        }
    }

    /// Makes `host` the preferred one. If its start time is new, all older connections are retired.
    fn adopt(&self, host: usize, probed: Probed) -> Connection {
        self.host.store(host, SeqCst);
        if self.started.swap(probed.started, SeqCst) != probed.started {
            self.retire_all();
        }
        Connection::over(probed.connection, Arc::clone(&self.settings), probed.pooler, self.generation())
    }

    /// Combines the failures of all hosts into one error. A cause that needs an operator takes precedence.
    fn failure(&self, failures: Vec<(Cause, String)>) -> StoreError {
        let (causes, texts): (Vec<Cause>, Vec<String>) = failures.into_iter().unzip();
        if causes.contains(&Cause::AtLimit) {
            *self.limited_at.lock() = Some(Instant::now());
        }

        let cause = causes.into_iter().min_by_key(|cause| cause.is_transient()).unwrap_or(Cause::Unreachable);
        let url = &self.address.shown;
        let texts = texts.join("; ");
        let remedy = cause.remedy();
        let message = format!("The PostgreSQL server {url} cannot be used: {texts}. {remedy}.");
        if cause.is_transient() { StoreError::busy(message) } else { StoreError::refused(message) }
    }
}
