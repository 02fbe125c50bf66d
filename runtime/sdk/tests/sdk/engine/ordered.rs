//! Tasks that are ordered by a key, take fair turns, or spread over partitions.

use crate::engine::log::Log;
use crate::engine::rig::{Rig, request};
use crate::engine::stage::{held, stage};
use futures::FutureExt;
use futures::future::try_join_all;
use leasehold_contract::{Controls, DescribeLane, DescribeMailbox, EventFamily, Reads, Streams, Subscribe};
use leasehold_core::ids::{ExecutionId, LaneId};
use leasehold_core::policy::{Backoff, ExecutionPolicy};
use leasehold_core::state::PublicState;
use leasehold_sdk::{Child, Data, HandlerError, Json, OnFailure, Payload, Schedule, Steps};
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

type Seen = Arc<Mutex<Vec<String>>>;

async fn deliver(Payload(event): Payload<String>, steps: Steps, seen: Data<Seen>) -> Result<(), HandlerError> {
    let post = steps.run("post", |step| {
        std::future::ready(match &*event {
            "rejected" => Err(HandlerError::permanent("gone")),
            "flaky" | "broken" if step.retry_count() < 5 => Err(HandlerError::transient("down")),
            _ => Ok(()),
        })
    });
    if event == "broken" { post.retries(0) } else { post.backoff(Backoff::Fixed { delay_ms: 10 }) }.await?;
    seen.lock().unwrap().push(event);
    Ok(())
}

#[tokio::test]
async fn a_key_keeps_its_order_and_only_a_failure_that_nobody_chose_pauses_it() {
    let (rig, seen) = (Rig::start().await, Seen::default());
    rig.worker().data(seen.clone()).on("deliver", deliver).start().await.unwrap();
    let event = |name: &str| rig.client.submit_json("deliver", &name).ordered_by("acme");
    let skipped = event("broken").on_failure(OnFailure::Skip);
    let events =
        [event("flaky"), event("rejected"), skipped, event("next").priority(9), event("broken"), event("held")];
    let poison = try_join_all(events.map(IntoFuture::into_future)).await.unwrap()[4].execution_id;
    rig.outcome(poison).await;
    rig.outcome(event("apart").mailbox("other").await.unwrap().execution_id).await;
    assert_eq!(*seen.lock().unwrap(), ["flaky", "next", "apart"]);
    let mailbox = rig.engine.describe_mailbox(DescribeMailbox::new("ordered", "acme")).await.unwrap();
    assert_eq!((mailbox.paused.unwrap().poison, mailbox.count), (Some(poison), 1));
    let keyless = rig.client.submit("deliver", "").on_failure(OnFailure::Skip).await;
    assert!(keyless.unwrap_err().to_string().contains("ordered_by"));
}

#[tokio::test]
async fn a_later_batch_does_not_overtake_a_submission_without_room() {
    let rig = Rig::start().await;
    rig.settle().await;
    rig.faults.next_commit(leasehold_memory::CommitFault::Full);
    let event = || rig.client.submit("deliver", "").ordered_by("acme");
    let invalid = (0..499).map(|_| rig.client.submit("deliver", "").lane(""));
    let answers = rig.until(rig.client.submit_many(invalid.chain([event(), event()]))).await;
    assert!(answers[500].as_ref().unwrap_err().to_string().contains("was not sent"), "{:?}", &answers[499..]);
}

#[tokio::test]
async fn children_spread_and_they_and_schedules_take_a_fair_key() {
    async fn parent(steps: Steps) -> Result<Json<BTreeSet<u16>>, HandlerError> {
        let child = |number| steps.spawn(("child", number), Child::new("child", "").spread().lane("a").fair_key("k"));
        let children: Vec<_> = (0..8).map(child).collect();
        steps.all::<()>(children.clone()).await?;
        let ids = try_join_all(children.iter().map(leasehold_sdk::Spawned::id)).await?;
        Ok(Json(ids.iter().map(ExecutionId::partition).collect()))
    }
    let (rig, second) = (Rig::start().await, Duration::from_secs(1));
    rig.worker().lanes(["default", "a"]).on("parent", parent).on("child", || async {}).start().await.unwrap();
    let id = rig.client.submit("parent", "").await.unwrap().execution_id;
    assert!(rig.outcome(id).await.json::<Vec<u16>>().unwrap().len() > 1);
    rig.client.put_schedule(Schedule::every("s", second).submit("child", &()).lane("b").fair_key("k")).await.unwrap();
    rig.pass(second * 3).await;
    for (lane, is_fair) in [("a", true), ("b", true), ("default", false)] {
        let described = rig
            .engine
            .describe_lane(DescribeLane { lane_id: LaneId::new(lane), limit: None, wait_ms: None })
            .await
            .unwrap();
        assert_eq!(described.fair, is_fair, "{lane}");
    }
}

