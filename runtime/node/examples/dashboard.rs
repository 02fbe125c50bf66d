//! The dashboard inside an axum application, under the application's own prefix.
//!
//! `cargo run --example dashboard [PORT]` prints the address of the pages, and serves them until Ctrl-C.
//! With `DASHBOARD_TOKEN` set, people log in with that token.

#![expect(clippy::print_stdout, reason = "an example shows what happens")]

use axum::Router;
use axum::response::Html;
use axum::routing::get;
use leasehold::embed::dashboard::{self, AccessOptions};
use leasehold::{HandlerError, Node, TaskDef};
use std::time::Duration;

const PREFIX: &str = "/admin/jobs";
const GREET: TaskDef<String, String> = TaskDef::new("greet");
const INVOICE: TaskDef<u64> = TaskDef::new("invoice").lane("billing");

async fn greet(name: String) -> Result<String, HandlerError> {
    if name.is_empty() {
        return Err(HandlerError::permanent("the name is empty"));
    }
    Ok(format!("Hello, {name}"))
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let port: u16 = std::env::args().nth(1).map_or(Ok(3000), |port| port.parse())?;
    let node = Node::builder().memory().open().await?;
    node.worker("greeter").task(GREET, greet).start().await?;
    for name in ["Ann", "Bo", ""] {
        let task = node.client().submit_task(GREET, &name.into()).await?;
        // Unlike `task.result`, this also succeeds if the task has failed.
        node.client().wait(task.id(), Duration::from_secs(30)).await?;
    }
    node.client().submit_task(INVOICE, &42).await?;

    let mut access = AccessOptions::default();
    access.token = std::env::var_os("DASHBOARD_TOKEN").map(|token| token.to_string_lossy().into_owned());
    let app = Router::new()
        .route("/", get(Html(format!("<h1>Shop</h1><a href=\"{PREFIX}\">Jobs</a>"))))
        .nest_service(PREFIX, dashboard::router(node.engine().clone(), access));

    let listener = tokio::net::TcpListener::bind(("127.0.0.1", port)).await?;
    println!("http://{}{PREFIX}", listener.local_addr()?);
    axum::serve(listener, app).await?;
    Ok(())
}
