//! `set_lane_shares` and `fair_key`: the keys of a lane take turns.
//!
//! The kind of each execution is its key, so a text shows the order of the claims.

use crate::case::{Case, meets};
use crate::journal::spawn;
use crate::timed::put;
use leasehold_contract::{
    CreateExecution, DescribeLane, GiveBack, LaneDescription, PollTasks, SetLaneShares, SetLaneState, Task,
    TriggerSchedule, WriteSteps,
};
use leasehold_core::ids::{ExecutionId, LaneId, Namespace};
use leasehold_core::state::LaneState;
use leasehold_tests::harness::{LANE, act};
use serde_json::json;

fn shares() -> SetLaneShares {
    SetLaneShares::new(LaneId::new(LANE))
}

fn keyed(case: &Case, key: &str, partition: u16) -> CreateExecution {
    let policy_json = Some(json!({"fair_key": key}).to_string().into());
    CreateExecution { policy_json, execution_kind: key.into(), ..case.create(case.id_in(partition)) }
}

async fn create(case: &Case, create: CreateExecution) -> ExecutionId {
    case.advance(1);
    case.engine.create_execution(create).await.unwrap().execution_id()
}

/// Creates executions of a key in turn in so many partitions.
async fn submit(case: &Case, key: &str, count: u16, partitions: u16) -> Vec<ExecutionId> {
    let mut ids = Vec::new();
    for number in 0..count {
        ids.push(create(case, keyed(case, key, number % partitions)).await);
    }
    case.settle().await;
    ids
}

async fn claim(case: &Case, count: usize) -> Vec<Task> {
    let mut tasks = Vec::new();
    while tasks.len() < count {
        let poll = PollTasks { credits: (count - tasks.len()) as u32, ..case.poll() };
        tasks.extend(case.engine.poll_tasks(poll).await.unwrap());
        case.settle().await;
    }
    tasks
}

/// Claims so many executions together, and returns their keys in alphabetical order.
async fn turns(case: &Case, count: usize) -> String {
    let mut keys: Vec<_> = claim(case, count).await.iter().map(|task| task.execution_kind.to_string()).collect();
    keys.sort();
    keys.concat()
}

async fn describe(case: &Case) -> LaneDescription {
    case.engine.describe_lane(DescribeLane { lane_id: LaneId::new(LANE), limit: None, wait_ms: None }).await.unwrap()
}

pub async fn the_first_key_makes_a_lane_fair_and_a_newcomer_enters_the_next_round(case: &mut Case) {
    case.waiting().await;
    assert!(!claim(case, 1).await[0].fair && !describe(case).await.fair);
    submit(case, "a", 12, 1).await;
    assert!(claim(case, 4).await[0].fair && describe(case).await.fair);
    submit(case, "b", 4, 3).await;
    assert_eq!([turns(case, 2).await, turns(case, 4).await], ["ab", "aabb"], "its rest has earned it nothing");
    create(case, CreateExecution { priority: 1, ..keyed(case, "a", 1) }).await;
    case.settle().await;
    assert_eq!(claim(case, 1).await[0].priority, 1);
    assert_eq!(turns(case, 6).await, "aaaaab", "one key may have all slots");
}

pub async fn weights_hold_wherever_the_work_lies_and_outlast_a_pause_and_a_restart(case: &mut Case) {
    let first = case.engine.set_lane_shares(shares().weight("a", 9).weight("b", 2)).await.unwrap();
    let set = case.engine.set_lane_shares(shares().weight("a", 1).weight("c", 3)).await.unwrap();
    assert_eq!((first.warnings.len(), set.warnings.len(), set.fair, set.is_changing), (1, 0, true, false));
    let state = |state| SetLaneState::new(LaneId::new(LANE), state);
    case.engine.set_lane_state(state(LaneState::Paused)).await.unwrap();
    case.restart().await;
    assert_eq!(json!(describe(case).await.weights), json!({"b": 2, "c": 3}));
    for (key, partitions) in [("a", 1), ("b", 3), ("c", 2)] {
        submit(case, key, 7, partitions).await;
    }
    case.engine.set_lane_state(state(LaneState::Active)).await.unwrap();
    case.settle().await;
    assert_eq!([turns(case, 6).await, turns(case, 6).await], ["abbccc"; 2]);
}

pub async fn earlier_work_takes_turns_by_its_namespace(case: &mut Case) {
    for name in ["a", "a", "a", "a", "b", "b"] {
        let namespace = Namespace::try_new(name).unwrap();
        create(case, CreateExecution { namespace, policy_json: None, ..keyed(case, name, 0) }).await;
    }
    assert!(!case.engine.set_lane_shares(shares()).await.unwrap().is_changing);
    submit(case, "c", 3, 3).await;
    assert_eq!([turns(case, 3).await, turns(case, 3).await], ["abc"; 2]);
}

