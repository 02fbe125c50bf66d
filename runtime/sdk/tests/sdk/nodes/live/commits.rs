//! Everything that leaves an actor with stored state waits for its commit.

use super::{Done, NOTE, Probe, SECOND, World, done, serve};
use crate::nodes::rig::{Rig, pass, soon};
use futures::FutureExt;
use futures::future::join_all;
use leasehold_contract::{ReadActor, Streams};
use leasehold_sdk::live::{
    Later, Live, LiveActor, LiveActorBuilder, LiveContext, LiveError, LiveHandle, Stored, Topic,
};
use leasehold_sdk::{HookError, Method, TaskDef};
use std::sync::Arc;

#[derive(Default, serde::Serialize, serde::Deserialize)]
struct Balance {
    coins: u32,
}

struct Wallet {
    balance: Stored<Balance>,
    world: Arc<World>,
}

/// Adds a coin, and then reveals that in the named way.
const ADD: Method<Wallet, String, u32> = Method::new("add");
const COINS: Method<Wallet, (), u32> = Method::new("coins");
const ADDED: Topic<Wallet, u32> = Topic::new("added");
const RECEIPT: TaskDef<u32> = TaskDef::new("receipt");

impl LiveActor for Wallet {
    const NAME: &str = "wallet";

    async fn start(context: &mut LiveContext<Self>) -> Result<Self, HookError> {
        Ok(Self { world: Arc::clone(&*context.data::<Arc<World>>()?), balance: context.stored().await? })
    }
}

async fn add(me: &mut Live<Wallet>, way: String) -> Result<Later<u32>, HookError> {
    me.balance.update(|balance| balance.coins += 1)?;
    let (coins, world) = (me.balance.coins, me.world.clone());
    match &*way {
        "reply" => {}
        "item" => me.publish(ADDED, coins),
        "tell" => me.tell(Probe::at("witness"), NOTE, way)?,
        "ask" => me.client().live(Probe::at("witness")).ask(NOTE, way).await?,
        "handle" => me.client().live(Probe::at("witness")).tell(NOTE, way).await?,
        "flush" => me.balance.flush().await.map(|()| world.note(way))?,
        "later" => return Ok(Later::new(async move { world.note(way) }.map(move |()| Ok(coins)))),
        "error" => return Err("no receipt".into()),
        "panic" => panic!("a bug"),
        "submit and panic" => {
            me.client().submit_task(RECEIPT, &coins).send().await?;
            me.balance.update(|balance| balance.coins += 100)?;
            panic!("a bug");
        }
        _ => unreachable!(),
    }
    Ok(Later::ready(coins))
}

/// Starts one node with a running wallet.
async fn start() -> (Rig, Arc<World>, LiveHandle<Wallet>) {
    let rig = Rig::start(1).await;
    let world = serve(&rig);
    LiveActorBuilder::new(rig.nodes[0].engine.clone())
        .data(world.clone())
        .method(ADD, add)
        .method(COINS, |me: &mut Live<Wallet>, ()| -> Done<u32> {
            me.world.note("read");
            done(me.balance.coins)
        })
        .start()
        .unwrap();

    let wallet = rig.nodes[0].client.live(Wallet::at("a"));
    wallet.ask(COINS, ()).await.unwrap();
    rig.nodes[0].client.live(Probe::at("witness")).ask(NOTE, String::new()).await.unwrap();
    world.take();
    (rig, world, wallet)
}

async fn stored_coins(rig: &Rig) -> u32 {
    let stored = rig.nodes[0].engine.read_actor(ReadActor::new("wallet", "a")).await.unwrap();
    serde_json::from_slice::<Balance>(stored.state.unwrap().bytes()).unwrap().coins
}

#[tokio::test(start_paused = true)]
async fn nothing_leaves_before_the_update_is_durable() {
    for way in ["reply", "error", "item", "tell", "ask", "handle", "flush", "later"] {
        let (rig, world, wallet) = start().await;
        let mut items = wallet.subscribe(ADDED).await.unwrap();
        rig.freeze(0);
        let reply = tokio::spawn(wallet.ask(ADD, way.to_owned()));
        pass(SECOND).await;
        assert!(!reply.is_finished() && items.next().now_or_never().is_none(), "{way}");
        assert_eq!(world.take(), [""; 0], "{way}");

        rig.thaw(0);
        let expected = if way == "error" { Err(LiveError::Failed("no receipt".into())) } else { Ok(1) };
        assert_eq!((reply.await.unwrap(), stored_coins(&rig).await), (expected, 1), "{way}");
        pass(SECOND).await;
        match way {
            "reply" | "error" => {}
            "item" => assert_eq!(soon(items.next()).await, Some(Ok(1))),
            _ => assert_eq!(world.take(), [way]),
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_actor_goes_on_during_a_commit_and_holds_the_replies_that_would_show_it() {
    let (rig, world, wallet) = start().await;
    rig.freeze(0);
    let adds: Vec<_> = (0..100).map(|_| tokio::spawn(wallet.ask(ADD, "reply".to_owned()))).collect();
    let read = tokio::spawn(wallet.ask(COINS, ()));
    pass(SECOND).await;
    assert_eq!(world.take(), ["read"]);
    assert!(!read.is_finished() && !adds[0].is_finished());

    rig.thaw(0);
    let counts = join_all(adds).await.into_iter().map(|count| count.unwrap().unwrap());
    assert!(counts.eq(1..=100));
    assert_eq!((read.await.unwrap(), stored_coins(&rig).await), (Ok(100), 100));
}

#[tokio::test(start_paused = true)]
async fn an_actor_pauses_once_it_holds_as_many_replies_as_its_mailbox_has_room() {
    let (rig, world, wallet) = start().await;
    rig.freeze(0);
    let add = tokio::spawn(wallet.ask(ADD, "reply".to_owned()));
    let reads: Vec<_> = (0..2000).map(|_| tokio::spawn(wallet.ask(COINS, ()))).collect();
    pass(SECOND / 2).await;
    assert_eq!(world.count("read"), 1023);

    rig.thaw(0);
    assert_eq!(add.await.unwrap(), Ok(1));
    assert!(join_all(reads).await.into_iter().all(|read| read.unwrap() == Ok(1)));
}

#[tokio::test(start_paused = true)]
async fn a_panic_undoes_the_updates_of_its_method_since_its_last_call() {
    let (rig, _world, wallet) = start().await;
    let (first, second) =
        tokio::join!(biased; wallet.ask(ADD, "reply".to_owned()), wallet.ask(ADD, "panic".to_owned()));
    assert!(matches!((first, second), (Ok(1), Err(LiveError::Panicked(_)))));
    assert_eq!((wallet.ask(COINS, ()).await, stored_coins(&rig).await), (Ok(1), 1));

    assert!(matches!(wallet.ask(ADD, "submit and panic".to_owned()).await, Err(LiveError::Panicked(_))));
    assert_eq!((wallet.ask(COINS, ()).await, stored_coins(&rig).await), (Ok(2), 2));
}
