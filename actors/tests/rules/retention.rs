//! Tests the sweep that runs by itself: its reads, its clock and an upgraded store.

use crate::bulk::{chain, work};
use crate::fixture::{Fixture, cancellation, settle};
use leasehold_backend::prelude::*;
use leasehold_backend::{Batch, Expected, Part};
use leasehold_contract::{
    Executions, FlowSpec, Flows, GetRetention, Leases, ReplayExecution, Retention, SetRetention, SubmitFlowOutcome,
    TrimRetention,
};
use leasehold_core::decision::{Change, ChangeSet};
use leasehold_core::handle::BackendTag;
use leasehold_core::ids::{ExecutionId, LaneId, Namespace, NodeId};
use leasehold_core::partition::Partition;
use leasehold_core::record::{Idempotency, IdempotencyKey, Record, RecordKey, RecordKind};
use leasehold_core::retention::DAY_MS;
use leasehold_memory::{CommitFault, Damage, MemoryStore};
use std::sync::Arc;
use std::time::Duration;

const HOME: Partition = Partition::flow(0);

async fn end(fixture: &Fixture, count: usize) {
    for _ in 0..count {
        fixture.engine.cancel_execution(cancellation(fixture.create().await)).await.unwrap();
    }
}

async fn keep(fixture: &Fixture, max_age_ms: Option<u64>, max_count: Option<u64>) {
    fixture.engine.set_retention(SetRetention { max_age_ms, max_count, ..SetRetention::default() }).await.unwrap();
}

fn stored(fixture: &Fixture) -> usize {
    fixture.store.keys(HOME).0.iter().filter(|key| matches!(key, RecordKey::Execution(_))).count()
}

async fn trouble(fixture: &Fixture) -> Option<String> {
    fixture.engine.get_retention(GetRetention::default()).await.unwrap().trouble
}

/// Starts a node whose lease survives leaps of the clock.
async fn lasting(store: MemoryStore) -> Fixture {
    Fixture::over(store, |options| options.node_lease = Duration::from_millis(9000 * DAY_MS)).await
}

#[tokio::test]
async fn a_new_store_is_not_read_until_something_is_due() {
    let fixture = lasting(MemoryStore::new()).await;
    end(&fixture, 3).await;
    fixture.pass(1).await;
    let reads = fixture.backend.reads();
    fixture.pass(130).await;
    assert_eq!((fixture.backend.reads(), stored(&fixture)), (reads, 3));
    fixture.clock.advance(30 * DAY_MS);
    fixture.pass(2).await;
    assert_eq!(stored(&fixture), 0);
    let reads = fixture.backend.reads();
    fixture.pass(130).await;
    assert_eq!(fixture.backend.reads(), reads);
}

#[tokio::test]
async fn a_store_stays_level_under_steady_load_and_across_a_crash() {
    let mut fixture = Fixture::new().await;
    keep(&fixture, None, Some(100)).await;
    let log = SetRetention { events: true, max_count: Some(100), ..SetRetention::default() };
    fixture.engine.set_retention(log).await.unwrap();
    for wave in 0..14 {
        end(&fixture, 101).await;
        if wave == 12 {
            fixture.crash().await;
            fixture.pass(60).await;
        }
        fixture.pass(3).await;
        let (keys, blobs) = fixture.store.keys(HOME);
        assert!((100..104).contains(&stored(&fixture)), "{} in wave {wave}", stored(&fixture));
        assert!(blobs.len() < 104 && keys.len() < 110);
        assert!(fixture.store_view().read_events(HOME, None, 1000).await.unwrap().len() <= 100);
    }
}

