//! The values that all runs of one message share, and defaults that must be stored.

use super::{ACT, Done, List, PUSH, push};
use crate::engine::races::{World, nap};
use crate::engine::rig::Rig;
use crate::engine::steps::{entries, ok};
use leasehold_contract::{EntryKind, Leases, ListFindings, ListTasks, RevokeLease, Stats, Workers};
use leasehold_core::ids::ExecutionId;
use leasehold_sdk::{Cancel, Data, DurableActor, HandlerError, Me, Method, Remind, Steps, TaskInfo};
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);

async fn revoke(rig: &Rig, execution_id: ExecutionId) {
    let lease = rig.client.inspect(execution_id).await.unwrap().unwrap().current_lease.unwrap();
    let revoke = RevokeLease {
        execution_id,
        expected_lease_id: Some(lease.lease_id),
        worker_instance_id: Some(lease.worker_instance_id),
        reason: "its worker is gone".to_owned(),
    };
    rig.engine.revoke_lease(revoke).await.unwrap();
}

/// Notes a value in a body. The first lease ends inside that body.
async fn charge<A: DurableActor>(me: &mut Me<A>, steps: &Steps, value: String) -> Done {
    let (world, Cancel(token)) = (me.ctx::<Data<World>>()?, me.ctx()?);
    let is_first = me.ctx::<TaskInfo>()?.claimed.lease_epoch.0 == 1;
    let charging = steps.run("charge", |_| async {
        world.note(&value);
        if is_first {
            token.cancelled().await;
            return Err(HandlerError::transient("cut off"));
        }
        Ok(())
    });
    Ok(charging.await?)
}

#[tokio::test]
async fn now_is_the_same_after_a_lost_lease_and_after_a_timeout() {
    async fn buy(me: &mut Me<List>, _: i32, steps: Steps) -> Done {
        let waited = me.now().since(me.sent_at());
        charge(me, &steps, waited.to_string()).await
    }
    for timeout in [Duration::ZERO, SECOND] {
        let (rig, world, worker) = World::start().await;
        let id = rig.list("a").tell(ACT, 0).options(|message| message.timeout(timeout)).await.unwrap();
        rig.pass(SECOND * 7).await;
        worker.method_with_steps(ACT, buy).start().await.unwrap();
        if timeout.is_zero() {
            rig.pass(SECOND * 5).await;
            revoke(&rig, id).await;
        }
        assert!(rig.outcome(id).await.is_success());
        assert_eq!(world.effects(), ["7000", "7000"]);
    }
}

#[derive(Serialize, Deserialize)]
#[serde(default)]
struct Order {
    id: u32,
    is_paid: bool,
    sent_at: Vec<u64>,
}

impl Default for Order {
    fn default() -> Self {
        static DRAWN: AtomicU32 = AtomicU32::new(1);
        Self { id: DRAWN.fetch_add(1, Ordering::Relaxed), is_paid: false, sent_at: Vec::new() }
    }
}

impl DurableActor for Order {
    const NAME: &str = "list";
    const SCHEMA: u32 = 2;
}

const PAY: Method<Order> = Method::new("pay");

#[tokio::test]
async fn each_message_of_a_batch_has_its_own_time_of_arrival() {
    let rig = Rig::start().await;
    let order = rig.client.durable(Order::at("a"));
    for _ in 0..4 {
        order.tell(PAY, ()).await.unwrap();
        rig.pass(SECOND).await;
    }
    let worker = rig.worker().pure_method(PAY, |me, ()| {
        let waited = me.now().since(me.sent_at());
        me.sent_at.push(waited);
        Ok(())
    });
    worker.start().await.unwrap();
    rig.settle().await;
    assert_eq!(order.state().await.unwrap().sent_at, [4000, 3000, 2000, 1000]);
    let declared = rig.engine.list_tasks(ListTasks::default()).await.unwrap().items.remove(0).actor.unwrap();
    assert_eq!((&*declared.name, declared.schema), ("list", 2));
}

