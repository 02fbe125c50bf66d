//! `proofs groups`: half of the customers' endless chains are cancelled, while the node that takes the calls is killed.
//!
//! Each cancelled customer also has a chain in another namespace, and starts a new one as soon as its cancel returns.

use crate::Fallible;
use crate::options::Groups;
use crate::report::Report;
use crate::rig::contents;
use crate::rig::nodes::{self, BRISK, Nodes, Seat};
use crate::rig::site::Site;
use crate::rig::time::{self, Patience};
use futures::stream::{self, StreamExt, TryStreamExt};
use leasehold::worker::Payload;
use leasehold::{Child, Data, HandlerError, RemoteClient, RemoteWorker, Steps};
use leasehold_core::record::Execution;
use leasehold_core::record::group::GROUP_TAG;
use leasehold_core::state::PublicState;
use leasehold_core::time::TimestampMs;
use leasehold_tests::checker;
use parking_lot::Mutex;
use rustix::process::Signal;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

/// The kinds of the pages of a cancelled chain, and of those that must go on.
const DOOMED: &str = "doomed";
const KEPT: &str = "kept";
const FOREIGN: &str = "foreign";
const LATER: &str = "later";

/// The kind of a chain's pages, and its customer.
type Chain = (String, u32);

/// The last page of each chain that has begun.
type Reached = Arc<Mutex<BTreeMap<Chain, u32>>>;

async fn page(
    Payload((chain, number)): Payload<(Chain, u32)>,
    steps: Steps,
    reached: Data<Reached>,
) -> Result<(), HandlerError> {
    reached.lock().entry(chain.clone()).and_modify(|last| *last = number.max(*last)).or_insert(number);
    steps.run("fetch", |_| async { Ok::<_, HandlerError>(()) }).undo(|()| Child::json("undo", &())).await?;
    let next = Child::json(&chain.0, &(&chain, number + 1)).detached();
    steps.spawn("next", if number % 2 == 0 { next.spread() } else { next }).id().await?;
    Ok(())
}

async fn start(client: &RemoteClient, kind: &str, customer: u32) -> Fallible {
    let root = client.submit_json(kind, &((kind, customer), 1)).group(customer.to_string());
    let namespace = if kind == FOREIGN { "staging" } else { "default" };
    root.namespace(namespace).idempotency_key(format!("{kind}-{customer}")).await?;
    Ok(())
}

/// Waits until each of these chains has begun two further pages.
async fn advance(reached: &Reached, chains: &[Chain]) -> Fallible {
    let before = reached.lock().clone();
    for chain in chains {
        let goal = before.get(chain).unwrap_or(&0) + 2;
        let patience = Patience::default();
        while reached.lock().get(chain) < Some(&goal) {
            patience.wait_for(&format!("page {goal} of {chain:?}")).await?;
        }
    }
    Ok(())
}

pub(super) async fn run(args: &Groups) -> Fallible {
    let program = nodes::program(args.shape.program.as_deref())?;
    for server in &args.backend {
        let site = Site::start(*server, args.shape.nodes)?;
        let mut nodes = Nodes::start(&site.store("groups"), &args.shape, &program, BRISK).await?;
        let result = Box::pin(round(args.customers / 2, server.as_str(), &mut nodes)).await;
        nodes.explain(result).map_err(|error| format!("{}: {error}", server.as_str()))?;
    }
    Ok(())
}

async fn round(half: u32, store: &'static str, nodes: &mut Nodes) -> Fallible {
    let urls: Vec<_> = nodes.seats.iter().map(Seat::url).collect();
    let client = urls[1..].iter().try_fold(RemoteClient::new(&urls[0], None)?, |client, url| client.or(url))?;
    let worker = urls[1..].iter().try_fold(RemoteWorker::new(&urls[0], None)?, |worker, url| worker.or(url))?;
    let reached = Reached::default();
    let worker = worker.slots(64).data(reached.clone()).on("undo", async || Ok::<_, HandlerError>(()));
    let worker = [DOOMED, KEPT, FOREIGN, LATER].into_iter().fold(worker, |worker, kind| worker.on(kind, page));
    let chains = |kinds: [&str; 3]| -> Vec<Chain> {
        let chain = |kind: &str, number| (kind.to_owned(), if kind == KEPT { half + number } else { number });
        (0..half).flat_map(|number| kinds.map(|kind| chain(kind, number))).collect()
    };
    let stop = CancellationToken::new();
    let load = async {
        let first = chains([DOOMED, KEPT, FOREIGN]);
        futures::future::try_join_all(first.iter().map(|(kind, customer)| start(&client, kind, *customer))).await?;
        advance(&reached, &first).await?;
        let returned = cancel_through_a_kill(&client, half, &mut nodes.seats[0]).await?;
        advance(&reached, &chains([KEPT, FOREIGN, LATER])).await?;
        stop.cancel();
        Fallible::Ok(returned)
    };
    let worker = worker.lease_ttl(Duration::from_secs(20));
    let (returned, ()) = tokio::try_join!(load, async { Ok(worker.run(stop.clone()).await?) })?;
    nodes.stop().await?;

    let partitions = nodes.config.num_flow_partitions;
    judge(&contents::executions(&*nodes.store, partitions).await?, &returned, Report::on("groups", store, false))?;
    let checked = checker::check_store(&*nodes.store, partitions).await;
    crate::rig::verdict(&checked.violations.iter().map(ToString::to_string).collect::<Vec<_>>())
}

/// Returns the time at which the cancel of each group has returned. The kill meets the calls after the first third.
async fn cancel_through_a_kill(
    client: &RemoteClient,
    customers: u32,
    seat: &mut Seat,
) -> Fallible<BTreeMap<String, TimestampMs>> {
    let is_due = Notify::new();
    let cancel = async |customer: u32| {
        client.cancel_all(customer.to_string()).await?;
        let returned_at = time::wall();
        if customer == customers / 3 {
            is_due.notify_one();
        }
        start(client, LATER, customer).await?;
        Fallible::Ok((customer.to_string(), returned_at))
    };
    let cancels = stream::iter(0..customers).map(&cancel).buffer_unordered(8).try_collect();
    let kill = async {
        is_due.notified().await;
        seat.end(Signal::KILL).await?;
        seat.start().await
    };
    Ok(tokio::try_join!(cancels, kill)?.0)
}

fn judge(all: &[Arc<Execution>], returned: &BTreeMap<String, TimestampMs>, mut report: Report) -> Fallible {
    let (doomed, others): (Vec<_>, Vec<_>) = all.iter().map(Arc::as_ref).partition(|one| &*one.spec.kind == DOOMED);
    let count =
        |among: &[&Execution], fits: &dyn Fn(&Execution) -> bool| among.iter().filter(|one| fits(one)).count() as f64;
    let is_cancelled = |one: &Execution| one.vector().public_state() == PublicState::Cancelled;
    let is_late = |one: &Execution| {
        let claimed_at = one.attempt.as_ref().map(|attempt| attempt.resumed_at.unwrap_or(attempt.started_at));
        claimed_at > Some(returned[&one.tags[GROUP_TAG]])
    };
    report.must("cancelled", count(&doomed, &is_cancelled), "pages", returned.len() as f64..);
    report.must("still_open", count(&doomed, &|one| !one.vector().is_terminal()), "pages", ..=0.0);
    report.must("claimed_after_the_return", count(&doomed, &is_late), "pages", ..=0.0);
    report.must("others_cancelled", count(&others, &is_cancelled), "executions", ..=0.0);
    report.verdict()
}
