//! Runs one try of a step in a transaction of the application's database.
//!
//! The transaction also inserts a row with the step's value. A later try that finds the row returns that value without
//! running the body. The execution's row in `leasehold_fences` holds the highest lease epoch that has reached the
//! database. It stops a worker whose lease was taken over.

use super::database::{Database, lacks_table};
use super::proof::Proof;
use super::sql;
use super::tables::execution_text;
use crate::steps::api::Steps;
use crate::steps::keys::Step;
use crate::steps::names::StepName;
use crate::steps::one_try::panicked;
use crate::steps::site::Site;
use crate::steps::tries::{RENAME, Run, storable};
use crate::steps::unreadable::give_back_until;
use crate::worker::{HandlerError, category};
use futures::{FutureExt, TryFutureExt};
use serde::Serialize;
use serde::de::DeserializeOwned;
use sqlx::{Pool, Transaction};
use std::ops::{Deref, DerefMut};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, OwnedMutexGuard};

/// The pause between two checks of whether a commit succeeded, and the longest pause after a conflict.
const LOOK_PAUSE: Duration = Duration::from_secs(1);

/// The number of repeats after which a conflict counts as a failed try, so that a permanent conflict is reported.
const CONFLICTS_MAX: u32 = 100;

/// The prefix of the value in the row that the TypeScript SDK leaves if a body commits by itself.
const UNFINISHED: &str = "unfinished ";

/// The open transaction of a step. It derefs to the connection, so a query takes `&mut *tx`.
///
/// You can use savepoints. If the body commits or rolls back, the step fails permanently with `step_refused`, because a
/// retry could repeat its changes. Fix the body and replay the workflow. If the step still fails, rename it so that it
/// runs as a new step.
pub struct Tx<DB: Database> {
    transaction: OwnedMutexGuard<Transaction<'static, DB>>,
    step: Step,
}

impl<DB: Database> Tx<DB> {
    /// Returns the try of the step.
    pub const fn step(&self) -> &Step {
        &self.step
    }
}

impl<DB: Database> Deref for Tx<DB> {
    type Target = DB::Connection;

    fn deref(&self) -> &DB::Connection {
        &self.transaction
    }
}

impl<DB: Database> DerefMut for Tx<DB> {
    fn deref_mut(&mut self) -> &mut DB::Connection {
        &mut self.transaction
    }
}

impl<DB: Database> std::fmt::Debug for Tx<DB> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Tx").field("step", &self.step).finish_non_exhaustive()
    }
}

impl Steps {
    /// Like [`Self::run`], but in a database transaction. The body's changes are committed at most once, and exactly
    /// once if the step has a result. Side effects outside the transaction may still be repeated.
    ///
    /// The database needs the tables of [`create_tables`](super::create_tables). The transactions of one execution run
    /// one at a time, even in parallel branches.
    ///
    /// If the body fails or its value cannot be stored, the transaction is rolled back and the step is retried as
    /// usual. A body that exceeds its timeout and the worker's grace period is rolled back too, unless the commit has
    /// already started. After a serialization failure or a deadlock on PostgreSQL, the transaction is retried up to 100
    /// times without using the step's retries, provided that the body propagates the error.
    ///
    /// The workflow parks until you fix the problem if the tables are missing, the connection does not start a
    /// transaction, or the committed value can no longer be decoded.
    ///
    /// If you cancel the execution and the transaction still commits within the grace period, the step's undo runs.
    /// Make this the last step if no later step should be able to fail the execution after your changes commit.
    ///
    /// The step can fail although its changes were committed: if the worker dies after the commit, and no retry can
    /// reach the database. A replay then finds the committed result. Give the step enough retries to survive a database
    /// outage.
    ///
    /// On SQLite, a worker that freezes inside the transaction holds the write lock until it resumes or dies. Other
    /// steps then fail after SQLite's `busy_timeout`, and each failure uses a retry.
    ///
    /// ```
    /// # use leasehold_sdk::Steps;
    /// # async fn example(steps: Steps, pool: sqlx::SqlitePool) -> anyhow::Result<()> {
    /// async fn insert_booking(tx: &mut sqlx::SqliteConnection) -> sqlx::Result<i64> {
    ///     sqlx::query_scalar("INSERT INTO bookings (guest) VALUES ('Ann') RETURNING id").fetch_one(tx).await
    /// }
    ///
    /// let id = steps.transact("book", &pool, async |mut tx| insert_booking(&mut tx).await).await?;
    /// # Ok(())
    /// # }
    /// ```
    #[track_caller]
    pub fn transact<'a, DB, T, E, Fut>(
        &self,
        name: impl Into<StepName>,
        pool: &Pool<DB>,
        body: impl FnMut(Tx<DB>) -> Fut + Send + 'a,
    ) -> Run<'a, T>
    where
        DB: Database,
        Fut: Future<Output = Result<T, E>> + Send + 'a,
        T: Serialize + DeserializeOwned + Send + 'a,
        E: Into<HandlerError> + 'a,
    {
        let site = self.site(name.into());
        let pool = pool.clone();
        let body = Arc::new(Mutex::new(body));
        Run::new(self, site.clone(), move |step| {
            let one = Try { site: site.clone(), pool: pool.clone(), step };
            let body = body.clone();
            async move {
                let mut body = body.lock().await;
                one.commit(move |tx| body(tx).map_err(Into::into)).await
            }
        })
        .shielded()
    }
}