#[tokio::test]
async fn a_fair_lane_cuts_the_prefetch_to_the_slots() {
    let (rig, log, (stage, _signals)) = (Rig::start().await, Log::start(), stage());
    let flood = rig.client.submit_many((0..30).map(|_| rig.client.submit("held", "").fair_key("acme"))).await;
    let leases = Subscribe { family: Some(EventFamily::Lease), ..Subscribe::default() };
    let mut events = rig.client.events(leases).await.unwrap();
    rig.worker().slots(2).prefetch(20).data(stage).on("held", held).start().await.unwrap();
    rig.pass(Duration::from_secs(1)).await;
    let states = flood.into_iter().map(|one| rig.engine.read_execution_state(one.unwrap().execution_id));
    let states = try_join_all(states).await.unwrap();
    assert_eq!(states.iter().filter(|state| **state == Some(PublicState::Active)).count(), 4);
    let seen = std::iter::from_fn(|| events.next().now_or_never()).count();
    assert!((4..8).contains(&seen), "{seen} events; no further task is claimed, not even to be given back");
    log.has(1, &["prefetch is limited"]);
}

#[tokio::test]
async fn a_submission_an_ordered_child_and_a_schedule_each_have_their_hook() {
    use leasehold_sdk::{Failure, FindExecution, Hook};
    async fn parent(steps: Steps) -> Result<(), HandlerError> {
        let child = steps.spawn("child", Child::new("child", "").ordered_by("k").after_failure("alert"));
        Ok(steps.all::<()>([child]).await.map(drop)?)
    }
    let (rig, told) = (Rig::start().await, Arc::new(Mutex::new(Vec::<String>::new())));
    let alert = async |Payload(failure): Payload<Failure>, Data(told): Data<Arc<Mutex<Vec<String>>>>| {
        told.lock().unwrap().push(failure.kind);
    };
    let fail = async || Err::<(), _>(HandlerError::permanent("no"));
    let worker = rig.worker().lanes(["default", "a"]).data(told.clone()).on("alert", alert);
    worker.on("parent", parent).on("child", fail).on("run", fail).start().await.unwrap();
    let submission = rig.client.submit("parent", "").singleton("ann").delay(Duration::from_secs(1));
    let id = submission.after_failure(Hook::new("alert").lane("a")).await.unwrap().execution_id;
    for (key, holder) in [("ann", Some(id)), ("bob", None)] {
        let found = rig.client.find(FindExecution::singleton("parent", key)).await.unwrap();
        assert_eq!(found.map(|found| found.execution_id), holder);
    }
    let schedule = Schedule::every("s", Duration::from_secs(1)).submit("run", &()).after_failure("alert");
    rig.client.put_schedule(schedule).await.unwrap();
    rig.pass(Duration::from_secs(3)).await;
    assert_eq!(
        told.lock().unwrap().iter().map(String::as_str).collect::<BTreeSet<_>>(),
        ["child", "parent", "run"].into()
    );
}

#[tokio::test]
async fn retries_and_a_timeout_override_only_their_members_of_a_policy() {
    let rig = Rig::start().await;
    let given = r#"{"max_retries": 1, "retryable_categories": ["a"], "timeout_policy": {"attempt_timeout_ms": 9}}"#;
    for (given, categories) in [(given, 1), ("", 0)] {
        let submission = rig.client.submit("kind", "").retries(7).timeout(Duration::from_micros(1)).policy_json(given);
        let json = request(submission).await.policy_json.unwrap();
        let policy: ExecutionPolicy = serde_json::from_slice(&json).unwrap();
        let retry = policy.retry_policy.unwrap();
        assert_eq!((retry.max_retries, retry.retryable_categories.len()), (7, categories));
        assert_eq!(policy.timeout_policy.unwrap().attempt_timeout_ms, Some(1));
    }
}
