//! Provides a bounded pool of PostgreSQL connections. A store has one for each purpose, such as commits or reads.
//!
//! A call first takes a permit, and then an idle connection or a new one. The connection returns to the pool only after
//! a complete response. An idle connection may have died unnoticed, so reads and idempotent writes retry on a fresh
//! one. Other writes never retry here, because they may have taken effect.
//!
//! Once the primary may have changed, the pool discards the connections of earlier [generations](crate::dialer). While
//! the server is at its connection limit, a pool can borrow another pool's idle connection.

use crate::binds::Binds;
use crate::connection::Connection;
use crate::dialer::{Dialer, LIMIT_HOLDS_FOR};
use crate::errors::{self, Failed, Session};
use crate::idle::Idle;
use crate::row::Row;
use leasehold_backend::{ReadGate, StoreError, StoreResult, SystemClock};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

/// Behind a pooler such as `PgBouncer`, an unused connection is closed after this long. In the pooler's session mode,
/// it would keep another client from getting a connection.
const SPARE_FOR: Duration = Duration::from_secs(10);

/// The rows of a statement, or `None` if its connection had ended while it was idle.
type Attempt = StoreResult<Option<Vec<Row>>>;

/// Connections that are opened on demand.
pub(crate) struct Pool {
    /// The pool's purpose, for error messages.
    name: &'static str,
    dialer: Arc<Dialer>,
    pub(crate) size: usize,
    permits: Arc<Semaphore>,
    /// Queues reads by urgency, and rejects them under overload.
    gate: ReadGate,
    idle: Idle,
}

/// A connection that a call has taken from the pool.
pub(crate) struct Held {
    connection: Connection,
    /// True if it was not opened for this call, so it may have died unnoticed.
    was_idle: bool,
    /// Counts it as in use (see [`Idle::begin_use`]).
    _use: Arc<()>,
    _permit: OwnedSemaphorePermit,
}

/// A connection, and whether it had been open before the call asked for it.
struct Obtained {
    connection: Connection,
    was_idle: bool,
}

impl Pool {
    /// Returns a pool that neither lends nor borrows.
    pub(crate) fn new(name: &'static str, size: u32, dialer: Arc<Dialer>) -> Self {
        let [idle] = Idle::group();
        Self::with_idle(name, size, dialer, idle)
    }

    /// Returns a pool that lends to and borrows from the other pools in the group of `idle`.
    pub(crate) fn with_idle(name: &'static str, size: u32, dialer: Arc<Dialer>, idle: Idle) -> Self {
        let size = size.max(1) as usize;
        let gate = ReadGate::of_pool(size, dialer.timeouts.acquire, Arc::new(SystemClock::default()));
        Self { name, dialer, size, gate, permits: Arc::new(Semaphore::new(size)), idle }
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.permits.is_closed()
    }

    async fn permit(&self) -> StoreResult<OwnedSemaphorePermit> {
        match tokio::time::timeout(self.dialer.timeouts.acquire, self.permits.clone().acquire_owned()).await {
            Ok(Ok(permit)) => Ok(permit),
            Ok(Err(_)) => Err(StoreError::permanent("the store is closed")),
            Err(_) => Err(StoreError::busy(format!("every connection for {} is in use", self.name)).unsent()),
        }
    }

    /// Takes the most recently used idle connection. Also discards those that are outdated or spare.
    fn take_idle(&self) -> Option<Connection> {
        let mut idle = self.idle.own();
        let generation = self.dialer.generation();
        idle.retain(|connection| connection.generation == generation);
        let newest = idle.pop();

        // The remaining idle connections are spare. The node's regular polls of the inbox come through here, so closing
        // them needs no timer.
        let is_spare = |connection: &mut Connection| {
            connection.pooler && self.dialer.clock.monotonic() >= connection.idle_since + SPARE_FOR
        };
        for connection in idle.extract_if(.., is_spare) {
            tokio::spawn(connection.close());
        }
        newest
    }

    pub(crate) fn put_back(&self, mut connection: Connection) {
        connection.idle_since = self.dialer.clock.monotonic();
        self.idle.push(connection);
    }

    async fn checkout(&self) -> StoreResult<Held> {
        self.checkout_with(self.permit().await?).await
    }

