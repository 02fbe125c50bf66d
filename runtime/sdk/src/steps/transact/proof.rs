//! Reads and writes the row of a step, and asks the database whether the body has ended its transaction.
//!
//! The row in `leasehold_steps` commits together with the body's changes, and so proves to a later try that they were
//! made. A body that commits or rolls back by itself would break that proof, so this must be detected.
//!
//! On PostgreSQL, the transaction's id shows whether it is still open, and later whether it has committed. SQLite has
//! no such id, so two markers are written before the body: a savepoint, which exists only while the transaction is
//! open, and a row under a random key, which remains only if the body has committed.

use super::database::Database;
use super::sql;

/// One transaction of a step.
pub(super) struct Proof {
    /// The execution's id and creation time, as the column `execution` has them.
    pub execution: String,
    /// The step's key, which identifies its row within the execution.
    key: String,
    /// The id of the transaction, or on SQLite the random key.
    id: String,
    /// True if the row is read with an upsert. Under `SERIALIZABLE` a `SELECT` locks a page of the index, and so
    /// conflicts with other executions.
    upserts: bool,
    /// The schema of the tables with a dot, because the body may change the search path. Empty on SQLite.
    schema: String,
}

/// Runs a statement, and returns the first column of its first row.
async fn first<DB: Database>(on: &mut DB::Connection, statement: &str, texts: &[&str]) -> sqlx::Result<Option<String>> {
    DB::rows(on, statement, texts, None).await?.first().map(DB::text).transpose()
}

/// Runs a statement. Returns false if it fails with an error that contains `refusal`.
async fn accepts<DB: Database>(on: &mut DB::Connection, statement: &str, refusal: &str) -> sqlx::Result<bool> {
    match first::<DB>(on, statement, &[]).await {
        Err(error) if error.to_string().contains(refusal) => Ok(false),
        answer => answer.map(|_| true),
    }
}

impl Proof {
    pub fn new(execution: String, key: String, random: uuid::Uuid) -> Self {
        Self { execution, key, id: random.simple().to_string(), upserts: false, schema: String::new() }
    }

    /// Limits the idle time of a PostgreSQL transaction, so that a frozen worker cannot hold its locks for ever. Also
    /// reads the transaction's id and the schema of the tables.
    pub async fn identify<DB: Database>(&mut self, on: &mut DB::Connection, idle_ms: u64) -> sqlx::Result<()> {
        let idle_ms = idle_ms.min(i32::MAX as u64).to_string();
        let facts = first::<DB>(on, sql::LIMIT_IDLE, &[&idle_ms, "leasehold_steps"]).await?.unwrap_or_default();
        // The statement returns its three results as one text, separated by spaces.
        let [id, upserts, schema] = facts.splitn(3, ' ').collect::<Vec<_>>()[..] else {
            return Err(sqlx::Error::RowNotFound);
        };
        (self.id, self.upserts, self.schema) = (id.to_owned(), upserts == "t", format!("{schema}."));
        Ok(())
    }

    /// Returns the value that an earlier try has committed.
    pub async fn find<DB: Database>(&self, on: &mut DB::Connection) -> sqlx::Result<Option<String>> {
        if !self.upserts {
            return first::<DB>(on, sql::FIND_STEP, &[&self.execution, &self.key]).await;
        }
        // If the step has no row, the upsert inserts an empty one. Roll that back, because another worker would take it
        // for a result if the body commits by itself.
        first::<DB>(on, "SAVEPOINT leasehold_find", &[]).await?;
        let value = first::<DB>(on, sql::UPSERT_STEP, &[&self.execution, &self.key]).await?;
        first::<DB>(on, "ROLLBACK TO SAVEPOINT leasehold_find", &[]).await?;
        first::<DB>(on, "RELEASE SAVEPOINT leasehold_find", &[]).await?;
        Ok(value.filter(|value| !value.is_empty()))
    }

    /// Prepares [`Self::is_intact`] and [`Self::has_committed`], just before the body.
    pub async fn mark<DB: Database>(&self, on: &mut DB::Connection) -> sqlx::Result<()> {
        if !DB::IS_POSTGRES {
            first::<DB>(on, &sql::record_step(""), &[&self.execution, &self.id, "null"]).await?;
            first::<DB>(on, "SAVEPOINT leasehold_body", &[]).await?;
        }
        Ok(())
    }

    /// Returns true if the connection is still in this transaction. A failed transaction gives an error.
    pub async fn is_intact<DB: Database>(&self, on: &mut DB::Connection) -> sqlx::Result<bool> {
        if DB::IS_POSTGRES {
            return Ok(first::<DB>(on, sql::TRANSACTION_ID, &[]).await?.as_ref() == Some(&self.id));
        }
        let is_intact = accepts::<DB>(on, "RELEASE SAVEPOINT leasehold_body", "no such savepoint").await?;
        if !is_intact {
            // Without a transaction the rollback of `sqlx` fails, and the connection could never begin another.
            accepts::<DB>(on, "BEGIN", "within a transaction").await?;
        }
        Ok(is_intact)
    }

    /// Finds out after the end of this transaction whether the body has committed it.
    pub async fn has_committed<DB: Database>(&self, pool: &sqlx::Pool<DB>) -> sqlx::Result<bool> {
        let mut on = pool.acquire().await?;
        let rows = if DB::IS_POSTGRES {
            DB::rows(&mut on, sql::HAS_COMMITTED, &[&self.id], None)
        } else {
            DB::rows(&mut on, sql::DELETE_STEP, &[&self.execution, &self.id], None)
        };
        Ok(!rows.await?.is_empty())
    }

    /// Inserts the step's row with its value. On SQLite it first deletes the row that `mark` has inserted.
    pub async fn record<DB: Database>(&self, on: &mut DB::Connection, value: &str) -> sqlx::Result<()> {
        if !DB::IS_POSTGRES {
            first::<DB>(on, sql::DELETE_STEP, &[&self.execution, &self.id]).await?;
        }
        first::<DB>(on, &sql::record_step(&self.schema), &[&self.execution, &self.key, value]).await.map(drop)
    }
}
