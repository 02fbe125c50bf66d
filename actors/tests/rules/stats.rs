//! Tests the counts under faults, the bounds of labels and the watchdog.

use crate::fixture::{Fixture, START, cancellation, settle, spawn};
use leasehold_backend::prelude::*;
use leasehold_contract::{CreateExecution, EngineStats, Executions, ReadLaneDemand, ReadStats, Stats};
use leasehold_core::ids::{ExecutionId, LaneId, Namespace};
use leasehold_memory::{CallFault, CommitFault, LateAfter};

async fn stats(fixture: &Fixture, wait_ms: u64) -> EngineStats {
    fixture.engine.read_stats(ReadStats { wait_ms: Some(wait_ms), ..ReadStats::default() }).await.unwrap()
}

fn numbered(fixture: &Fixture, number: u128) -> CreateExecution {
    fixture.create_args(ExecutionId::from_parts(0, uuid::Uuid::from_u128(number)))
}

/// Starts a create and lets it run as far as it can.
async fn begin(fixture: &Fixture, number: u128) {
    let (engine, create) = (fixture.engine.clone(), numbered(fixture, number));
    spawn(async move { engine.create_execution(create).await });
    settle().await;
}

#[tokio::test]
async fn only_durable_changes_are_counted_and_no_count_reads_the_store() {
    let fixture = Fixture::new().await;
    fixture.create().await;
    for fault in [CommitFault::Permanent, CommitFault::Late(LateAfter::Ms(60_000)), CommitFault::Lost] {
        fixture.plan.next_commit(fault);
        let created = fixture.engine.create_execution(fixture.create_args(fixture.id())).await;
        assert_eq!(created.is_ok(), matches!(fault, CommitFault::Lost));
    }
    fixture.plan.next_commit(CommitFault::DelayBefore(100));
    begin(&fixture, 1).await;
    let reads = fixture.backend.reads();
    let (stats, text) = (stats(&fixture, 0).await, fixture.engine.metrics().await);
    settle().await;
    assert_eq!((stats.exact, stats.total.runnable, stats.total.last_hour.created), (true, 2, 2));
    assert!(text.contains("commits_total{result=\"unknown\"} 2\n"), "{text}");
    assert_eq!((fixture.backend.reads(), stats.stuck.len()), (reads, 0));
}

#[tokio::test]
async fn the_census_counts_a_change_once_wherever_it_meets_it() {
    let mut fixture = Fixture::new().await;
    fixture.engine.create_executions((1..=700).map(|number| numbered(&fixture, number * 2)).collect()).await.unwrap();
    fixture.crash().await;
    fixture.claim().await;
    settle().await;
    fixture.plan.next_read(CallFault::Delay(0));
    fixture.plan.next_read(CallFault::Delay(100));
    let first = stats(&fixture, 0).await;
    assert_eq!((first.exact, first.counted_partitions, first.total.runnable), (false, 0, 0));
    settle().await;
    assert_eq!(stats(&fixture, 0).await.total.runnable, 499, "the second page is under way");
    begin(&fixture, 3).await;
    begin(&fixture, 1201).await;
    // The store has this one before its owner knows.
    fixture.plan.next_commit(CommitFault::DelayAfter(200));
    begin(&fixture, 1203).await;
    for runnable in [701, 702] {
        fixture.clock.advance(100);
        settle().await;
        let stats = stats(&fixture, 0).await;
        assert_eq!((stats.exact, stats.total.runnable, stats.stuck.len()), (true, runnable, 0));
    }
}

#[tokio::test]
async fn throughput_leaves_the_stats_after_an_hour_and_stays_in_the_counters() {
    let fixture = Fixture::with(|options| options.node_lease *= 1000).await;
    for _ in 0..3 {
        fixture.create().await;
        fixture.clock.advance(31 * 60_000);
        assert_eq!(stats(&fixture, 0).await.total.last_hour.created, 1);
    }
    // The window begins with a minute of the date, and the test at second 20.
    assert_eq!(stats(&fixture, 0).await.window_ms, 3_620_000);
    assert!(fixture.engine.metrics().await.contains("executions_created_total{lane=\"lane\",kind=\"work\"} 3\n"));
}

