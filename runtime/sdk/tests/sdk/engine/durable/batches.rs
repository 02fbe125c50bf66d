//! Pure messages that share a commit, and finishes that are stale or refused.

use super::{ACT, Done, FAILS, List, PANICS, PUSH, REJECTS, failure, push};
use crate::engine::rig::Rig;
use futures::future::try_join_all;
use leasehold_sdk::{Data, Me, Remind, Steps, TaskInfo};
use serde_json::json;
use std::time::Duration;
use tokio::sync::Semaphore;

#[tokio::test]
async fn concurrent_tells_keep_their_order_and_pure_ones_share_commits() {
    let rig = Rig::start().await;
    let (list, items) = (rig.list("a"), (0..300).map(|item| if item % 10 == 0 { REJECTS } else { item }));
    let ids = try_join_all(items.clone().map(|item| list.tell(PUSH, item))).await.unwrap();
    let commits = || rig.backend.requests() - rig.backend.reads();
    let before = commits();
    rig.worker().slots(1).pure_method(PUSH, push).start().await.unwrap();
    rig.outcome(ids[299]).await;
    assert!(commits() - before < 16, "{}", commits() - before);
    assert_eq!(rig.items("a").await, items.filter(|item| *item > 0).collect::<Vec<_>>());
    assert_eq!(rig.stored("witness").await, None);
}

#[tokio::test]
async fn a_follower_ends_as_it_would_alone() {
    fn act(me: &mut Me<List>, case: i32) -> Done {
        match case {
            0 => me.tell(me.address(), PUSH, 9),
            1 => me.remind("fast", Remind::Every(Duration::from_millis(1)), PUSH, 9),
            2 => (0..97).for_each(|name| me.forget(name.to_string())),
            3 => {
                let is_own = me.ctx::<TaskInfo>().is_ok_and(|task| &*task.execution_kind == "list.act");
                me.items.push(if is_own { 9 } else { 0 });
            }
            _ => drop(push(me, case)?),
        }
        Ok(())
    }
    let (rig, mut asked) = (Rig::start().await, Vec::new());
    let cases = [(0, ""), (1, "at least 1 s"), (2, "97 reminder changes"), (3, ""), (FAILS, "down"), (PANICS, "a bug")];
    for (case, _) in cases {
        // The batches hold one, three and then all other messages.
        let list = rig.list(&case.to_string());
        try_join_all((1..=6).map(|item| list.tell(PUSH, item))).await.unwrap();
        asked.push(list.submit(ACT, case).await.unwrap());
        list.tell(PUSH, 7).await.unwrap();
    }
    rig.worker().pure_method(PUSH, push).pure_method(ACT, act).start().await.unwrap();
    for ((case, cause), asked) in cases.into_iter().zip(asked) {
        let (result, items) = (rig.until(asked.result(Duration::MAX)).await, rig.items(&case.to_string()).await);
        if cause.is_empty() {
            assert_eq!((result, items), (Ok(()), vec![1, 2, 3, 4, 5, 6, 9, 7]), "{case}");
        } else {
            assert!(failure(result).contains(cause) && items == [1, 2, 3, 4, 5, 6, 7], "{case}: {items:?}");
        }
    }
    assert_eq!(rig.stored("witness").await, None);
}

#[tokio::test]
async fn a_method_runs_again_on_a_state_that_was_edited_meanwhile() {
    async fn slow(me: &mut Me<List>, item: i32) -> Done {
        me.ctx::<Data<&Semaphore>>()?.acquire().await.unwrap_err();
        push(me, item).map(drop)
    }
    async fn stepping(me: &mut Me<List>, item: i32, steps: Steps) -> Done<usize> {
        let item = steps.run("pick", |_| async { Done::Ok(item) }).await?;
        slow(me, item).await.map(|()| me.items.len())
    }
    static GATE: Semaphore = Semaphore::const_new(0);
    let rig = Rig::start().await;
    rig.worker().data(&GATE).method(ACT, slow).method_with_steps(PUSH, stepping).start().await.unwrap();
    let (plain, stepped) = (rig.list("a").tell(ACT, 2).await.unwrap(), rig.list("b").tell(PUSH, 2).await.unwrap());
    rig.settle().await;
    for key in ["a", "b"] {
        rig.store(key, &json!({"items": [1]}), 1).await;
    }
    GATE.close();
    assert_eq!([rig.items("a").await, rig.items("b").await], [[1, 2], [1, 2]]);
    assert_eq!((rig.attempts(plain).await.len(), rig.client.steps(stepped).await.unwrap().len()), (1, 1));
}
