//! Middleware around handlers and actor methods, and the reruns of tests.

use crate::engine::durable::{ACT, Done, List, PUSH, REJECTS, push};
use crate::engine::races::{World, nap};
use crate::engine::steps::{Ended, begin};
use leasehold_sdk::{
    AskError, Call, Data, DurableActor, FromCall, HandlerError, HandlerOutcome, IntoOutcome, Json, Me, Next, Steps,
};

async fn logged(name: &str, call: Call, next: Next) -> HandlerOutcome {
    let world = Data::<World>::from_call(&call).unwrap();
    world.note(name);
    let outcome = next.run(call).await;
    world.note(&format!("/{name}"));
    outcome
}

async fn act(me: &mut Me<List>, item: i32, steps: Steps) -> Done {
    let world = me.ctx::<Data<World>>()?;
    world.note("method");
    me.items.push(item);
    world.act(&steps, "step", 0).await?;
    Ok(())
}

#[tokio::test]
async fn middleware_wraps_each_run_and_the_first_is_outermost() {
    let (rig, world, worker) = World::start().await;
    worker
        .middleware(|call, next| logged("a", call, next))
        .on("plain", |world: Data<World>| async move { world.note("plain") })
        .on("sleeps", |steps: Steps| async move { nap(&steps, "nap", 60).await })
        .method_with_steps(ACT, act)
        .middleware(|call, next| logged("b", call, next))
        .start()
        .await
        .unwrap();

    for kind in ["plain", "sleeps"] {
        assert!(rig.outcome(begin(&rig, kind).await).await.is_success());
    }
    let list = rig.client.durable(List::at("a"));
    rig.until(list.ask(ACT, 7).into_future()).await.unwrap();

    assert_eq!(world.effects().join(" "), ["a b plain /b /a", "a b", "a b /b /a", "a b method step /b /a"].join(" "));
    assert_eq!(list.state().await.unwrap().items, [7]);
}

#[tokio::test]
async fn middleware_sees_every_queued_message_and_state_commits_only_if_both_succeed() {
    async fn decide(mut call: Call, next: Next) -> HandlerOutcome {
        let item: i32 = serde_json::from_slice(&call.task.payload).unwrap();
        match item {
            2 => return Json(20).into_outcome(),
            3 => call.task.payload = "30".into(),
            _ => {}
        }
        let outcome = next.run(call).await;
        match item {
            4 => HandlerError::permanent("audit failed").into_outcome(),
            5 | REJECTS => Json(50).into_outcome(),
            6 => "not JSON".into_outcome(),
            _ => outcome,
        }
    }
    let (rig, _, worker) = World::start().await;
    let list = rig.client.durable(List::at("a"));
    for item in [1, 1, 2, 3, 4, REJECTS] {
        list.tell(PUSH, item).await.unwrap();
    }
    worker.middleware(decide).pure_method(PUSH, push).start().await.unwrap();
    let ask = |item| rig.until(list.ask(PUSH, item).into_future());

    assert_eq!(ask(1).await.unwrap(), 4);
    assert_eq!(ask(2).await.unwrap(), 20);
    assert!(matches!(ask(4).await, Err(AskError::Rejected { reason, .. }) if reason == "audit failed"));
    assert_eq!(ask(5).await.unwrap(), 50);
    assert!(matches!(ask(6).await, Err(AskError::Failed { category, .. }) if category == "handler_result"));
    assert_eq!(list.state().await.unwrap().items, [1, 1, 30, 1, 5]);
}

#[tokio::test]
async fn rerun_repeats_only_the_code_outside_steps_and_keeps_the_winner_of_a_race() {
    async fn order(world: Data<World>, steps: Steps) -> Ended<String> {
        world.note("run");
        world.act(&steps, "a", 0).await?;
        tokio::try_join!(world.act(&steps, "b", 100), world.act(&steps, "c", 200))?;
        let winner = tokio::select! {
            slow = world.act(&steps, "slow", 900) => slow?,
            fast = world.act(&steps, "fast", 100) => fast?,
        };
        world.act(&steps, "d", 0).await?;
        Ok(Json(winner))
    }
    let (rig, world, worker) = World::start().await;
    worker.rerun().on("order", order).start().await.unwrap();

    let id = begin(&rig, "order").await;
    assert_eq!(rig.outcome(id).await.result.unwrap(), r#""fast""#);
    assert_eq!(world.effects().join(" "), "run a run b c run fast d run");
    assert_eq!(rig.failures(id).await, [None]);
}

#[tokio::test]
async fn rerun_runs_methods_twice_and_changes_their_state_once() {
    let (rig, world, worker) = World::start().await;
    let seen = world.clone();
    let worker = worker.rerun().method_with_steps(ACT, act).pure_method(PUSH, move |me, item| {
        seen.note("pure");
        push(me, item)
    });
    worker.start().await.unwrap();
    let list = rig.client.durable(List::at("a"));

    rig.until(list.ask(ACT, 1).into_future()).await.unwrap();
    rig.until(list.ask(PUSH, 2).into_future()).await.unwrap();

    assert_eq!(world.effects().join(" "), "method step method pure pure");
    assert_eq!(list.state().await.unwrap().items, [1, 2]);
}