#[tokio::test]
async fn labels_are_bounded_and_escaped_and_lose_no_count() {
    let fixture = Fixture::new().await;
    fixture.engine.label_namespaces(vec![Namespace::new("shop")]);
    let mut creates: Vec<_> = (0..250).map(|number| numbered(&fixture, number + 1)).collect();
    for (number, create) in creates.iter_mut().enumerate() {
        create.lane_id = LaneId::try_new(format!("l{number}")).unwrap();
        create.execution_kind = format!("\"}}\\{number}").into();
    }
    creates[0].namespace = Namespace::new("shop");
    fixture.engine.create_executions(creates).await.unwrap();
    let text = fixture.engine.metrics().await;
    let lines: Vec<_> =
        text.lines().filter_map(|line| line.strip_prefix("leasehold_executions_created_total")).collect();
    assert_eq!((lines.len(), lines[200]), (201, r#"{lane="other",kind="other"} 50"#));
    assert_eq!(lines[0], r#"{lane="l0",kind="\"}\\0",namespace="shop"} 1"#);
    assert!(text.contains("executions{lane=\"other\",state=\"waiting\"} 50\n"));
}

#[tokio::test]
async fn the_watchdog_finds_records_that_no_queue_or_timer_has() {
    let mut fixture = Fixture::new().await;
    fixture.crash().await;
    // Another node writes before this one notices that it was buried.
    fixture.store_view().bury_node(fixture.engine.identity().unwrap(), true).await.unwrap();
    let mut creates = Vec::from([1, 2, 3].map(|number| numbered(&fixture, number)));
    creates[0].delay_until = Some(START.plus(900_000));
    fixture.another().await.create_executions(creates).await.unwrap();
    assert_eq!(stats(&fixture, 1).await.stuck, [("no_timer".to_owned(), 1), ("not_queued".to_owned(), 2)].into());
    assert!(fixture.engine.metrics().await.contains("stuck_executions{reason=\"not_queued\"} 2\n"));
}

#[tokio::test]
async fn the_watchdog_finds_a_timer_and_a_commit_that_hang() {
    let mut fixture = Fixture::new().await;
    let delayed = CreateExecution { delay_until: Some(START.plus(21_000)), ..numbered(&fixture, 1) };
    fixture.engine.create_execution(delayed).await.unwrap();
    fixture.crash().await;
    fixture.plan.next_commit(CommitFault::DelayBefore(70_000));
    begin(&fixture, 2).await;
    assert_eq!(stats(&fixture, 1).await.stuck.len(), 0);
    fixture.plan.next_read(CallFault::Delay(70_000));
    fixture.pass(62).await;
    let expected = [("commit_overdue".to_owned(), 1), ("timer_overdue".to_owned(), 1)];
    assert_eq!(stats(&fixture, 0).await.stuck, expected.into());
    fixture.pass(12).await;
    assert_eq!(stats(&fixture, 0).await.stuck.len(), 0);
}

#[tokio::test]
async fn demand_is_refused_until_a_census_that_failed_is_through() {
    let mut fixture = Fixture::new().await;
    fixture.create().await;
    fixture.crash().await;
    fixture.no_reads();
    for expected in [Err("resource_exhausted"), Ok(1)] {
        let engine = fixture.engine.clone();
        let demand = spawn(async move { engine.read_lane_demand(ReadLaneDemand::new(LaneId::new("lane"))).await });
        settle().await;
        fixture.pass(1).await;
        assert_eq!(demand.await.unwrap().map(|lane| lane.demand).map_err(|error| error.code()), expected);
        fixture.plan.calm();
        fixture.pass(3).await;
    }
}

#[tokio::test]
async fn stored_work_has_its_counters_at_zero_after_a_restart_and_leaves_labels_for_new_work() {
    let mut fixture = Fixture::new().await;
    let of_kind = |fixture: &Fixture, number| CreateExecution {
        execution_kind: format!("k{number}").into(),
        ..numbered(fixture, number)
    };
    fixture.engine.create_executions((1..=250).map(|number| of_kind(&fixture, number)).collect()).await.unwrap();
    fixture.engine.cancel_execution(cancellation(numbered(&fixture, 2).execution_id)).await.unwrap();
    fixture.crash().await;
    assert!(stats(&fixture, 1).await.exact);
    fixture.engine.create_execution(of_kind(&fixture, 999)).await.unwrap();
    let text = fixture.engine.metrics().await;
    for kind in ["k1", "k2", "k999"] {
        assert!(
            text.contains(&format!("attempts_total{{lane=\"lane\",kind=\"{kind}\",result=\"failed\"}} 0\n")),
            "{kind}"
        );
    }
}
