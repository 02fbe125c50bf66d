//! Repeats, retries and large numbers of messages.

use super::{ACT, Done, FAILS, List, PUSH, REJECTS, failure, push};
use crate::engine::log::Log;
use crate::engine::races::World;
use crate::engine::rig::Rig;
use crate::engine::steps::{Ended, entries, misuse};
use leasehold_contract::{ActorMessage, EntryKind, JsonText, SendToActor, Streams};
use leasehold_sdk::{Child, Data, DurableActor, HandlerError, Json, Me, Payload, Remind, Steps, TaskInfo};
use std::time::Duration;

#[tokio::test]
async fn a_duplicate_send_that_differs_is_logged_or_refused() {
    let (log, rig) = (Log::start(), Rig::start().await);
    rig.worker().pure_method(PUSH, push).start().await.unwrap();
    let ask = |item| rig.list("a").ask(PUSH, item).idempotency_key("k");
    for _ in 0..2 {
        assert_eq!(rig.at_once(ask(1).refuse_different()).await, Ok(1));
    }
    log.has(0, &[]);
    assert_eq!(rig.at_once(ask(2)).await, Ok(1));
    log.has(1, &["differs=\"payload\""]);
    let told = rig.list("a").tell(PUSH, 2).options(|message| message.idempotency_key("k")).refuse_different();
    assert!(told.await.unwrap_err().to_string().contains("idempotency_conflict"));
}

#[tokio::test]
async fn a_repeated_ask_says_that_its_error_is_stored() {
    let rig = Rig::start().await;
    rig.worker().pure_method(PUSH, push).start().await.unwrap();
    for item in [FAILS, REJECTS] {
        for is_repeat in [false, true] {
            let error = rig.at_once(rig.list("a").ask(PUSH, item).idempotency_key(item.to_string())).await.unwrap_err();
            assert_eq!(error.to_string().contains("use a new key to retry"), is_repeat, "{error}");
        }
    }
}

#[tokio::test]
async fn the_messages_of_steps_and_methods_run_once_under_one_idempotency_key() {
    async fn task(Payload(item): Payload<i32>, steps: Steps) -> Ended<usize> {
        steps.spawn("tell", List::at("told").message(PUSH, item).idempotency_key("k").detached());
        let refused = steps.spawn("task", Child::json("task", &0).idempotency_key("k")).await.unwrap_err();
        assert!(refused.reason.contains("only supported on messages to actors"), "{refused}");
        let undone = steps.ask("undone", List::at("a"), PUSH, 0).idempotency_key("u").undo(PUSH).await.unwrap_err();
        assert!(undone.reason.contains("both an idempotency key and an undo"), "{undone}");
        steps.ask("relay", List::at("b"), ACT, item).no_undo().await?;
        Ok(Json(steps.ask("ask", List::at("a"), PUSH, item).idempotency_key("k").no_undo().await?))
    }
    let rig = Rig::start().await;
    let worker = rig.worker().on("task", task).pure_method(PUSH, push).pure_method(ACT, |me, item| {
        me.start(List::at("relayed").message(PUSH, item).idempotency_key("k"));
        Ok(())
    });
    worker.start().await.unwrap();
    for _ in 0..3 {
        let id = rig.client.submit_json("task", &7).await.unwrap().execution_id;
        assert_eq!(rig.outcome(id).await.json::<usize>().unwrap(), 1);
    }
    rig.pass(Duration::from_secs(1)).await;
    assert_eq!([rig.items("a").await, rig.items("told").await, rig.items("relayed").await], [[7]; 3]);
}

#[tokio::test]
async fn the_ask_of_a_told_method_outlasts_five_failures_and_other_messages_pass_it() {
    async fn flaky(me: &mut Me<List>, item: i32) -> Done<usize> {
        me.ctx::<Data<World>>()?.note(&item.to_string());
        if item == 1 && me.ctx::<TaskInfo>()?.retry_count < 5 {
            return Err(HandlerError::transient("connection refused"));
        }
        push(me, item)
    }
    async fn asker(_: &mut Me<List>, item: i32, steps: Steps) -> Done {
        Ok(steps.ask("ask", List::at("b"), PUSH, item).no_undo().await.map(drop)?)
    }
    let (rig, world, worker) = World::start().await;
    worker.method(PUSH, flaky).method_with_steps(ACT, asker).start().await.unwrap();
    let id = rig.list("a").tell(ACT, 1).await.unwrap();
    rig.settle().await;
    rig.list("b").tell(PUSH, 2).await.unwrap();
    assert!(rig.outcome(id).await.is_success());
    assert_eq!(world.effects().concat(), "1111211");
    assert_eq!(rig.items("b").await, [2, 1]);
    assert!(rig.mailbox("a").await.paused.is_none());
}

