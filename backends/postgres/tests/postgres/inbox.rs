//! Tests that inbox entries are inserted in the application's transaction.

use crate::support::{TestSchema, engine};
use leasehold_backend::prelude::*;
use leasehold_backend_suite::create_command;
use leasehold_core::command::PAYLOAD_BYTES_MAX;
use leasehold_core::ids::ExecutionId;
use leasehold_core::partition::Partition;
use leasehold_postgres::inbox;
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
        assert_eq!(inbox::create(&mut transaction, &place.schema, &create_command(id)).await, Ok(id));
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
async fn what_create_refuses_is_refused_in_the_transaction_and_leaves_it_usable() {
    let place = TestSchema::fresh();
    let engine = engine(&place).await;
    let mut connection = place.raw().await;
    let mut transaction = connection.begin().await.unwrap();
    let mut large = create_command(engine.id(0));
    large.input_payload = vec![0; PAYLOAD_BYTES_MAX + 1].into();
    assert_eq!(inbox::create(&mut transaction, &place.schema, &large).await.unwrap_err().code(), "payload_too_large");
    let mut untagged = create_command(engine.id(0));
    untagged.tags = [("No".to_owned(), "grammar".to_owned())].into();
    assert_eq!(inbox::create(&mut transaction, &place.schema, &untagged).await.unwrap_err().code(), "invalid_tag_key");
    let elsewhere =
        inbox::create(&mut transaction, &place.schema, &create_command(engine.id(60_000))).await.unwrap_err();
    assert_eq!(elsewhere.code(), "invalid_input");
    assert!(elsewhere.to_string().contains("there is no partition 60000; the store has 256"), "{elsewhere}");
    let good = engine.id(0);
    inbox::create(&mut transaction, &place.schema, &create_command(good)).await.unwrap();
    transaction.commit().await.unwrap();
    assert_eq!(engine.inbox().await, [good]);
}

#[tokio::test]
async fn a_schema_that_is_no_store_is_told_so() {
    let place = TestSchema::fresh();
    let mut connection = place.raw().await;
    let id = ExecutionId::from_parts(0, uuid::Uuid::from_u128(1));
    let error = inbox::create(&mut connection, &place.schema, &create_command(id)).await.unwrap_err();
    assert_eq!(error.code(), "transport");
    assert!(error.to_string().contains("does not exist"), "{error}");
    let error = inbox::create(&mut connection, "no\"schema", &create_command(id)).await.unwrap_err();
    assert_eq!(error.code(), "invalid_input");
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
    inbox::create(&mut connection, schema, &create_command(id)).await.unwrap();
    assert_eq!(engine.inbox().await, [id]);
    connection.execute("SELECT * FROM executions").await.unwrap_err();
}
