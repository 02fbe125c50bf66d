//! Reports the last failure of each task to Sentry. Set `SENTRY_DSN`, and run `cargo run`.
//!
//! A worker logs that failure as an error, and Sentry's `ErrorLayer` turns it into an event. Failures that are retried
//! are only warnings.

use leasehold::{Node, TaskDef};
use sentry::integrations::tracing::ErrorLayer;
use sentry::protocol::{Context, Event};
use std::time::Duration;
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::prelude::*;

const RESIZE: TaskDef<String> = TaskDef::new("resize").retries(1);

async fn resize(file: String) -> anyhow::Result<()> {
    anyhow::bail!("{file} is not an image")
}

/// Gives each task kind and error category its own Sentry issue. All failures have the same log message.
fn group_by_task(mut event: Event<'static>) -> Event<'static> {
    if let Some(Context::Other(fields)) = event.contexts.get("Rust Tracing Fields") {
        let parts = ["kind", "category"].into_iter().filter_map(|name| Some(fields.get(name)?.as_str()?.to_owned()));
        event.fingerprint.to_mut().extend(parts.map(Into::into));
    }
    event
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    // Dropping the guard sends the remaining events.
    let _sentry = sentry::init(sentry::ClientOptions::new().before_send(|event| Some(group_by_task(event))));
    tracing_subscriber::registry()
        .with(tracing_subscriber::fmt::layer().with_filter(LevelFilter::INFO))
        .with(ErrorLayer::new().with_filter(LevelFilter::ERROR))
        .init();

    let node = Node::builder().memory().open().await?;
    node.worker("images").task(RESIZE, resize).start().await?;

    let task = node.client().submit_task(RESIZE, &"notes.txt".to_owned()).await?;
    if let Err(error) = task.result(Duration::from_mins(1)).await {
        println!("{error}");
    }
    node.shutdown().await;
    Ok(())
}
