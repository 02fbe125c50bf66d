//! Owns the store's only writing connection.
//!
//! # Model
//!
//! sqlx runs each connection on its own thread. A round trip to that thread, a [`Trip`], costs as much as ten rows. So
//! a trip can carry several statements, and the last one of a transaction includes the `COMMIT`.
//!
//! # Failures
//!
//! A failed trip is rolled back before its error is returned. If the rollback fails, the connection is closed
//! and the next caller opens a new one.
//!
//! A caller may be dropped in the middle of a transaction. The writer sets a flag before it sends `BEGIN`.
//! The next caller sees the flag and rolls back first. The thread works in order, so any `COMMIT` already
//! sent has finished by then.

use crate::binds::Binds;
use crate::programs::{Kind, Programs};
use crate::row::Row;
use crate::texts::{ROWS_MAX, Shape, Texts, size_for};
use crate::{disk_space, errors};
use futures::TryStreamExt;
use leasehold_backend::sql::Counters;
use leasehold_backend::{StoreError, StoreResult};
use sqlx::sqlite::{SqliteConnectOptions, SqliteConnection};
use sqlx::{AssertSqlSafe, ConnectOptions, Connection, Either, Executor};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Ends a transaction on the trip of its last statement.
pub(crate) const AND_COMMIT: &str = "; COMMIT";

/// One trip: statements and the values bound to them.
pub(crate) struct Trip {
    /// The statements, separated by semicolons.
    pub(crate) sql: Arc<str>,
    /// Their values.
    pub(crate) binds: Binds,
    /// Number of rows that must change, if known.
    pub(crate) expect_changes: Option<u64>,
    /// The multi-row statement that produced the text, if any, and its number of rows.
    shape: Option<(&'static Shape, usize)>,
}

impl Trip {
    /// Creates a trip from plain SQL.
    pub(crate) fn new(sql: impl Into<Arc<str>>, binds: Binds) -> Self {
        Self { sql: sql.into(), binds, expect_changes: None, shape: None }
    }

    /// Returns the trip's name for error messages.
    pub(crate) fn name(&self) -> &'static str {
        self.shape.map_or("statement", |(shape, _)| shape.name)
    }
}

/// The number of rows that a multi-row statement must change.
pub(crate) enum RowCount {
    Any,
    /// One for each input row. Anything else means that the store is damaged.
    Exact,
}

/// The result of one statement of a trip.
#[derive(Default)]
pub(crate) struct Answer {
    /// The rows returned.
    pub(crate) rows: Vec<Row>,
    /// Number of rows changed.
    pub(crate) changes: u64,
}

/// The connection, and what is known of its state.
pub(crate) struct Writer {
    path: PathBuf,
    options: SqliteConnectOptions,
    connection: Option<SqliteConnection>,
    /// True if a transaction may be open.
    in_transaction: bool,
    closed: bool,
    /// The cached SQL of multi-row statements.
    pub(crate) texts: Texts,
    /// The temporary triggers of this connection that each run all statements of a small commit.
    pub(crate) programs: Programs,
    counters: Arc<Counters>,
}

impl Writer {
    /// Connects.
    pub(crate) async fn connect(
        path: &Path,
        options: SqliteConnectOptions,
        counters: Arc<Counters>,
    ) -> Result<Self, sqlx::Error> {
        let connection = options.connect().await?;
        Ok(Self {
            path: path.to_owned(),
            options,
            connection: Some(connection),
            in_transaction: false,
            closed: false,
            texts: Texts::default(),
            programs: Programs::default(),
            counters,
        })
    }

    /// Makes sure that there is a connection without a transaction.
    ///
    /// # Errors
    ///
    /// `Busy` when no connection can be had, `Permanent` after the close.
    pub(crate) async fn ready(&mut self) -> StoreResult<()> {
        if self.closed {
            return Err(StoreError::permanent("the store is closed"));
        }
        if self.in_transaction {
            self.roll_back().await;
        }
        if self.connection.is_none() {
            self.connection = Some(self.options.connect().await.map_err(errors::of_read)?);
            // The programs were temporary objects of the old connection.
            self.programs = Programs::default();
        }
        Ok(())
    }

