//! `proofs older`: a worker process of a program without steps beside workers with steps, on a node of this program.
//!
//! The older worker is that of `leasehold demo`. It serves one kind, which the newer workers serve with steps.
//! First it is alone with executions that have a step and are ready again. Then both race for new executions.
//! Each step stores the epoch of its lease, and the event log has the epoch and the worker of each claim.

use crate::Fallible;
use crate::options::Older;
use crate::report::line;
use crate::rig::contents;
use crate::rig::nodes::{self, Seat};
use crate::rig::site::{Site, Store};
use crate::rig::time::{self, Patience};
use leasehold::client::policy::Backoff;
use leasehold::worker::Payload;
use leasehold::{HandlerError, RemoteClient, RemoteWorker, Steps, TaskInfo};
use leasehold_contract::EntryKind;
use leasehold_core::event::{Fact, LeaseFact};
use leasehold_core::ids::ExecutionId;
use leasehold_core::partition::PartitionConfig;
use leasehold_core::state::PublicState;
use rustix::process::Signal;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

/// The lane and the kind of the older worker.
const RENDER: &str = "render";

const OLDER: &str = "older";

/// The length of each wait after the first step, and of the newer workers' leases.
const WAIT: Duration = Duration::from_secs(2);

const RETRY: &str = r#"{"retry_policy":{"max_retries":1,"backoff":{"type":"fixed","delay_ms":2000}}}"#;

const CONFIG: PartitionConfig =
    PartitionConfig { num_flow_partitions: 32, num_budget_partitions: 4, num_quota_partitions: 4 };

pub(super) async fn run(args: &Older) -> Fallible {
    let (old, new) = (nodes::program(Some(&args.older))?, nodes::program(args.program.as_deref())?);
    for name in &args.backend {
        let site = Site::for_one_node(*name)?;
        let store = site.store("older");
        let mut node = Seat::new(&new, CONFIG, store.settings());
        node.start().await?;
        let result = Box::pin(beside(args.executions, name.as_str(), &old, &mut node, &store)).await;
        nodes::explain(&[node], result).map_err(|error| format!("{}: {error}", name.as_str()))?;
    }
    Ok(())
}

async fn beside(count: u32, title: &str, old: &Path, node: &mut Seat, store: &Store) -> Fallible {
    let client = RemoteClient::new(&node.url(), None)?;
    let (first, mut ids) = (newer(node, false)?, submit(&client, count).await?);
    for id in &ids {
        let patience = Patience::default();
        while first_epoch(&client, *id).await?.is_none() {
            patience.wait_for("a first step").await?;
        }
    }
    // Dropped, it gives nothing back.
    drop(first);

    // It ends when its input is closed, also if this process is killed.
    let mut command = tokio::process::Command::new(old);
    let _older = command.args(["demo-worker", "--url", &node.url(), OLDER]).stdin(Stdio::piped()).spawn()?;
    time::pause(WAIT * 3).await;
    // These stand behind the others in the same lane, so the older worker has passed those by.
    let plain = submit(&client, count).await?;
    all_completed(&client, &plain).await?;
    let mut states = BTreeMap::<_, usize>::new();
    for id in &ids {
        *states.entry(client.inspect(*id).await?.ok_or("an execution is lost")?.public_state.as_str()).or_default() +=
            1;
    }

    let newer_ones = [newer(node, true)?, newer(node, true)?];
    ids.extend(submit(&client, count).await?);
    all_completed(&client, &ids).await?;
    let mut stepped = BTreeMap::new();
    for id in ids {
        stepped.extend(first_epoch(&client, id).await?.map(|epoch| (id, epoch)));
    }
    drop(newer_ones);
    node.end(Signal::TERM).await?;

    let claims = claims(store).await?;
    let after_step = |by_older: bool| {
        let is_later = |id, epoch| stepped.get(id).is_some_and(|first| epoch > first);
        claims.iter().filter(|(id, epoch, is_older)| *is_older == by_older && is_later(id, epoch)).count()
    };
    let (by_older, wrong) = (claims.iter().filter(|(.., is_older)| *is_older).count(), after_step(true));
    line(&format!(
        "{title}: {} executions completed, {} of them with steps\n  \
         with a step while the older worker was alone: {states:?}\n  \
         claims of the older worker: {by_older}, after a step: {wrong}\n  \
         claims of newer workers after a step: {}",
        3 * count,
        stepped.len(),
        after_step(false)
    ));
    if wrong > 0 {
        return Err(format!("the older worker has claimed {wrong} executions with steps").into());
    }
    if by_older <= plain.len() || stepped.len() <= plain.len() {
        return Err("one side has won every race; raise --executions".into());
    }
    Ok(())
}

