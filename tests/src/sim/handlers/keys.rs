//! Executions under a quota by key, and payloads that replace each other by a debounce.

use super::ledger::Ledger;
use super::{CALM, Call, call};
use crate::sim::kept;
use crate::sim::world::{PARTITIONS, World};
use leasehold_actors::EngineHandle;
use leasehold_backend::{PAGE_MAX, Scans};
use leasehold_contract::{CreateQuotaPolicy, Quotas};
use leasehold_core::ids::QuotaPolicyId;
use leasehold_core::record::RecordKind;
use leasehold_core::record::limits::LimitId;
use leasehold_generators::Dice;
use leasehold_sdk::{Client, Data, HandlerError, Payload, TaskInfo, WorkerBuilder};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use uuid::Uuid;

const QUOTA: QuotaPolicyId = QuotaPolicyId::from_uuid(Uuid::from_u128(4));

/// The slots of each key.
const CAP: u64 = 2;

const EXPORTS: u64 = 10;
const EDITS: u64 = 5;

/// The time in which the audits of a quota have ended.
const AUDITS_MS: u64 = 10_000;

/// The observations of the debounce.
#[derive(Debug, Default)]
pub struct Seen {
    /// The payloads that ran.
    ran: BTreeSet<u64>,
    /// The tries that were sent. One without an answer may arrive after the last edit.
    tries: u64,
}

/// Adds the handlers.
pub fn handle(worker: WorkerBuilder) -> WorkerBuilder {
    worker.on("export", export).on("index", async |Payload(edit): Payload<u64>, Data(ledger): Data<Arc<Ledger>>| {
        ledger.seen().keys.ran.insert(edit);
        Ok::<_, HandlerError>(())
    })
}

async fn export(Data(ledger): Data<Arc<Ledger>>, task: TaskInfo) -> Result<(), HandlerError> {
    let all = kept::executions(&ledger.store, PARTITIONS).await;
    let leased = all.values().filter(|one| one.live_epoch().is_some() && one.tags == task.tags).count() as u64;
    if leased > CAP {
        ledger.violate("No key exceeds its terms", &format!("{leased} leases with {:?}", task.tags));
    } else if leased == CAP {
        ledger.meet("key_is_full");
    }
    ledger.work(3000).await;
    Ok(())
}

/// Creates the quota policy.
pub async fn prepare(engine: &EngineHandle) {
    let policy = CreateQuotaPolicy { max_concurrent: CAP, ..CreateQuotaPolicy::new(QUOTA) };
    engine.create_quota_policy(policy).await.expect(CALM);
}

/// Returns the calls of two callers.
pub fn calls(dice: &Dice, ledger: &Arc<Ledger>) -> [Vec<Call>; 2] {
    let export = |_| {
        let key = dice.pick(&["flood", "flood", "flood", "other"]);
        call(move |engine| async move {
            let export = Client::embedded(engine).submit_json("export", &()).tag("sim.key", key);
            export.quota(QUOTA).quota_key(key).timeout(Duration::from_secs(2)).retries(1).await.map(drop)
        })
    };
    let edit = |edit: u64| {
        let ledger = ledger.clone();
        call(move |engine| {
            let ledger = ledger.clone();
            async move {
                ledger.work(1500).await;
                ledger.seen().keys.tries += 1;
                Client::embedded(engine)
                    .submit_json("index", &edit)
                    .debounce("text", Duration::from_secs(1))
                    .await
                    .map(drop)
            }
        })
    };
    [(0..EXPORTS).map(export).collect(), (0..EDITS).map(edit).collect()]
}

/// Judges the keys at rest.
pub async fn judge(world: &mut World, ledger: &Ledger) {
    let Seen { ran, tries } = std::mem::take(&mut ledger.seen().keys);
    if tries == EDITS && !ran.contains(&(EDITS - 1)) {
        ledger.violate("The last debounced payload runs", &format!("{ran:?}"));
    }
    if ran.len() < EDITS as usize {
        ledger.meet("payload_replaced");
    }
    let (home, mut quotas) = (LimitId::Quota(QUOTA).home(&ledger.partitions), Vec::new());
    let policies = 1 + usize::from(LimitId::Quota(super::resubmits::QUOTA).home(&ledger.partitions) == home);
    for _ in 0..12 {
        quotas = ledger.store.scan_kept(home, RecordKind::Quota.into(), None, PAGE_MAX).await.expect(CALM);
        quotas.extend(ledger.store.scan_kept(home, RecordKind::PooledSlots.into(), None, PAGE_MAX).await.expect(CALM));
        if quotas.len() == policies {
            return;
        }
        world.advance(AUDITS_MS).await;
    }
    ledger.violate("An idle key has no record", &format!("{quotas:?}"));
}
