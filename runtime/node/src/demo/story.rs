//! Runs the script of `leasehold demo`: places a shop's orders, kills the worker after a third of them and the server
//! after two thirds, and checks the result.
//!
//! The worker prints each call to the payment provider or the carrier, and the `Ledger` records it. An order counts as
//! *settled* here once it was shipped or refunded.

use super::Fallible;
use super::ledger::{Effect, Ledger, WRONG_ADDRESS_EVERY, has_wrong_address};
use super::process::{Endpoint, Process};
use super::shop::{ORDER, Order};
use futures::{StreamExt, stream};
use leasehold::RemoteClient;
use leasehold::contract::SearchExecutions;
use leasehold::ids::ExecutionId;
use leasehold_backend::{Entropy, SystemEntropy};
use leasehold_cli::{DemoArgs, output};
use leasehold_core::state::PublicState;
use serde::Serialize;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// The time without any progress after which the demo fails.
const PATIENCE: Duration = Duration::from_secs(90);

/// The order that the first worker is shipping when it is killed.
const INTERRUPTED_ORDER: u32 = 1;

/// The number of outcomes that are read at the same time.
const READS_AT_ONCE: usize = 16;

/// The result of the demo, as `--json` prints it.
#[derive(Serialize)]
pub(super) struct Report {
    pub file: PathBuf,
    pub orders: u32,
    pub charged: usize,
    pub shipped: usize,
    pub refunded: usize,
    pub repeated_calls: usize,
    /// The ids of two executions that are worth a look.
    pub interrupted_order: String,
    pub refunded_order: String,
    pub problems: Vec<String>,
}

pub(super) async fn play(args: &DemoArgs, file: &Path) -> Fallible<Report> {
    let (orders, total, began) = (args.executions, args.executions as usize, Instant::now());
    let say = |text: &str| output::note(&format!("{:5.1} s  {text}", began.elapsed().as_secs_f64()));

    // Start the server, and place the orders.
    let token = Some(SystemEntropy::default().uuid().to_string());
    let (mut server, address) = Process::server(args.listen, token.as_deref(), file).await?;
    output::note(&format!("The API listens on http://{address}"));
    let url = args.via.clone().unwrap_or_else(|| format!("http://{address}"));
    let endpoint = Endpoint { url, token, ca_file: args.ca_file.clone() };
    require_own_server(&endpoint).await?;

    let client = endpoint.client()?;
    let ids = place_orders(&client, orders).await?;
    say(&format!("{orders} orders are placed; each will charge a card and then ship a parcel"));

    // Kill the first worker while it hangs in the shipping step of `INTERRUPTED_ORDER`.
    let mut ledger = Ledger::default();
    let mut worker = Process::worker(&endpoint, "shop-1", Some(INTERRUPTED_ORDER))?;
    say("the worker shop-1 is started");
    let is_busy = |ledger: &Ledger| ledger.settled.len() >= total / 3 && ledger.settled.contains(&INTERRUPTED_ORDER);
    record_until(&mut worker, &mut ledger, is_busy).await?;
    worker.kill().await?;
    record_rest(&mut worker, &mut ledger).await?;
    say(&format!("the worker is killed with SIGKILL after {} orders, in the middle of a step", ledger.settled.len()));

    // Kill the server while a second worker runs.
    let mut worker = Process::worker(&endpoint, "shop-2", None)?;
    say("the worker shop-2 is started, and takes over as the leases of shop-1 expire");
    record_until(&mut worker, &mut ledger, |ledger| ledger.settled.len() >= total * 2 / 3).await?;
    server.kill().await?;
    say(&format!("the server is killed with SIGKILL after {} orders", ledger.settled.len()));

    // Restart the server, and let all orders finish.
    let (mut server, _) = Process::server(address, endpoint.token.as_deref(), file).await?;
    say("the server is started again on the same file, and the worker reconnects");
    record_until(&mut worker, &mut ledger, |ledger| ledger.settled.len() >= total).await?;
    say("every order is shipped or refunded; waiting for the interrupted workflows to finish");
    let wrong_outcomes = wrong_outcomes(&client, &ids).await?;

    worker.stop().await?;
    record_rest(&mut worker, &mut ledger).await?;
    server.stop().await?;
    say("all workflows have finished");

    let id_of = |order: u32| ids[order as usize - 1].plain();
    Ok(Report {
        file: file.to_owned(),
        orders,
        charged: ledger.count(Effect::Charge),
        shipped: ledger.count(Effect::Ship),
        refunded: ledger.count(Effect::Refund),
        repeated_calls: ledger.repeated_calls,
        interrupted_order: id_of(INTERRUPTED_ORDER),
        refunded_order: id_of(WRONG_ADDRESS_EVERY),
        problems: [ledger.problems(orders), wrong_outcomes].concat(),
    })
}