#[tokio::test]
async fn a_drawn_default_is_the_same_in_all_runs_and_in_the_stored_state() {
    async fn pay(me: &mut Me<Order>, (): (), steps: Steps) -> Done {
        let id = me.id.to_string();
        charge(me, &steps, id).await?;
        Ok(nap(&steps, "nap", 1).await?)
    }
    // The actor is new, lacks the field, lacks it in an older schema, or has it.
    for (before, results) in
        [(None, 2), (Some((json!({}), 2)), 2), (Some((json!({}), 1)), 2), (Some((json!({"id": 0}), 2)), 1)]
    {
        let (rig, world, worker) = World::start().await;
        if let Some((state, schema)) = &before {
            rig.store("a", state, *schema).await;
        }
        worker.method_with_steps(PAY, pay).start().await.unwrap();
        let id = rig.client.durable(Order::at("a")).tell(PAY, ()).await.unwrap();
        rig.settle().await;
        revoke(&rig, id).await;
        assert!(rig.outcome(id).await.is_success());
        let drawn = rig.stored("a").await.unwrap().0["id"].to_string();
        assert_eq!(world.effects(), [&*drawn, &*drawn], "{before:?}");
        let stored = entries(&rig, id, EntryKind::Result).await;
        assert_eq!(stored.len(), results, "{before:?}");
        if let [defaults, _] = &stored[..] {
            assert_eq!((defaults.name.as_deref(), defaults.took_ms), (Some("leasehold.defaults"), None));
            assert_eq!(defaults.bytes().unwrap(), &format!(r#"{{"id":{drawn}}}"#));
        }
    }
}

#[tokio::test]
async fn stable_defaults_and_a_method_without_a_step_add_nothing_to_the_journal() {
    async fn idle(_: &mut Me<Order>, (): (), _: Steps) -> Done {
        Ok(())
    }
    async fn stable(_: &mut Me<List>, _: i32, steps: Steps) -> Done {
        Ok(steps.run("only", |_| ok(())).await?)
    }
    let rig = Rig::start().await;
    rig.worker().method_with_steps(PAY, idle).method_with_steps(ACT, stable).start().await.unwrap();
    let idle = rig.client.durable(Order::at("a")).tell(PAY, ()).await.unwrap();
    for (id, length) in [(idle, 0), (rig.list("b").tell(ACT, 0).await.unwrap(), 1)] {
        assert!(rig.outcome(id).await.is_success());
        assert_eq!(rig.client.steps(id).await.unwrap().len(), length);
    }
}

#[tokio::test]
async fn a_default_that_a_method_has_assigned_is_stored() {
    #[derive(Default, Serialize, Deserialize)]
    #[serde(default)]
    struct User {
        opt: bool,
        age: u8,
    }
    impl DurableActor for User {
        const NAME: &str = "list";
    }
    const OPT: Method<User, Option<bool>, bool> = Method::new("opt");
    let rig = Rig::start().await;
    let worker = rig.worker().pure_method(OPT, |me, choice| {
        if let Some(choice) = choice {
            me.opt = choice;
        }
        Ok(me.opt)
    });
    worker.start().await.unwrap();
    rig.store("old", &json!({"age": 0}), 1).await;
    for key in ["new", "old"] {
        let (user, before) = (rig.client.durable(User::at(key)), rig.stored(key).await);
        rig.at_once(user.ask(OPT, None)).await.unwrap();
        assert_eq!(rig.stored(key).await, before);
        rig.at_once(user.ask(OPT, Some(false))).await.unwrap();
        assert_eq!(rig.stored(key).await, Some((json!({"opt": false, "age": 0}), 1)));
    }
}

#[tokio::test]
async fn a_period_counts_from_its_first_time() {
    let rig = Rig::start().await;
    let worker = rig.worker().pure_method(PUSH, push).pure_method(ACT, |me, _| {
        me.remind("later", Remind::EveryFrom(me.now().plus(7000), SECOND * 2), PUSH, 1);
        me.remind("past", Remind::EveryFrom(me.now().minus(2000), SECOND * 10), PUSH, 2);
        Ok(())
    });
    worker.start().await.unwrap();
    rig.at_once(rig.list("a").ask(ACT, 0)).await.unwrap();
    rig.pass(SECOND * 10).await;
    assert_eq!(rig.items("a").await, [1, 2, 1]);
}

#[tokio::test]
async fn a_lost_period_is_a_finding() {
    let rig = Rig::start().await;
    let worker = rig.worker().pure_method(PUSH, push).pure_method(ACT, |me, _| {
        me.remind("bill", Remind::Every(SECOND * 60), PUSH, super::FAILS);
        Ok(())
    });
    worker.start().await.unwrap();
    rig.at_once(rig.list("a").ask(ACT, 0)).await.unwrap();
    for _ in 0..110 {
        rig.pass(SECOND).await;
    }
    let found = rig.engine.list_findings(ListFindings::default()).await.unwrap().items;
    assert!(found.iter().any(|one| one.code == "period_lost" && one.count == 1), "{found:?}");
}
