//! Steps in a transaction of SQLite and of PostgreSQL, and the upkeep of their tables.

use crate::engine::rig::{Rig, plain};
use leasehold_contract::{EntryKind, Reads, StepEntry, Subscribe};
use leasehold_core::ids::ExecutionId;
use leasehold_core::policy::Backoff;
use leasehold_core::state::PublicState;
use leasehold_sdk::transact::{Database, Tx, create_tables, prune};
use leasehold_sdk::{Cancel, Child, Data, HandlerError, Json, Payload, Steps};
use leasehold_services::{Postgres, PostgresConfig};
use sqlx::{PgPool, Pool, SqlitePool};
use std::time::Duration;

const BOOKINGS: &str = "CREATE TABLE bookings (trip TEXT NOT NULL, agent TEXT NOT NULL)";

/// Runs a statement, and returns its first column.
pub async fn ask<DB: Database>(pool: &Pool<DB>, statement: &'static str, texts: &[&str]) -> Vec<String> {
    let mut connection = pool.acquire().await.unwrap();
    let rows = DB::rows(&mut connection, statement, texts, None).await.unwrap();
    rows.iter().map(|row| DB::text(row).unwrap()).collect()
}

pub async fn book<DB: Database>(tx: &mut Tx<DB>, trip: &str, agent: &str) -> sqlx::Result<()> {
    DB::rows(tx, "INSERT INTO bookings (trip, agent) VALUES ($1, $2)", &[trip, agent], None).await.map(drop)
}

/// Returns the agent of each committed booking.
pub async fn booked<DB: Database>(pool: &Pool<DB>, trip: &str) -> Vec<String> {
    ask(pool, "SELECT agent FROM bookings WHERE trip = $1 ORDER BY agent", &[trip]).await
}

pub async fn prepared<DB: Database>(pool: Pool<DB>) -> Pool<DB> {
    ask(&pool, BOOKINGS, &[]).await;
    futures::future::try_join_all([create_tables(&pool), create_tables(&pool), create_tables(&pool)]).await.unwrap();
    pool
}

/// Returns the URL of a new file, which lives as long as the folder.
pub fn sqlite_file() -> (tempfile::TempDir, String) {
    let folder = tempfile::tempdir().unwrap();
    let url = format!("sqlite://{}?mode=rwc", folder.path().join("shop.db").display());
    (folder, url)
}

/// Books a trip. The trip's name chooses the mistake.
async fn travel<DB: Database>(
    Payload(trip): Payload<String>,
    pool: Data<Pool<DB>>,
    steps: Steps,
) -> Result<Json<f64>, HandlerError> {
    let trip = trip.as_str();
    let booking = steps.transact("book", &pool, |mut tx| async move {
        let tried = tx.step().retry_count();
        book(&mut tx, trip, &tried.to_string()).await?;
        match trip {
            "flaky" if tried < 2 => Err(HandlerError::transient("not yet")),
            "unstorable" => Ok(f64::NAN),
            _ => Ok(f64::from(tried)),
        }
    });
    let booking = booking.backoff(Backoff::Fixed { delay_ms: 0 }).undo(|value| Child::json("release", value)).await?;
    if trip == "regretted" { Err(HandlerError::permanent("no")) } else { Ok(Json(booking)) }
}

/// Waits for the end. A run awaits real I/O, so time passes only between runs.
async fn ended(rig: &Rig, id: ExecutionId) -> PublicState {
    let mut events = rig.client.events(Subscribe::default()).await.unwrap();
    loop {
        match rig.engine.read_execution_state(id).await.unwrap().unwrap() {
            end @ (PublicState::Completed | PublicState::Failed) => return end,
            PublicState::Delayed => rig.pass(Duration::from_millis(250)).await,
            _ => drop(events.next().await.unwrap().unwrap()),
        }
    }
}

/// Returns the column `execution`.
async fn column(rig: &Rig, id: ExecutionId) -> String {
    format!("{id}@{}", rig.client.inspect(id).await.unwrap().unwrap().created_at.0)
}

async fn submit(rig: &Rig, trip: &str) -> ExecutionId {
    rig.client.submit_json("travel", &trip).await.unwrap().execution_id
}

/// Waits until the first run has given its lease up, and returns the journal.
async fn after_first_run(rig: &Rig, id: ExecutionId) -> Vec<StepEntry> {
    let mut events = rig.client.events(Subscribe::default()).await.unwrap();
    while rig.engine.read_execution_state(id).await.unwrap() != Some(PublicState::Delayed) {
        events.next().await.unwrap().unwrap();
    }
    rig.client.steps(id).await.unwrap()
}