/// Checks that `--via` leads to the demo's own server, so that no other server gets its orders.
async fn require_own_server(endpoint: &Endpoint) -> Fallible {
    // Only that server both accepts the demo's token and requires it.
    endpoint.client()?.search(SearchExecutions::default()).await?;
    let Endpoint { url, ca_file, .. } = endpoint;
    let anonymous = Endpoint { url: url.clone(), token: None, ca_file: ca_file.clone() };
    match anonymous.client()?.search(SearchExecutions::default()).await {
        Err(error) if error.code() == "unauthorized" => Ok(()),
        Err(error) => Err(error.into()),
        Ok(_) => Err(format!("{url} reaches a different server; make it forward to the --listen address").into()),
    }
}

/// Submits the orders 1 to `orders`, and returns their ids.
async fn place_orders(client: &RemoteClient, orders: u32) -> Fallible<Vec<ExecutionId>> {
    let submissions = (1..=orders).map(|number| {
        let priority = if number == INTERRUPTED_ORDER { 1000 } else { 0 };
        client.submit_task(ORDER, &Order { number, needs_review: false }).priority(priority).untyped()
    });
    client.submit_many(submissions).await.into_iter().map(|answer| Ok(answer?.execution_id)).collect()
}

/// Records a worker's calls until the ledger meets a condition.
async fn record_until(worker: &mut Process, ledger: &mut Ledger, is_met: impl Fn(&Ledger) -> bool) -> Fallible {
    while !is_met(ledger) {
        let Ok(line) = timeout(PATIENCE, worker.next_line()).await else {
            let (settled, seconds) = (ledger.settled.len(), PATIENCE.as_secs());
            return Err(format!("only {settled} orders are done, and nothing has happened for {seconds} s").into());
        };
        ledger.record(serde_json::from_str(&line?.ok_or("the worker exited unexpectedly")?)?);
    }
    Ok(())
}

/// Records the last calls of a worker that has ended.
async fn record_rest(worker: &mut Process, ledger: &mut Ledger) -> Fallible {
    while let Some(line) = worker.next_line().await? {
        ledger.record(serde_json::from_str(&line)?);
    }
    Ok(())
}

/// Waits for every order to finish, and describes those that ended in the wrong state.
async fn wrong_outcomes(client: &RemoteClient, ids: &[ExecutionId]) -> Fallible<Vec<String>> {
    let waits = stream::iter(ids).map(|id| client.wait(*id, PATIENCE)).buffered(READS_AT_ONCE);
    let mut outcomes = stream::iter(1..).zip(waits);

    let mut problems = Vec::new();
    while let Some((order, outcome)) = outcomes.next().await {
        let state = outcome.map_err(|error| format!("order {order}: {error}"))?.public_state;
        let expected = if has_wrong_address(order) { PublicState::Failed } else { PublicState::Completed };
        if state != expected {
            problems.push(format!("order {order} ended as {state}, expected {expected}"));
        }
    }
    Ok(problems)
}
