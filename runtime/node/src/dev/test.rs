//! `leasehold dev --test`: a server that a test starts for itself, and whose clock the test can advance over HTTP.
//!
//! It prints its address as one line of JSON. It stops on a signal or when its standard input closes, so it does not
//! outlive the test's process.

use super::serve_during;
use crate::options::Edge;
use crate::serve::plain_message;
use crate::serve::process::Stop;
use leasehold::NodeBuilder;
use leasehold::testing::TestNode;
use leasehold::testing::skip::Skip;
use leasehold_backend::{Clock, SystemClock};
use leasehold_cli::{DevArgs, output};
use leasehold_contract::EngineResult;
use leasehold_core::time::TimestampMs;
use leasehold_http::AdvanceRequest;
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::oneshot;

pub(super) async fn serve(
    args: &DevArgs,
    builder: NodeBuilder,
    (listener, edge): (TcpListener, Edge),
    url: &str,
    mut stop: Stop,
) -> Result<(), String> {
    let time = args.now_ms.map_or_else(|| SystemClock::default().now(), TimestampMs);
    let node = Arc::new(TestNode::open(builder, time, !args.still).await.map_err(|error| plain_message(&error))?);

    let shared = node.clone();
    let test_clock: leasehold_http::TestClock = Arc::new(move |request| Box::pin(advance(shared.clone(), request)));
    let (dashboard, version) = (edge.dashboard(url), env!("CARGO_PKG_VERSION"));
    output::json(&json!({"url": url, "dashboard": dashboard, "now_ms": node.now().0, "version": version}));

    let ended = async {
        tokio::select! {
            _ = stop.next() => {}
            _ = end_of_input() => {}
        }
    };
    serve_during(&node, Some(test_clock), (listener, edge), ended).await
}

/// Returns a receiver that resolves when the standard input closes.
///
/// It reads on its own thread, because a Tokio runtime would wait for the blocked read when it shuts down.
pub(crate) fn end_of_input() -> oneshot::Receiver<()> {
    let (open, closed) = oneshot::channel();
    // An input that cannot be read counts as closed.
    std::thread::spawn(move || drop((std::io::copy(&mut std::io::stdin(), &mut std::io::sink()), open)));
    closed
}

/// Handles a request to advance the clock, and returns the JSON of the response. `Skip` explains the options.
async fn advance(node: Arc<TestNode>, request: AdvanceRequest) -> EngineResult<Value> {
    let mut skip = Skip::default();
    (skip.by, skip.to) = (request.by_ms.map(Duration::from_millis), request.to_ms.map(TimestampMs));
    (skip.until, skip.lanes, skip.wait) = (request.until, request.lanes, Duration::from_millis(request.wait_ms));
    (skip.keep, skip.lapse, skip.timers_max) = (request.keep, request.lapse, request.max_jumps);
    let skipped = node.skip(&skip).await?;

    let leases = skipped.leases.iter().map(|held| {
        json!({
            "lease_id": held.lease.lease_id,
            "execution_id": held.execution_id,
            "worker_id": held.lease.worker_id,
            "worker_instance_id": held.lease.worker_instance_id,
        })
    });
    Ok(json!({
        "outcome": skipped.stop.as_str(),
        "now_ms": node.now().0,
        "to_ms": skipped.to.map(|to| to.0),
        "jumps": skipped.jumps,
        "leases": leases.collect::<Vec<_>>(),
        "ready": skipped.ready,
        "message": skipped.message,
    }))
}