    /// Takes an idle connection for a caller that has its permit, or else opens or borrows one.
    async fn checkout_with(&self, permit: OwnedSemaphorePermit) -> StoreResult<Held> {
        let Obtained { connection, was_idle } = match self.take_idle() {
            Some(connection) => Obtained { connection, was_idle: true },
            // Unboxed, the state of a handshake would be part of every call's future, which is copied.
            None => Box::pin(self.connect_or_borrow()).await.map_err(StoreError::unsent)?,
        };
        Ok(Held { connection, was_idle, _use: self.idle.begin_use(), _permit: permit })
    }

    /// Opens a connection. While the server is at its connection limit, alternates between waiting for an idle
    /// connection and trying to open one.
    async fn connect_or_borrow(&self) -> StoreResult<Obtained> {
        let deadline = Instant::now() + self.dialer.timeouts.acquire;
        let must_borrow = || self.idle.can_borrow() && self.dialer.is_at_limit();
        loop {
            if must_borrow()
                && let Ok(connection) =
                    tokio::time::timeout(LIMIT_HOLDS_FOR, self.idle.borrow(self.dialer.generation())).await
            {
                return Ok(Obtained { connection, was_idle: true });
            }
            match self.dialer.reconnect().await {
                Err(_) if must_borrow() && Instant::now() < deadline => {}
                connected => return connected.map(|connection| Obtained { connection, was_idle: false }),
            }
        }
    }

    /// Takes an idle connection or opens one, but borrows none.
    pub(crate) async fn own_connection(&self) -> StoreResult<Connection> {
        match self.take_idle() {
            Some(connection) => Ok(connection),
            None => self.dialer.reconnect().await.map_err(StoreError::unsent),
        }
    }

    /// Connects if no connection is idle. The attempt continues if the caller gives up, so a slow login still ends.
    pub(crate) async fn connect_in_task(self: &Arc<Self>) -> StoreResult<()> {
        let generation = self.dialer.generation();
        if self.idle.own().iter().any(|connection| connection.generation == generation) {
            return Ok(());
        }
        let pool = Arc::clone(self);
        let task = tokio::spawn(async move {
            let held = pool.checkout().await?;
            pool.put_back(held.connection);
            Ok(())
        });
        task.await.unwrap_or_else(|error| Err(StoreError::busy(error.to_string())))
    }

    /// Runs a statement that changes something, as a transaction of its own.
    pub(crate) async fn write(&self, text: Arc<str>, binds: Binds) -> StoreResult<Vec<Row>> {
        self.write_by(self.permit().await?, text, binds).await
    }

    /// Writes on a connection of this pool, or on one of `lender` if that is free first.
    pub(crate) async fn write_or_borrow(&self, lender: &Self, text: Arc<str>, binds: Binds) -> StoreResult<Vec<Row>> {
        let (pool, permit) = tokio::select! {
            biased;
            permit = self.permit() => (self, permit?),
            permit = lender.permit() => (lender, permit?),
        };
        pool.write_by(permit, text, binds).await
    }

    async fn write_by(&self, permit: OwnedSemaphorePermit, text: Arc<str>, binds: Binds) -> StoreResult<Vec<Row>> {
        let mut held = self.checkout_with(permit).await?;
        match held.connection.run_alone(text, binds).await {
            Ok(rows) => {
                self.put_back(held.connection);
                Ok(rows)
            }
            Err(failed) => {
                self.keep_if_sound(held.connection, &failed);
                Err(errors::of_write(&failed))
            }
        }
    }

    /// Runs a read or an idempotent write. If an idle connection turns out to be dead or stale, tries a fresh one.
    pub(crate) async fn repeatable(&self, text: &Arc<str>, binds: impl Fn() -> Binds) -> StoreResult<Vec<Row>> {
        loop {
            if let Some(rows) = self.attempt(self.permit().await?, Arc::clone(text), binds()).await? {
                return Ok(rows);
            }
        }
    }

    /// Runs a read once the [`ReadGate`] admits it, and retries as [`Self::repeatable`] does.
    pub(crate) async fn read(self: &Arc<Self>, text: &Arc<str>, binds: impl Fn() -> Binds) -> StoreResult<Vec<Row>> {
        loop {
            let pool = Arc::clone(self);
            let text = Arc::clone(text);
            let binds = binds();
            let attempt = Box::pin(async move { pool.attempt(pool.permit().await?, text, binds).await });
            if let Some(rows) = self.gate.pass(attempt).await?? {
                return Ok(rows);
            }
        }
    }

