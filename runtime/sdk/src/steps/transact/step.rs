//! Runs one try of a step in a transaction of the application's database.

use super::database::{Database, lacks_table};
use super::sql;
use super::tables::execution_text;
use crate::steps::driver::give_back_until;
use crate::steps::handle::Steps;
use crate::steps::name::{Step, StepName};
use crate::steps::run::{RENAME, Run, storable};
use crate::steps::site::Site;
use crate::worker::HandlerError;
use futures::TryFutureExt;
use serde::Serialize;
use serde::de::DeserializeOwned;
use sqlx::{Pool, Transaction};
use std::ops::{Deref, DerefMut};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, OwnedMutexGuard};

/// The pause between two looks for the outcome of a commit.
const LOOK_PAUSE: Duration = Duration::from_secs(1);

/// The open transaction of a step. It derefs to the connection, so a query takes `&mut *tx`.
///
/// The body must neither commit nor roll back. Savepoints are allowed.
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
    /// As [`Self::run`], in a transaction. The body's changes commit at most once, and once if the step has a result.
    ///
    /// The database needs the tables of [`create_tables`](super::create_tables). An error rolls the try back.
    /// Effects outside the transaction may still repeat.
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
        let (site, pool, body) = (self.site(name.into()), pool.clone(), Arc::new(Mutex::new(body)));
        Run::new(site.clone(), move |step| {
            let (one, body) = (Try { site: site.clone(), pool: pool.clone(), step }, body.clone());
            async move {
                let mut body = body.lock().await;
                one.commit_once(move |tx| body(tx).map_err(Into::into)).await
            }
        })
    }
}

/// The state of a step in the database.
enum Found<DB: Database> {
    /// It has committed this value.
    Committed(String),
    /// It has not committed, and cannot while this transaction holds the fence.
    Open(Transaction<'static, DB>),
    /// A later lease has reached the database.
    Fenced,
}

struct Try<DB: Database> {
    site: Site,
    pool: Pool<DB>,
    step: Step,
}

impl<DB: Database> Try<DB> {
    async fn commit_once<T, Fut>(&self, body: impl FnOnce(Tx<DB>) -> Fut) -> Result<T, HandlerError>
    where
        T: Serialize + DeserializeOwned,
        Fut: Future<Output = Result<T, HandlerError>>,
    {
        let transaction = match self.find().await {
            Ok(Found::Open(transaction)) if !self.site.run.context.is_lease_lost() => Arc::new(Mutex::new(transaction)),
            Ok(Found::Open(_) | Found::Fenced) => return Err(self.fenced()),
            Ok(Found::Committed(json)) => return self.adopt(&json),
            Err(error) if lacks_table(&error) => {
                return Err(self.misuse(&format!("{error}; call transact::create_tables once on this database")));
            }
            Err(error) => return Err(failed(&error)),
        };
        self.trace("body");
        let value = body(Tx { transaction: transaction.clone().lock_owned().await, step: self.step.clone() }).await?;
        let Some(mut transaction) = Arc::into_inner(transaction).map(Mutex::into_inner) else {
            return Err(self.misuse("its transaction has outlived its body; use it only inside the body"));
        };
        let json = String::from_utf8(storable(&value)?.into())?;
        self.trace("record");
        let (key, execution) = (self.step.key(), self.execution());
        let recorded = DB::rows(&mut transaction, sql::RECORD_STEP, &[&key, &execution, &json], None);
        recorded.await.map_err(|error| failed(&error))?;
        self.trace("commit");
        if let Err(error) = transaction.commit().await {
            return self.look_for_commit(failed(&error)).await;
        }
        self.trace("committed");
        Ok(value)
    }

    /// Raises the fence, and reads the step's row. The fence first waits for any transaction that could still add it.
    async fn find(&self) -> sqlx::Result<Found<DB>> {
        let (claimed, execution) = (&self.site.run.task.claimed, self.execution());
        self.trace("begin");
        let mut transaction = self.pool.begin_with(DB::BEGIN).await?;
        if DB::IS_POSTGRES {
            self.trace("limit");
            let idle_ms = claimed.lease_ttl_ms.min(i32::MAX as u64).to_string();
            DB::rows(&mut transaction, sql::LIMIT_IDLE, &[&idle_ms], None).await?;
        }
        self.trace("fence");
        let epoch = i64::try_from(claimed.lease_epoch.0).unwrap_or(i64::MAX);
        if DB::rows(&mut transaction, sql::RAISE_FENCE, &[&execution], Some(epoch)).await?.is_empty() {
            self.trace("fenced");
            return Ok(Found::Fenced);
        }
        self.trace("find");
        let rows = DB::rows(&mut transaction, sql::FIND_STEP, &[&execution, &self.step.key()], None).await?;
        let Some(json) = rows.first().map(DB::text).transpose()? else { return Ok(Found::Open(transaction)) };
        // Only the fence is at stake. An error here must not fail a step that has committed.
        if let Err(error) = transaction.commit().await {
            tracing::warn!(step = self.step.name(), %error, "the fence of a committed step was not raised");
        }
        Ok(Found::Committed(json))
    }

    /// Learns the outcome of a commit that has failed. No error is stored while it may have landed.
    async fn look_for_commit<T: DeserializeOwned>(&self, failure: HandlerError) -> Result<T, HandlerError> {
        let context = &self.site.run.context;
        loop {
            match self.find().await {
                Ok(Found::Committed(json)) => return self.adopt(&json),
                Ok(Found::Open(_)) => return Err(failure),
                Ok(Found::Fenced) => return Err(self.fenced()),
                Err(error) => tracing::warn!(step = self.step.name(), %error, "the outcome of a commit is unknown"),
            }
            if context.token().run_until_cancelled(context.engine().clock().sleep(LOOK_PAUSE)).await.is_none() {
                // The error of a cancelled run is not stored.
                return Err(failure);
            }
        }
    }

    fn adopt<T: DeserializeOwned>(&self, json: &str) -> Result<T, HandlerError> {
        let misfit = |error| format!("the committed value is not a {}: {error}; {RENAME}", std::any::type_name::<T>());
        serde_json::from_str(json).map_err(|error| self.misuse(&misfit(error)))
    }

    /// Ends the run without an entry. After a restored backup the lease may be valid; later claims then catch up.
    fn fenced(&self) -> HandlerError {
        let (run, reason) = (&self.site.run, "a later lease has taken its place");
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

    fn trace(&self, at: &'static str) {
        tracing::trace!(target: "leasehold::transact", step = self.step.name(), at);
    }
}

/// The text of an error of `sqlx` includes that of its source.
fn failed(error: &sqlx::Error) -> HandlerError {
    HandlerError::transient(error.to_string())
}
