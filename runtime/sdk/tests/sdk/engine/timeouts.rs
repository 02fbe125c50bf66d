//! Work that runs one at a time does so also around a timeout, for as long as its worker's grace.

use crate::engine::races::World;
use leasehold_core::ids::QuotaPolicyId;
use leasehold_sdk::Quota;
use leasehold_sdk::{Cancel, Data, HandlerError, Payload, Steps, Submission, TaskInfo, WorkerBuilder};
use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);

/// The first try of job 1 has its effect after 12 s, whatever its token says.
async fn slow(Payload(job): Payload<u8>, task: TaskInfo, world: Data<World>) {
    if job == 1 && task.retry_count == 0 {
        world.timer(12_000).await;
    }
    world.note(&job.to_string());
}

/// Runs job 1 with a timeout of a second, and then job 2. Returns their effects and the seconds until both have ended.
async fn run(
    prepare: fn(WorkerBuilder) -> WorkerBuilder,
    one_at_a_time: fn(Submission) -> Submission,
) -> (String, u64) {
    let (rig, world, worker) = World::start().await;
    rig.client.put_quota(Quota::named("one").max_concurrent(1)).await.unwrap();
    prepare(worker).start().await.unwrap();
    let submit = |job: u8| one_at_a_time(rig.client.submit_json("job", &job));
    let first = submit(1).timeout(SECOND).retries(1).await.unwrap().execution_id;
    rig.settle().await;
    for id in [first, submit(2).await.unwrap().execution_id] {
        assert!(rig.outcome(id).await.is_success());
    }
    (world.effects().concat(), rig.clock_ms() / 1000)
}

fn ordered(submission: Submission) -> Submission {
    submission.ordered_by("acme")
}

#[tokio::test]
async fn a_key_waits_for_a_try_that_has_timed_out_and_no_longer() {
    assert_eq!(run(|worker| worker.on("job", slow), ordered).await, ("112".into(), 12));
    let outlasting = |worker: WorkerBuilder| worker.lease_ttl(SECOND * 3).cancel_grace(SECOND * 20).on("job", slow);
    assert_eq!(run(outlasting, ordered).await, ("112".into(), 12));
}

#[tokio::test]
async fn a_key_goes_on_when_a_late_try_fails_or_obeys_its_token() {
    async fn failing(job: Payload<u8>, task: TaskInfo, world: Data<World>) -> Result<(), HandlerError> {
        let fails = job.0 == 1 && task.retry_count == 0;
        world.timer(if fails { 1500 } else { 0 }).await;
        world.note(&job.0.to_string());
        if fails { Err(HandlerError::transient("late")) } else { Ok(()) }
    }
    async fn obeying(job: Payload<u8>, task: TaskInfo, world: Data<World>, Cancel(token): Cancel) {
        token.run_until_cancelled(slow(job, task, world)).await;
    }
    assert_eq!(run(|worker| worker.on("job", failing), ordered).await, ("112".into(), 2));
    assert_eq!(run(|worker| worker.on("job", obeying), ordered).await, ("12".into(), 2));
}

#[tokio::test]
async fn a_key_waits_no_longer_than_the_grace() {
    let (effects, seconds) = run(|worker| worker.lease_ttl(SECOND * 3).on("job", slow), ordered).await;
    assert!(effects == "12" && (4..=6).contains(&seconds), "{effects} after {seconds} s");
}

#[tokio::test]
async fn a_body_that_ends_after_the_timeout_is_stored_before_the_retry() {
    async fn stepping(Payload(job): Payload<u8>, steps: Steps, world: Data<World>) -> Result<(), HandlerError> {
        Ok(world.act(&steps, &job.to_string(), if job == 1 { 12_000 } else { 0 }).await.map(drop)?)
    }
    assert_eq!(run(|worker| worker.on("job", stepping), ordered).await, ("12".into(), 12));
}

#[tokio::test]
async fn the_slot_of_a_quota_waits_too_and_other_work_does_not() {
    let (effects, seconds) = run(|worker| worker.on("job", slow), |job| job.quota(QuotaPolicyId::named("one"))).await;
    assert_eq!((effects.len(), seconds), (3, 12), "{effects}");
    assert_eq!(run(|worker| worker.on("job", slow), |job| job).await, ("21".into(), 2));
}
