//! Tests journals on a node: their cost, their faults, their removal, and fleets that park.

use crate::fixture::{Fixture, cancellation, completion, settle, spawn};
use futures::FutureExt;
use leasehold_actors::apps::fleet::{FleetHandle, FleetOptions, HandlerContext, HandlerOutcome};
use leasehold_contract::{
    ChildRequest, EntryKind, Executions, Leases, ListSteps, NewEntry, PollTasks, Reads, Retention, STEPS_CAPABILITY,
    SendMessage, SetRetention, StepPark, Streams, Task, TaskSteps, Work, WriteSteps,
};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::partition::Partition;
use leasehold_core::record::{RecordKey, RecordKind};
use leasehold_core::state::PublicState;
use leasehold_memory::{CallFault, CommitFault};
use std::sync::Arc;

pub async fn claim(node: &Fixture) -> Task {
    let capabilities = CapabilitySet::parse_offered([STEPS_CAPABILITY]).unwrap();
    let mut tasks = node.engine.poll_tasks(PollTasks { capabilities, ..node.poll(1, 0) }).await.unwrap();
    tasks.pop().expect("ready work")
}

/// Returns the write of one entry, for a run in which each earlier write had one.
pub fn write(task: &Task, seen: u64, entry: NewEntry, until_length: Option<u64>) -> WriteSteps {
    let mut write = WriteSteps::new(task.claimed.execution_id, task.claimed.fence(), seen + 1, seen);
    (write.entries, write.park) = (vec![entry], until_length.map(StepPark::new));
    write
}

pub fn result(bytes: usize) -> NewEntry {
    NewEntry::named(EntryKind::Result, "step").with_value(vec![0; bytes])
}

fn child() -> NewEntry {
    let mut entry = NewEntry::named(EntryKind::Spawn, "call");
    entry.child = Some(Box::new(ChildRequest::new("child")));
    entry
}

fn stored(node: &Fixture, is_wanted: impl Fn(&RecordKey) -> bool) -> usize {
    node.store.keys(Partition::flow(0)).0.into_iter().filter(is_wanted).count()
}

#[tokio::test]
async fn steps_and_a_call_read_nothing_and_are_counted() {
    let node = Fixture::new().await;
    node.create().await;
    let parent = claim(&node).await;
    let reads = node.backend.reads();
    node.engine.write_steps(write(&parent, 0, result(100), None)).await.unwrap();
    node.engine.write_steps(write(&parent, 1, child(), Some(3))).await.unwrap();
    settle().await;
    assert_eq!(node.backend.reads(), reads);
    let child = claim(&node).await;
    let reads = node.backend.reads();
    node.engine.complete_execution(completion(&child)).await.unwrap();
    assert_eq!((claim(&node).await.steps.unwrap().items.unwrap().len(), node.backend.reads()), (3, reads));
    let metrics = node.engine.metrics().await;
    for kind in ["result", "spawn", "ended"] {
        assert!(metrics.contains(&format!("leasehold_step_entries_total{{kind=\"{kind}\"}} 1\n")), "{kind}");
    }
}

#[tokio::test]
async fn a_park_outlasts_a_crash_and_its_claim_does_not_wait_for_entries() {
    let mut node = Fixture::new().await;
    let id = node.create().await;
    node.engine.write_steps(write(&claim(&node).await, 0, child(), Some(2))).await.unwrap();
    node.crash().await;
    node.engine.complete_execution(completion(&claim(&node).await)).await.unwrap();
    assert_eq!(claim(&node).await.steps, Some(TaskSteps::new(1, 2, None)));
    assert_eq!(node.engine.list_steps(ListSteps::new(id)).await.unwrap().items.len(), 2);
}

#[tokio::test]
async fn a_full_store_refuses_a_spawn_but_takes_a_result_and_the_end_of_a_child() {
    let node = Fixture::new().await;
    node.create().await;
    let parent = claim(&node).await;
    node.engine.write_steps(write(&parent, 0, child(), None)).await.unwrap();
    let running = claim(&node).await;
    node.plan.no_room(true);
    let refusal = node.engine.write_steps(write(&parent, 1, child(), None)).await.unwrap_err();
    assert_eq!(refusal.code(), "resource_exhausted");
    settle().await;
    node.engine.write_steps(write(&parent, 1, result(100), None)).await.unwrap();
    node.engine.complete_execution(completion(&running)).await.unwrap();
    assert_eq!(node.engine.list_steps(ListSteps::new(parent.claimed.execution_id)).await.unwrap().length, 3);
}

