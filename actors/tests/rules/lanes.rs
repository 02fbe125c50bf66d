//! Turns between lanes, ageing, and fleets in the registry.

use crate::fixture::{Fixture, settle, spawn};
use futures::FutureExt;
use leasehold_actors::apps::fleet::{FleetHandle, FleetOptions, HandlerContext, HandlerOutcome};
use leasehold_backend::{Lists, Loads, Scans};
use leasehold_contract::{
    Controls, CreateExecution, Executions, ListWorkers, PollTasks, SetLaneState, Task, Work, Workers,
};
use leasehold_core::ids::{ExecutionId, LaneId};
use leasehold_core::partition::Partition;
use leasehold_core::record::{Record, RecordKey, RecordKind};
use leasehold_core::state::LaneState;
use leasehold_memory::CommitFault;
use std::sync::Arc;
use std::time::Duration;

async fn fill(fixture: &Fixture, partition: u16, lane: &'static str, priority: i32, count: usize) {
    let create = |_| {
        let id = ExecutionId::from_parts(partition, fixture.entropy.uuid());
        CreateExecution { lane_id: LaneId::new(lane), priority, ..fixture.create_args(id) }
    };
    assert!(
        fixture.engine.create_executions((0..count).map(create).collect()).await.unwrap().iter().all(Result::is_ok)
    );
    fixture.clock.advance(1);
}

/// Polls the lanes `lane` and `other` so many times.
async fn take(fixture: &Fixture, polls: usize, credits: u32) -> Vec<Task> {
    let mut tasks = Vec::new();
    for _ in 0..polls {
        settle().await;
        let lanes = vec![LaneId::new("lane"), LaneId::new("other")];
        let poll = PollTasks { lanes, lease_ttl_ms: 86_400_000, ..fixture.poll(credits, 0) };
        tasks.extend(fixture.engine.poll_tasks(poll).await.unwrap());
    }
    tasks
}

#[tokio::test]
async fn a_flooded_lane_lets_another_have_one_of_the_next_two_claims() {
    for (credits, polls_before) in [(1, 0), (1, 3), (16, 0), (16, 3)] {
        let fixture = Fixture::new().await;
        fill(&fixture, 0, "lane", 0, 1000).await;
        take(&fixture, polls_before, credits).await;
        fill(&fixture, 0, "other", 0, 1).await;
        let next = take(&fixture, 2, credits).await;
        assert!(next[..2].iter().any(|task| task.claimed.lane_id.as_str() == "other"), "{credits} {polls_before}");
    }
}

#[tokio::test]
async fn old_work_of_each_lower_priority_gets_one_claim_for_eight_and_young_work_none() {
    let mut fixture = Fixture::with(|options| {
        (options.partitions.num_flow_partitions, options.ready_window) = (2, 8);
    })
    .await;
    for (partition, priority) in [(0, 0), (0, 1), (1, 2), (0, 9000)] {
        fill(&fixture, partition, "lane", priority, 60).await;
    }
    for seconds in [10, 300, 10] {
        assert!(take(&fixture, 8, 1).await.iter().all(|task| task.priority == 9000));
        fixture.pass(seconds).await;
    }
    for low in [1, 0, 2] {
        let tasks = take(&fixture, 9, 1).await;
        let priorities: Vec<_> = tasks.iter().map(|task| task.priority).collect();
        assert_eq!((priorities[0], &priorities[1..]), (low, &[9000; 8][..]));
        let id = tasks[0].claimed.execution_id;
        let stored = fixture.backend.load(id.home(), &[RecordKey::Execution(id.uuid())], &[]).await.unwrap();
        assert!(matches!(&stored.records[0], Some(Record::Execution(claimed)) if !claimed.is_aged()));
        fixture.pass(10).await;
    }
    fixture.crash().await;
    assert_eq!(take(&fixture, 1, 1).await[0].priority, 1, "ageing is stored");
}

#[tokio::test]
async fn a_waiting_poll_gets_nothing_of_a_paused_lane_until_it_is_resumed() {
    let mut fixture = Fixture::new().await;
    let id = fixture.create().await;
    fixture.engine.set_lane_state(SetLaneState::new(LaneId::new("lane"), LaneState::Paused)).await.unwrap();
    fixture.crash().await;
    let (engine, poll) = (fixture.engine.clone(), fixture.poll(1, 60_000));
    let polled = spawn(async move { engine.poll_tasks(poll).await });
    settle().await;
    assert!(!polled.is_finished());
    assert_eq!(fixture.engine.dispatcher().get().free_slots()["lane"], 1);
    fixture.engine.set_lane_state(SetLaneState::new(LaneId::new("lane"), LaneState::Active)).await.unwrap();
    fixture.pass(61).await;
    assert_eq!(polled.await.unwrap().unwrap()[0].claimed.execution_id, id);
}

#[tokio::test]
async fn an_order_is_completed_when_its_caller_hangs_up_during_a_slow_commit() {
    let fixture = Fixture::new().await;
    fixture.plan.next_commit(CommitFault::DelayBefore(5000));
    assert!(
        fixture
            .engine
            .set_lane_state(SetLaneState::new(LaneId::new("lane"), LaneState::Draining))
            .now_or_never()
            .is_none()
    );
    fixture.pass(10).await;
    let refused = fixture.engine.create_execution(fixture.create_args(fixture.id())).await;
    assert_eq!(refused.unwrap_err().code(), "invalid_input");
}

async fn fleet(fixture: &Fixture) -> FleetHandle {
    let worker = fixture.poll(1, 0);
    let options = FleetOptions::new(worker.worker_id, worker.worker_instance_id, worker.lanes);
    let handler = |_, _: HandlerContext| std::future::ready(HandlerOutcome::Complete(None)).boxed();
    FleetHandle::start(fixture.engine.clone(), options, Arc::new(handler)).await.unwrap()
}

async fn listed_slots(fixture: &Fixture) -> Vec<u32> {
    settle().await;
    let page = fixture.engine.list_workers(ListWorkers::default()).await.unwrap();
    page.items.iter().filter_map(|worker| worker.slots).collect()
}

async fn registrations(fixture: &Fixture) -> Vec<Record> {
    fixture.store_view().scan_kept(Partition::SYSTEM, RecordKind::Registration.into(), None, 9).await.unwrap()
}

#[tokio::test]
async fn a_local_fleet_is_listed_without_heartbeats_until_it_or_its_node_ends() {
    let mut fixture = Fixture::new().await;
    let first = fleet(&fixture).await;
    assert_eq!(listed_slots(&fixture).await, [64]);
    let before = registrations(&fixture).await;
    fixture.pass(100).await;
    assert_eq!((registrations(&fixture).await, listed_slots(&fixture).await), (before, vec![64]));
    first.resize(3).unwrap();
    assert_eq!(listed_slots(&fixture).await, [3]);
    first.drain(Duration::from_secs(1)).await;
    assert_eq!(registrations(&fixture).await, []);

    fleet(&fixture).await;
    assert_eq!(listed_slots(&fixture).await, [64]);
    fixture.crash().await;
    assert!(listed_slots(&fixture).await.is_empty());
    fixture.pass(30).await;
    assert_eq!(registrations(&fixture).await, []);
    assert_eq!(fixture.backend.read_events(Partition::SYSTEM, None, 9).await.unwrap().len(), 4);
}
