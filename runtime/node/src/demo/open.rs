//! `leasehold demo --open`: the demo, then an hour of a shop's work, then the dashboard on that shop as it goes on.
//!
//! The node's clock starts in the past and skips to the present, so that charts and waits have a history.

use super::shop::Shop;
use super::{GRACE, INTERRUPTED, fleets, fresh_file, report, stage};
use crate::config::Config;
use crate::options::edge;
use crate::serve::process::Stop;
use leasehold::testing::TestNode;
use leasehold::{Node, SqliteOptions, Synchronous};
use leasehold_backend::{Clock, SystemClock};
use leasehold_cli::{DemoArgs, output};
use serde_json::Value;
use std::error::Error;
use std::path::Path;
use std::process::ExitCode;
use tokio::net::TcpListener;

/// The age of the node at the start. The demo's own burst then lies before the hour that the charts show.
const AGE_MS: u64 = 75 * 60_000;

pub(super) async fn perform(args: &DemoArgs) -> Result<ExitCode, Box<dyn Error>> {
    if !args.listen.ip().to_canonical().is_loopback() {
        let listen = args.listen;
        return Err(format!(
            "--listen {listen}: --open serves without authentication, so use a loopback address such as 127.0.0.1:0"
        )
        .into());
    }

    let file = fresh_file(args)?;
    let edge = edge(&Config::default())?;
    let mut stop = Stop::new()?;
    fleets::hush_expected_panics();

    let mut options = SqliteOptions::new(&file);
    options.synchronous = Synchronous::Normal;
    let start = SystemClock::default().now().minus(AGE_MS);
    let node = TestNode::open(Node::builder().sqlite_with(options), start, true).await?;
    output::note(&format!("The store is {}", file.display()));

    let prepared = tokio::select! {
        prepared = Box::pin(prepare(&node, args, &file)) => prepared.map(Some),
        _ = stop.next() => Ok(None),
    };
    let Ok(Some((mut shop, listener))) = prepared else {
        node.shutdown().await;
        return prepared.map(|_| ExitCode::from(INTERRUPTED));
    };

    print_addresses(args, &format!("http://{}", listener.local_addr()?), shop.featured.clone());
    let work = async {
        tokio::select! {
            Err(error) = shop.go_on() => Err(error),
            _ = stop.next() => Ok(ExitCode::SUCCESS),
        }
    };
    crate::dev::serve_during(&node, None, (listener, edge), work).await?
}

/// Plays the demo and the shop's last hour.
async fn prepare<'a>(
    node: &'a TestNode,
    args: &DemoArgs,
    file: &Path,
) -> Result<(Shop<'a>, TcpListener), Box<dyn Error>> {
    let played = stage::play(node, args).await?;
    output::data(&if args.json {
        report::json(&played.audit, file, played.acknowledged, played.elapsed)?
    } else {
        format!("\n{}", report::table(&played.audit, played.acknowledged))
    });
    if !played.audit.problems.is_empty() {
        return Err("the demo's audit found problems".into());
    }
    let listener =
        TcpListener::bind(args.listen).await.map_err(|error| format!("--listen {}: {error}", args.listen))?;
    for fleet in node.engine().fleets() {
        fleet.drain(GRACE).await;
    }
    output::note("Simulating an hour of a shop's work. This takes a few seconds.");
    Ok((Shop::open(node).await?, listener))
}

fn print_addresses(args: &DemoArgs, url: &str, mut told: Value) {
    let page = format!("{url}/ui");
    if args.json {
        (told["url"], told["dashboard"]) = (url.into(), page.as_str().into());
        output::data(&told.to_string());
    } else {
        output::data(&format!(
            "The dashboard is at {page}\nTo run commands against the shop, set LEASEHOLD_URL={url}. Press \
             Ctrl-C to stop."
        ));
    }
    let is_set = |name: &str| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    if !args.json && (is_set("DISPLAY") || is_set("WAYLAND_DISPLAY") || cfg!(target_os = "macos") && !is_set("SSH_TTY"))
    {
        leasehold_cli::open_browser(&page);
    }
}
