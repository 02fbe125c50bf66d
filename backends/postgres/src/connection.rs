//! Runs statements on one connection.
//!
//! A call takes a connection out of its pool, and returns it only after a complete response. If the call is cancelled,
//! the connection is dropped and closed. The server then rolls back an open transaction, but a single statement may
//! still take effect. To avoid losing connections this way, a read finishes even if its caller has left.
//!
//! On a direct connection, a statement is its own transaction, and takes one round trip once it is prepared. A pooler
//! in transaction mode may send consecutive messages to different sessions, and preparing and running are two messages.
//! So behind a pooler, each call sends `BEGIN` with the settings, prepares, runs, and sends `COMMIT`.

use crate::binds::Binds;
use crate::errors::{Failed, Phase, STANDBY};
use crate::row::Row;
use futures::TryStreamExt;
use leasehold_backend::sql::Counters;
use sqlx::postgres::PgConnection;
use sqlx::{AssertSqlSafe, Either, Executor};
use std::collections::HashSet;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

/// The purpose for which a store was opened, which decides whether a standby is acceptable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// Runs a node, which needs the primary.
    Serve,
    /// Accepts a standby if there is no primary, so that a report can describe it.
    Inspect,
}

/// The settings and state that all connections of a store share.
#[derive(Debug)]
pub(crate) struct ConnectionSettings {
    pub(crate) purpose: Purpose,
    /// The statements that open a transaction behind a pooler, and apply the store's settings to it.
    pub(crate) pooled_begin: String,
    /// Timeout for one round trip.
    pub(crate) trip: Duration,
    pub(crate) counters: Arc<Counters>,
}

/// A connection, which tracks how far its current call has got, so that a failure can be classified.
pub(crate) struct Connection {
    raw: PgConnection,
    settings: Arc<ConnectionSettings>,
    /// True if a pooler stands before the server.
    pub(crate) pooler: bool,
    /// The generation in which the connection was made. A new generation begins when the primary may have changed, and
    /// the pools then discard all older connections.
    pub(crate) generation: u64,
    /// The monotonic time at which it last returned to its pool.
    pub(crate) idle_since: Duration,
    /// The memory addresses of the SQL texts that were prepared on it. They are used only to count round trips.
    prepared: HashSet<usize>,
    /// The stage that the current call has reached, which shows whether a failed write may have committed.
    phase: Phase,
    /// Extra time that the client waits for statements without bound values, until the transaction ends.
    pub(crate) extra_time: Duration,
}

impl Connection {
    pub(crate) fn over(raw: PgConnection, settings: Arc<ConnectionSettings>, pooler: bool, generation: u64) -> Self {
        Self {
            raw,
            settings,
            pooler,
            generation,
            idle_since: Duration::ZERO,
            prepared: HashSet::new(),
            phase: Phase::Before,
            extra_time: Duration::ZERO,
        }
    }

    /// Runs a statement as a transaction of its own.
    pub(crate) async fn run_alone(&mut self, text: Arc<str>, binds: Binds) -> Result<Vec<Row>, Failed> {
        if !self.pooler {
            self.phase = Phase::Sent;
            return self.send(text, binds).await;
        }
        self.begin().await?;
        let rows = self.run(text, binds).await?;
        self.commit("COMMIT", Duration::ZERO).await?;
        Ok(rows)
    }

    /// Opens a transaction.
    pub(crate) async fn begin(&mut self) -> Result<(), Failed> {
        self.phase = Phase::Within;
        let settings = Arc::clone(&self.settings);
        let rows = self.send_plain(if self.pooler { &settings.pooled_begin } else { "BEGIN" }).await?;
        // `pooled_begin` returns a row if the pooler has chosen a standby.
        if !rows.is_empty() && settings.purpose == Purpose::Serve {
            return Err(self.failed(std::io::Error::other(STANDBY).into()));
        }
        Ok(())
    }

