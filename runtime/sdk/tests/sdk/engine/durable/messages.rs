//! Asks, tells, reminders and watches.

use super::{ACT, Done, FAILS, List, PANICS, PUSH, REJECTS, failure, push};
use crate::engine::rig::Rig;
use futures::future::try_join_all;
use leasehold_sdk::durable::AnyActor;
use leasehold_sdk::{Address, AskError, Child, Client, Data, DurableActor, Json, Me, Method, Payload, Remind};
use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);

#[tokio::test]
async fn a_failed_ask_changes_nothing_and_the_next_runs() {
    let rig = Rig::start().await;
    rig.worker().pure_method(PUSH, push).start().await.unwrap();
    let list = rig.list("a");
    let rejected = rig.at_once(list.ask(PUSH, REJECTS)).await;
    assert!(matches!(&rejected, Err(AskError::Rejected { category, .. }) if category == "unwanted"), "{rejected:?}");
    assert_eq!(failure(rig.at_once(list.ask(PUSH, FAILS)).await), "handler_error: down");
    assert_eq!(failure(rig.at_once(list.ask(PUSH, PANICS)).await), "handler_panic: a bug");
    let by_name = rig.client.durable(Address::<AnyActor>::named("list", "a"));
    let unreadable = rig.at_once(by_name.ask(Method::<_, _>::named("push"), "seven")).await;
    assert!(failure(unreadable).starts_with("extractor_payload_decode: the argument is not a i32"));
    for _ in 0..2 {
        assert_eq!(rig.at_once(list.ask(PUSH, 7).idempotency_key("once")).await, Ok(1));
    }
    assert_eq!((rig.items("a").await, rig.items("witness").await), (vec![7], vec![]));
    assert_eq!(by_name.state().await.unwrap().members["items"][0], 7);
}

#[tokio::test]
async fn an_unknown_method_waits_and_a_timeout_names_the_cause() {
    let rig = Rig::start().await;
    let old = rig.worker().pure_method(PUSH, push).start().await.unwrap();
    let unknown = rig.list("a").submit(ACT, REJECTS).await.unwrap();
    let late = rig.at_once(rig.list("a").ask(PUSH, 1).timeout(Duration::ZERO)).await;
    rig.pass(SECOND).await;
    let Err(AskError::Timeout { execution_id, cause, .. }) = late else { panic!("{late:?}") };
    assert!(cause.starts_with("behind_in_mailbox"), "{cause}");
    rig.until(old.drain(SECOND)).await;
    rig.worker().pure_method(PUSH, push).pure_method(ACT, |me, item| push(me, item).map(drop)).start().await.unwrap();
    assert!(rig.outcome(execution_id).await.is_success());
    let rejected = unknown.result(SECOND).await;
    assert!(matches!(&rejected, Err(AskError::Rejected { reason, .. }) if reason == "no"), "{rejected:?}");
}

#[tokio::test]
async fn a_send_without_room_fails_those_behind_it_and_an_invalid_one_does_not() {
    let rig = Rig::start().await;
    let list = rig.list("a");
    let (invalid, valid) = tokio::join!(list.tell(PUSH, 1).options(|one| one.priority(-1)), list.tell(PUSH, 2));
    assert_eq!((invalid.unwrap_err().code(), valid.is_ok()), ("invalid_input", true));
    rig.faults.next_commit(leasehold_memory::CommitFault::Full);
    let sent = rig.until(futures::future::join_all((0..200).map(|item| list.tell(PUSH, item)))).await;
    assert!(sent[199].as_ref().unwrap_err().to_string().contains("was not sent"), "{:?}", sent[199]);
    assert_eq!(rig.mailbox("a").await.count, 1);
}

#[tokio::test]
async fn tasks_that_ask_cannot_starve_methods_in_any_lane() {
    async fn asker(Payload(item): Payload<i32>, client: Data<Client>) -> Done<Json<usize>> {
        Ok(Json(client.durable(List::at("b")).ask(APART, item).await?))
    }
    const APART: Method<List, i32, usize> = PUSH.options(|message| message.lane("lists"));
    let rig = Rig::start().await;
    let worker = rig.worker().slots(1).data(rig.client.clone()).on("asker", asker).pure_method(APART, push);
    let worker = worker.pure_method(ACT, |me, item| {
        me.start(Child::json("asker", &item));
        Ok(())
    });
    let worker = worker.start().await.unwrap();
    rig.at_once(try_join_all([4, 4, 4].map(|item| rig.list("a").ask(ACT, item)))).await.unwrap();
    let foreign = rig.client.submit("foreign", "").lane("lists").await.unwrap().execution_id;
    assert_eq!(rig.items("b").await, [4, 4, 4]);
    assert_eq!(rig.client.inspect(foreign).await.unwrap().unwrap().public_state.as_str(), "delayed");
    rig.until(worker.drain(SECOND)).await;
    assert!(rig.engine.fleets().is_empty());
}

#[tokio::test]
async fn each_kind_of_reminder_keeps_its_time_until_the_actor_is_deleted() {
    fn act(me: &mut Me<List>, item: i32) -> Done {
        me.remind("after", Remind::After(SECOND * 3), PUSH, 1);
        me.remind("within", Remind::Within(SECOND * 3), PUSH, 2);
        me.remind("at", Remind::At(me.now().plus(4000)), PUSH, 3);
        me.remind("every", Remind::Every(SECOND * 4), PUSH, 4);
        me.remind("forgotten", Remind::After(SECOND), PUSH, 5);
        me.forget("forgotten");
        if item == 0 {
            me.delete();
        }
        Ok(())
    }
    let rig = Rig::start().await;
    rig.worker().pure_method(PUSH, push).pure_method(ACT, act).start().await.unwrap();
    let (list, mut watch) = (rig.list("a"), rig.list("a").watch().await.unwrap());
    assert_eq!(watch.next().await.unwrap().unwrap().version, None);
    for seconds in [2, 7] {
        rig.at_once(list.ask(ACT, 1)).await.unwrap();
        rig.pass(SECOND * seconds).await;
    }
    assert_eq!(rig.items("a").await, [2, 4, 1, 3, 4]);
    while rig.until(watch.next()).await.unwrap().unwrap().state.items.len() < 5 {}
    rig.at_once(list.ask(ACT, 0)).await.unwrap();
    assert_eq!(rig.until(watch.next()).await.unwrap().unwrap().version, None);
    assert_eq!((rig.stored("a").await, rig.mailbox("a").await.reminders), (None, vec![]));
}

#[tokio::test]
async fn a_wrong_definition_is_refused_at_the_start() {
    let rig = Rig::start().await;
    for (worker, cause) in [
        (rig.worker().pure_method(Method::new(""), push), "name must not be empty"),
        (rig.worker().pure_method(PUSH.options(|message| message.lane("")), push), "list.push: lane"),
        (rig.worker().pure_method(Method::<AnyActor>::new("a"), |_, ()| Ok(())), "mailbox.name"),
    ] {
        let refusal = worker.start().await.unwrap_err().to_string();
        assert!(refusal.contains(cause), "{refusal}");
    }
}
