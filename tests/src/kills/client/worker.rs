//! A remote worker: claims over HTTP, renews, completes, fails, and now and
//! then forgets what it holds. It is no fleet, because it logs every answer.

use super::Load;
use super::api::Api;
use crate::kills::acks::Ack;
use crate::kills::task;
use leasehold_contract::{ClaimedExecution, FailureReason, Handle, Leases, Maintenance, PollTasks, Work};
use leasehold_core::backoff::FailureClass;
use leasehold_core::capability::CapabilitySet;
use leasehold_core::handle::BackendTag;
use leasehold_core::ids::{LaneId, WorkerId, WorkerInstanceId};
use rand::Rng;
use rand::rngs::StdRng;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// Maximum wait of a poll.
const WAIT_MS: u64 = 500;

/// Maximum number of executions claimed at once.
const CREDITS: u32 = 8;

/// Works until it is over.
pub async fn run(load: Arc<Load>, number: u64, over: watch::Receiver<bool>) {
    let mut rng = load.rng(200 + number);
    let mut api = load.api.clone();
    while !*over.borrow() {
        let request_id = uuid::Builder::from_random_bytes(rng.random()).into_uuid();
        let poll = &PollTasks {
            lanes: vec![LaneId::new(task::REMOTE_LANE)],
            worker_id: WorkerId::new("remote"),
            worker_instance_id: WorkerInstanceId::try_new(format!("remote-{number}")).expect("a valid name"),
            capabilities: CapabilitySet::EMPTY,
            credits: CREDITS,
            lease_ttl_ms: load.options.lease_ttl_ms,
            max_wait: Duration::from_millis(WAIT_MS),
            request_id: Some(request_id.into()),
        };
        let answer = api.call("poll_tasks", |engine| async move {
            Ok((engine.poll_tasks(poll.clone()).await?, engine.backend_label()))
        });
        let Some((tasks, store)) = answer.await else { continue };
        for lease in tasks.iter().map(|task| &task.claimed) {
            api.note(&Ack::Claimed {
                id: lease.execution_id.to_string(),
                lease_epoch: lease.lease_epoch.0,
                expires_at: lease.lease_expires_at.0,
            });
        }
        for task in tasks {
            let handle = task.claimed.handle(BackendTag::parse(store).expect("the task has named its store"));
            work(&task.claimed, &handle, &mut api, &mut rng).await;
        }
    }
}

async fn work(lease: &ClaimedExecution, handle: &Handle, api: &mut Api, rng: &mut StdRng) {
    let (id, lease_epoch) = (lease.execution_id.to_string(), lease.lease_epoch.0);
    let turn = rng.random_range(0..100);
    if turn < 5 {
        return;
    }
    if turn < 20 {
        let Some(renewed) = api.call("renew", |engine| async move { engine.renew(handle).await }).await else { return };
        api.note(&Ack::Renewed { id: id.clone(), lease_epoch, expires_at: renewed.expires_at.0 });
    }
    if turn > 90 {
        let reason = || FailureReason { message: "bad luck".to_owned(), detail: None };
        let answer =
            api.call("fail", |engine| async move { engine.fail(handle, reason(), FailureClass::Transient).await });
        if answer.await.is_some() {
            api.note(&Ack::Failed { id, lease_epoch });
        }
        return;
    }
    let result = &task::remote_result(&id, lease_epoch);
    let answer =
        api.call("complete", |engine| async move { engine.complete(handle, Some(result.clone().into())).await });
    if answer.await.is_some() {
        api.note(&Ack::Completed { id, lease_epoch });
    }
}