#[tokio::test]
async fn what_is_kept_longer_is_read_once_even_across_a_restart() {
    let mut fixture = lasting(MemoryStore::new()).await;
    end(&fixture, 1100).await;
    fixture.clock.advance(610_000);
    let lane_id = Some(LaneId::new("lane"));
    fixture.engine.set_retention(SetRetention { lane_id, forever: true, ..SetRetention::default() }).await.unwrap();
    keep(&fixture, Some(1000), None).await;
    fixture.pass(5).await;
    for restarts in [false, true] {
        if restarts {
            fixture.engine.shutdown().await;
            fixture.crash().await;
        }
        let before = fixture.backend.entries_read();
        fixture.engine.trim_retention(TrimRetention::default()).await.unwrap();
        assert!(fixture.backend.entries_read() - before < 200, "{} after {before}", fixture.backend.entries_read());
    }
    assert_eq!(stored(&fixture), 1100);
}

#[tokio::test]
async fn an_end_that_lands_behind_the_cursor_is_removed() {
    let fixture = Fixture::new().await;
    keep(&fixture, Some(1000), None).await;
    let id = fixture.create().await;
    fixture.plan.next_commit(CommitFault::DelayBefore(4000));
    let (ended, ()) = tokio::join!(fixture.engine.cancel_execution(cancellation(id)), async {
        settle().await;
        fixture.pass(3).await;
        assert_eq!(fixture.engine.trim_retention(TrimRetention::default()).await.unwrap().executions, 0);
        fixture.pass(4).await;
    });
    assert_eq!((ended.is_ok(), stored(&fixture)), (true, 0));
}

#[tokio::test]
async fn a_clock_that_leaps_ahead_removes_nothing_for_an_hour() {
    let fixture = lasting(MemoryStore::new()).await;
    end(&fixture, 1).await;
    fixture.clock.step_wall(400 * DAY_MS as i64);
    fixture.pass(130).await;
    assert_eq!((stored(&fixture), trouble(&fixture).await.unwrap().contains("clock jumped")), (1, true));
    fixture.clock.advance(3_600_000);
    fixture.pass(2).await;
    assert_eq!(stored(&fixture), 0);
}

#[tokio::test]
async fn a_start_under_a_clock_far_ahead_removes_nothing_for_an_hour_whatever_rule_is_set() {
    let mut fixture = Fixture::with(|options| options.node_lease = Duration::from_secs(4000)).await;
    end(&fixture, 1).await;
    fixture.engine.shutdown().await;
    fixture.clock.step_wall(400 * DAY_MS as i64);
    fixture.crash().await;
    keep(&fixture, Some(DAY_MS), None).await;
    fixture.pass(130).await;
    assert_eq!((stored(&fixture), trouble(&fixture).await.unwrap().contains("9598 hours past")), (1, true));
    fixture.clock.advance(3_600_000);
    fixture.pass(2).await;
    assert_eq!((stored(&fixture), trouble(&fixture).await), (0, None));
}

#[tokio::test]
async fn a_corrupt_attempt_keeps_its_execution_and_no_other() {
    let fixture = Fixture::new().await;
    let damaged = fixture.create().await;
    // More attempts than go with their execution in one step.
    for _ in 0..9 {
        let handle = fixture.claim().await.claimed.handle(BackendTag::Memory);
        fixture.engine.complete(&handle, None).await.unwrap();
        fixture.engine.replay_execution(ReplayExecution::new(damaged)).await.unwrap();
    }
    fixture.engine.cancel_execution(cancellation(damaged)).await.unwrap();
    fixture.plan.corrupt(Some(Damage::Attempts(damaged)));
    keep(&fixture, Some(1000), None).await;
    for _ in 0..2 {
        end(&fixture, 3).await;
        fixture.pass(4).await;
        assert_eq!(stored(&fixture), 1);
    }
    fixture.plan.corrupt(None);
    fixture.pass(61).await;
    assert_eq!(stored(&fixture), 0);
}

