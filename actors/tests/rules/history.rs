//! Tests the stored counts of ended executions: they stay exact, and spare the census the history.

use crate::fixture::{Fixture, cancellation, settle, spawn};
use leasehold_actors::write::partition::PartitionMsg;
use leasehold_contract::{EngineStats, Executions, ReadStats, ReplayExecution, Retention, SetRetention, Stats};
use leasehold_core::ids::ExecutionId;
use leasehold_core::partition::Partition;
use leasehold_core::state::PublicState::{Cancelled, Waiting};
use leasehold_memory::{CallFault, CommitFault};

async fn stats(fixture: &Fixture, wait_ms: u64) -> EngineStats {
    fixture.engine.read_stats(ReadStats { wait_ms: Some(wait_ms), ..ReadStats::default() }).await.unwrap()
}

async fn waiting_and_cancelled(fixture: &Fixture) -> [u64; 2] {
    let stats = stats(fixture, 1).await;
    assert!(stats.exact && stats.stuck.is_empty());
    [Waiting, Cancelled].map(|state| stats.total.states[&state])
}

async fn create(fixture: &Fixture, partition: u16, count: usize) -> Vec<ExecutionId> {
    let ids: Vec<_> = (0..count).map(|_| ExecutionId::from_parts(partition, fixture.entropy.uuid())).collect();
    fixture.engine.create_under_new_ids(ids.iter().map(|id| fixture.create_args(*id)).collect()).await.unwrap();
    ids
}

async fn end(fixture: &Fixture, partition: u16, count: usize) -> Vec<ExecutionId> {
    let ids = create(fixture, partition, count).await;
    let ends = ids.iter().map(|id| fixture.engine.cancel_execution(cancellation(*id)));
    futures::future::try_join_all(ends).await.unwrap();
    ids
}

async fn restart_partition(fixture: &Fixture) {
    fixture.engine.router().routes().get(Partition::flow(0)).unwrap().send(PartitionMsg::Panic).unwrap();
    settle().await;
}

fn replay(execution_id: ExecutionId) -> ReplayExecution {
    ReplayExecution::new(execution_id)
}

#[tokio::test]
async fn the_reads_of_a_census_do_not_grow_with_history_even_beside_an_idle_partition() {
    let mut fixture = Fixture::with(|options| options.partitions.num_flow_partitions = 2).await;
    end(&fixture, 1, 40).await;
    create(&fixture, 1, 3).await;
    for round in 1..=2 {
        end(&fixture, 0, 700).await;
        fixture.pass(11).await;
        end(&fixture, 0, 5).await;
        fixture.crash().await;
        assert_eq!(waiting_and_cancelled(&fixture).await, [3, 40 + round * 705]);
        assert_eq!(fixture.backend.executions_read(), 500 + 3, "one page of ends, and what is open");
    }
}

#[tokio::test]
async fn a_restarted_node_stores_counts_although_nobody_asks_and_reads_no_open_work_for_it() {
    // It reads its own ends only if it has to start over.
    for (is_busy, read) in [(false, 5), (true, 605)] {
        let mut fixture = Fixture::new().await;
        end(&fixture, 0, 5).await;
        create(&fixture, 0, 3).await;
        fixture.crash().await;
        end(&fixture, 0, 600).await;
        if is_busy {
            fixture.no_reads();
        }
        fixture.pass(6).await;
        fixture.plan.calm();
        fixture.pass(11).await;
        assert_eq!(fixture.backend.entries_read(), read);
        fixture.crash().await;
        assert_eq!(waiting_and_cancelled(&fixture).await, [3, 605]);
        assert_eq!(fixture.backend.executions_read(), 500 + 3);
    }
}

#[tokio::test]
async fn a_partition_that_loads_after_an_unasked_census_stores_its_counts_too() {
    let mut fixture = Fixture::new().await;
    fixture.crash().await;
    end(&fixture, 0, 600).await;
    fixture.pass(11).await;
    restart_partition(&fixture).await;
    end(&fixture, 0, 600).await;
    fixture.pass(11).await;
    fixture.crash().await;
    assert_eq!(waiting_and_cancelled(&fixture).await, [0, 1200]);
    assert_eq!(fixture.backend.executions_read(), 500, "one page of ends");
}

#[tokio::test]
async fn ends_around_a_takeover_count_once_even_if_the_clock_steps_back() {
    for step_ms in [0, -60_000] {
        let fixture = Fixture::new().await;
        end(&fixture, 0, 20).await;
        fixture.pass(6).await;
        let old = end(&fixture, 0, 3).await;
        if step_ms != 0 {
            fixture.clock.step_wall(step_ms);
            fixture.pass(6).await;
        }
        restart_partition(&fixture).await;
        end(&fixture, 0, 2).await;
        fixture.clock.advance(1);
        let new = end(&fixture, 0, 4).await;
        for id in [old[0], new[0]] {
            fixture.engine.replay_execution(replay(id)).await.unwrap();
        }
        assert_eq!(waiting_and_cancelled(&fixture).await, [2, 27], "{step_ms}");
    }
}

#[tokio::test]
async fn stored_counts_follow_replays_and_removals_on_a_node_without_a_census() {
    let mut fixture = Fixture::new().await;
    let ids = end(&fixture, 0, 40).await;
    fixture.pass(6).await;
    fixture.crash().await;
    fixture.plan.next_commit(CommitFault::Permanent);
    fixture.engine.replay_execution(replay(ids[0])).await.unwrap_err();
    fixture.engine.replay_execution(replay(ids[1])).await.unwrap();
    fixture.crash().await;
    assert_eq!(waiting_and_cancelled(&fixture).await, [1, 39]);
    fixture.crash().await;
    fixture.engine.set_retention(SetRetention { max_age_ms: Some(1000), ..SetRetention::default() }).await.unwrap();
    fixture.pass(65).await;
    fixture.crash().await;
    assert_eq!(waiting_and_cancelled(&fixture).await, [1, 0]);
}

#[tokio::test]
async fn a_census_by_time_counts_a_change_once_at_each_of_its_pages() {
    for page in 0..3 {
        let mut fixture = Fixture::new().await;
        let old = end(&fixture, 0, 20).await;
        fixture.pass(6).await;
        let (new, mut open) = (end(&fixture, 0, 2).await, create(&fixture, 0, 510).await);
        open.sort_unstable();
        fixture.crash().await;
        for number in 0..=page {
            fixture.plan.next_read(CallFault::Delay(if number == page { 100 } else { 0 }));
        }
        stats(&fixture, 0).await;
        settle().await;
        for (ended, waiting) in [(old[0], open[0]), (new[0], open[509])] {
            fixture.engine.replay_execution(replay(ended)).await.unwrap();
            fixture.engine.cancel_execution(cancellation(waiting)).await.unwrap();
        }
        // The store has this end before its owner knows.
        fixture.plan.next_commit(CommitFault::DelayAfter(200));
        let engine = fixture.engine.clone();
        spawn(async move { engine.cancel_execution(cancellation(open[1])).await });
        settle().await;
        assert!(!stats(&fixture, 0).await.exact);
        for expected in [[510, 22], [509, 23]] {
            fixture.clock.advance(100);
            settle().await;
            assert_eq!(waiting_and_cancelled(&fixture).await, expected, "page {page}");
        }
    }
}