pub async fn after_off_no_key_starts_the_turns_again(case: &mut Case) {
    assert!(!case.engine.set_lane_shares(shares().off()).await.unwrap().fair);
    case.restart().await;
    submit(case, "a", 4, 1).await;
    submit(case, "b", 1, 1).await;
    assert_eq!(turns(case, 4).await, "aaaa");
    assert!(!claim(case, 1).await[0].fair && !describe(case).await.fair);
}

pub async fn a_task_that_has_run_queues_again_and_an_undone_claim_keeps_its_round(case: &mut Case) {
    let ids = submit(case, "a", 3, 1).await;
    for started in [false, true] {
        let task = claim(case, 1).await.remove(0);
        assert_eq!(task.claimed.execution_id, ids[0]);
        let mut back = GiveBack::new(ids[0], task.claimed.fence());
        back.started = started;
        case.engine.give_back(back).await.unwrap();
        case.settle().await;
    }
    for next in [1, 2, 0] {
        assert_eq!(claim(case, 1).await[0].claimed.execution_id, ids[next]);
    }
}

pub async fn neither_a_cancelled_flood_nor_a_restart_puts_a_key_behind(case: &mut Case) {
    submit(case, "a", 8, 1).await;
    for id in submit(case, "b", 5, 2).await {
        case.engine.cancel_execution(act::cancellation(id)).await.unwrap();
    }
    submit(case, "b", 1, 1).await;
    assert_eq!(turns(case, 2).await, "ab");
    case.kill_for(1000).await;
    create(case, keyed(case, "c", 2)).await;
    case.settle().await;
    assert_eq!(turns(case, 3).await, "aac");
}

pub async fn children_and_schedules_take_a_key(case: &mut Case) {
    let id = submit(case, "a", 1, 1).await[0];
    let own = json!({"kind": "spawn", "name": "own", "child": {"kind": "own", "policy": {"fair_key": "b"}}});
    let mut write = WriteSteps::new(id, case.lease(id).await.execution.fence(), 1, 0);
    write.entries = serde_json::from_str(&json!([spawn("heir"), own]).to_string()).unwrap();
    let items = case.engine.write_steps(write).await.unwrap().items;
    put(case, "s", &json!({"execution": {"kind": "job", "lane": "other", "policy": {"fair_key": "c"}}})).await;
    let run = case.engine.trigger_schedule(TriggerSchedule::new("s")).await.unwrap().execution_id;
    let mut keys = Vec::new();
    for id in items.iter().filter_map(|entry| entry.child_id).chain(run) {
        let record = case.record(id).await;
        keys.extend(record.fair_key().unwrap().filter(|_| record.is_fair()));
    }
    assert_eq!(keys.concat(), "abc");
    case.settle().await;
}

pub async fn a_store_lists_fair_work_by_its_creation(case: &mut Case) {
    let ids = [submit(case, "a", 4, 2).await, submit(case, "b", 3, 2).await].concat();
    let mut before = None;
    for page in ids.rchunks(2).chain([&[][..]]) {
        let found = case.handle.env().backend.list_newest(false, before, 2).await.unwrap();
        assert_eq!(found.iter().rev().map(|execution| execution.id).collect::<Vec<_>>(), page);
        before = found.last().map(|last| (last.spec.created_at, last.id));
    }
}

pub async fn a_bad_key_or_weight_changes_nothing(case: &mut Case) {
    let many = (0..=1000).fold(shares(), |shares, key| shares.weight(key.to_string(), 2));
    for bad in [shares().weight("a", 0), shares().weight("a", 101), shares().weight("", 2), many] {
        case.code(case.engine.set_lane_shares(bad).await, "invalid_input");
    }
    for key in [String::new(), "k".repeat(257)] {
        let create = CreateExecution { execution_kind: "job".into(), ..keyed(case, &key, 0) };
        meets(case.engine.create_execution(create).await, "invalid_input");
    }
    assert!(!describe(case).await.fair);
}

crate::suite::cases! {
    codes [invalid_input]
    the_first_key_makes_a_lane_fair_and_a_newcomer_enters_the_next_round
    weights_hold_wherever_the_work_lies_and_outlast_a_pause_and_a_restart
    earlier_work_takes_turns_by_its_namespace
    after_off_no_key_starts_the_turns_again
    a_task_that_has_run_queues_again_and_an_undone_claim_keeps_its_round
    neither_a_cancelled_flood_nor_a_restart_puts_a_key_behind
    children_and_schedules_take_a_key
    #[in_process] a_store_lists_fair_work_by_its_creation
    a_bad_key_or_weight_changes_nothing
}