#[tokio::test]
async fn a_corrupt_log_neither_stops_nor_empties_the_others() {
    let fixture = Fixture::with(|options| options.partitions.num_flow_partitions = 2).await;
    let other = Partition::flow(1);
    let log = async |count: usize| {
        for partition in [HOME, other].into_iter().cycle().take(2 * count) {
            let id = ExecutionId::from_parts(partition.index, fixture.entropy.uuid());
            fixture.engine.create_execution(fixture.create_args(id)).await.unwrap();
            fixture.engine.cancel_execution(cancellation(id)).await.unwrap();
            fixture.clock.advance(1);
        }
        fixture.pass(3).await;
    };
    let length = async |partition| fixture.store_view().read_events(partition, None, 1000).await.unwrap().len();
    let rule = SetRetention { events: true, max_count: Some(10), ..SetRetention::default() };
    fixture.engine.set_retention(rule).await.unwrap();
    fixture.plan.corrupt(Some(Damage::Log(HOME)));
    log(20).await;
    log(20).await;
    assert_eq!((length(HOME).await, length(other).await), (40, 10));
    assert!(trouble(&fixture).await.unwrap().contains("corrupt entry"));

    // A new node finds the damage again, and must not make the other log pay for it.
    let mut fixture = fixture;
    fixture.crash().await;
    fixture.pass(70).await;
    let length = async |partition| fixture.store_view().read_events(partition, None, 1000).await.unwrap().len();
    assert_eq!(length(other).await, 10);

    fixture.plan.corrupt(None);
    fixture.pass(70).await;
    assert_eq!((length(HOME).await + length(other).await, trouble(&fixture).await), (10, None));
}

#[tokio::test]
async fn a_count_spares_what_ends_after_the_clock_stepped_back() {
    let fixture = lasting(MemoryStore::new()).await;
    keep(&fixture, None, Some(2)).await;
    end(&fixture, 3).await;
    fixture.pass(3).await;
    fixture.clock.step_wall(-3_600_000);
    fixture.pass(10).await;
    end(&fixture, 1).await;
    fixture.pass(3).await;
    assert_eq!(stored(&fixture), 3);
}

#[tokio::test]
async fn an_upgraded_store_keeps_everything_until_told_and_then_frees_its_old_keys() {
    let mut fixture = lasting(MemoryStore::new().upgraded()).await;
    end(&fixture, 1).await;
    let (live, store, node) = (fixture.create().await, fixture.store_view(), NodeId::from_uuid(fixture.entropy.uuid()));
    fixture.engine.shutdown().await;
    // Executions of earlier releases do not know their keys.
    let changes = [live, fixture.id()].map(|execution_id| {
        let key = IdempotencyKey { namespace: Namespace::new("test"), key: execution_id.plain().into() };
        let record =
            Record::Idempotency(Arc::new(Idempotency { key, execution_id, expires_at: crate::fixture::START }));
        Change { key: record.key(), old: None, new: Some(record) }
    });
    store.register_node(node, 1000).await.unwrap();
    let taken = store.take_partitions(node, 1, &[HOME], 0).await.unwrap()[0];
    let expected = Expected { partition: HOME, epoch: taken.epoch, nonce: 1, seq: 0 };
    let changes = ChangeSet { changes: changes.into(), ..ChangeSet::default() };
    let parts = vec![Part { expected, time: taken.time, first_event: 1, changes }];
    store.commit(&Batch { node, seq: 0, parts }).await.unwrap();
    store.bury_node(node, true).await.unwrap();

    fixture.crash().await;
    let after_a_year = async || {
        fixture.clock.advance(365 * DAY_MS);
        fixture.pass(3).await;
        (stored(&fixture), store.scan_idempotency(HOME, None, 9).await.unwrap().0.len())
    };
    assert_eq!(after_a_year().await, (2, 2));
    keep(&fixture, Some(1000), None).await;
    assert_eq!(after_a_year().await, (1, 1));
    fixture.engine.cancel_execution(cancellation(live)).await.unwrap();
    assert_eq!(after_a_year().await, (0, 0));
    assert!(!store.read_events(HOME, None, 1).await.unwrap().is_empty());
}