#[tokio::test]
async fn a_list_that_a_restart_overtakes_begins_at_the_new_floor() {
    let node = Fixture::new().await;
    let id = node.create().await;
    let task = claim(&node).await;
    node.engine.write_steps(write(&task, 0, result(100), None)).await.unwrap();
    node.plan.next_read(CallFault::Delay(0));
    node.plan.next_read(CallFault::Delay(1500));
    let engine = node.engine.clone();
    let listed = spawn(async move { engine.list_steps(ListSteps::new(id)).await });
    settle().await;
    let mut restart = NewEntry::new(EntryKind::Forget);
    restart.floor = Some(2);
    node.engine.write_steps(write(&task, 1, restart, None)).await.unwrap();
    node.pass(2).await;
    let page = listed.await.unwrap().unwrap();
    assert_eq!((page.floor, page.items.len(), page.items[0].seq), (2, 1, 2));
}

#[tokio::test]
async fn retention_removes_entries_parts_and_keys_once_the_unwinding_is_over() {
    let node = Fixture::new().await;
    let id = node.create().await;
    let task = claim(&node).await;
    let mut entry = result(200_000);
    entry.undo = Some(Box::new(ChildRequest::new("undo")));
    node.engine.write_steps(write(&task, 0, entry, None)).await.unwrap();
    for number in 0..70 {
        let mut message = SendMessage::new(id, "news");
        message.idempotency_key = Some(number.to_string());
        node.engine.send_message(message).await.unwrap();
    }
    node.engine.set_retention(SetRetention { max_age_ms: Some(1000), ..SetRetention::default() }).await.unwrap();
    node.engine.cancel_execution(cancellation(id)).await.unwrap();
    let counts = || {
        [RecordKind::StepEntry, RecordKind::StepBytes, RecordKind::MessageKey]
            .map(|kind| stored(&node, |key| key.kept().is_some_and(|(own, _)| own == kind)))
    };
    node.pass(70).await;
    assert_eq!(counts(), [72, 3, 70]);
    node.engine.complete_execution(completion(&claim(&node).await)).await.unwrap();
    node.pass(130).await;
    assert_eq!((counts(), stored(&node, |key| matches!(key, RecordKey::Execution(_)))), ([0; 3], 0));
}

#[tokio::test]
async fn one_slot_runs_a_parent_and_its_child_although_a_commit_fails() {
    let node = Fixture::new().await;
    let (id, plan, worker) = (node.create().await, node.plan.clone(), node.poll(1, 0));
    let handler = move |task: Task, context: HandlerContext| {
        let plan = plan.clone();
        async move {
            let length = context.steps().unwrap().length;
            if &*task.execution_kind == "child" || length > 0 {
                return HandlerOutcome::Complete(Some(length.to_string().into()));
            }
            plan.next_commit(CommitFault::Lost);
            context.write_steps(0, vec![result(1)], None).await.unwrap();
            plan.next_commit(CommitFault::Busy);
            context.write_steps(1, vec![child()], Some(StepPark::new(3))).await.unwrap();
            std::future::pending().await
        }
        .boxed()
    };
    let mut options = FleetOptions::new(worker.worker_id, worker.worker_instance_id, worker.lanes);
    options.slots = 1;
    options.offer_steps().unwrap();
    let fleet = FleetHandle::start(node.engine.clone(), options, Arc::new(handler)).await.unwrap();
    node.pass(8).await;
    assert_eq!(node.engine.read_execution_state(id).await, Ok(Some(PublicState::Completed)));
    assert_eq!(node.engine.get_execution_result(id).await.unwrap().unwrap(), "3");
    let status = fleet.status();
    assert_eq!((status.running, status.panics, node.engine.read_total_attempt_count(id).await), (0, 0, Ok(1)));
    assert_eq!(stored(&node, |key| matches!(key, RecordKey::Execution(_))), 2);
}
