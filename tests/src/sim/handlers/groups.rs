//! Two chains of detached children in one group. The first never ends and is cancelled, and the second begins afterwards.

use super::ledger::Ledger;
use super::{CALM, Call, call};
use crate::sim::kept;
use crate::sim::world::PARTITIONS;
use leasehold_core::ids::{ExecutionId, LeaseEpoch};
use leasehold_generators::Dice;
use leasehold_sdk::{Child, Client, Data, HandlerError, Payload, Steps, TaskInfo, WorkerBuilder};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

const GROUP: &str = "customer";
const ENDLESS: &str = "endless_page";
const LATER: &str = "later_page";

/// The pages of the chain that begins after the cancel.
const PAGES: u64 = 3;

/// The observations of the chains.
#[derive(Debug, Default)]
pub struct Seen {
    /// The last lease of each page of the endless chain, from the return of the cancel on.
    at_return: Option<BTreeMap<ExecutionId, LeaseEpoch>>,
    has_later_ended: bool,
}

/// Adds the handlers.
pub fn handle(worker: WorkerBuilder) -> WorkerBuilder {
    worker.on(ENDLESS, page).on(LATER, page)
}

async fn page(
    Payload(number): Payload<u64>,
    Data(ledger): Data<Arc<Ledger>>,
    task: TaskInfo,
    steps: Steps,
) -> Result<(), HandlerError> {
    let kind = &*task.execution_kind;
    if kind == LATER && number == PAGES {
        ledger.seen().groups.has_later_ended = true;
        return Ok(());
    }
    // Retention may have removed a page that was cancelled on its way to this worker. The store then lacks it now too.
    let id = task.claimed.execution_id;
    let last = ledger.seen().groups.at_return.as_ref().map(|leases| leases.get(&id).copied());
    if kind == ENDLESS
        && last.is_some_and(|last| last < Some(task.claimed.lease_epoch))
        && kept::executions(&ledger.store, PARTITIONS).await.contains_key(&id)
    {
        ledger.violate("No member is claimed after its cancel has returned", &format!("page {number}, {id}"));
    }
    ledger.work(600).await;
    let next = Child::json(kind, &(number + 1)).detached();
    let next = match number % 3 {
        0 => next.delay(Duration::from_millis(300)),
        1 => next.spread(),
        _ => next.ordered_by(GROUP),
    };
    steps.spawn("next", next);
    Ok(())
}

/// Returns the calls of one caller.
pub fn calls(dice: &Dice, ledger: &Arc<Ledger>) -> Vec<Call> {
    let start = |kind: &'static str| {
        call(move |engine| async move {
            Client::embedded(engine).submit_json(kind, &1).group(GROUP).idempotency_key(kind).await.map(drop)
        })
    };
    let (ledger, wait_ms) = (ledger.clone(), dice.pick(&[500, 4000, 8000]));
    let cancel = call(move |engine| {
        let ledger = ledger.clone();
        async move {
            ledger.work(wait_ms).await;
            if Client::embedded(engine).cancel_all(GROUP).await? > 0 {
                ledger.meet("group_cancelled");
            }
            let mut pages = kept::executions(&ledger.store, PARTITIONS).await;
            pages.retain(|_, found| found.group().expect(CALM).is_some());
            if let Some(open) = pages.values().find(|page| !page.vector().is_terminal()) {
                ledger.violate("A cancel returns once no member is open", &format!("{open:?}"));
            }
            ledger.seen().groups.at_return = Some(pages.values().map(|page| (page.id, page.lease_epoch)).collect());
            Ok(())
        }
    });
    vec![start(ENDLESS), cancel, start(LATER)]
}

/// Judges the chains at rest. That the endless one has ended is part of coming to rest.
pub fn judge(ledger: &Ledger) {
    let has_later_ended = ledger.seen().groups.has_later_ended;
    if !has_later_ended {
        ledger.violate("A root that comes after a cancel goes on", "its last page did not run");
    }
}
