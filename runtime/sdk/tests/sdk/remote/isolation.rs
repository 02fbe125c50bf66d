//! Bodies of `transact` that end their own transaction, or conflict with each other.

use crate::engine::transact::{ask, book, booked, prepared, sqlite_file};
use crate::remote::{PATIENCE, Rig};
use leasehold_core::policy::Backoff;
use leasehold_sdk::transact::Database;
use leasehold_sdk::{Data, HandlerError, Payload, Steps};
use leasehold_services::{Postgres, PostgresConfig};
use sqlx::{PgPool, Pool};
use tokio::sync::Barrier;
use tokio_util::sync::CancellationToken;

/// Books, and runs the statements of its payload. Returns the category of its failure.
async fn script<DB: Database>(Payload(text): Payload<String>, pool: Data<Pool<DB>>, steps: Steps) -> String {
    let text = text.as_str();
    let step = steps.transact("book", &pool, |mut tx| async move {
        book(&mut tx, text, "agent").await?;
        for statement in text.split(';') {
            DB::rows(&mut tx, statement, &[], None).await?;
        }
        Ok::<_, sqlx::Error>(())
    });
    step.retries(1)
        .backoff(Backoff::Fixed { delay_ms: 0 })
        .await
        .map_or_else(|failed| failed.category, |()| "ok".into())
}

async fn no_body_commits_twice<DB: Database>(pool: &Pool<DB>, harmless: &str) {
    let rig = Rig::start().await;
    tokio::spawn(rig.worker().data(pool.clone()).on("script", script::<DB>).run(CancellationToken::new()));
    for (text, category, rows) in [
        ("COMMIT;FAIL", "step_refused", 1),
        ("COMMIT;BEGIN;FAIL", "step_refused", 1),
        ("ROLLBACK", "step_refused", 0),
        ("FAIL", "handler_error", 0),
        (harmless, "ok", 1),
    ] {
        let id = rig.client.submit_json("script", &text).await.unwrap().execution_id;
        assert_eq!(rig.client.wait(id, PATIENCE).await.unwrap().result.unwrap(), category, "{text}");
        assert_eq!(booked(pool, text).await.len(), rows, "{text}");
    }
    assert_eq!(ask(pool, "SELECT key FROM leasehold_steps", &[]).await.len(), 1);
}

#[tokio::test]
async fn on_sqlite_a_body_that_ends_its_transaction_fails_for_good_and_spoils_no_connection() {
    let (_folder, url) = sqlite_file();
    let pool = sqlx::sqlite::SqlitePoolOptions::new().max_connections(1).connect(&url).await.unwrap();
    no_body_commits_twice(&prepared(pool).await, "SAVEPOINT own;ROLLBACK TO own").await;
}

/// Runs a statement once four bodies are in their transactions. Returns the number of calls of its body.
async fn meet(
    Payload(text): Payload<String>,
    pool: Data<PgPool>,
    all: Data<Barrier>,
    steps: Steps,
) -> Result<String, HandlerError> {
    let (text, all, mut calls) = (text.as_str(), &*all, 0);
    let step = steps.transact("meet", &pool, move |mut tx| {
        calls += 1;
        async move {
            if calls == 1 {
                all.wait().await;
            }
            let result = sqlx::query(sqlx::AssertSqlSafe(text)).execute(&mut *tx).await;
            #[cfg(feature = "anyhow")]
            if text.ends_with("-- with context") {
                anyhow::Context::context(result, "booking")?;
                return Ok(calls.to_string());
            }
            result.map(|_| calls.to_string()).map_err(HandlerError::from)
        }
    });
    Ok(step.retries(0).await?)
}

#[tokio::test]
async fn on_postgres_the_same_holds_and_conflicts_of_serialization_use_no_retry() {
    let (server, rig) = (Postgres::start(&PostgresConfig::default()).unwrap(), Rig::start().await);
    let options: sqlx::postgres::PgConnectOptions = server.url().parse().unwrap();
    let pool = PgPool::connect_with(options.options([("default_transaction_isolation", "serializable")]));
    let pool = prepared(pool.await.unwrap()).await;
    no_body_commits_twice(&pool, "SET LOCAL search_path = pg_catalog").await;

    tokio::spawn(rig.worker().data(pool.clone()).data(Barrier::new(4)).on("meet", meet).run(CancellationToken::new()));
    for (text, first_calls) in [
        ("INSERT INTO bookings VALUES ('all', '')", 4),
        ("UPDATE bookings SET agent = agent || 'x'", 1),
        ("UPDATE bookings SET agent = agent || 'y' -- with context", 1),
    ] {
        let mut calls = Vec::new();
        for one in rig.client.submit_many(vec![rig.client.submit_json("meet", &text); 4]).await {
            calls.push(rig.client.wait(one.unwrap().execution_id, PATIENCE).await.unwrap().result.unwrap());
        }
        assert_eq!(calls.iter().filter(|calls| **calls == "1").count(), first_calls, "{text}");
    }
    assert_eq!(booked(&pool, "all").await, ["xxxxyyyy"; 4]);
}
