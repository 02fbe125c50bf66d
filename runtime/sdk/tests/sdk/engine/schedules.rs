//! Schedules that clients store and workers declare.

use super::rig::{Rig, retries};
use leasehold_contract::{ListSchedules, ScheduleState};
use leasehold_core::time::TimestampMs;
use leasehold_sdk::{CatchUp, Json, Overlap, Payload, Schedule, ScheduleOutcome};
use std::time::Duration;

const MINUTE: Duration = Duration::from_secs(60);

fn daily(name: &str) -> Schedule {
    Schedule::cron(name, "30 2 * * *").time_zone("Europe/Berlin").submit("double", &21)
}

async fn states(rig: &Rig) -> Vec<(String, ScheduleState)> {
    rig.settle().await;
    let page = rig.until(rig.client.list_schedules(ListSchedules::default())).await.unwrap();
    page.items.into_iter().map(|schedule| (schedule.name, schedule.state)).collect()
}

#[tokio::test]
async fn a_worker_runs_the_schedule_that_it_declares() {
    let rig = Rig::start().await;
    let worker = rig.worker().on("double", async |Payload(number): Payload<u64>| Json(number * 2));
    let each_minute = Schedule::every("tick", MINUTE).submit("double", &21);
    rig.until(worker.schedules("maths", [each_minute]).schedules("maths", [daily("night")]).start()).await.unwrap();
    rig.pass(MINUTE).await;
    assert_eq!(states(&rig).await.len(), 2);
    let runs = rig.until(rig.client.schedule("maths:tick").get()).await.unwrap().schedule.unwrap().runs;
    assert_eq!(runs.len(), 1);
    assert_eq!(rig.outcome(runs[0].execution_id.unwrap()).await.json::<u64>().unwrap(), 42);
}

#[tokio::test]
async fn an_old_worker_undoes_no_deployment_until_the_new_one_is_gone() {
    use ScheduleState::{Active, Retired};
    let rig = Rig::start().await;
    rig.until(rig.worker().schedules("app", [daily("a")]).start()).await.unwrap();
    let new = rig.until(rig.worker().schedules("app", [daily("b")]).start()).await.unwrap();
    rig.pass(5 * MINUTE).await;
    assert_eq!(states(&rig).await, [("app:a".to_owned(), Retired), ("app:b".to_owned(), Active)]);
    rig.until(new.drain(Duration::ZERO)).await;
    rig.pass(5 * MINUTE).await;
    assert_eq!(states(&rig).await, [("app:a".to_owned(), Active), ("app:b".to_owned(), Retired)]);
}

#[tokio::test]
async fn a_wrong_schedule_or_worker_starts_and_declares_nothing() {
    let rig = Rig::start().await;
    for (worker, second, words) in [
        (rig.worker(), Schedule::cron("b", "0 0 30 2 *").submit("x", &()), "never matches"),
        (rig.worker(), daily("a"), "a appears more than once"),
        (rig.worker(), daily("b").lane(""), "schedule b: lane"),
        (rig.worker(), daily("b").ends_at(TimestampMs(1_800_000_000)), "as seconds"),
        (rig.worker(), daily("b").namespace("other"), "must use the same namespace"),
        (rig.worker().slots(0), daily("b"), "slots"),
    ] {
        let error = rig.until(worker.schedules("app", [daily("a"), second]).start()).await.unwrap_err();
        assert!(error.to_string().contains(words), "{error}");
    }
    assert_eq!(states(&rig).await, []);
}

#[tokio::test]
async fn a_client_stores_and_controls_a_schedule_in_its_namespace() {
    let rig = Rig::start().await;
    let quota = uuid::Uuid::from_u128(7);
    rig.quota(quota.into()).await;
    let schedule = Schedule::every("sync", MINUTE).namespace("shop").quota(quota.into()).lane("slow").priority(5);
    let schedule = schedule.submit("pull", &[1]).policy(&retries(2)).overlap(Overlap::Allow).catch_up(CatchUp::All);
    let put = rig.until(rig.client.put_schedule(schedule)).await.unwrap();
    assert_eq!((put.outcome, put.upcoming.len()), (ScheduleOutcome::Created, 5));
    assert_eq!(rig.until(rig.client.schedule("sync").get()).await.unwrap().outcome, ScheduleOutcome::NotFound);

    let sync = rig.client.schedule("sync").namespace("shop");
    let work = rig.until(sync.get()).await.unwrap().execution.unwrap();
    assert_eq!((work.lane_id.unwrap().as_str(), work.priority, work.payload.unwrap().get()), ("slow", 5, "[1]"));
    let policy = work.policy.unwrap().to_string();
    assert!(policy.contains(&quota.to_string()) && policy.contains(r#""max_retries":2"#), "{policy}");
    assert_eq!(rig.until(sync.pause()).await.unwrap().outcome, ScheduleOutcome::Paused);
    for outcome in [ScheduleOutcome::Started, ScheduleOutcome::Duplicate] {
        assert_eq!(rig.until(sync.trigger(Some("once"))).await.unwrap().outcome, outcome);
    }
    let end = put.upcoming[0].0;
    let filled = rig.until(sync.backfill(end.minus(1001 * 60_000)..end, false)).await.unwrap();
    assert_eq!((filled.created, filled.existing, filled.next), (1001, 0, None));
    assert_eq!(rig.until(sync.resume()).await.unwrap().outcome, ScheduleOutcome::Resumed);
    assert_eq!(rig.until(sync.delete()).await.unwrap().outcome, ScheduleOutcome::Deleted);
}
