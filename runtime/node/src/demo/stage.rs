//! Runs the demo, from the first submission to the audit.

use super::audit::{self, Audit};
use super::child::RemoteProcess;
use super::endpoint::Endpoint;
use super::fleets::{self, RemoteFleets};
use super::live::{Live, Progress};
use super::order::Order;
use super::wallets::Transfers;
use super::workload::{self, FIRST_WORKER, Kind, ORDER, PACK, REPAIR, SECOND_WORKER};
use leasehold::{Client, Node};
use leasehold_cli::{DemoArgs, output};
use leasehold_contract::{EngineResult, Work};
use leasehold_core::ids::{ExecutionId, WorkerInstanceId};
use leasehold_core::state::PublicState;
use leasehold_http::{HttpOptions, Secret};
use std::error::Error;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::oneshot;

/// The number of executions submitted in one batch.
const BULK: usize = 500;

/// The time limit of the run, after which the audit starts regardless.
const PATIENCE: Duration = Duration::from_secs(90);

/// The time limit for the remote worker to become busy.
const KILL_PATIENCE: Duration = Duration::from_secs(20);

/// The minimum number of leases that the remote worker holds when it is killed.
const HELD_MIN: usize = 4;

/// The result of the run.
#[derive(Debug)]
pub(super) struct Played {
    pub audit: Audit,
    pub acknowledged: usize,
    pub elapsed: Duration,
    pub order: ExecutionId,
}