    /// Runs a repeatable statement once.
    async fn attempt(&self, permit: OwnedSemaphorePermit, text: Arc<str>, binds: Binds) -> Attempt {
        let mut held = self.checkout_with(permit).await?;
        match held.connection.run_alone(text, binds).await {
            Ok(rows) => {
                self.put_back(held.connection);
                Ok(Some(rows))
            }
            Err(failed) => {
                let is_sound = failed.session() == Session::Sound;
                self.keep_if_sound(held.connection, &failed);
                if is_sound || !held.was_idle {
                    return Err(errors::of_read(&failed));
                }
                // The other idle connections are at least as old, so they have probably died too.
                self.idle.own().clear();
                Ok(None)
            }
        }
    }

    /// Begins a transaction. Dropping it closes the connection, which rolls it back.
    pub(crate) async fn transaction(&self) -> StoreResult<Transaction<'_>> {
        loop {
            let mut held = self.checkout().await?;
            match held.connection.begin().await {
                Ok(()) => return Ok(Transaction { pool: self, held }),
                Err(failed) if failed.session() == Session::Sound || !held.was_idle => {
                    return Err(errors::of_read(&failed));
                }
                // The idle connection had died, and the others are at least as old. Try again with a new one.
                Err(_) => self.idle.own().clear(),
            }
        }
    }

    /// Returns a connection to the pool after a failed call, if it can be used again. Behind a pooler it is always
    /// dropped, because its transaction is still open.
    fn keep_if_sound(&self, connection: Connection, failed: &Failed) {
        match failed.session() {
            Session::Sound if !connection.pooler => self.put_back(connection),
            Session::Sound | Session::Ended => {}
            // The other sessions would fail in the same way, so all pools replace their connections.
            Session::Stale => self.dialer.retire_all(),
            Session::Shared => self.dialer.note_pooler(),
        }
    }

    /// Closes the pool and its idle connections. Calls that are running can finish.
    pub(crate) async fn close(&self) {
        self.permits.close();
        let idle = std::mem::take(&mut *self.idle.own());
        for connection in idle {
            connection.close().await;
        }
    }
}

/// A transaction of several statements.
pub(crate) struct Transaction<'p> {
    pool: &'p Pool,
    held: Held,
}

impl Transaction<'_> {
    /// Sets the time limit for the rest of the transaction. The client waits longer only in [`Self::run_plain`].
    pub(crate) async fn allow(&mut self, time: std::time::Duration) -> StoreResult<()> {
        self.run_plain(&set_limits(time, time)).await?;
        self.held.connection.extra_time = time;
        Ok(())
    }

    pub(crate) async fn run(&mut self, text: Arc<str>, binds: Binds) -> StoreResult<Vec<Row>> {
        self.held.connection.run(text, binds).await.map_err(|failed| errors::of_write(&failed))
    }

    /// Runs statements without values.
    pub(crate) async fn run_plain(&mut self, text: &str) -> StoreResult<Vec<Row>> {
        self.held.connection.run_plain(text).await.map_err(|failed| errors::of_write(&failed))
    }

    pub(crate) async fn commit(self) -> StoreResult<()> {
        self.end("COMMIT", Duration::ZERO).await.map(drop)
    }

    /// Runs statements without bound values and commits, in one message, with `factor` times the usual time limits.
    pub(crate) async fn commit_with(self, text: &str, factor: u32) -> StoreResult<Vec<Row>> {
        let usual = self.pool.dialer.timeouts;
        let limits = set_limits(usual.statement * factor, usual.lock * factor);
        self.end(&format!("{limits}; {text}; COMMIT"), usual.statement * (factor - 1)).await
    }

    async fn end(mut self, text: &str, extra_time: Duration) -> StoreResult<Vec<Row>> {
        let rows = self.held.connection.commit(text, extra_time).await.map_err(|failed| errors::of_write(&failed))?;
        self.pool.put_back(self.held.connection);
        Ok(rows)
    }
}

/// Returns the statements that set the server's time limits until the transaction ends.
fn set_limits(statement: Duration, lock: Duration) -> String {
    // The server reads 0 as no limit.
    let [statement, lock] = [statement, lock].map(|time| time.as_millis().max(1));
    format!("SET LOCAL statement_timeout = {statement}; SET LOCAL lock_timeout = {lock}")
}
