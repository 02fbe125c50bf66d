//! Mailboxes and durable actors. The helpers address the actor `cart/ann`, unless their arguments name another.

pub mod check_mailboxes;
pub mod create_execution;
pub mod create_executions;
pub mod delete_actor;
pub mod delete_actors;
pub mod describe_mailbox;
pub mod export_actors;
pub mod finish_messages;
pub mod forget_reminder;
pub mod import_actors;
pub mod list_actors;
pub mod pause_mailbox;
pub mod put_actor;
pub mod read_actor;
pub mod replay_keeping_steps;
pub mod resume_mailbox;
pub mod send_to_actor;
pub mod watch_actor;

use crate::case::Case;
use crate::damage::damage;
use leasehold_contract::{
    ActorSnapshot, CreateExecution, EngineResult, FailOutcome, FinishMessages, FinishOutcome, JsonText, ListActors,
    MailboxAddress, MailboxView, PollTasks, PutActor, STEPS_2_CAPABILITY, STEPS_CAPABILITY, Task, WriteSteps,
};
use leasehold_core::backoff::FailureClass;
use leasehold_core::capability::CapabilitySet;
use leasehold_core::decision::{Change, ChangeSet};
use leasehold_core::ids::{ExecutionId, LaneId, Namespace};
use leasehold_core::record::{Record, RecordKey};
use leasehold_tests::harness::{LANE, NAMESPACE, act};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::time::Duration;

fn read_as<T: DeserializeOwned>(members: &Value) -> T {
    serde_json::from_str(&members.to_string()).unwrap()
}

/// Adds the defaults that the members lack.
fn filled(mut members: Value, defaults: &Value) -> Value {
    for (name, value) in defaults.as_object().unwrap() {
        members.as_object_mut().unwrap().entry(name).or_insert_with(|| value.clone());
    }
    members
}

/// Returns arguments with these members.
fn about<T: DeserializeOwned>(members: Value) -> T {
    read_as(&filled(members, &json!(address())))
}

fn address() -> MailboxAddress {
    MailboxAddress::new(Namespace::new(NAMESPACE), "cart", "ann").unwrap()
}

/// Lets timers fire by themselves.
async fn automatic(case: &mut Case) {
    case.options.engine.automatic = true;
    case.restart().await;
}

async fn send(case: &Case, items: Value) -> Vec<ExecutionId> {
    let sent = case.engine.send_to_actor(about(json!({"items": items}))).await.unwrap();
    sent.items.into_iter().map(|item| item.unwrap().execution_id).collect()
}

async fn tell(case: &Case) -> ExecutionId {
    send(case, json!([{"method": "add"}])).await[0]
}

async fn ask(case: &Case) -> ExecutionId {
    send(case, json!([{"method": "add", "ask": true}])).await[0]
}

/// Returns a message to a cart, for a tell or a reminder.
fn to(key: &str, method: &str) -> Value {
    json!({"kind": format!("cart.{method}"), "policy": {"mailbox": {"name": "cart", "key": key, "actor": true}}})
}

/// Returns the create of a plain task that is ordered by a key.
fn ordered(case: &Case, key: &str) -> CreateExecution {
    let address = MailboxAddress::new(Namespace::new(NAMESPACE), "ordered", key).unwrap();
    let id = address.place(case.id().uuid(), &case.options.engine.partitions);
    CreateExecution { policy_json: Some(json!({"mailbox": {"key": key}}).to_string().into()), ..case.create(id) }
}

async fn enqueue<const N: usize>(case: &Case, key: &str) -> [ExecutionId; N] {
    let all: [_; N] = std::array::from_fn(|_| ordered(case, key));
    for args in all.clone() {
        case.engine.create_execution(args).await.unwrap();
    }
    all.map(|args| args.execution_id)
}

/// Returns the poll of a worker for carts and for plain tasks.
fn poll(case: &Case) -> PollTasks {
    let capabilities =
        CapabilitySet::parse_offered(["leasehold.actor.cart", STEPS_CAPABILITY, STEPS_2_CAPABILITY]).unwrap();
    PollTasks {
        lanes: ["leasehold.actors", LANE].map(LaneId::new).into(),
        capabilities,
        max_wait: Duration::ZERO,
        ..case.poll()
    }
}

async fn claim(case: &Case) -> Task {
    case.engine.poll_tasks(poll(case)).await.unwrap().pop().expect("ready work")
}

