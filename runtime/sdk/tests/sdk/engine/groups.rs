//! Groups, start deadlines and the delay of a child.

use crate::engine::log::Log;
use crate::engine::rig::Rig;
use leasehold_contract::{Looking, ReadExecutionPolicy};
use leasehold_core::state::PublicState;
use leasehold_sdk::{Child, HandlerError, Steps};
use std::time::Duration;

const MINUTE: Duration = Duration::from_mins(1);

#[tokio::test]
async fn a_submit_into_the_own_group_is_logged_and_so_is_a_duplicate_in_another() {
    let (log, rig) = (Log::start(), Rig::start().await);
    let client = rig.client.clone();
    let handler = move |steps: Steps| {
        let client = client.clone();
        async move {
            for group in ["own", "other"] {
                let next = || client.submit("next", "").lane("idle").group(group).idempotency_key("k");
                steps.run(group, |_| async { Ok::<_, HandlerError>(next().await?.duplicate) }).await?;
            }
            Ok::<_, HandlerError>(())
        }
    };
    let _worker = rig.worker().on("page", handler).start().await.unwrap();
    rig.outcome(rig.client.submit("page", "").group("own").await.unwrap().execution_id).await;
    log.has(1, &["its own group"]);
    log.has(1, &["differs=\"policy\""]);
}

#[tokio::test]
async fn a_replayed_parent_resumes_the_child_that_the_cancel_of_its_group_has_ended() {
    let rig = Rig::start().await;
    let parent = |steps: Steps| async move {
        let near = steps.spawn("near", Child::json("child", &()).delay(MINUTE));
        let far = steps.spawn("far", Child::json("child", &()).delay(MINUTE).spread());
        near.result::<()>().await?;
        Ok::<_, HandlerError>(far.result::<()>().await?)
    };
    let worker = rig.worker().on("parent", parent).on("child", async || Ok::<_, HandlerError>(()));
    let _worker = worker.start().await.unwrap();
    let id = rig.client.submit("parent", "").group("g").await.unwrap().execution_id;
    rig.pass(MINUTE / 2).await;
    rig.until(rig.client.cancel_all("g").into_future()).await.unwrap();
    assert_eq!(rig.outcome(id).await.public_state, PublicState::Cancelled);
    rig.pass(MINUTE / 2).await;
    rig.client.replay(id, "").await.unwrap();
    assert_eq!(rig.outcome(id).await.public_state, PublicState::Completed);
}

#[tokio::test]
async fn a_debounce_gives_the_holder_the_last_group_and_start_deadline() {
    let rig = Rig::start().await;
    let edit = |group| rig.client.submit("index", "").debounce("k", MINUTE).group(group).start_within(MINUTE);
    let id = edit("first").await.unwrap().execution_id;
    rig.pass(MINUTE / 2).await;
    edit("second").await.unwrap();
    let policy = rig.engine.read_execution_policy(ReadExecutionPolicy::new(id)).await.unwrap().policy;
    assert_eq!(policy["start_by"], rig.engine.env().time.now().plus(120_000).0);
    assert_eq!(rig.client.cancel_all("first").await, Ok(0));
    assert_eq!(rig.client.cancel_all("second").await, Ok(1));
}
