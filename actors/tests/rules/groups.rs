//! Tests the cut-off of a group against the inbox, steps of the clock and outages.

use crate::fixture::{Fixture, settle};
use leasehold_backend::prelude::*;
use leasehold_contract::{Bulk, CancelGroup, CreateExecution, Executions};
use leasehold_core::partition::Partition;
use leasehold_core::record::RecordKind;
use leasehold_memory::inbox;

const DAY_MS: u64 = 86_400_000;

fn root(fixture: &Fixture) -> CreateExecution {
    CreateExecution { policy_json: Some(r#"{"group":"g"}"#.into()), ..fixture.create_args(fixture.id()) }
}

async fn cancel(fixture: &Fixture) -> u64 {
    let mut args = CancelGroup::new("g");
    args.namespace = Some(root(fixture).namespace);
    args.wait_ms = None;
    let answer = fixture.engine.cancel_group(args).await.unwrap();
    assert_eq!(answer.next, None);
    answer.cancelled
}

/// Counts the cut-off and the timers in the first partition.
async fn rows(fixture: &Fixture) -> usize {
    let home = Partition::flow(0);
    let key = RecordKind::GroupCancel.key(&[root(fixture).namespace.as_str().as_bytes(), b"\0g"]);
    let records = fixture.backend.load(home, &[key], &[]).await.unwrap().records;
    let timers = fixture.backend.scan_kept(home, RecordKind::Timer.into(), None, 10).await.unwrap();
    records.iter().flatten().count() + timers.len()
}

#[tokio::test]
async fn a_root_that_is_still_in_the_inbox_is_cancelled() {
    let fixture = Fixture::open_to_outside_writers().await;
    settle().await;
    inbox::create(&fixture.store, &root(&fixture)).unwrap();
    assert_eq!(cancel(&fixture).await, 1);
}

#[tokio::test]
async fn a_root_from_before_a_step_back_of_the_clock_is_cancelled_and_a_later_one_runs() {
    let fixture = Fixture::new().await;
    fixture.engine.create_execution(root(&fixture)).await.unwrap();
    fixture.clock.step_wall(-3_600_000);
    fixture.pass(10).await;
    assert_eq!(cancel(&fixture).await, 1);
    let later = fixture.engine.create_execution(root(&fixture)).await.unwrap().execution_id();
    assert_eq!(fixture.claim().await.claimed.execution_id, later);
}

#[tokio::test]
async fn a_cut_off_goes_a_day_after_the_last_cancel_or_after_an_outage() {
    let fixture = Fixture::new().await;
    cancel(&fixture).await;
    cancel(&fixture).await;
    assert_eq!(rows(&fixture).await, 2);
    for (jump_ms, left) in [(3 * DAY_MS, 2), (DAY_MS, 0)] {
        fixture.clock.step_wall(jump_ms.cast_signed());
        fixture.pass(20).await;
        assert_eq!(rows(&fixture).await, left);
    }
}
