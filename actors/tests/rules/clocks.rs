//! Clocks that step, and machines that sleep.

use crate::fixture::{Fixture, settle};
use futures::FutureExt;
use leasehold_actors::apps::fleet::{FleetHandle, FleetOptions, HandlerContext, HandlerOutcome};
use leasehold_backend::Clock;
use leasehold_contract::{Executions, FailureReason, Leases, Maintenance, Reads, Work};
use leasehold_core::backoff::FailureClass;
use leasehold_core::handle::BackendTag;
use leasehold_core::ids::ExecutionId;
use leasehold_core::state::PublicState;
use std::sync::Arc;
use std::time::Duration;

const HOUR_MS: u64 = 3_600_000;
const YEARS_MS: i64 = 100_000_000_000;

async fn due_in(fixture: &Fixture, ms: u64) -> ExecutionId {
    let id = fixture.id();
    let mut args = fixture.create_args(id);
    args.delay_until = Some(fixture.clock.now().plus(ms));
    fixture.engine.create_execution(args).await.unwrap();
    id
}

async fn backing_off(fixture: &Fixture) -> ExecutionId {
    let id = fixture.id();
    let mut args = fixture.create_args(id);
    args.policy_json = Some(r#"{"retry_policy":{"max_retries":1,"backoff":{"type":"fixed","delay_ms":60000}}}"#.into());
    fixture.engine.create_execution(args).await.unwrap();
    let handle = fixture.claim().await.claimed.handle(BackendTag::Memory);
    let reason = FailureReason { message: "again".into(), detail: None };
    fixture.engine.fail(&handle, reason, FailureClass::Transient).await.unwrap();
    id
}

async fn state(fixture: &Fixture, id: ExecutionId) -> PublicState {
    fixture.engine.read_execution_state(id).await.unwrap().unwrap()
}

#[tokio::test]
async fn a_clock_that_was_years_ahead_is_forgotten_with_a_restart() {
    let mut fixture = Fixture::new().await;
    fixture.clock.step_wall(YEARS_MS);
    fixture.pass(6).await;
    let retry = backing_off(&fixture).await;
    fixture.clock.step_wall(-YEARS_MS);
    fixture.crash().await;
    // The dead node's lease lies years ahead too.
    fixture.pass(16).await;
    assert_eq!(fixture.engine.server_time_ms().await.unwrap(), fixture.clock.now());
    let later = due_in(&fixture, HOUR_MS).await;
    fixture.pass(60).await;
    assert_eq!(state(&fixture, later).await, PublicState::Delayed);
    assert_eq!(state(&fixture, retry).await, PublicState::Waiting);
}

#[tokio::test]
async fn dates_are_right_one_heartbeat_after_a_night_of_sleep() {
    let fixture = Fixture::new().await;
    let (night, morning) = (due_in(&fixture, 7 * HOUR_MS).await, due_in(&fixture, 9 * HOUR_MS).await);
    fixture.clock.suspend(8 * HOUR_MS);
    fixture.pass(6).await;
    assert_eq!(state(&fixture, night).await, PublicState::Waiting);
    assert_eq!(state(&fixture, morning).await, PublicState::Delayed);
}

#[tokio::test]
async fn more_backoffs_than_a_page_keep_their_length_over_a_step_either_way() {
    for by_ms in [YEARS_MS, -YEARS_MS] {
        let fixture = Fixture::with(|options| (options.cache_bytes, options.due_turn) = (0, 512)).await;
        for _ in 0..300 {
            backing_off(&fixture).await;
        }
        fixture.clock.step_wall(by_ms);
        fixture.pass(59).await;
        assert_eq!(fixture.engine.poll_tasks(fixture.poll(256, 0)).await.unwrap().len(), 0);
        fixture.pass(1).await;
        for count in [256, 44] {
            assert_eq!(fixture.engine.poll_tasks(fixture.poll(256, 0)).await.unwrap().len(), count);
        }
    }
}

#[tokio::test]
async fn a_woken_node_answers_nothing_from_memory_for_a_partition_that_another_has_taken() {
    let fixture = Fixture::new().await;
    let id = fixture.create().await;
    let handle = fixture.claim().await.claimed.handle(BackendTag::Memory);
    fixture.clock.suspend(HOUR_MS);
    let _second = fixture.another().await;
    settle().await;
    let repeat = fixture.engine.create_execution(fixture.create_args(id)).await;
    assert_eq!(repeat.unwrap_err().code(), "partition_unavailable");
    assert!(fixture.engine.renew(&handle).await.unwrap_err().is_retryable());
}

#[tokio::test]
async fn a_standby_leaves_a_live_node_alone_when_the_clock_steps_back() {
    let fixture = Fixture::new().await;
    let (second, first) = (fixture.another().await, fixture.engine.identity());
    fixture.clock.step_wall(-YEARS_MS);
    fixture.pass(60).await;
    assert_eq!((fixture.engine.identity(), second.status().await.unwrap().served), (first, 0));
}

#[tokio::test]
async fn a_fleet_keeps_renewing_over_a_step_either_way() {
    for by_ms in [YEARS_MS, -YEARS_MS] {
        let fixture = Fixture::new().await;
        let (id, worker) = (fixture.create().await, fixture.poll(1, 0));
        let handler = |_, context: HandlerContext| {
            context
                .engine()
                .env()
                .clock
                .sleep(Duration::from_secs(100)) // tidy: sleep because the test moves this clock
                .map(|()| HandlerOutcome::Complete(None))
                .boxed()
        };
        let options = FleetOptions::new(worker.worker_id, worker.worker_instance_id, worker.lanes);
        let _fleet = FleetHandle::start(fixture.engine.clone(), options, Arc::new(handler)).await.unwrap();
        fixture.pass(1).await;
        fixture.clock.step_wall(by_ms);
        fixture.pass(102).await;
        assert_eq!(state(&fixture, id).await, PublicState::Completed, "{by_ms}");
    }
}