/// Executions whose submission was acknowledged, with their kinds.
type Acknowledged = Vec<(ExecutionId, &'static str)>;

/// Serves the HTTP API, runs the workload while it kills and replaces the remote worker, and audits the store.
pub(super) async fn play(node: &Node, args: &DemoArgs) -> Result<Played, Box<dyn Error>> {
    let client = node.client();
    let progress = Progress::new(node.engine().env().clock.clone());
    let executions = args.executions;
    let listener =
        TcpListener::bind(args.listen).await.map_err(|error| format!("--listen {}: {error}", args.listen))?;
    let endpoint = Endpoint::new(node.client(), listener.local_addr()?, args)?;
    output::note(&format!("The API listens on http://{}", listener.local_addr()?));
    if let Some(warning) = crate::log::UNOPTIMISED {
        output::note(&format!("Note: {warning}"));
    }
    let (stop, stopped) = oneshot::channel::<()>();
    let server = tokio::spawn(serve(node.clone(), listener, Secret::try_new(endpoint.token.clone())?, stopped));

    let killed = WorkerInstanceId::try_new(FIRST_WORKER)?;
    let acts = async {
        endpoint.check().await?;
        let remote_fleets = RemoteFleets::start(node, &endpoint)?;
        let order = Order::submit(&endpoint, &client, &progress).await?;
        let transfers = Transfers::submit(&client, &progress).await?;

        let submissions = submit_all(node, &endpoint, &client, &progress, executions);
        let rendering = async {
            let remote = RemoteProcess::start(&endpoint, killed.as_str())?;
            progress.say(&format!("the remote worker {FIRST_WORKER} is started"));
            let remote =
                replace_in_the_middle(&endpoint, &progress, remote, &killed, executions, &order, &transfers).await?;
            Ok::<_, Box<dyn Error>>((remote, order.release(&endpoint).await?))
        };
        let ((remote, child), mut acknowledged) = if endpoint.has_proxy() {
            // Behind a slow proxy the worker would keep pace with the submissions, and hold no lease when it is killed.
            let acknowledged = submissions.await?;
            (rendering.await?, acknowledged)
        } else {
            tokio::try_join!(rendering, submissions)?
        };

        acknowledged.extend([(order.id, ORDER.name), (child, PACK.name)]);
        acknowledged.extend(transfers.messages().await?);
        wait_for_all(&client, &progress, &acknowledged).await;
        remote.end().await?;
        remote_fleets.end().await?;
        Ok::<_, Box<dyn Error>>((acknowledged, order, transfers))
    };

    let (acknowledged, order, transfers) = tokio::select! {
        played = acts => played?,
        followed = progress.follow(&client) => {
            followed?;
            return Err("the node stopped before the demo finished".into());
        }
    };

    progress.close();
    progress.say("the audit reads every execution from the store");
    let mut audit = audit::audit(client.engine(), &acknowledged, &killed).await?;
    audit.wallets = transfers.balances().await?;
    audit.problems.extend(order.problem().await?);
    let played = Played { audit, acknowledged: acknowledged.len(), elapsed: progress.elapsed(), order: order.id };

    // The server may have gone by itself.
    stop.send(()).unwrap_or(());
    server.await??;
    Ok(played)
}

async fn serve(
    node: Node,
    listener: TcpListener,
    token: Secret,
    stopped: oneshot::Receiver<()>,
) -> std::io::Result<()> {
    let env = node.engine().env();
    let mut options = HttpOptions::new(env.options.partitions, env.entropy.clone());
    options.token = Some(token);
    let router = leasehold_http::router(std::sync::Arc::new(node.engine().clone()), options);
    // Being dropped tells it as well.
    leasehold_http::serve(listener, router, async { drop(stopped.await) }).await
}

/// Submits everything, starts the fleets after the first part, and does what
/// an operator does.
async fn submit_all(
    node: &Node,
    endpoint: &Endpoint,
    client: &Client,
    progress: &Progress,
    executions: u32,
) -> Result<Acknowledged, Box<dyn Error>> {
    let plan = workload::plan(executions);
    let mut acknowledged = Acknowledged::with_capacity(plan.len());
    let mut refused = 0_usize;
    for (round, part) in plan.chunks(BULK).enumerate() {
        let now = node.engine().env().time.now();
        let submissions: EngineResult<Vec<_>> =
            part.iter().map(|(kind, number)| workload::submission(client, kind, *number, now)).collect();
        let answers = endpoint.submit(submissions?).await;
        let before = acknowledged.len();
        for ((kind, _), answer) in part.iter().zip(answers) {
            match answer {
                Ok(id) => acknowledged.push((id, kind.name)),
                Err(error) => {
                    refused += 1;
                    progress.say(&format!("a submission was rejected: {error}"));
                }
            }
        }
        progress.submitted((acknowledged.len() - before) as u64);
        if round == 0 && !endpoint.has_proxy() {
            fleets::start(node).await?;
        }
    }
    if refused > 0 {
        return Err(format!("{refused} of {executions} submissions were rejected").into());
    }
    operate(endpoint, client, progress, &acknowledged).await?;
    Ok(acknowledged)
}

/// Cancels what was submitted by mistake and runs once more what has failed.
async fn operate(
    endpoint: &Endpoint,
    client: &Client,
    progress: &Progress,
    acknowledged: &Acknowledged,
) -> Result<(), Box<dyn Error>> {
    let of = |name: &'static str| acknowledged.iter().filter(move |(_, kind)| *kind == name).map(|(id, _)| *id);
    let mut cancelled = 0;
    for id in of("recall") {
        endpoint.cancel(id, "submitted by mistake").await?;
        cancelled += 1;
    }
    progress.say(&format!("an operator has cancelled {cancelled} executions"));
    for id in of(REPAIR.name) {
        let first = client.wait(id, PATIENCE).await?;
        if first.public_state != PublicState::Failed {
            return Err(format!("{id} should have failed first, it is {}", first.public_state).into());
        }
        endpoint.replay(id, "the account exists now").await?;
        progress.say(&format!("an operator replays {}, which had failed", id.plain()));
    }
    Ok(())
}

/// Kills the remote worker while it holds leases and starts another one.
async fn replace_in_the_middle(
    endpoint: &Endpoint,
    progress: &Progress,
    mut remote: RemoteProcess,
    instance: &WorkerInstanceId,
    executions: u32,
    order: &Order<'_>,
    transfers: &Transfers<'_>,
) -> Result<RemoteProcess, Box<dyn Error>> {
    let enough = executions_of_remote(executions) / 3;
    let busy = async {
        order.charged().await?;
        transfers.under_way().await?;
        let is_busy = |live: &Live| live.completed_by(instance) >= enough && live.held_by(instance) >= HELD_MIN;
        Ok::<_, Box<dyn Error>>(progress.until(KILL_PATIENCE, is_busy).await)
    };
    let in_the_middle = tokio::select! {
        so = busy => so?,
        status = remote.ended() => return Err(format!("the remote worker exited unexpectedly: {}", status?).into()),
    };
    remote.kill().await?;
    let (done, held) = progress.now(|live| (live.completed_by(instance), live.held_by(instance)));
    let when = if in_the_middle { "" } else { ", later than planned" };
    progress.say(&format!("the remote worker is killed{when}: it had completed {done} and holds {held} leases"));
    progress.pause(Duration::from_millis(500)).await;
    let again = RemoteProcess::start(endpoint, SECOND_WORKER)?;
    progress.say(&format!("the remote worker is started again, as {SECOND_WORKER}"));
    Ok(again)
}

fn executions_of_remote(executions: u32) -> u64 {
    let is_remote = |kind: &Kind| kind.lane == workload::REMOTE_LANE;
    workload::plan(executions).iter().filter(|(kind, _)| is_remote(kind)).count() as u64
}

/// Waits until everything has ended, or patience has. The account says which.
async fn wait_for_all(client: &Client, progress: &Progress, acknowledged: &Acknowledged) {
    for (id, kind) in acknowledged {
        // Each wait costs a read, so it is skipped where an event has shown the last end.
        let replays = workload::find(kind).map_or(0, |kind| kind.replays);
        if progress.now(|live| live.ends_of(*id)) > replays {
            continue;
        }
        let left = PATIENCE.saturating_sub(progress.elapsed());
        match client.engine().wait_terminal(*id, left).await {
            Ok(Some(_)) => {}
            Ok(None) => {
                progress.say(&format!("{id} did not finish within {} s", PATIENCE.as_secs()));
                return;
            }
            Err(error) => progress.say(&format!("{id}: {error}")),
        }
    }
}