async fn only_a_try_with_a_result_commits<DB: Database>(rig: &Rig, pool: &Pool<DB>) {
    let flaky = submit(rig, "flaky").await;
    assert_eq!((ended(rig, flaky).await, booked(pool, "flaky").await), (PublicState::Completed, vec!["2".to_owned()]));
    rig.client.replay(flaky, "a new key runs the body again").await.unwrap();
    assert_eq!((ended(rig, flaky).await, booked(pool, "flaky").await.len()), (PublicState::Completed, 2));

    let unstorable = submit(rig, "unstorable").await;
    assert!(after_first_run(rig, unstorable).await.remove(0).reason.unwrap().contains("was rolled back"));
    rig.client.cancel(unstorable, "it is parked").await.unwrap();
    assert_eq!(booked(pool, "unstorable").await.len(), 0);

    let regretted = submit(rig, "regretted").await;
    assert_eq!(ended(rig, regretted).await, PublicState::Failed);
    let result = rig.client.steps(regretted).await.unwrap().remove(0);
    assert!(result.undo.is_some(), "{result:?}");
    let execution = column(rig, regretted).await;
    assert_eq!(ask(pool, "SELECT value FROM leasehold_steps WHERE execution = $1", &[&execution]).await, ["0.0"]);
}

/// Takes the executions of the case above: one has completed, one was cancelled, and one has failed.
async fn prune_keeps_what_a_run_may_need<DB: Database>(rig: Rig, pool: &Pool<DB>) {
    let open = rig.submit("unknown", &plain()).await;
    let mut planted = vec![column(&rig, open).await, format!("{open}@1600000000000")];
    planted.extend((0..300).map(|number| format!("{}@1", ExecutionId::from_parts(0, uuid::Uuid::from_u128(number)))));
    let plant = "INSERT INTO leasehold_fences SELECT value, 1 FROM json_each($1)";
    let plant_text = "INSERT INTO leasehold_fences SELECT value, 1 FROM json_array_elements_text($1::json)";
    ask(pool, if DB::IS_POSTGRES { plant_text } else { plant }, &[&serde_json::to_string(&planted).unwrap()]).await;
    let steps = || ask(pool, "SELECT key FROM leasehold_steps", &[]);

    let rig = rig.restarted_after(Duration::from_hours(23)).await;
    assert_eq!((prune(&rig.engine, pool).await.unwrap(), steps().await.len()), (301, 3));
    let rig = rig.restarted_after(Duration::from_hours(25)).await;
    assert_eq!((prune(&rig.engine, pool).await.unwrap(), steps().await.len()), (1, 1));
    assert_eq!(ask(pool, "SELECT execution FROM leasehold_fences", &[]).await.len(), 2);
}

async fn commits_and_prunes<DB: Database>(pool: Pool<DB>) {
    let (rig, pool) = (Rig::start().await, prepared(pool).await);
    let worker = rig.worker().data(pool.clone()).on("travel", travel::<DB>).start().await.unwrap();
    only_a_try_with_a_result_commits(&rig, &pool).await;
    worker.pause();
    prune_keeps_what_a_run_may_need(rig, &pool).await;

    let rig = Rig::start().await;
    ask(&pool, "DROP TABLE leasehold_steps", &[]).await;
    rig.worker().data(pool.clone()).on("travel", travel::<DB>).start().await.unwrap();
    let early = submit(&rig, "early").await;
    let misuse = after_first_run(&rig, early).await.remove(0);
    assert_eq!(misuse.category.as_deref(), Some("step_misused"));
    assert!(misuse.reason.unwrap().contains("call transact::create_tables"));
    create_tables(&pool).await.unwrap();
    assert_eq!((ended(&rig, early).await, booked(&pool, "early").await.len()), (PublicState::Completed, 1));
}

#[tokio::test]
async fn on_sqlite_a_step_commits_with_its_result_and_is_pruned() {
    let (_folder, url) = sqlite_file();
    commits_and_prunes(SqlitePool::connect(&url).await.unwrap()).await;
}

#[tokio::test]
async fn on_postgres_a_step_commits_with_its_result_and_is_pruned() {
    let server = Postgres::start(&PostgresConfig::default()).unwrap();
    commits_and_prunes(PgPool::connect(&server.url()).await.unwrap()).await;
}

#[tokio::test]
async fn a_fence_above_a_valid_lease_runs_no_body_until_the_claims_catch_up() {
    let ((_folder, url), rig) = (sqlite_file(), Rig::start().await);
    let pool = prepared(SqlitePool::connect(&url).await.unwrap()).await;
    let id = submit(&rig, "restored").await;
    ask(&pool, "INSERT INTO leasehold_fences VALUES ($1, 2)", &[&format!("{id}@1700000000000")]).await;
    rig.worker().data(pool.clone()).on("travel", travel::<sqlx::Sqlite>).start().await.unwrap();
    assert_eq!((after_first_run(&rig, id).await, booked(&pool, "restored").await), (vec![], vec![]));
    assert_eq!((ended(&rig, id).await, rig.failures(id).await), (PublicState::Completed, vec![None]));
}

