//! Told methods that ask each other in a cycle.

use super::Done;
use crate::engine::log::Log;
use crate::engine::races::{World, undo};
use crate::engine::rig::Rig;
use crate::engine::steps::ok;
use futures::future::try_join_all;
use leasehold_contract::{DescribeMailbox, ListErrors, ListFindings, Severity, Stats, Streams};
use leasehold_core::ids::ExecutionId;
use leasehold_sdk::{Child, Data, DurableActor, Me, Method, Payload, Steps, WorkerBuilder};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

#[derive(Default, Serialize, Deserialize)]
struct Wallet {
    cents: i64,
}

impl DurableActor for Wallet {
    const NAME: &str = "wallet";
}

/// The receiver and the amount.
type Offer = (usize, i64);

const OFFER: Method<Wallet, Offer> = Method::new("offer");
const ACCEPT: Method<Wallet, i64> = Method::new("accept");
const TAKE_BACK: Method<Wallet, i64> = Method::new("take_back");

fn accept(me: &mut Me<Wallet>, cents: i64) -> Done {
    me.cents += cents;
    Ok(())
}

async fn offer(me: &mut Me<Wallet>, (to, cents): Offer, steps: Steps) -> Done {
    me.cents -= cents;
    Ok(steps.ask("accept", Wallet::at(to.to_string()), ACCEPT, cents).undo(TAKE_BACK).await?)
}

/// Tells all offers before the worker starts, so that they meet. Each names its sender.
async fn tell_all(rig: &Rig, worker: WorkerBuilder, offers: &[(usize, Offer)]) -> Vec<ExecutionId> {
    let tell = |&(from, offer): &(usize, Offer)| rig.client.durable(Wallet::at(from.to_string())).tell(OFFER, offer);
    let ids = try_join_all(offers.iter().map(tell)).await.unwrap();
    worker.pure_method(ACCEPT, accept).pure_method(TAKE_BACK, |me, cents| accept(me, -cents)).start().await.unwrap();
    ids
}

/// Asserts that each offer has run once, and returns the number of yields.
async fn transfer_all(rig: &Rig, worker: WorkerBuilder, offers: &[(usize, Offer)]) -> usize {
    let mut yields = 0;
    for id in tell_all(rig, worker, offers).await {
        assert!(rig.outcome(id).await.is_success(), "{:?}", rig.client.steps(id).await);
        yields += rig.attempts(id).await.len() - 1;
    }
    let mut due = [0; 10];
    for &(from, (to, cents)) in offers {
        due[from] -= cents;
        due[to] += cents;
    }
    for (key, due) in due.into_iter().enumerate() {
        let mailbox = rig.engine.describe_mailbox(DescribeMailbox::new("wallet", key.to_string())).await.unwrap();
        assert!(mailbox.paused.is_none() && mailbox.count == 0, "{mailbox:?}");
        assert_eq!(rig.client.durable(Wallet::at(key.to_string())).state().await.unwrap().cents, due, "{key}");
    }
    yields
}

/// A yield is no failure, so neither the worker nor the node logs it.
#[track_caller]
fn has_only_the_broken_ask(log: &Log) {
    log.has(1, &[]);
    log.has(1, &["kind=\"wallet.accept\"", "deadlock"]);
}

const OPPOSITE: [(usize, Offer); 2] = [(0, (1, 5)), (1, (0, 7))];

#[tokio::test]
async fn two_opposite_told_transfers_both_run() {
    let (log, rig) = (Log::start(), Rig::start().await);
    assert_eq!(transfer_all(&rig, rig.worker().method_with_steps(OFFER, offer), &OPPOSITE).await, 1);
    has_only_the_broken_ask(&log);
    let groups = rig.engine.list_errors(ListErrors::default()).await.unwrap().items;
    let yielded = groups.iter().find(|group| group.kind == "wallet.offer").unwrap();
    assert_eq!((yielded.failed, yielded.retried), (0, 1));
}

