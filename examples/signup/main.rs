//! A trial that ends after 14 days unless it is paid, with the engine inside the program.
//!
//! `cargo run --example signup -- ann` signs Ann up, and pays for her. It keeps two SQLite files in the current folder.
//! Kill the program at any moment and run it again: it goes on, and the account is created once.

#[cfg(test)]
mod tests;

use leasehold::ids::ExecutionId;
use leasehold::transact::sqlx::{self, SqlitePool};
use leasehold::{Data, HandlerError, Json, Node, OnBug, Payload, StepDefaults, Steps, transact};
use std::time::Duration;

type Outcome<T> = Result<T, Box<dyn std::error::Error>>;

const TRIAL: Duration = Duration::from_hours(14 * 24);

/// Returns the plan on which the account ends.
async fn signup(
    Payload(name): Payload<String>,
    db: Data<SqlitePool>,
    steps: Steps,
) -> Result<Json<String>, HandlerError> {
    let insert = "INSERT INTO accounts (name, plan) VALUES ($1, 'trial') RETURNING id";
    let account: i64 = steps
        .transact("open", &db, async |mut tx| sqlx::query_scalar(insert).bind(&name).fetch_one(&mut *tx).await)
        .await?;
    steps.run("welcome", |step| mail(&name, "Your trial has begun", step.key())).await?;

    let paid: Option<String> = steps.receive_within("payment", "paid", TRIAL).await?;
    let plan = paid.unwrap_or_else(|| "lapsed".to_owned());
    let update = "UPDATE accounts SET plan = $1 WHERE id = $2";
    let change = steps.transact("change", &db, async |mut tx| {
        sqlx::query(update).bind(&plan).bind(account).execute(&mut *tx).await.map(drop)
    });
    change.await?;
    Ok(Json(plan))
}

/// Stands for a mail service, which ignores a repeat of a key.
async fn mail(to: &str, text: &str, idempotency_key: String) -> Result<(), HandlerError> {
    show(&format!("mail {idempotency_key} to {to}: {text}"));
    tokio::task::yield_now().await;
    Ok(())
}

/// Prepares the application's database, and starts the worker.
async fn start(node: &Node, database: &str) -> Outcome<SqlitePool> {
    let db = SqlitePool::connect(database).await?;
    sqlx::query("CREATE TABLE IF NOT EXISTS accounts (id INTEGER PRIMARY KEY, name TEXT, plan TEXT)")
        .execute(&db)
        .await?;
    transact::create_tables(&db).await?;
    let worker = node.worker("accounts").step_defaults(StepDefaults::new().retries(10)).on_bug(OnBug::Park);
    worker.data(db.clone()).on("signup", signup).start().await?;
    Ok(db)
}

/// A second call with the same name returns the first execution, for as long as that is stored.
async fn sign_up(node: &Node, name: &str) -> Outcome<ExecutionId> {
    let submission = node.client().submit_json("signup", &name).idempotency_key(format!("signup:{name}"));
    Ok(submission.keep_key().refuse_different().await?.execution_id)
}

/// Signs up and pays, with the engine's store and the accounts in a folder.
async fn run(folder: &std::path::Path, name: &str) -> Outcome<String> {
    let node = Node::builder().sqlite(folder.join("signup.db")).open().await?;
    start(&node, &format!("sqlite://{}?mode=rwc", folder.join("accounts.db").display())).await?;
    let id = sign_up(&node, name).await?;
    match node.client().send(id, "paid", &"yearly").idempotency_key("invoice-1").await {
        // An earlier run of the program has ended it.
        Err(error) if error.code() == "execution_not_active" => {}
        sent => sent.map(drop)?,
    }
    let plan = node.client().wait(id, Duration::from_mins(2)).await?.json()?;
    node.drain(Duration::from_secs(5)).await?;
    node.shutdown().await;
    Ok(plan)
}

#[expect(clippy::print_stdout, reason = "an example shows what it does")]
fn show(line: &str) {
    println!("{line}");
}

#[tokio::main]
async fn main() -> Outcome<()> {
    let name = std::env::args().nth(1).unwrap_or_else(|| "ann".to_owned());
    show(&format!("{name} has the plan {}", run(".".as_ref(), &name).await?));
    Ok(())
}