#[tokio::test]
async fn a_commit_that_the_database_refuses_is_a_failed_try() {
    async fn dangle(pool: Data<SqlitePool>, steps: Steps) -> Result<(), HandlerError> {
        let statement = "INSERT INTO seats VALUES (1, $1)";
        let neighbour = String::from("2");
        let step = steps.transact("seat", &pool, async |mut tx| {
            sqlx::query(statement).bind(&neighbour).execute(&mut *tx).await.map(drop)
        });
        Ok(step.retries(0).await?)
    }
    let ((_folder, url), rig) = (sqlite_file(), Rig::start().await);
    let pool = prepared(SqlitePool::connect(&url).await.unwrap()).await;
    let seats = "CREATE TABLE seats (id INTEGER PRIMARY KEY, beside REFERENCES seats DEFERRABLE INITIALLY DEFERRED)";
    ask(&pool, seats, &[]).await;
    rig.worker().data(pool.clone()).on("dangle", dangle).start().await.unwrap();
    let id = rig.submit("dangle", &plain()).await;
    assert_eq!(ended(&rig, id).await, PublicState::Failed);
    let error = rig.client.steps(id).await.unwrap().remove(0);
    assert!(error.kind == EntryKind::Error && error.reason.unwrap().contains("FOREIGN KEY"));
    assert!(ask(&pool, "SELECT key FROM leasehold_steps", &[]).await.is_empty());
}

#[tokio::test]
async fn an_unfinished_row_fails_its_step_as_ended_by_the_body() {
    /// Returns the key under which the row of the step `book` is stored.
    fn row_key(task: &leasehold_sdk::Task) -> String {
        use sha1::{Digest, Sha1};
        let text = format!("{}\n{}\n0\nbook", task.claimed.execution_id, task.created_at.0);
        let hash = Sha1::new().chain_update([0; 16]).chain_update(text).finalize();
        uuid::Builder::from_sha1_bytes(std::array::from_fn(|at| hash[at])).into_uuid().to_string()
    }
    async fn tell_key(task: leasehold_sdk::TaskInfo, pool: Data<SqlitePool>, steps: Steps) -> Result<(), HandlerError> {
        let key = &row_key(&task);
        let step = steps.transact("book", &pool, move |_| async move { Err(HandlerError::transient(key.clone())) });
        Ok(step.backoff(Backoff::Fixed { delay_ms: 60_000 }).await?)
    }
    let ((_folder, url), rig) = (sqlite_file(), Rig::start().await);
    let pool = prepared(SqlitePool::connect(&url).await.unwrap()).await;
    rig.worker().data(pool.clone()).on("travel", tell_key).start().await.unwrap();
    let id = submit(&rig, "unfinished").await;
    let key = after_first_run(&rig, id).await.remove(0).reason.unwrap();
    ask(&pool, "INSERT INTO leasehold_steps VALUES ($1, $2, 'unfinished 1')", &[&key, &column(&rig, id).await]).await;
    let mut events = rig.client.events(Subscribe::default()).await.unwrap();
    rig.pass(Duration::from_mins(1)).await;
    while rig.client.steps(id).await.unwrap().len() < 3 {
        events.next().await.unwrap().unwrap();
    }
    let error = rig.client.steps(id).await.unwrap().remove(2);
    assert_eq!(error.category.as_deref(), Some("step_refused"), "{error:?}");
}

#[tokio::test]
async fn a_body_that_obeys_a_stop_is_rolled_back() {
    let rig = Rig::start().await;
    let (_folder, url) = sqlite_file();
    let pool = prepared(SqlitePool::connect(&url).await.unwrap()).await;
    let (began, mut begins) = tokio::sync::mpsc::unbounded_channel();
    let obeys = move |pool: Data<SqlitePool>, steps: Steps, cancel: Cancel| {
        let began = began.clone();
        async move {
            let began = &began;
            let cancel = &cancel;
            let booking = steps.transact("book", &pool, |mut tx| async move {
                book(&mut tx, "rome", "half").await?;
                began.send(())?;
                cancel.cancelled().await;
                Ok::<_, HandlerError>(0.5)
            });
            Ok::<_, HandlerError>(Json(booking.await?))
        }
    };
    let old = rig.worker().data(pool.clone()).on("travel", obeys).start().await.unwrap();
    let id = submit(&rig, "rome").await;
    begins.recv().await.unwrap();

    old.drain(Duration::ZERO).await;
    rig.worker().data(pool.clone()).on("travel", travel::<sqlx::Sqlite>).start().await.unwrap();
    assert_eq!(ended(&rig, id).await, PublicState::Completed);
    assert_eq!(booked(&pool, "rome").await, ["0"]);
}
