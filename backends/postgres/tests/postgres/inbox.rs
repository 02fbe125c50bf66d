//! Tests that inbox entries are inserted in the application's transaction.

use crate::support::{TestSchema, engine, insert_create};
use leasehold_backend::prelude::*;
use leasehold_backend_suite::create_command;
use leasehold_core::partition::Partition;
use sqlx::{Connection, Executor, Row};

#[tokio::test]
async fn an_entry_is_there_exactly_if_its_transaction_commits() {
    let place = TestSchema::fresh();
    let engine = engine(&place).await;
    let mut connection = place.raw().await;
    connection.execute("CREATE TABLE orders (item TEXT)").await.unwrap();
    for commits in [false, true] {
        let id = engine.id(1);
        let mut transaction = connection.begin().await.unwrap();
        transaction.execute("INSERT INTO orders VALUES ('book')").await.unwrap();
        insert_create(&mut transaction, &place.schema, &create_command(id)).await;
        assert_eq!(engine.inbox().await, [], "nobody sees it before the commit");
        if commits {
            transaction.commit().await.unwrap();
        } else {
            transaction.rollback().await.unwrap();
        }
        let entry = engine.store.inbox_of(id).await.unwrap();
        assert_eq!(entry.is_some(), commits);
        assert_eq!(leasehold_backend::Membership::roster(&*engine.store).await.unwrap().has_inbox, commits);
        assert_eq!(engine.inbox().await, entry.map(|entry| entry.execution).into_iter().collect::<Vec<_>>());
    }
    let orders = connection.fetch_one("SELECT count(*) FROM orders").await.unwrap();
    assert_eq!(orders.get::<i64, _>(0), 1);
}

#[tokio::test]
async fn a_row_the_engine_could_not_even_report_is_not_taken() {
    let place = TestSchema::fresh();
    let _engine = engine(&place).await;
    let mut connection = place.raw().await;
    for partition in [-1, 70_000] {
        let refused = sqlx::query("INSERT INTO inbox (partition, execution, create_bytes) VALUES ($1, $2, '')")
            .bind(partition)
            .bind(uuid::Uuid::nil())
            .execute(&mut connection)
            .await
            .unwrap_err();
        assert!(refused.to_string().contains("check constraint"), "{refused}");
    }
}

#[tokio::test]
async fn a_store_of_the_first_version_gets_its_inbox() {
    let place = TestSchema::fresh();
    let mut before = engine(&place).await;
    before.created([1]).await;
    before.store.close().await;
    place.raw().await.execute(crate::support::BACK_TO_8).await.unwrap();
    place
        .raw()
        .await
        .execute("DROP INDEX executions_ended, executions_waiting; ALTER TABLE nodes DROP format; DELETE FROM nodes")
        .await
        .unwrap();
    place
        .raw()
        .await
        .execute("DROP TABLE inbox; DROP TABLE kept; DELETE FROM migrations WHERE version > 1")
        .await
        .unwrap();
    let after = engine(&place).await;
    after.store.switch_format(&[]).await.unwrap();
    assert_eq!(after.inbox().await, []);
    assert_eq!(after.store.list_executions(Partition::flow(1), None, 10).await.unwrap().len(), 1);
}

#[tokio::test]
async fn an_application_needs_no_more_than_the_documented_rights() {
    let place = TestSchema::fresh();
    let engine = engine(&place).await;
    let role = format!("a_{}", &place.schema[2..]);
    let schema = &place.schema;
    let mut connection = place.raw().await;
    let grants = format!(
        "CREATE ROLE {role}; GRANT USAGE ON SCHEMA {schema} TO {role}; GRANT INSERT ON {schema}.inbox TO {role}; \
         GRANT SELECT ON {schema}.meta TO {role}; SET ROLE {role}"
    );
    connection.execute(sqlx::AssertSqlSafe(grants)).await.unwrap();
    let id = engine.id(1);
    insert_create(&mut connection, schema, &create_command(id)).await;
    assert_eq!(engine.inbox().await, [id]);
    connection.execute("SELECT * FROM executions").await.unwrap_err();
}