#[tokio::test]
async fn a_hundred_told_transfers_among_ten_wallets_all_run() {
    let rig = Rig::start().await;
    let offers: Vec<_> = (0..100).map(|n| (n % 10, ((n % 10 + 1 + n * n / 7 % 9) % 10, n as i64 + 1))).collect();
    assert!(transfer_all(&rig, rig.worker().method_with_steps(OFFER, offer), &offers).await > 0);
}

#[tokio::test]
async fn a_yield_undoes_its_steps_and_repeats_them_under_new_keys() {
    async fn holding(me: &mut Me<Wallet>, given: Offer, steps: Steps) -> Done {
        let world = me.ctx::<Data<World>>()?;
        let hold = steps.run("hold", |step| {
            world.note(&step.idempotency_key());
            ok(())
        });
        hold.undo(undo).await?;
        steps.ask("fee", Wallet::at("bank"), ACCEPT, 1).undo(TAKE_BACK).await?;
        offer(me, given, steps).await
    }
    let (log, (rig, world, worker)) = (Log::start(), World::start().await);
    let worker = worker.lanes(["default", "actor.wallet"]).method_with_steps(OFFER, holding);
    assert_eq!(transfer_all(&rig, worker, &OPPOSITE).await, 1);
    let effects = world.effects();
    assert!(effects[2] == "undo" && effects.iter().collect::<BTreeSet<_>>().len() == 4, "{effects:?}");
    assert_eq!(rig.client.durable(Wallet::at("bank")).state().await.unwrap().cents, 2);
    has_only_the_broken_ask(&log);
}

#[tokio::test]
async fn a_yield_that_keeps_the_result_of_a_body_pauses_with_the_remedy() {
    async fn pricing(me: &mut Me<Wallet>, given: Offer, steps: Steps) -> Done {
        let cents = me.cents;
        steps.run("report", |_| ok(cents)).await?;
        offer(me, given, steps).await
    }
    let rig = Rig::start().await;
    let ids = tell_all(&rig, rig.worker().method_with_steps(OFFER, pricing), &OPPOSITE).await;
    let ended = [rig.outcome(ids[0]).await.is_success(), rig.outcome(ids[1]).await.is_success()];
    assert_ne!(ended[0], ended[1]);
    let loser = usize::from(ended[0]);
    let mailbox = rig.engine.describe_mailbox(DescribeMailbox::new("wallet", loser.to_string())).await.unwrap();
    assert_eq!(mailbox.paused.unwrap().poison, Some(ids[loser]));
    let last = rig.attempts(ids[loser]).await.pop().unwrap();
    assert_eq!(last.failure_category.as_deref(), Some("steps_outdated"));
    assert!(last.failure_reason.as_ref().unwrap().contains("replay"), "{last:?}");
}

#[tokio::test]
async fn ordered_tasks_that_call_each_others_keys_both_run() {
    async fn call(Payload(key): Payload<String>, steps: Steps) -> Done {
        Ok(steps.call("other", Child::json("leaf", &()).ordered_by(key)).await?)
    }
    let rig = Rig::start().await;
    let submit = |(own, other): (&str, &str)| rig.client.submit_json("call", &other).ordered_by(own).send();
    let submitted = try_join_all([("a", "b"), ("b", "a")].map(submit)).await.unwrap();
    rig.worker().on("call", call).on("leaf", || async {}).start().await.unwrap();
    for one in submitted {
        assert!(rig.outcome(one.execution_id).await.is_success(), "{:?}", rig.attempts(one.execution_id).await);
    }
}

#[tokio::test]
async fn many_deadlocks_of_told_transfers_are_a_warning_and_no_failure() {
    let rig = Rig::start().await;
    let offers: Vec<_> = (0..10).map(|from| (from, (from ^ 1, 5))).collect();
    transfer_all(&rig, rig.worker().method_with_steps(OFFER, offer), &offers).await;
    let found = rig.engine.list_findings(ListFindings::default()).await.unwrap().items;
    assert!(found.iter().any(|one| one.summary.contains("has deadlocked")), "{found:?}");
    assert!(found.iter().all(|one| one.severity != Severity::Failure), "{found:?}");
}
