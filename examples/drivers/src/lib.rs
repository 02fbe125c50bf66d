//! Saves a user and submits the welcome mail in one transaction, with four database drivers.
//!
//! Each function works with the `Client` of an embedded node or of a server.

use leasehold::{Client, TaskDef};

pub const WELCOME: TaskDef<String> = TaskDef::new("welcome");

const INSERT_USER: &str = "INSERT INTO users (name) VALUES ($1)";

pub async fn sign_up_with_sqlx(client: &Client, pool: &sqlx::PgPool, name: String) -> anyhow::Result<()> {
    let insert = client.submit_task(WELCOME, &name).into_insert().await?;

    let mut transaction = pool.begin().await?;
    sqlx::query(INSERT_USER).bind(name).execute(&mut *transaction).await?;
    sqlx::query(insert.postgres()).bind(insert.parameter()).execute(&mut *transaction).await?;
    Ok(transaction.commit().await?)
}

pub async fn sign_up_with_diesel(
    client: &Client,
    connection: &mut diesel_async::AsyncPgConnection,
    name: String,
) -> anyhow::Result<()> {
    use diesel::sql_query;
    use diesel::sql_types::{Binary, Text};
    use diesel_async::{AsyncConnection, RunQueryDsl};

    let insert = client.submit_task(WELCOME, &name).into_insert().await?;

    let saved = connection.transaction(async |transaction| {
        sql_query(INSERT_USER).bind::<Text, _>(name).execute(transaction).await?;
        sql_query(insert.postgres()).bind::<Binary, _>(insert.parameter()).execute(transaction).await?;
        anyhow::Ok(())
    });
    saved.await
}

pub async fn sign_up_with_sea_orm(
    client: &Client,
    database: &sea_orm::DatabaseConnection,
    name: String,
) -> anyhow::Result<()> {
    use sea_orm::{ConnectionTrait, DbBackend, Statement, TransactionTrait};

    let insert = client.submit_task(WELCOME, &name).into_insert().await?;

    let transaction = database.begin().await?;
    transaction.execute_raw(Statement::from_sql_and_values(DbBackend::Postgres, INSERT_USER, [name.into()])).await?;
    let submit = Statement::from_sql_and_values(DbBackend::Postgres, insert.postgres(), [insert.parameter().into()]);
    transaction.execute_raw(submit).await?;
    Ok(transaction.commit().await?)
}

pub async fn sign_up_with_tokio_postgres(
    client: &Client,
    connection: &mut tokio_postgres::Client,
    name: String,
) -> anyhow::Result<()> {
    let insert = client.submit_task(WELCOME, &name).into_insert().await?;

    let transaction = connection.transaction().await?;
    transaction.execute(INSERT_USER, &[&name]).await?;
    transaction.execute(insert.postgres(), &[&insert.parameter()]).await?;
    Ok(transaction.commit().await?)
}
