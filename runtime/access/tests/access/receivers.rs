//! A confined key's message goes only to a lane that serves its actor.

use crate::platform::tenant;
use crate::world::*;
use leasehold_access::{Denial, Guarded};
use leasehold_contract::*;
use leasehold_core::capability::CapabilitySet;
use serde_json::{Value, json};

/// Returns the cause for which a message is refused.
async fn refusal(key: &Guarded, actor: &str, lane: Option<&str>) -> Option<String> {
    let send = args!(SendToActor, {"name": actor, "key": "bob", "items": [{"method": "add", "lane": lane}]});
    let error = key.send_to_actor(send).await.unwrap().items.remove(0).err()?;
    assert_eq!(Denial::of(&error), Some(Denial::LaneRefused), "{error}");
    Denial::detail(&error).map(str::to_owned)
}

async fn declare(engine: &dyn Engine, kind: &str, lane: &str, actors: Value) {
    let declare = args!(DeclareTasks, {"tasks": [{"kind": kind, "lane": lane}], "actors": actors});
    engine.declare_tasks(declare).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_message_in_another_lane_is_refused_with_the_lane_of_its_actor() {
    let world = World::new().await;
    let mut key = confined("a");
    key.lanes = ["carts", "mail"].map(lane).into();
    let a = world.key(key).await;
    declare(&*world.engine, "cart.add", "carts", json!({"cart": 1})).await;
    declare(&*world.engine, "cart.remind", "mail", json!({})).await;
    declare(&*world.engine, "ledger.add", "billing", json!({})).await;
    declare(&a, "wallet.add", "a:mine", json!({})).await;
    declare(&world.tenant("b").await, "b:room.add", "b:hidden", json!({"b:room": 1})).await;
    for (actor, given, advice) in [
        ("wallet", None, "key needs --lane leasehold.actors;"),
        ("wallet", Some("mail"), "key needs --lane leasehold.actors;"),
        ("wallet", Some("a:mine"), "key needs --lane leasehold.actors;"),
        ("ledger", Some("mail"), "key needs --lane billing;"),
        ("ledger", Some("billing"), "key needs --lane billing;"),
        ("cart", Some("mail"), "the actor's lane is carts, so send"),
        ("a:own", Some("mail"), "the actor's lane is a:leasehold.actors, so send"),
        ("b:room", Some("mail"), "the actor's lane is b:leasehold.actors,"),
    ] {
        let cause = refusal(&a, actor, given).await.unwrap_or_default();
        assert!(cause.contains(advice), "{actor} in {given:?}: {cause}");
    }
    for (actor, given) in [("cart", Some("carts")), ("a:own", None), ("a:own", Some("a:any"))] {
        assert_eq!(refusal(&a, actor, given).await, None);
    }
    declare(&*world.engine, "wallet.add", "mail", json!({"wallet": 1})).await;
    world.advance(1000).await;
    assert_eq!(refusal(&a, "wallet", Some("mail")).await, None);
}

#[tokio::test(start_paused = true)]
async fn each_of_many_tells_is_judged_and_keeps_its_idempotency_key() {
    let world = World::with_timers(true).await;
    let a = tenant(&world).await;
    declare(&*world.engine, "ledger.add", "mail", json!({"ledger": 1})).await;
    assert_eq!(refusal(&a, "a:cart", None).await, None);
    let capabilities = CapabilitySet::parse_offered(["leasehold.actor.a:cart"]).unwrap();
    let front = a.poll_tasks(PollTasks { capabilities, ..poll("a:leasehold.actors") }).await.unwrap().remove(0).claimed;
    let tell = |actor: &str| {
        let mailbox = json!({"name": actor, "key": "bob", "actor": true, "idempotency_key": "once"});
        args!(ChildRequest, {"kind": format!("{actor}.add"), "lane": "mail", "policy": {"mailbox": mailbox}})
    };
    let finish = |tells: Vec<ChildRequest>| {
        let mut message = args!(FinishedMessage, {"execution_id": front.execution_id});
        message.tells = tells;
        let mut finish = FinishMessages::new(front.execution_id, front.fence(), None);
        finish.messages.push(message);
        a.finish_messages(finish)
    };
    let mut tells = vec![tell("ledger"); 9999];
    tells.push(tell("wallet"));
    assert_eq!(code(finish(tells).await), "lane_refused");

    finish(vec![tell("ledger"); 2]).await.unwrap();
    world.advance(3000).await;
    let ledger = a.describe_mailbox(DescribeMailbox::new("ledger", "bob")).await.unwrap();
    assert_eq!(ledger.count, 1);
    assert_eq!(crate::platform::check(&world).await, Ok(2), "both messages have the key's limits");
}