#[tokio::test]
async fn the_id_of_a_removed_flow_is_a_duplicate_for_the_window_of_a_key() {
    for (max_age_ms, max_count, policy, window_ms) in
        [(Some(1000), None, "{}", DAY_MS), (None, Some(1), r#"{"dedup_window_ms": 60000}"#, 60_000)]
    {
        let fixture = lasting(MemoryStore::new()).await;
        keep(&fixture, max_age_ms, max_count).await;
        let mut spec = chain(&fixture, &["a"]);
        spec.nodes[0].execution.policy_json = Some(policy.into());
        fixture.engine.submit_flow(spec.clone()).await.unwrap();
        work(&fixture, true).await;
        fixture.pass(1).await;
        end(&fixture, 1).await;
        fixture.pass(3).await;
        assert_eq!(fixture.engine.describe_flow(spec.flow_id).await, Ok(None));
        let repeated = fixture.engine.submit_flow(spec.clone()).await;
        assert_eq!(repeated, Ok(SubmitFlowOutcome::AlreadySatisfied { node_count: 1, edge_count: 0 }));
        let other = FlowSpec { flow_kind: "other".to_owned(), ..spec.clone() };
        assert_eq!(fixture.engine.submit_flow(other).await.unwrap_err().code(), "invalid_input");
        assert_eq!(work(&fixture, true).await, 0);

        fixture.clock.advance(window_ms - 4000);
        fixture.pass(2).await;
        let kinds = fixture.store.keys(HOME).0.iter().filter_map(|key| Some(key.kept()?.0)).collect::<Vec<_>>();
        assert!(!kinds.contains(&RecordKind::RemovedFlow) && !kinds.contains(&RecordKind::Reminder), "{kinds:?}");
        assert!(matches!(fixture.engine.submit_flow(spec).await, Ok(SubmitFlowOutcome::Submitted { .. })));
    }
}

fn rule(json: &str) -> SetRetention {
    serde_json::from_str(json).unwrap()
}

/// Ends one execution as failed, and then 60 as cancelled.
async fn one_failure_among_many(fixture: &Fixture) {
    fixture.create().await;
    work(fixture, false).await;
    fixture.pass(1).await;
    end(fixture, 60).await;
    fixture.pass(1).await;
}

#[tokio::test]
async fn a_failure_outlasts_a_count_for_its_own_time() {
    for lane in ["null", r#""lane""#] {
        let mut fixture = Fixture::new().await;
        let rule = rule(&format!(r#"{{"lane": {lane}, "max_count": 20, "keep_failed_ms": 100000}}"#));
        fixture.engine.set_retention(rule).await.unwrap();
        one_failure_among_many(&fixture).await;
        fixture.pass(3).await;
        assert_eq!(stored(&fixture), 21);
        fixture.crash().await;
        fixture.pass(70).await;
        assert_eq!(stored(&fixture), 21);
        fixture.pass(8).await;
        assert_eq!(stored(&fixture), 20);
    }
}

#[tokio::test]
async fn a_dry_run_counts_what_would_go_and_sets_nothing() {
    let fixture = Fixture::new().await;
    one_failure_among_many(&fixture).await;
    let entries = fixture.store_view().read_events(HOME, None, 1000).await.unwrap().len() as u64;
    for (json, executions, events) in [
        (r#"{"max_age_ms": 1000}"#, 61, 0),
        (r#"{"max_age_ms": 1001}"#, 1, 0),
        (r#"{"max_count": 20}"#, 41, 0),
        (r#"{"max_count": 20, "keep_failed_ms": 9000}"#, 40, 0),
        (r#"{"max_count": 20, "lane": "other"}"#, 0, 0),
        (r#"{"max_count": 20, "events": true}"#, 0, entries - 20),
        (r#"{"max_age_ms": 1001, "events": true}"#, 0, entries - 60),
    ] {
        let mut rule = rule(json);
        rule.dry_run = true;
        let counted = fixture.engine.set_retention(rule).await.unwrap().would_remove.unwrap();
        assert_eq!((counted.executions, counted.events, counted.is_partial), (executions, events, false), "{json}");
    }
    fixture.pass(3).await;
    assert_eq!(stored(&fixture), 61);
}
