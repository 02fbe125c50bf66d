//! Work that finishes while the store is away is stored when it returns, long after the lease's time.

use crate::engine::rig::{Rig, limited, plain};
use leasehold_backend::Clock;
use leasehold_contract::{PollTasks, Work};
use leasehold_core::ids::PollId;
use leasehold_core::state::PublicState;
use leasehold_memory::{CommitFault, FaultPlan};
use leasehold_sdk::{Cancel, Data, FleetOptions, HandlerError, Steps};
use std::sync::{Arc, Mutex};
use std::time::Duration;

const OUTAGE: Duration = Duration::from_mins(3);

#[derive(Clone)]
struct World {
    clock: Arc<dyn Clock>,
    runs: Arc<Mutex<Vec<&'static str>>>,
}

impl World {
    async fn work(&self, name: &'static str) -> Result<(), HandlerError> {
        self.runs.lock().unwrap().push(name);
        // tidy: sleep because the clock is the test's own
        self.clock.sleep(Duration::from_secs(4)).await;
        Ok(())
    }
}

async fn failure(world: Data<World>) -> Result<(), HandlerError> {
    world.work("failure").await?;
    Err(HandlerError::permanent("no").with_category("own"))
}

async fn step(world: Data<World>, steps: Steps) -> Result<(), HandlerError> {
    Ok(steps.run("step", |_| world.work("step")).await?)
}

/// Returns early when it is cancelled.
async fn long(world: Data<World>, Cancel(token): Cancel) -> &'static str {
    // tidy: sleep because the clock is the test's own
    token.run_until_cancelled(world.clock.sleep(OUTAGE)).await.map_or("half", |()| "whole")
}

async fn outlives(begin: fn(&FaultPlan)) {
    let rig = Rig::start().await;
    let world = World { clock: rig.clock.clone(), runs: Arc::default() };
    let worker = rig.worker().data(world.clone()).on("failure", failure).on("step", step).on("long", long);
    worker.on("result", |world: Data<World>| async move { world.work("result").await }).start().await.unwrap();
    let in_time = rig.submit("result", &limited(20_000)).await;
    let late = rig.submit("result", &limited(3000)).await;
    let failed = rig.submit("failure", &plain()).await;
    let stepped = rig.submit("step", &plain()).await;
    let cut_off = rig.submit("long", &plain()).await;
    rig.pass(Duration::from_secs(1)).await;
    begin(&rig.faults);
    rig.pass(OUTAGE).await;
    rig.faults.calm();
    assert_eq!(rig.outcome(in_time).await.public_state, PublicState::Completed);
    assert_eq!(rig.outcome(late).await.public_state, PublicState::Expired);
    assert!(rig.outcome(stepped).await.is_success());
    assert_eq!(rig.outcome(cut_off).await.result.unwrap(), "whole");
    assert_eq!(rig.failures(failed).await, [Some("own".to_owned())]);
    let mut runs = world.runs.lock().unwrap();
    runs.sort_unstable();
    assert_eq!(*runs, ["failure", "result", "result", "step"]);
}

#[tokio::test]
async fn finished_work_outlives_a_store_that_refuses_all_commits() {
    outlives(|faults| (0..100_000).for_each(|_| faults.next_commit(CommitFault::Busy))).await;
}

#[tokio::test]
async fn finished_work_outlives_a_store_that_hangs() {
    outlives(|faults| (0..100).for_each(|_| faults.next_commit(CommitFault::DelayBefore(OUTAGE.as_millis() as u64))))
        .await;
}

#[tokio::test]
async fn only_a_repeat_finds_the_task_of_its_poll_and_gets_a_whole_lease() {
    let rig = Rig::start().await;
    let options = FleetOptions::new("w".parse().unwrap(), "w-1".parse().unwrap(), vec!["default".parse().unwrap()]);
    let poll = async |id| {
        let poll = PollTasks { request_id: Some(id), ..options.poll(1, Duration::from_secs(1)) };
        rig.until(rig.engine.poll_tasks(poll)).await.unwrap().pop().map(|task| task.claimed)
    };
    rig.submit("work", &plain()).await;
    let first = poll(PollId(1).first()).await.unwrap();
    assert!(poll(PollId(1).first()).await.is_none());
    assert!(poll(PollId(2).repeat()).await.is_none());
    let again = poll(PollId(1).repeat()).await.unwrap();
    assert_eq!(again.fence(), first.fence());
    assert_eq!(again.lease_expires_at, rig.clock.now().plus(again.lease_ttl_ms));
}