    /// Runs one trip of a transaction, which it may open or commit. A failure
    /// has been rolled back when it is returned.
    ///
    /// # Errors
    ///
    /// See [`errors::of_write`].
    pub(crate) async fn run(&mut self, trip: Trip) -> StoreResult<Vec<Answer>> {
        let commits = trip.sql.ends_with(AND_COMMIT) || &*trip.sql == "COMMIT";
        self.run_trip(trip, commits).await
    }

    /// Runs one statement that is a transaction of its own.
    ///
    /// # Errors
    ///
    /// See [`errors::of_write`].
    pub(crate) async fn run_alone(&mut self, trip: Trip) -> StoreResult<Answer> {
        Ok(self.run_trip(trip, true).await?.pop().unwrap_or_default())
    }

    /// Creates the [program](crate::programs) for a kind of commit, and returns the SQL that runs it.
    pub(crate) async fn create_program(&mut self, kind: Kind, statements: &str) -> StoreResult<Arc<str>> {
        let (program, run) = self.programs.program(kind.clone(), statements);
        if let Err(error) = self.run_outside(program).await {
            self.programs.forget(&kind);
            return Err(error);
        }
        Ok(run)
    }

    /// Runs a program. Returns false if one of its checks failed, in which case nothing was written.
    ///
    /// # Errors
    ///
    /// See [`errors::of_write`].
    pub(crate) async fn run_program(&mut self, trip: Trip) -> StoreResult<bool> {
        match self.try_trip(trip, true).await {
            Ok(_) => Ok(true),
            // Any other class of error means that the rollback has failed too, so the outcome is unknown.
            Err(Failed { unexpected: true, error: StoreError::Permanent { .. } }) => Ok(false),
            Err(Failed { error, .. }) => Err(error),
        }
    }

    async fn run_trip(&mut self, trip: Trip, commits: bool) -> StoreResult<Vec<Answer>> {
        self.try_trip(trip, commits).await.map_err(|failed| failed.error)
    }

    /// Sends a trip, and rolls back if it fails. `commits` is true if the trip ends its transaction.
    async fn try_trip(&mut self, trip: Trip, commits: bool) -> Result<Vec<Answer>, Failed> {
        self.in_transaction = true;
        let (answers, failure) = self.send(trip).await;
        let Some(error) = failure else {
            if commits {
                self.in_transaction = false;
            }
            return Ok(answers);
        };

        // The commit itself has failed only if all earlier statements of the trip were answered.
        let committing = commits && answers.len() + 1 == statements_of(&error.sql);
        let rolled_back = self.roll_back().await;
        let unexpected = errors::is_unexpected(&error.source);
        if errors::is_locked(&error.source) {
            Counters::add(&self.counters.lock_timeouts, 1);
        }
        let classified = errors::of_write(&error.source, committing, rolled_back);
        Err(Failed { error: disk_space::explain(&self.path, &error.source, classified, rolled_back), unexpected })
    }

    /// Runs a trip without bound values.
    pub(crate) async fn run_plain(&mut self, sql: &'static str) -> StoreResult<Vec<Answer>> {
        self.run(Trip::new(sql, Binds::default())).await
    }

    /// Runs SQL that writes no records, outside a transaction.
    pub(crate) async fn run_outside(&mut self, sql: impl Into<Arc<str>>) -> StoreResult<Vec<Answer>> {
        let (answers, failure) = self.send(Trip::new(sql, Binds::default())).await;
        match failure {
            None => Ok(answers),
            Some(error) => Err(errors::of_read(error.source)),
        }
    }

    /// Runs a checkpoint on the connection that is open. The statistics do not count it.
    pub(crate) async fn checkpoint(&mut self, sql: &'static str) -> StoreResult<Row> {
        if self.in_transaction {
            self.roll_back().await;
        }
        let connection = self.connection.as_mut().ok_or_else(|| StoreError::busy("the writer is not connected"))?;
        connection.fetch_one(sql).await.map(Row).map_err(errors::of_read)
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.closed
    }