#[tokio::test]
async fn an_ask_that_would_overtake_a_tell_parks_before_it_is_sent() {
    async fn act(me: &mut Me<List>, _: i32, steps: Steps) -> Done {
        steps.ask("before", List::at("b"), PUSH, 0).no_undo().await?;
        me.tell(List::at("b"), PUSH, 1);
        steps.ask("other", List::at("c"), PUSH, 2).no_undo().await?;
        Ok(steps.ask("after", List::at("b"), PUSH, 3).no_undo().await.map(drop)?)
    }
    let rig = Rig::start().await;
    rig.worker().pure_method(PUSH, push).method_with_steps(ACT, act).start().await.unwrap();
    let id = rig.list("a").tell(ACT, 0).await.unwrap();
    rig.pass(Duration::from_millis(100)).await;

    let reason = misuse(&rig, id).await;
    assert!(reason.starts_with("step \"after\"") && reason.contains("before an earlier tell"), "{reason}");
    assert_eq!(entries(&rig, id, EntryKind::Spawn).await.len(), 2);
}

#[tokio::test]
async fn only_bytes_bound_the_tells_of_a_method() {
    let rig = Rig::start().await;
    let worker = rig.worker().pure_method(PUSH, push).pure_method(ACT, |me, count| {
        (0..count).for_each(|item| me.tell(List::at((item % 2).to_string()), PUSH, item));
        Ok(())
    });
    worker.start().await.unwrap();
    assert!(failure(rig.until(rig.list("a").ask(ACT, 17_000)).await).contains("send the rest from a later method"));
    rig.until(rig.list("a").ask(ACT, 300)).await.unwrap();
    let mut watch = rig.list("1").watch().await.unwrap();
    while rig.until(watch.next()).await.unwrap().unwrap().state.items.len() < 150 {}
    assert_eq!(rig.items("1").await, (1..300).step_by(2).collect::<Vec<_>>());
}

#[tokio::test]
async fn the_warning_of_a_finish_is_logged_once() {
    let (log, rig) = (Log::start(), Rig::start().await);
    let worker = rig.worker().pure_method(ACT, |me, count| {
        (0..count).for_each(|name| me.remind(name.to_string(), Remind::After(Duration::from_hours(1)), ACT, 0));
        Ok(())
    });
    worker.start().await.unwrap();
    for (count, warnings) in [(31, 0), (32, 1), (40, 1)] {
        rig.at_once(rig.list("a").ask(ACT, count)).await.unwrap();
        rig.settle().await;
        log.has(warnings, &["or more reminders"]);
    }
}

#[tokio::test]
async fn a_slow_key_does_not_hold_back_the_results_of_the_others_in_its_call() {
    let rig = Rig::start().await;
    let method = async |me: &mut Me<List>, is_slow: i32| -> Done {
        me.items.push(is_slow);
        if is_slow == 1 { std::future::pending().await } else { Ok(()) }
    };
    let _worker = rig.worker().method(ACT, method).start().await.unwrap();
    let mut args = SendToActor::new("list", "quick");
    args.wait_ms = Some(20_000);
    for (key, is_slow) in [(None, "0"), (Some("slow"), "1"), (Some(""), "0")] {
        let mut message = ActorMessage::new("act");
        message.ask = true;
        message.key = key.map(str::to_owned);
        message.payload = JsonText::new(is_slow);
        args.items.push(message);
    }
    let items = rig.at_once(rig.engine.send_to_actor(args)).await.unwrap().items;
    let states: Vec<_> =
        items.iter().map(|item| item.as_ref().map(|sent| sent.public_state.unwrap().as_str())).collect();
    assert_eq!(states[..2], [Ok("completed"), Ok("waiting")]);
    assert_eq!(states[2].unwrap_err().code(), "invalid_input");
    assert_eq!((rig.items("quick").await, rig.mailbox("slow").await.messages.len()), (vec![0], 1));
}
