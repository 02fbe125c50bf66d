//! Needs `DATABASE_URL`, with a role that can create databases. `cargo xtask nightly drivers` starts a server for it.

use diesel_async::{AsyncConnection, AsyncPgConnection};
use drivers_example::{
    WELCOME, sign_up_with_diesel, sign_up_with_sea_orm, sign_up_with_sqlx, sign_up_with_tokio_postgres,
};
use leasehold::testing::TestNode;
use leasehold::{Client, Node, PostgresOptions};
use sqlx::{ConnectOptions, PgPool};
use std::sync::mpsc;

/// Returns the URL of the test's database, without the parameters that only sqlx knows.
fn url(pool: &PgPool) -> String {
    let mut url = pool.connect_options().to_url_lossy();
    url.set_query(None);
    url.into()
}

/// Signs up Ann twice and Ben once. Ann's second transaction rolls back, so each gets one mail.
async fn check(pool: &PgPool, mut sign_up: impl AsyncFnMut(&Client, String) -> anyhow::Result<()>) {
    let store = PostgresOptions::new(pool.connect_options().to_url_lossy());
    let node = TestNode::start_on(Node::builder().postgres(store)).await;

    sign_up(&node.client(), "Ann".into()).await.unwrap();
    let duplicate = sign_up(&node.client(), "Ann".into()).await.unwrap_err();
    assert!(format!("{duplicate:#}").contains("users_name_key"), "{duplicate:#}");
    sign_up(&node.client(), "Ben".into()).await.unwrap();
    assert_eq!(node.enqueued(WELCOME).await, ["Ann", "Ben"]);

    let (outbox, sent) = mpsc::channel();
    let deliver = move |name: String| std::future::ready(outbox.send(name));
    node.worker("mail").task(WELCOME, deliver).start().await.unwrap();
    node.settle().await;

    let mut mails: Vec<_> = sent.try_iter().collect();
    mails.sort();
    assert_eq!(mails, ["Ann", "Ben"]);
}

#[sqlx::test]
async fn with_sqlx(pool: PgPool) {
    check(&pool, async |client, name| sign_up_with_sqlx(client, &pool, name).await).await;
}

#[sqlx::test]
async fn with_diesel(pool: PgPool) {
    let mut connection = AsyncPgConnection::establish(&url(&pool)).await.unwrap();
    check(&pool, async |client, name| sign_up_with_diesel(client, &mut connection, name).await).await;
}

#[sqlx::test]
async fn with_sea_orm(pool: PgPool) {
    let database = pool.clone().into();
    check(&pool, async |client, name| sign_up_with_sea_orm(client, &database, name).await).await;
}

#[sqlx::test]
async fn with_tokio_postgres(pool: PgPool) {
    let (mut connection, driver) = tokio_postgres::connect(&url(&pool), tokio_postgres::NoTls).await.unwrap();
    tokio::spawn(driver);
    check(&pool, async |client, name| sign_up_with_tokio_postgres(client, &mut connection, name).await).await;
}