/// The state of a step in the database.
enum Found<DB: Database> {
    /// It has committed this value.
    Committed(String),
    /// It has not committed, and cannot while this transaction holds the fence.
    Open(Transaction<'static, DB>, Proof),
    /// A later lease has reached the database.
    Fenced,
}

/// One try of a `transact` step.
struct Try<DB: Database> {
    site: Site,
    pool: Pool<DB>,
    step: Step,
}

impl<DB: Database> Try<DB> {
    /// Repeats the transaction after each conflict of serialization. That uses no retry.
    async fn commit<T, Fut>(&self, mut body: impl FnMut(Tx<DB>) -> Fut) -> Result<T, HandlerError>
    where
        T: Serialize + DeserializeOwned,
        Fut: Future<Output = Result<T, HandlerError>>,
    {
        let context = &self.site.run.context;
        let mut pause = Duration::from_millis(5);
        for _ in 0..CONFLICTS_MAX {
            match self.commit_once(&mut body).await {
                Err(error) if error.is_conflict() && !context.token().is_cancelled() => {}
                tried => return tried,
            }
            pause = (pause * 2).min(LOOK_PAUSE);
            context.engine().clock().sleep(pause.mul_f64(context.engine().entropy().unit())).await;
        }
        self.commit_once(body).await
    }

    /// Runs the body in one transaction and commits it, unless an earlier try has already committed.
    async fn commit_once<T, Fut>(&self, body: impl FnOnce(Tx<DB>) -> Fut) -> Result<T, HandlerError>
    where
        T: Serialize + DeserializeOwned,
        Fut: Future<Output = Result<T, HandlerError>>,
    {
        // Begin the transaction, and look for the row of an earlier try.
        let (mut transaction, proof) = match self.find().await {
            Ok(Found::Open(transaction, proof)) if !self.site.run.context.is_lease_lost() => (transaction, proof),
            Ok(Found::Open(..) | Found::Fenced) => return Err(self.fenced()),
            Ok(Found::Committed(json)) => return self.adopt(&json),
            Err(error) if lacks_table(&error) => {
                return Err(self.misuse(&format!("{error}; call transact::create_tables once on this database")));
            }
            Err(error) => return Err(failed(&error)),
        };

        // Run the body. It gets the transaction through a lock, so that this function can take it back afterwards.
        proof.mark::<DB>(&mut transaction).await.map_err(|error| failed(&error))?;
        let transaction = Arc::new(Mutex::new(transaction));
        self.trace("body");
        let tx = Tx { transaction: transaction.clone().lock_owned().await, step: self.step.clone() };
        let tried = AssertUnwindSafe(body(tx)).catch_unwind().await.unwrap_or_else(panicked);
        let Some(mut transaction) = Arc::into_inner(transaction).map(Mutex::into_inner) else {
            return Err(self.misuse("the transaction outlived the step's body; use it only inside the body"));
        };

        // This check precedes the body's own error, because a body that has committed by itself must not be retried.
        let is_intact = proof.is_intact::<DB>(&mut transaction).await;
        if !matches!(is_intact, Ok(true)) {
            drop(transaction);
            return Err(self.judge(&proof, tried.err(), is_intact.err()).await);
        }
        let value = tried?;
        if self.site.run.context.may_have_stopped_early() {
            // This rolls back. An error after the cancellation uses no retry.
            return Err(HandlerError::transient("the handler was cancelled before the transaction committed"));
        }

        // Insert the step's row, and commit. If the commit reports an error, it may still have succeeded.
        let json = storable(&value, &self.site.run.context.codec).map_err(|reason| {
            self.misuse(&format!("the transaction was rolled back, because its result cannot be stored: {reason}"))
        })?;
        let json = String::from_utf8(json.into())?;
        self.trace("record");
        proof.record::<DB>(&mut transaction, &json).await.map_err(|error| failed(&error))?;
        self.trace("commit");
        if let Err(error) = transaction.commit().await {
            let failure = failed(&error);
            return if failure.is_conflict() { Err(failure) } else { self.look_for_commit(failure).await };
        }
        self.trace("committed");
        Ok(value)
    }

