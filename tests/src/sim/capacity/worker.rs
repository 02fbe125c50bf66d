//! Polls, renews and reports as a worker of the SDKs does. It never dies.

use super::clock::pause;
use super::trial::{LANE, REQUEST_TIMEOUT, Trial};
use crate::harness::act::{TTL_MS, completion, renewal};
use leasehold_contract::{ClaimedExecution, EngineError, Leases, PollTasks, Work};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::ids::{LaneId, WorkerId, WorkerInstanceId};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::spawn_local;

const POLL_WAIT: Duration = Duration::from_secs(2);

/// The pause before a call is repeated.
const RETRY: Duration = Duration::from_secs(1);

/// The pause before a poll. The slots that one commit frees thus share it.
pub const GATHER: Duration = Duration::from_millis(1);

const RENEWAL_TIMEOUT: Duration = Duration::from_secs(10);

/// Asks the first node for as many tasks as slots are free, without end.
pub async fn poll(trial: Rc<Trial>) {
    let slots = Arc::new(Semaphore::new(trial.plan.slots));
    loop {
        drop(slots.acquire().await);
        pause(GATHER).await;
        let poll = PollTasks {
            lanes: vec![LaneId::new(LANE)],
            worker_id: WorkerId::new("worker"),
            worker_instance_id: WorkerInstanceId::new("worker-1"),
            capabilities: CapabilitySet::EMPTY,
            credits: slots.available_permits() as u32,
            prefetch: 0,
            lease_ttl_ms: TTL_MS,
            max_wait: POLL_WAIT,
            request_id: None,
        };
        let answer = trial.nodes.call(0, REQUEST_TIMEOUT, |engine| async move { engine.poll_tasks(poll).await }).await;
        let Ok(tasks) = trial.noted(answer) else {
            pause(RETRY).await;
            continue;
        };
        for task in tasks {
            let slot = slots.clone().try_acquire_owned().expect("a poll gets no more tasks than its credits");
            spawn_local(attempt(trial.clone(), task.claimed, slot));
        }
    }
}

async fn attempt(trial: Rc<Trial>, held: ClaimedExecution, _slot: OwnedSemaphorePermit) {
    trial.history().starts.push((trial.now(), held.execution_id));
    tokio::select! {
        biased;
        () = run_and_report(&trial, &held) => {}
        () = renew(&trial, &held) => {}
    }
}

/// Repeats the report until the server itself accepts or refuses it.
async fn run_and_report(trial: &Trial, held: &ClaimedExecution) {
    pause(trial.plan.work).await;
    loop {
        let args = completion(held);
        let answer =
            trial.nodes.call(0, REQUEST_TIMEOUT, |engine| async move { engine.complete_execution(args).await });
        match trial.noted(answer.await) {
            Err(error) if error.is_retryable() || matches!(error, EngineError::Timeout { .. }) => pause(RETRY).await,
            _ => break,
        }
    }
    let mut history = trial.history();
    history.ends.push(trial.now());
    history.reclaimed_ends.extend((held.attempt_index.0 > 0).then(|| trial.now()));
    history.open.remove(&held.execution_id);
}

async fn renew(trial: &Trial, held: &ClaimedExecution) {
    loop {
        pause(Duration::from_millis(TTL_MS / 3)).await;
        let args = renewal(held);
        drop(trial.nodes.call(0, RENEWAL_TIMEOUT, |engine| async move { engine.renew_lease(args).await }).await);
    }
}