/// Claims the next plain task and completes it.
async fn run_one(case: &Case) -> ExecutionId {
    case.engine.complete_execution(act::completion(&claim(case).await.claimed)).await.unwrap().execution_id
}

/// Returns a finish with these members. Its messages get the ids of the front and of its followers.
fn finishing(task: &Task, members: Value) -> FinishMessages {
    let (id, actor) = (task.claimed.execution_id, task.actor.as_ref().unwrap());
    let defaults =
        json!({"execution_id": id, "fence": task.claimed.fence(), "version": actor.stored.version, "messages": [{}]});
    let mut members = filled(members, &defaults);
    let ids = std::iter::once(id).chain(actor.followers.iter().map(|follower| follower.execution_id));
    for (message, id) in members["messages"].as_array_mut().unwrap().iter_mut().zip(ids) {
        message["execution_id"] = json!(id);
    }
    read_as(&members)
}

async fn finish(case: &Case, task: &Task, members: Value) {
    assert_eq!(case.engine.finish_messages(finishing(task, members)).await.unwrap().outcome, FinishOutcome::Finished);
}

async fn fail_for_good(case: &Case, task: &Task, category: &str) {
    let mut args = act::failure(&task.claimed);
    (args.failure_class, args.failure_category) = (Some(FailureClass::Permanent), category.to_owned());
    assert_eq!(case.engine.fail_execution(args).await, Ok(FailOutcome::TerminalFailed));
}

/// Writes the first entry of a journal.
async fn write_step(case: &Case, task: &Task, entry: Value) {
    let mut args = WriteSteps::new(task.claimed.execution_id, task.claimed.fence(), 1, 0);
    args.entries.push(read_as(&entry));
    case.engine.write_steps(args).await.unwrap();
}

async fn stored(case: &Case) -> ActorSnapshot {
    case.engine.read_actor(about(json!({}))).await.unwrap()
}

fn text(stored: &ActorSnapshot) -> &str {
    str::from_utf8(stored.state.as_ref().unwrap().bytes()).unwrap()
}

/// Replaces the present state.
async fn put(case: &Case, state: &str) -> EngineResult<ActorSnapshot> {
    let mut args: PutActor = about(json!({"state": {}, "if_version": stored(case).await.version}));
    args.state = JsonText::new(state.to_owned()).unwrap();
    let put = case.engine.put_actor(args).await?;
    let mut snapshot = ActorSnapshot::default();
    (snapshot.state, snapshot.schema, snapshot.version) = (put.state, put.schema, put.version);
    Ok(snapshot)
}

async fn mailbox(case: &Case) -> MailboxView {
    case.engine.describe_mailbox(about(json!({}))).await.unwrap()
}

async fn pause(case: &Case) -> MailboxView {
    case.engine.pause_mailbox(about(json!({"reason": "audit"}))).await.unwrap()
}

async fn resume(case: &Case, poison: Value) -> EngineResult<MailboxView> {
    case.engine.resume_mailbox(about(json!({"poison": poison}))).await
}

/// Returns the sorted addresses of all pages.
async fn listed(case: &Case, filter: Value) -> Vec<String> {
    let (mut args, mut all) = (read_as::<ListActors>(&filter), Vec::new());
    loop {
        let page = case.engine.list_actors(args.clone()).await.unwrap();
        assert!(page.items.len() <= args.limit.unwrap_or(100) as usize);
        all.extend(page.items.iter().map(|one| format!("{}/{}", one.name, one.key)));
        args.cursor = page.next;
        if args.cursor.is_none() {
            all.sort();
            return all;
        }
    }
}

/// Counts the notices of a type in the actor's partition.
async fn notices(case: &Case, name: &str) -> usize {
    let log = case.log(address().subject().partition(&case.options.engine.partitions).index).await;
    log.iter().flat_map(|logged| logged.event.all_notices()).filter(|notice| json!(notice)["type"] == name).count()
}

/// Replaces a record in the actor's partition behind the engine's back, and returns the old one.
async fn replace(
    case: &mut Case,
    key: RecordKey,
    new: impl FnOnce(Option<Record>) -> Option<Record>,
) -> Option<Record> {
    let home = address().subject().partition(&case.options.engine.partitions);
    let old = case.backend.load(home, std::slice::from_ref(&key), &[]).await.unwrap().records.remove(0);
    let changes = vec![Change { key, new: new(old.clone()), old: old.clone() }];
    damage(case, home, ChangeSet { changes, ..ChangeSet::default() }).await;
    old
}