    /// Sends a trip. Returns an answer for each statement that finished, and the error that stopped the others.
    async fn send(&mut self, trip: Trip) -> (Vec<Answer>, Option<SentError>) {
        let Some(connection) = self.connection.as_mut() else {
            return (Vec::new(), Some(SentError { sql: trip.sql, source: sqlx::Error::WorkerCrashed }));
        };

        Counters::add(&self.counters.bytes_bound, trip.binds.bytes_bound());
        Counters::add(&self.counters.round_trips, 1);
        let args = match trip.binds.finish() {
            Ok(args) => args,
            Err(source) => return (Vec::new(), Some(SentError { sql: trip.sql, source })),
        };

        let query = sqlx::query_with(AssertSqlSafe(Arc::clone(&trip.sql)), args);
        let mut stream = connection.fetch_many(query);
        let mut answers = Vec::with_capacity(4);
        let mut answer = Answer::default();
        let failure = loop {
            match stream.try_next().await {
                // sqlx yields a statement's rows, and then a summary that ends that statement's answer.
                Ok(Some(Either::Right(row))) => answer.rows.push(Row(row)),
                Ok(Some(Either::Left(done))) => {
                    answer.changes = done.rows_affected();
                    answers.push(std::mem::take(&mut answer));
                }
                Ok(None) => break None,
                Err(source) => break Some(SentError { sql: trip.sql, source }),
            }
        };
        Counters::add(&self.counters.statements, answers.len() as u64);
        (answers, failure)
    }

    /// Rolls back an open transaction. Returns false if that failed, in which case the connection is closed.
    pub(crate) async fn roll_back(&mut self) -> bool {
        let Some(connection) = self.connection.as_mut() else {
            self.in_transaction = false;
            return false;
        };
        Counters::add(&self.counters.statements, 1);
        Counters::add(&self.counters.round_trips, 1);
        let clean = match connection.execute("ROLLBACK").await {
            Ok(_) => true,
            // After some errors SQLite has rolled back already. It then returns `SQLITE_ERROR`, as no transaction is
            // active.
            Err(error) => errors::primary_code(&error) == Some(1),
        };
        self.in_transaction = false;
        if !clean && let Some(connection) = self.connection.take() {
            // Closing a connection ends its transaction, whatever state it is in.
            drop(connection.close().await);
        }
        clean
    }

    /// Divides rows among trips of up to [`ROWS_MAX`] rows, each padded to a standard size.
    pub(crate) fn trips<R>(
        &mut self,
        shape: &'static Shape,
        rows: Vec<R>,
        row_count: RowCount,
        bind: impl Fn(R, &mut Binds),
    ) -> Vec<Trip> {
        let mut trips = Vec::with_capacity(rows.len().div_ceil(ROWS_MAX));
        let mut rows = rows.into_iter();
        while rows.len() > 0 {
            let count = rows.len().min(ROWS_MAX);
            let size = size_for(count);
            let mut binds = Binds::with_capacity(size * shape.columns);
            for row in rows.by_ref().take(count) {
                bind(row, &mut binds);
            }
            binds.pad((size - count) * shape.columns);
            trips.push(Trip {
                sql: self.texts.get(shape, size, ""),
                binds,
                expect_changes: matches!(row_count, RowCount::Exact).then_some(count as u64),
                shape: Some((shape, size)),
            });
        }
        trips
    }

    /// Appends the `COMMIT` to the last trip. If that trip's row count must be checked first, it gets its own trip.
    pub(crate) fn append_commit(&mut self, trips: &mut Vec<Trip>) {
        if let Some(Trip { sql, expect_changes: None, shape: Some((shape, size)), .. }) = trips.last_mut() {
            *sql = self.texts.get(shape, *size, AND_COMMIT);
        } else {
            trips.push(Trip::new("COMMIT", Binds::default()));
        }
    }

    /// Loses the connection, as a thread that died would.
    #[cfg(test)]
    pub(crate) async fn lose_connection(&mut self) {
        if let Some(connection) = self.connection.take() {
            connection.close().await.unwrap();
        }
    }

    /// Closes the connection permanently.
    pub(crate) async fn close(&mut self) {
        self.closed = true;
        if let Some(connection) = self.connection.take()
            && let Err(error) = connection.close().await
        {
            tracing::warn!(
                %error,
                "closing the writing connection failed; committed data is not affected"
            );
        }
    }
}

/// A trip that failed.
struct Failed {
    error: StoreError,
    /// True if a check inside a program failed.
    unexpected: bool,
}

/// The error from sqlx, with the text of the trip that caused it.
struct SentError {
    sql: Arc<str>,
    source: sqlx::Error,
}

/// Counts the statements of a trip. Values are bound, so a semicolon is always a separator.
fn statements_of(sql: &str) -> usize {
    sql.split(';').filter(|statement| !statement.trim().is_empty()).count()
}
