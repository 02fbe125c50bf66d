//! A customer cancels a group and submits its task again, under a quota with a total. The handler ignores the cancel.
//!
//! This runs without faults, because a lost lease would free the slot of a handler that is still running.

use super::ledger::Ledger;
use super::{Call, call};
use leasehold_contract::{CreateQuotaPolicy, Quotas, UpdateQuotaPolicy};
use leasehold_core::ids::QuotaPolicyId;
use leasehold_sdk::{Cancel, Client, Data, HandlerError, WorkerBuilder};
use std::sync::Arc;
use std::time::Duration;
use uuid::Uuid;

pub const QUOTA: QuotaPolicyId = QuotaPolicyId::from_uuid(Uuid::from_u128(6));
const GROUP: &str = "sync";

/// Adds the handler.
pub fn handle(worker: WorkerBuilder) -> WorkerBuilder {
    worker.on("sync", sync)
}

async fn sync(Data(ledger): Data<Arc<Ledger>>, cancel: Cancel) -> Result<(), HandlerError> {
    let overlaps = std::mem::replace(&mut ledger.seen().is_syncing, true);
    if overlaps {
        ledger.violate("A cancelled handler keeps its slot", "two handlers under a total of 1");
    }

    // This is shorter than the lease, so the worker does not drop the handler after its cancel.
    ledger.work(3500).await;
    ledger.seen().is_syncing = false;
    if cancel.is_cancelled() {
        ledger.meet("handler_runs_after_cancel");
    }
    Ok(())
}

/// Returns the calls of one caller.
pub fn calls() -> Vec<Call> {
    let create_quota = call(|engine| async move {
        engine.create_quota_policy(CreateQuotaPolicy { max_concurrent: 1, ..CreateQuotaPolicy::new(QUOTA) }).await?;
        let mut total = UpdateQuotaPolicy::new(QUOTA);
        total.total_max_concurrent = Some(1);
        engine.update_quota_policy(total).await.map(drop)
    });
    let submit = |key: &'static str| {
        call(move |engine| async move {
            let sync = Client::embedded(engine).submit_json("sync", &()).group(GROUP).timeout(Duration::from_secs(10));
            sync.quota(QUOTA).quota_key(key).await.map(drop)
        })
    };
    let cancel = call(|engine| async move { Client::embedded(engine).cancel_all(GROUP).await.map(drop) });
    vec![create_quota, submit("a"), cancel, submit("a"), submit("b")]
}