    /// Runs a statement in an open transaction.
    pub(crate) async fn run(&mut self, text: Arc<str>, binds: Binds) -> Result<Vec<Row>, Failed> {
        self.phase = Phase::Within;
        self.send(text, binds).await
    }

    /// Runs statements without values in an open transaction.
    pub(crate) async fn run_plain(&mut self, text: &str) -> Result<Vec<Row>, Failed> {
        self.phase = Phase::Within;
        self.send_plain(text).await
    }

    /// Sends statements without values, of which the last is `COMMIT`. Their answer may take `extra_time` longer.
    pub(crate) async fn commit(&mut self, text: &str, extra_time: Duration) -> Result<Vec<Row>, Failed> {
        self.phase = Phase::Committing;
        self.extra_time = extra_time;
        let rows = self.send_plain(text).await;
        self.extra_time = Duration::ZERO;
        rows
    }

    /// Sends one statement with bound values, and collects its rows within the timeout of a round trip.
    async fn send(&mut self, text: Arc<str>, binds: Binds) -> Result<Vec<Row>, Failed> {
        let settings = Arc::clone(&self.settings);
        let counters = &settings.counters;
        Counters::add(&counters.bytes_bound, binds.bytes_bound());
        let args = binds.finish().map_err(Failed::before)?;

        let is_new = self.pooler || self.prepared.insert(text.as_ptr() as usize);
        Counters::add(&counters.statements, 1);
        Counters::add(&counters.round_trips, if is_new { 2 } else { 1 });

        let phase = &mut self.phase;
        // Behind a pooler, the next call may reach another session, so the prepared statement must not be cached.
        let query = sqlx::query_with(AssertSqlSafe(text), args).persistent(!self.pooler);
        let mut stream = self.raw.fetch_many(query);
        let answer = async {
            let mut rows = Vec::new();
            while let Some(message) = stream.try_next().await? {
                match message {
                    Either::Right(row) => rows.push(Row(row)),
                    // The commit of a statement that is its own transaction
                    // comes after this and before the end of the answer.
                    Either::Left(_) if *phase == Phase::Sent => *phase = Phase::Committing,
                    Either::Left(_) => {}
                }
            }
            Ok(rows)
        };

        let answer = within(settings.trip, answer).await;
        drop(stream);
        answer.map_err(|source| self.failed(source))
    }

    /// Sends one or more statements without bound values, in one message.
    async fn send_plain(&mut self, text: &str) -> Result<Vec<Row>, Failed> {
        Counters::add(&self.settings.counters.statements, statements_of(text));
        Counters::add(&self.settings.counters.round_trips, 1);
        let query = sqlx::raw_sql(AssertSqlSafe(text));
        let answer = within(self.settings.trip + self.extra_time, self.raw.fetch_all(query)).await;
        let rows = answer.map_err(|source| self.failed(source))?;
        Ok(rows.into_iter().map(Row).collect())
    }

    fn failed(&self, source: sqlx::Error) -> Failed {
        Failed { source, phase: self.phase }
    }

    /// Closes the connection cleanly.
    pub(crate) async fn close(self) {
        let closed = within(self.settings.trip, sqlx::Connection::close(self.raw)).await;
        if let Err(error) = closed {
            tracing::debug!(%error, "closing a connection failed");
        }
    }
}

/// Bounds a wait for the server.
pub(crate) async fn within<T>(
    limit: Duration,
    answer: impl Future<Output = Result<T, sqlx::Error>>,
) -> Result<T, sqlx::Error> {
    tokio::time::timeout(limit, answer).await.unwrap_or_else(|_| {
        let text = format!("no response within {} ms", limit.as_millis());
        Err(sqlx::Error::Io(std::io::Error::new(std::io::ErrorKind::TimedOut, text)))
    })
}

/// Counts the statements in a text, for the statistics.
fn statements_of(text: &str) -> u64 {
    text.split(';').filter(|statement| !statement.trim().is_empty()).count() as u64
}