    /// Returns the error of a try whose transaction is no longer usable. `failure` is the body's error, and `doubt`
    /// that of the query which checked the transaction.
    async fn judge(&self, proof: &Proof, failure: Option<HandlerError>, doubt: Option<sqlx::Error>) -> HandlerError {
        let has_committed = proof.has_committed(&self.pool).await.unwrap_or_else(|error| {
            tracing::warn!(
                step = self.step.name(),
                %error,
                "could not check whether a failed transaction committed; assuming that it rolled back"
            );
            false
        });
        match (failure, doubt) {
            _ if has_committed => ended_by_body(),
            (failure, Some(doubt)) => failure.unwrap_or_else(|| failed(&doubt)),
            // SQLite rolls back by itself at some errors.
            (Some(failure), None) if !DB::IS_POSTGRES => failure,
            (_, None) => ended_by_body(),
        }
    }

    /// Begins a transaction, writes this lease's epoch to `leasehold_fences`, and reads the step's row.
    ///
    /// That write first waits for any other transaction of this execution, which could still add the row.
    async fn find(&self) -> sqlx::Result<Found<DB>> {
        let claimed = &self.site.run.task.claimed;
        let random = self.site.run.context.engine().entropy().uuid();
        let mut proof = Proof::new(self.execution(), self.step.key(), random);
        self.trace("begin");
        let mut transaction = self.pool.begin_with(DB::BEGIN).await?;
        if DB::IS_POSTGRES {
            self.trace("limit");
            proof.identify::<DB>(&mut transaction, claimed.lease_ttl_ms).await?;
        }

        self.trace("fence");
        let epoch = i64::try_from(claimed.lease_epoch.0).unwrap_or(i64::MAX);
        if DB::rows(&mut transaction, sql::RAISE_FENCE, &[&proof.execution], Some(epoch)).await?.is_empty() {
            self.trace("fenced");
            return Ok(Found::Fenced);
        }

        self.trace("find");
        let Some(json) = proof.find::<DB>(&mut transaction).await? else { return Ok(Found::Open(transaction, proof)) };
        // This commit only stores the new epoch, so an error here must not fail a step that has committed.
        if let Err(error) = transaction.commit().await {
            tracing::warn!(
                step = self.step.name(),
                %error,
                "could not update the table leasehold_fences for a committed step; the step's result is not \
                 affected"
            );
        }
        Ok(Found::Committed(json))
    }

    /// Finds out whether a commit that reported an error has succeeded. It keeps checking during an outage, because the
    /// step must not be stored as failed if its changes were committed.
    async fn look_for_commit<T: DeserializeOwned>(&self, failure: HandlerError) -> Result<T, HandlerError> {
        let context = &self.site.run.context;
        loop {
            match self.find().await {
                Ok(Found::Committed(json)) => return self.adopt(&json),
                Ok(Found::Open(..)) => return Err(failure),
                Ok(Found::Fenced) => return Err(self.fenced()),
                Err(error) => tracing::warn!(
                    step = self.step.name(),
                    %error,
                    "cannot tell yet whether a step's transaction committed; the worker will check again"
                ),
            }
            if context.token().run_until_cancelled(context.engine().clock().sleep(LOOK_PAUSE)).await.is_none() {
                // The error of a cancelled run is not stored.
                return Err(failure);
            }
        }
    }

    /// Returns the value that an earlier try has committed as the value of this try.
    fn adopt<T: DeserializeOwned>(&self, json: &str) -> Result<T, HandlerError> {
        if json.starts_with(UNFINISHED) {
            return Err(ended_by_body());
        }
        let misfit = |error| format!("the committed value is not a {}: {error}; {RENAME}", std::any::type_name::<T>());
        crate::decoding::decode(json.as_bytes()).map_err(|error| self.misuse(&misfit(error)))
    }

    /// Gives the task back without storing an entry, because the database has seen a later lease. After the engine's
    /// store was restored from a backup, this lease may still be valid. Each new claim then raises the epoch, until it
    /// reaches the fence.
    fn fenced(&self) -> HandlerError {
        let run = &self.site.run;
        let reason = "leasehold_fences has a newer lease for this execution";
        HandlerError::transient(reason).delayed(give_back_until(&run.context, &run.task, reason))
    }

    /// Stops the run. The error that it returns is not stored.
    fn misuse(&self, reason: &str) -> HandlerError {
        self.site.misuse(&mut self.site.run.state(), reason);
        HandlerError::permanent(reason)
    }

    fn execution(&self) -> String {
        execution_text(self.step.execution_id, self.step.created_at)
    }

    /// Logs which phase of the transaction begins.
    fn trace(&self, at: &'static str) {
        tracing::trace!(target: "leasehold::transact", step = self.step.name(), at);
    }
}

/// Converts a database error. The text of an `sqlx` error already includes its source, so the source is not appended
/// again.
fn failed(error: &sqlx::Error) -> HandlerError {
    HandlerError::from(error).with_message(error.to_string())
}

/// Returns a final error, because a retry would repeat what such a body has committed.
fn ended_by_body() -> HandlerError {
    HandlerError::permanent("the body of transact must not commit or roll back").with_category(category::STEP_REFUSED)
}
