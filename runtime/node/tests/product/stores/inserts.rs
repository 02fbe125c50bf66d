//! Transactional submits as plain SQL, from both clients, and the test kit on an application's own database.

use leasehold::client::Insert;
use leasehold::codec::{Codec, Encryption};
use leasehold::embed::EngineOptions;
use leasehold::testing::TestNode;
use leasehold::{HttpApi, Node, PostgresOptions, RemoteClient, Steps, TaskDef};
use leasehold_core::partition::PartitionConfig;
use leasehold_services::{Postgres, PostgresConfig};
use sqlx::{AssertSqlSafe, Connection, PgConnection, SqlitePool};
use std::time::Duration;

const WELCOME: TaskDef<String, String> = TaskDef::new("welcome");

async fn welcome(name: String, steps: Steps) -> anyhow::Result<String> {
    // tidy: sleep because the test node skips it
    steps.sleep("trial", Duration::from_hours(14 * 24)).await?;
    Ok(format!("Hello, {name}"))
}

async fn execute(connection: &mut PgConnection, insert: &Insert) -> sqlx::Result<()> {
    sqlx::query(insert.postgres()).bind(insert.parameter()).execute(connection).await.map(drop)
}

/// Serves the node's API, and returns a client of it with the task that serves.
async fn serve(node: &Node) -> (RemoteClient, tokio::task::JoinHandle<()>) {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let client = RemoteClient::new(&format!("http://{}", listener.local_addr().unwrap()), None).unwrap();
    let router: axum::Router = HttpApi::insecure(node).router(std::future::pending());
    (client, tokio::spawn(async move { axum::serve(listener, router).await.unwrap() }))
}

#[tokio::test]
async fn both_clients_submit_with_a_codec_exactly_if_the_transaction_commits() {
    let postgres = Postgres::start(&PostgresConfig::default()).unwrap();
    let codec = Codec::new().layer(Encryption::new([("key", &*"07".repeat(32))], "key").unwrap());
    let store = Node::builder().postgres(PostgresOptions::new(postgres.url()));
    let node = TestNode::start_on(store).await.codec(codec.clone());
    let (local, remote) = (node.client().codec(codec.clone()), serve(&node).await.0.codec(codec.clone()));
    let mut connection = PgConnection::connect(&postgres.url()).await.unwrap();

    let mut ids = Vec::new();
    for name in ["Ann", "rolled back"] {
        let mut transaction = connection.begin().await.unwrap();
        for submission in [local.submit_task(WELCOME, &name.into()), remote.submit_task(WELCOME, &name.into())] {
            let insert = submission.into_insert().await.unwrap();
            assert!(!String::from_utf8_lossy(insert.parameter()).contains(name), "the payload is encrypted");
            execute(&mut transaction, &insert).await.unwrap();
            ids.push(insert.id());
        }
        if name == "Ann" { transaction.commit().await } else { transaction.rollback().await }.unwrap();
    }
    assert_eq!(node.enqueued(WELCOME).await, ["Ann", "Ann"]);

    node.worker("mail").codec(codec).task(WELCOME, welcome).start().await.unwrap();
    for id in &ids[..2] {
        assert_eq!(node.output(&local.task_handle(WELCOME, *id)).await.unwrap(), "Hello, Ann");
    }
}

#[tokio::test]
async fn a_remote_insert_goes_where_its_key_belongs_and_needs_the_server_only_once() {
    let postgres = Postgres::start(&PostgresConfig::default()).unwrap();
    let store = PostgresOptions { schema: "jobs".to_owned(), ..PostgresOptions::new(postgres.url()) };
    // Partitions from 251 on take more bytes in an entry.
    let partitions = PartitionConfig { num_flow_partitions: 300, ..PartitionConfig::default() };
    let options = EngineOptions { partitions, ..EngineOptions::default() };
    let node = Node::builder().postgres(store).options(options).open().await.unwrap();
    let (remote, server) = serve(&node).await;
    let mut connection = PgConnection::connect(&postgres.url()).await.unwrap();
    drop(remote.submit_task(WELCOME, &String::new()).into_insert().await.unwrap());
    server.abort();

    for key in (0..20).map(|number| format!("key-{number}")) {
        let submissions = [remote.submit_task(WELCOME, &key), node.client().submit_task(WELCOME, &key)];
        let [by_remote, by_local] = submissions.clone().map(|one| one.ordered_by(&*key).into_insert());
        assert_eq!(by_remote.await.unwrap().id().partition(), by_local.await.unwrap().id().partition());

        let [by_remote, by_local] = submissions.map(|one| one.idempotency_key(&*key));
        let insert = by_remote.into_insert().await.unwrap();
        let statement = sqlx::query(AssertSqlSafe(insert.postgres_in("jobs")));
        statement.bind(insert.parameter()).execute(&mut connection).await.unwrap();
        assert!(node.client().inspect(insert.id()).await.unwrap().is_some());
        assert_eq!(by_local.await.unwrap().id(), insert.id());
    }

    let of_another_store = TestNode::start().await.client().submit_task(WELCOME, &String::new()).into_insert();
    let insert = of_another_store.await.unwrap();
    let statement = sqlx::query(AssertSqlSafe(insert.postgres_in("jobs"))).bind(insert.parameter());
    assert!(statement.execute(&mut connection).await.unwrap_err().to_string().contains("\"partition\""));
    node.shutdown().await;
}

