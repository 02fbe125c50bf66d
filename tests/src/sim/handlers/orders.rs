//! Orders that run through steps, children, messages and a sleep. Some fail or are cancelled, and must be undone.
//!
//! Each run takes its steps in another order. A body returns a number that no other call has returned.

use super::ledger::Ledger;
use super::{CALM, Call, call, unless_ended};
use crate::harness::act::cancellation;
use crate::sim::kept;
use leasehold_contract::Executions;
use leasehold_core::ids::ExecutionId;
use leasehold_core::policy::Backoff;
use leasehold_core::record::{Record, RecordKey, RecordKind};
use leasehold_core::steps::{EntryKind, StoredStep};
use leasehold_generators::Dice;
use leasehold_sdk::steps::StepFailed;
use leasehold_sdk::{Child, Client, Data, Failure, HandlerError, Payload, Step, Steps, TaskInfo, WorkerBuilder};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

const ORDERS: u64 = 5;
const PARTS: u64 = 2;
const MESSAGES: u64 = 2;

/// The steps of an order. Those of its parts have other names.
const STEPS: [&str; 3] = ["a", "b", "c"];

const HOOK: &str = "hook";
const NUMBER_TAG: &str = "order.number";

/// The observations of one order.
#[derive(Debug, Default)]
pub struct Seen {
    /// The value that a run got for each step.
    values: BTreeMap<String, u64>,
    /// The executions of its children and undos.
    executions: BTreeMap<String, ExecutionId>,
    /// The steps whose undos have begun, with their values.
    undone: Vec<(String, u64)>,
    /// True once its handler has reached the end.
    has_returned: bool,
    /// True if its handler fails at the end, or a cancel was acknowledged.
    is_doomed: bool,
    /// True if it is doomed, or a cancel was sent.
    may_be_doomed: bool,
    /// True if it must end as failed, and false if it cannot. A cancel may come before its failure.
    ends_failed: Option<bool>,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
struct Order {
    number: u64,
    fails: bool,
}

/// Adds the handlers.
pub fn handle(worker: WorkerBuilder) -> WorkerBuilder {
    worker.on("order", order).on("part", part).on("undo", undo).on(HOOK, hook)
}

/// Returns the calls of one caller for each order.
pub fn calls(dice: &Dice, ledger: &Arc<Ledger>) -> Vec<Vec<Call>> {
    let calls = |number| {
        let (id, fails) = (ExecutionId::spread(dice.uuid(), &ledger.partitions), dice.one_in(4));
        let cancels = dice.one_in(3);
        let ends_failed = (!(fails && cancels)).then_some(fails);
        let seen = Seen { ends_failed, is_doomed: fails, may_be_doomed: fails || cancels, ..Seen::default() };
        ledger.seen().orders.insert(number, seen);
        // Without its messages it cannot end, so retention cannot free the id before this call is answered.
        let mut calls = vec![call(move |engine| async move {
            let order = Client::embedded(engine).submit_json("order", &Order { number, fails }).execution_id(id);
            order.tag(NUMBER_TAG, number.to_string()).after_failure(HOOK).await.map(drop)
        })];
        calls.extend((0..MESSAGES).map(|note| {
            call(move |engine| async move {
                let sent = Client::embedded(engine).send(id, "notes", &note).idempotency_key(note.to_string()).await;
                unless_ended(sent).map(drop)
            })
        }));
        let ledger = ledger.clone();
        let cancel = call(move |engine| {
            let ledger = ledger.clone();
            async move {
                ledger.work(8000).await;
                if unless_ended(engine.cancel_execution(cancellation(id)).await)? {
                    ledger.seen().orders.entry(number).or_default().is_doomed = true;
                }
                Ok(())
            }
        });
        calls.extend(cancels.then_some(cancel));
        calls
    };
    (0..ORDERS).map(calls).collect()
}

/// Returns true if the store has a result of this name, and the task has the present lease.
async fn is_repeated(ledger: &Ledger, task: &TaskInfo, name: &str) -> bool {
    let id = task.claimed.execution_id;
    let stored = kept::load(&ledger.store, id.partition(), &[RecordKey::Execution(id.uuid())]).await;
    let epoch = stored.iter().flatten().find_map(Record::as_execution).and_then(|found| found.live_epoch());
    let entries = kept::scan(&ledger.store, id.partition(), RecordKind::StepEntry).await;
    let is_own = |entry: &Arc<StoredStep>, record: &Record| record.key() == StoredStep::key_of(id, entry.seq());
    let own = entries.iter().filter_map(|record| record.named::<StoredStep>().filter(|entry| is_own(entry, record)));
    let mut own = own.map(|entry| entry.shown(&[]).expect(CALM));
    epoch == Some(task.claimed.lease_epoch)
        && own.any(|entry| entry.kind == EntryKind::Result && entry.name.as_deref() == Some(name))
}

/// Runs a step that has an undo. Its first try may fail.
async fn step(ledger: &Ledger, task: &TaskInfo, steps: &Steps, number: u64, name: &str) -> Result<(), StepFailed> {
    let body = |step: Step| async move {
        if is_repeated(ledger, task, name).await {
            ledger.violate("No body starts after its result is durable", &format!("{name} of order {number}"));
        }
        let value = ledger.next_number();
        ledger.work(600).await;
        if step.retry_count() == 0 && ledger.below(5) == 0 { Err(HandlerError::transient("once")) } else { Ok(value) }
    };
    let run = steps.run(name, body).backoff(Backoff::Fixed { delay_ms: 300 });
    let value = run.undo(|value| Child::json("undo", &(number, name, value))).await?;
    let first = *ledger.seen().orders.entry(number).or_default().values.entry(name.to_owned()).or_insert(value);
    if first != value {
        ledger.violate("Every run sees the same value", &format!("{name} of order {number} is {first} and {value}"));
    }
    Ok(())
}

/// Notes the execution of a child or an undo. Returns true when it first runs.
fn begins(ledger: &Ledger, task: &TaskInfo, number: u64, name: String) -> bool {
    let id = task.claimed.execution_id;
    let earlier = ledger.seen().orders.entry(number).or_default().executions.insert(name.clone(), id);
    if earlier.is_none() && name != HOOK && ledger.seen().orders[&number].executions.contains_key(HOOK) {
        ledger.violate("A hook starts after all undos", &format!("{name} of order {number}"));
    }
    if earlier.is_some_and(|earlier| earlier != id) {
        ledger.violate("Each spawn has one execution", &format!("{name} of order {number}: {earlier:?} and {id}"));
    }
    earlier.is_none()
}

async fn order(
    Payload(Order { number, fails }): Payload<Order>,
    Data(ledger): Data<Arc<Ledger>>,
    task: TaskInfo,
    steps: Steps,
) -> Result<(), HandlerError> {
    let mut names = STEPS;
    names.rotate_left(ledger.below(3) as usize);
    for name in names {
        step(&ledger, &task, &steps, number, name).await?;
    }
    let parts = (0..PARTS).map(|part| steps.spawn(("part", part), Child::json("part", &(number, part))));
    let parts: Vec<u64> = steps.all(parts).await?;
    let mut notes = BTreeSet::new();
    for note in 0..MESSAGES {
        notes.insert(steps.receive::<u64>(("note", note), "notes").await?);
    }
    if !parts.iter().copied().eq(0..PARTS) || !notes.iter().copied().eq(0..MESSAGES) {
        ledger.violate("Each end and each message arrives once", &format!("order {number}: {parts:?}, {notes:?}"));
    }
    steps.sleep("rest", Duration::from_secs(1)).await?; // tidy: sleep because it is the subject
    ledger.seen().orders.entry(number).or_default().has_returned = true;
    if fails { Err(HandlerError::permanent("as planned")) } else { Ok(()) }
}

async fn part(
    Payload((number, part)): Payload<(u64, u64)>,
    Data(ledger): Data<Arc<Ledger>>,
    task: TaskInfo,
    steps: Steps,
) -> Result<leasehold_sdk::Json<u64>, HandlerError> {
    let name = format!("part {part}");
    begins(&ledger, &task, number, name.clone());
    step(&ledger, &task, &steps, number, &name).await?;
    steps.sleep("dry", Duration::from_secs(3)).await?; // tidy: sleep because it is the subject
    Ok(leasehold_sdk::Json(part))
}

async fn undo(
    Payload((number, name, value)): Payload<(u64, String, u64)>,
    Data(ledger): Data<Arc<Ledger>>,
    task: TaskInfo,
) -> Result<(), HandlerError> {
    if begins(&ledger, &task, number, format!("undo {name}")) {
        ledger.seen().orders.entry(number).or_default().undone.push((name, value));
    }
    ledger.work(600).await;
    Ok(())
}

async fn hook(Payload(failure): Payload<Failure>, Data(ledger): Data<Arc<Ledger>>, task: TaskInfo) {
    begins(&ledger, &task, failure.tags[NUMBER_TAG].parse().expect(CALM), HOOK.to_owned());
    ledger.work(600).await;
}

/// Judges the orders at rest.
pub fn judge(ledger: &Ledger) {
    let mut verdicts = Vec::new();
    for (number, order) in &ledger.seen().orders {
        let is_own = |name: &String| STEPS.contains(&name.as_str());
        let of_parts = order.undone.iter().take_while(|(name, _)| !is_own(name)).count();
        let own = &order.undone[of_parts..];
        // A step that starts after the result of another has the higher value.
        let is_in_order = own.iter().all(|(name, _)| is_own(name)) && own.is_sorted_by(|one, next| one.1 > next.1);
        let mut values = order.values.iter().filter(|(name, _)| is_own(name));
        let is_undone = values.all(|(name, value)| own.contains(&(name.clone(), *value)));
        let must_be_undone = order.is_doomed || !order.undone.is_empty();
        let has_hook = order.executions.contains_key(HOOK);
        let promises = [
            ("Exactly the failed orders have a hook", order.ends_failed.is_none_or(|fails| fails == has_hook)),
            ("Undos start newest first, after those of children", is_in_order),
            ("An order without success undoes each step", is_undone || !must_be_undone),
            ("Other orders complete", order.may_be_doomed || (order.has_returned && order.undone.is_empty())),
        ];
        let cases = [("child_undone", of_parts > 0), ("order_undone", !own.is_empty())];
        let cases = cases.into_iter().chain([("order_completes", !order.may_be_doomed), ("hook_runs", has_hook)]);
        verdicts.push((promises, cases, format!("order {number}: {order:?}")));
    }
    for (promises, cases, found) in verdicts {
        promises.iter().filter(|(_, holds)| !holds).for_each(|(promise, _)| ledger.violate(promise, &found));
        cases.filter(|(_, is_met)| *is_met).for_each(|(case, _)| ledger.meet(case));
    }
}
