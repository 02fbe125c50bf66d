//! Creates `leasehold_steps` and `leasehold_fences`, the tables that `Steps::transact` needs in the application's
//! database, and deletes the rows that no run needs any more.

use super::database::Database;
use super::sql;
use leasehold_contract::{Engine, EngineError, EngineResult};
use leasehold_core::ids::ExecutionId;
use leasehold_core::state::PublicState;
use leasehold_core::time::TimestampMs;
use sqlx::Pool;

/// The time for which the rows of a completed execution are kept. Until then, they keep a frozen worker that resumes
/// from committing a step again.
const KEPT_MS: u64 = 24 * 3_600_000;

/// Returns the value of the column `execution`. It includes the creation time, because an id can be used again after
/// its execution is deleted.
pub(super) fn execution_text(id: ExecutionId, created_at: TimestampMs) -> String {
    format!("{id}@{}", created_at.0)
}

/// Creates `leasehold_fences` and `leasehold_steps` unless they exist. Several processes may call it at once.
///
/// The database user needs the `UPDATE` privilege on both tables. Without it, unrelated steps of TypeScript workers
/// conflict at the isolation level `SERIALIZABLE`, and a body that wrongly commits the transaction may run again.
///
/// ```
/// # use leasehold_sdk::transact::create_tables;
/// # async fn example(pool: sqlx::SqlitePool) -> anyhow::Result<()> {
/// create_tables(&pool).await?;
/// # Ok(())
/// # }
/// ```
pub async fn create_tables<DB: Database>(pool: &Pool<DB>) -> sqlx::Result<()> {
    let mut transaction = pool.begin_with(DB::BEGIN).await?;
    if DB::IS_POSTGRES {
        DB::rows(&mut transaction, sql::LOCK_TABLES, &[], None).await?;
    }
    for statement in [sql::CREATE_FENCES, sql::CREATE_STEPS] {
        DB::rows(&mut transaction, statement, &[], None).await?;
    }
    transaction.commit().await
}

/// Deletes the rows of executions that completed a day ago or were removed. Returns the number of those executions.
///
/// Pass `client.engine()`. It must be the only engine whose workers use these tables, because an execution that it
/// does not know counts as removed. A call that fails or is dropped can be repeated.
///
/// It keeps the rows of failed executions, because a replay may need them. If a frozen worker resumes after its
/// execution's rows have been pruned, it may commit a step a second time.
///
/// ```
/// # use leasehold_sdk::Client;
/// # use leasehold_sdk::transact::prune;
/// # async fn example(client: Client, pool: sqlx::SqlitePool) -> anyhow::Result<()> {
/// let deleted = prune(client.engine(), &pool).await?;
/// # Ok(())
/// # }
/// ```
pub async fn prune<DB: Database>(engine: &dyn Engine, pool: &Pool<DB>) -> Result<u64, PruneError> {
    let horizon = engine.server_time_ms().await.map_err(PruneError::Engine)?.minus(KEPT_MS);
    let mut after = String::new();
    let mut pruned = 0;
    loop {
        let mut connection = pool.acquire().await?;
        let rows = DB::rows(&mut connection, sql::LIST_FENCES, &[&after], None).await?;
        drop(connection);
        let page = rows.iter().map(DB::text).collect::<sqlx::Result<Vec<_>>>()?;
        let Some(last) = page.last() else { return Ok(pruned) };
        after.clone_from(last);
        let mut spent = Vec::new();
        for execution in page {
            if is_spent(engine, &execution, horizon).await.map_err(PruneError::Engine)? {
                spent.push(execution);
            }
        }
        if !spent.is_empty() {
            delete(pool, &spent).await?;
            pruned += spent.len() as u64;
        }
    }
}

/// Returns true if an execution's rows are no longer needed: it was deleted, or it completed before `horizon`.
async fn is_spent(engine: &dyn Engine, execution: &str, horizon: TimestampMs) -> EngineResult<bool> {
    let parts = execution.rsplit_once('@').and_then(|(id, created_at)| Some((id.parse().ok()?, created_at)));
    let (id, created_at): (ExecutionId, _) = parts.ok_or_else(|| {
        EngineError::invalid_input(format!(
            "{execution:?} in leasehold_fences is not a valid execution; delete that row"
        ))
    })?;
    let Some(info) = engine.read_execution_info(id).await?.filter(|info| info.created_at == created_at) else {
        return Ok(true);
    };
    // After any other end, a replay may still need the row of a step that has no result.
    let ended_at = info.completed_at.and_then(|at| at.parse().ok()).map(TimestampMs);
    Ok(info.public_state == PublicState::Completed && ended_at.is_some_and(|at| at <= horizon))
}

/// Deletes all rows of these executions in one transaction.
async fn delete<DB: Database>(pool: &Pool<DB>, executions: &[String]) -> sqlx::Result<()> {
    let mut transaction = pool.begin_with(DB::BEGIN).await?;
    for execution in executions {
        for statement in [sql::DELETE_FENCE, sql::DELETE_STEPS] {
            DB::rows(&mut transaction, statement, &[execution], None).await?;
        }
    }
    transaction.commit().await
}

/// The reason why [`prune`] has stopped.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum PruneError {
    /// The application's database has failed.
    #[error("could not prune the leasehold_steps and leasehold_fences tables")]
    Database(#[from] sqlx::Error),
    /// An execution could not be read.
    #[error("could not look up an execution that is listed in leasehold_fences")]
    Engine(#[source] EngineError),
}
