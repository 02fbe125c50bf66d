//! `leasehold demo --open`: after the demo's crashes and checks (`story.rs`), starts a server and a worker again on the
//! same store, and shows the dashboard while new orders arrive.

use super::Fallible;
use super::process::{Endpoint, Process};
use super::shop::{ORDER, Order};
use crate::serve::process::Stop;
use leasehold::RemoteClient;
use leasehold_cli::{DemoArgs, output};
use serde_json::json;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// The time between two orders.
const PAUSE: Duration = Duration::from_millis(500);

/// One in this many orders waits until a visitor approves it.
const REVIEW_EVERY: usize = 60;

pub(super) fn require_loopback(listen: SocketAddr) -> Fallible {
    if listen.ip().to_canonical().is_loopback() {
        return Ok(());
    }
    let advice = "--open serves without authentication, so use a loopback address such as 127.0.0.1:0";
    Err(format!("--listen {listen}: {advice}").into())
}

/// Serves the story's store until a signal arrives.
pub(super) async fn serve(args: &DemoArgs, file: &Path, mut stop: Stop) -> Fallible {
    let (mut server, address) = Process::server(args.listen, None, file).await?;
    let endpoint = Endpoint { url: format!("http://{address}"), token: None, ca_file: None };
    let mut worker = Process::worker(&endpoint, "shop-3", None)?;
    let client = endpoint.client()?;
    print_addresses(args, &endpoint.url);

    tokio::select! {
        biased;
        _ = stop.next() => {}
        failed = place_orders(&client, args.executions + 1) => failed?,
        failed = discard_calls(&mut worker) => failed?,
    }

    worker.stop().await?;
    Ok(server.stop().await?)
}

/// Submits orders for ever, starting with the number `first`.
async fn place_orders(client: &RemoteClient, first: u32) -> Fallible {
    for (index, number) in (first..).enumerate() {
        let order = Order { number, needs_review: index.is_multiple_of(REVIEW_EVERY) };
        let placed = client.submit_task(ORDER, &order).tag("shop.order", number.to_string()).await;
        // A visitor may close the lane, and the shop continues.
        if let Some(error) = placed.err().filter(|error| !error.is_retryable() && error.code() != "invalid_input") {
            return Err(error.into());
        }
        sleep_until(Instant::now() + PAUSE).await;
    }
    Ok(())
}

/// Keeps the worker's output from filling up. A visitor may replay or cancel orders, so their calls are not checked.
async fn discard_calls(worker: &mut Process) -> Fallible {
    while worker.next_line().await?.is_some() {}
    Err("the worker exited unexpectedly".into())
}

fn print_addresses(args: &DemoArgs, url: &str) {
    let page = format!("{url}/ui");
    if args.json {
        return output::json(&json!({"dashboard": page, "url": url}));
    }

    output::data(&format!(
        "\nThe dashboard is at {page}\nTo run commands against the shop, set LEASEHOLD_URL={url}. Press Ctrl-C to stop."
    ));
    let is_set = |name: &str| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    if is_set("DISPLAY") || is_set("WAYLAND_DISPLAY") || cfg!(target_os = "macos") && !is_set("SSH_TTY") {
        leasehold_cli::open_browser(&page);
    }
}