/// Starts a worker with steps. Unless it `finishes`, it takes no execution beyond its wait.
fn newer(node: &Seat, finishes: bool) -> Fallible<AbortOnDropHandle<Result<(), leasehold::RemoteError>>> {
    let slots = if finishes { 16 } else { 1024 };
    let worker = RemoteWorker::new(&node.url(), None)?.lanes([RENDER]).slots(slots).lease_ttl(WAIT);
    let handler = move |job: Payload<Value>, steps: Steps, task: TaskInfo| render(job, steps, task, finishes);
    Ok(AbortOnDropHandle::new(tokio::spawn(worker.on(RENDER, handler).run(CancellationToken::new()))))
}

/// Stores a step, and then loses its lease in one of four ways: a sleep, a step's backoff, a retry or a lapse.
async fn render(job: Payload<Value>, steps: Steps, task: TaskInfo, finishes: bool) -> Result<(), HandlerError> {
    let planned = |is_first: bool| if is_first { Err(HandlerError::transient("planned")) } else { Ok(()) };
    steps.run("first", |_| std::future::ready(Ok::<_, HandlerError>(task.claimed.lease_epoch.0))).await?;
    match job.0["number"].as_u64().unwrap_or(0) % 4 {
        // tidy: sleep because it is a step of the handler
        0 => steps.sleep("pause", WAIT).await?,
        1 => {
            let flaky = steps.run("flaky", |step| std::future::ready(planned(step.retry_count() == 0)));
            flaky.backoff(Backoff::Fixed { delay_ms: 2000 }).await?;
        }
        2 => planned(task.retry_count == 0)?,
        _ => {}
    }
    if !finishes {
        std::future::pending::<()>().await;
    }
    Ok(())
}

async fn submit(client: &RemoteClient, count: u32) -> Fallible<Vec<ExecutionId>> {
    let mut ids = Vec::new();
    for number in 0..count {
        let job = json!({"number": number, "fails": 0, "pause_ms": 5});
        ids.push(client.submit_json(RENDER, &job).lane(RENDER).policy_json(RETRY).await?.execution_id);
    }
    Ok(ids)
}

async fn all_completed(client: &RemoteClient, ids: &[ExecutionId]) -> Fallible {
    for id in ids {
        let state = client.wait(*id, Duration::from_secs(90)).await?.public_state;
        if state != PublicState::Completed {
            return Err(format!("{id} is {}", state.as_str()).into());
        }
    }
    Ok(())
}

/// Returns the epoch under which the first step was stored.
async fn first_epoch(client: &RemoteClient, id: ExecutionId) -> Fallible<Option<u64>> {
    let journal = client.steps(id).await?;
    let value = journal.iter().find(|entry| entry.kind == EntryKind::Result).and_then(|entry| entry.bytes());
    Ok(value.map(|bytes| serde_json::from_slice(bytes)).transpose()?)
}

/// Returns the execution and the epoch of each lease, with true if the older worker had it.
async fn claims(store: &Store) -> Fallible<Vec<(ExecutionId, u64, bool)>> {
    let (store, mut claims) = (store.prepared(CONFIG).await?, Vec::new());
    for (id, _, fact) in contents::facts(&*store, CONFIG.num_flow_partitions).await? {
        if let Fact::Lease { what, lease_epoch, worker_instance_id, .. } = fact
            && matches!(what, LeaseFact::Acquired { .. } | LeaseFact::Reclaimed { .. })
        {
            claims.push((id, lease_epoch.0, worker_instance_id.as_str() == OLDER));
        }
    }
    store.close().await;
    Ok(claims)
}
