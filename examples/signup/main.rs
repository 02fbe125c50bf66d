//! A trial that ends after 14 days unless it is paid, with the engine inside the program.
//!
//! `cargo run --example signup -- ann` signs Ann up, and pays for her. It keeps two SQLite files in the current folder.
//! Kill the program at any moment and run it again: it goes on, and the account is created once.

#[cfg(test)]
mod tests;

use anyhow::Result;
use leasehold::steps::transact::sqlx::{self, SqlitePool};
use leasehold::{Data, Node, StepDefaults, Steps, TaskDef, TaskHandle, steps::transact};
use std::time::Duration;

const SIGNUP: TaskDef<String, String> = TaskDef::new("signup");

const TRIAL: Duration = Duration::from_hours(14 * 24);

/// Returns the plan on which the account ends.
async fn signup(name: String, db: Data<SqlitePool>, steps: Steps) -> Result<String> {
    let insert = "INSERT INTO accounts (name, plan) VALUES ($1, 'trial') RETURNING id";
    let account: i64 = steps
        .transact("open", &db, async |mut tx| sqlx::query_scalar(insert).bind(&name).fetch_one(&mut *tx).await)
        .await?;
    steps.run("welcome", |step| mail(&name, "Your trial has begun", step.idempotency_key())).await?;

    let paid: Option<String> = steps.receive_within("payment", "paid", TRIAL).await?;
    let plan = paid.unwrap_or_else(|| "lapsed".to_owned());
    let update = "UPDATE accounts SET plan = $1 WHERE id = $2";
    let change = steps.transact("change", &db, async |mut tx| {
        sqlx::query(update).bind(&plan).bind(account).execute(&mut *tx).await.map(drop)
    });
    change.await?;
    Ok(plan)
}

/// Stands for a mail service, which ignores a repeat of a key.
async fn mail(to: &str, text: &str, idempotency_key: String) -> Result<()> {
    show(&format!("mail {idempotency_key} to {to}: {text}"));
    tokio::task::yield_now().await;
    Ok(())
}

/// Prepares the application's database, and starts the worker.
async fn start(node: &Node, database: &str) -> Result<SqlitePool> {
    let db = SqlitePool::connect(database).await?;
    sqlx::query("CREATE TABLE IF NOT EXISTS accounts (id INTEGER PRIMARY KEY, name TEXT, plan TEXT)")
        .execute(&db)
        .await?;
    transact::create_tables(&db).await?;
    let worker = node.worker("accounts").step_defaults(StepDefaults::new().retries(10));
    worker.data(db.clone()).task(SIGNUP, signup).start().await?;
    Ok(db)
}

/// A second call with the same name returns the first execution, for as long as that is stored.
async fn sign_up(node: &Node, name: &str) -> Result<TaskHandle<String>> {
    let submission = node.client().submit_task(SIGNUP, &name.into()).idempotency_key(format!("signup:{name}"));
    Ok(submission.keep_key().refuse_different().await?)
}

/// Signs up and pays, with the engine's store and the accounts in a folder.
async fn run(folder: &std::path::Path, name: &str) -> Result<String> {
    let node = Node::builder().sqlite(folder.join("signup.db")).open().await?;
    start(&node, &format!("sqlite://{}?mode=rwc", folder.join("accounts.db").display())).await?;
    let task = sign_up(&node, name).await?;
    match node.client().send(task.id(), "paid", &"yearly").idempotency_key("invoice-1").await {
        // An earlier run of the program has ended it.
        Err(error) if error.code() == "execution_not_active" => {}
        sent => sent.map(drop)?,
    }
    let plan = task.result(Duration::from_mins(2)).await?;
    node.shutdown_gracefully(Duration::from_secs(5)).await;
    Ok(plan)
}

#[expect(clippy::print_stdout, reason = "an example shows what it does")]
fn show(line: &str) {
    println!("{line}");
}

#[tokio::main]
async fn main() -> Result<()> {
    let name = std::env::args().nth(1).unwrap_or_else(|| "ann".to_owned());
    show(&format!("{name} has the plan {}", run(".".as_ref(), &name).await?));
    Ok(())
}