#[tokio::test]
async fn an_invalid_submission_gives_no_statement() {
    let node = TestNode::start().await;
    let submit = || node.client().submit_task(WELCOME, &String::new());
    let far = leasehold::ids::ExecutionId::from_parts(4, uuid::Uuid::from_u128(1));
    for submission in [submit().priority(-1), submit().refuse_different(), submit().execution_id(far)] {
        assert_eq!(submission.into_insert().await.unwrap_err().code(), "invalid_input");
    }
}

#[tokio::test]
async fn a_test_node_settles_committed_submits_and_lets_go_of_its_database() {
    let postgres = Postgres::start(&PostgresConfig::default()).unwrap();
    let mut admin = PgConnection::connect(&postgres.url()).await.unwrap();
    sqlx::raw_sql("CREATE DATABASE shop").execute(&mut admin).await.unwrap();
    let node = TestNode::start_on(Node::builder().postgres(PostgresOptions::new(postgres.url_of("shop")))).await;
    node.worker("mail").task(WELCOME, async |name: String| name).start().await.unwrap();

    let mut connection = PgConnection::connect(&postgres.url_of("shop")).await.unwrap();
    for round in 0..10 {
        let insert = node.client().submit_task(WELCOME, &round.to_string()).into_insert().await.unwrap();
        execute(&mut connection, &insert).await.unwrap();
        node.settle().await;
        assert_eq!(node.client().result(insert.id()).await.unwrap().unwrap(), format!("\"{round}\""));
    }

    connection.close().await.unwrap();
    drop(node);
    sqlx::raw_sql("DROP DATABASE shop").execute(&mut admin).await.unwrap();
}

#[tokio::test]
async fn sqlite_takes_the_same_parameter() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("shop.db");
    let node = TestNode::start_on(Node::builder().sqlite(&path)).await;
    let pool = SqlitePool::connect(&format!("sqlite:{}", path.display())).await.unwrap();

    for name in ["Ben", "rolled back", "Ann"] {
        let insert = node.client().submit_task(WELCOME, &name.into()).into_insert().await.unwrap();
        let mut transaction = pool.begin_with("BEGIN IMMEDIATE").await.unwrap();
        sqlx::query(insert.sqlite()).bind(insert.parameter()).execute(&mut *transaction).await.unwrap();
        if name == "rolled back" { transaction.rollback().await } else { transaction.commit().await }.unwrap();
    }
    assert_eq!(node.enqueued(WELCOME).await, ["Ann", "Ben"]);
}

#[tokio::test]
async fn an_older_sqlite_submits_only_without_checkpoints() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("shop.db");
    let node = TestNode::start_on(Node::builder().sqlite(&path)).await;
    let pool = SqlitePool::connect(&format!("sqlite:{}", path.display())).await.unwrap();
    let mut connection = pool.acquire().await.unwrap();
    let insert = node.client().submit_task(WELCOME, &"Ann".into()).into_insert().await.unwrap();
    let on_version = |version: &str| {
        let statement = insert.sqlite().replace("sqlite_version()", &format!("'{version}'"));
        sqlx::query(sqlx::AssertSqlSafe(statement)).bind(insert.parameter())
    };

    for version in ["3.46.0", "3.51.2"] {
        let error = on_version(version).execute(&mut *connection).await.unwrap_err().to_string();
        assert!(error.contains(version) && error.contains("SQLITE_SETUP"), "{error}");
    }
    assert!(node.enqueued(WELCOME).await.is_empty());

    sqlx::raw_sql(Insert::SQLITE_SETUP).execute(&mut *connection).await.unwrap();
    on_version("3.46.0").execute(&mut *connection).await.unwrap();
    let pages: i64 = sqlx::query_scalar("PRAGMA wal_autocheckpoint").fetch_one(&mut *connection).await.unwrap();
    assert_eq!((pages, node.enqueued(WELCOME).await), (0, vec!["Ann".to_owned()]));
}
