//! The record of a stored value: its fence, its layout across deploys, its codec, and an operator's changes to it.

use crate::nodes::rig::{LEASE, Node, Rig, pass, soon, until};
use leasehold_contract::{
    ActorSnapshot, CheckMailboxes, DeleteActor, DeleteActors, DescribeMailbox, ExportActors, ImportActors, JsonText,
    ListActors, PutActor, ReadActor, Streams,
};
use leasehold_sdk::live::{Live, LiveActor, LiveActorBuilder, LiveContext, LiveHandle, Stored};
use leasehold_sdk::{DurableActor, HookError, Me, Method, WorkerBuilder};
use serde_json::{Value, json};
use std::future::{Ready, ready};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

const MINUTE: Duration = Duration::from_mins(1);

#[derive(Default, serde::Serialize, serde::Deserialize)]
#[serde(default)]
struct Profile {
    coins: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    home: Option<Home>,
}

#[derive(serde::Serialize, serde::Deserialize)]
struct Home {
    x: f64,
    street: String,
}

/// The number of instances that have started and stopped.
#[derive(Default)]
struct Lives {
    started: AtomicU32,
    stopped: AtomicU32,
}

struct Player {
    profile: Stored<Profile>,
    /// The coins that the stop hook adds.
    unsaved: u32,
}

const ADD: Method<Player, u32, u32> = Method::new("add");
const COINS: Method<Player, (), u32> = Method::new("coins");
const ADD_AT_STOP: Method<Player, u32> = Method::new("add_at_stop");
/// Adds a coin, then stores a NaN or a street of so many bytes, and ignores the error.
const SPOIL: Method<Player, Option<usize>> = Method::new("spoil");
const DELETE: Method<Player> = Method::new("delete");
const STOP: Method<Player> = Method::new("stop");

impl LiveActor for Player {
    const NAME: &str = "player";
    const SCHEMA: u32 = 2;

    fn migrate(_: u32, old: Value) -> Result<Value, HookError> {
        Ok(json!({"coins": old["gold"]}))
    }

    async fn start(context: &mut LiveContext<Self>) -> Result<Self, HookError> {
        let profile = context.stored().await?;
        assert!(context.stored::<Profile>().await.is_err());
        context.data::<Arc<Lives>>()?.started.fetch_add(1, Ordering::SeqCst);
        Ok(Self { profile, unsaved: 0 })
    }

    async fn on_stop(me: &mut Live<Self>) -> Result<(), HookError> {
        let unsaved = me.unsaved;
        if unsaved > 0 {
            // By then, a moved partition has its new owner.
            pass(Duration::from_secs(1)).await;
            me.profile.update(|profile| profile.coins += unsaved)?;
        }
        me.data::<Arc<Lives>>()?.stopped.fetch_add(1, Ordering::SeqCst);
        Ok(())
    }
}

type Done<T = ()> = Ready<Result<T, HookError>>;

fn add(me: &mut Live<Player>, coins: u32) -> Done<u32> {
    let added = me.profile.update(|profile| profile.coins += coins);
    ready(added.map(|()| me.profile.coins).map_err(Into::into))
}

fn spoil(me: &mut Live<Player>, bytes: Option<usize>) -> Done {
    let home = Home { x: bytes.map_or(f64::NAN, |_| 0.0), street: "x".repeat(bytes.unwrap_or(0)) };
    me.profile.update(|profile| profile.coins += 1).unwrap();
    me.profile.update(|profile| profile.home = Some(home)).unwrap_err();
    ready(Ok(()))
}

fn builder(node: &Node, lives: &Arc<Lives>) -> LiveActorBuilder<Player> {
    LiveActorBuilder::new(node.engine.clone())
        .data(lives.clone())
        .method(ADD, add)
        .method(SPOIL, spoil)
        .method(COINS, |me: &mut Live<Player>, ()| -> Done<u32> { ready(Ok(me.profile.coins)) })
        .method(ADD_AT_STOP, |me: &mut Live<Player>, coins: u32| -> Done {
            me.unsaved += coins;
            ready(Ok(()))
        })
        .method(DELETE, |me: &mut Live<Player>, ()| -> Done {
            me.profile.delete();
            ready(Ok(()))
        })
        .method(STOP, |me: &mut Live<Player>, ()| -> Done {
            me.stop();
            ready(Ok(()))
        })
}

async fn serve(nodes: u64) -> (Rig, Arc<Lives>) {
    let rig = Rig::start(nodes).await;
    let lives = Arc::default();
    for node in &rig.nodes {
        builder(node, &lives).start().unwrap();
    }
    (rig, lives)
}

fn player(node: &Node, key: &str) -> LiveHandle<Player> {
    node.client.live(Player::at(key))
}

fn key_on(node: &Node) -> String {
    node.live_key(Player::NAME, "key")
}

async fn read(node: &Node, key: &str) -> ActorSnapshot {
    node.engine.read_actor(ReadActor::new(Player::NAME, key)).await.unwrap()
}

async fn state(node: &Node, key: &str) -> Option<Value> {
    read(node, key).await.state.map(|state| serde_json::from_slice(state.bytes()).unwrap())
}

/// Returns the request that replaces the present state.
async fn edit(node: &Node, key: &str, schema: u32, state: &Value) -> PutActor {
    let mut put = PutActor::new(Player::NAME, key, JsonText::new(state.to_string()).unwrap());
    put.schema = Some(schema);
    put.if_version = read(node, key).await.version;
    put
}

async fn put(node: &Node, key: &str, schema: u32, state: &Value) {
    node.engine.put_actor(edit(node, key, schema, state).await).await.unwrap();
}

/// Returns the number of mailboxes in the store, after checking them against their states and timers.
async fn records(node: &Node) -> u32 {
    let checked = node.engine.check_mailboxes(CheckMailboxes::default()).await.unwrap();
    assert!(checked.flaws.is_empty(), "{checked:?}");
    checked.processed
}

#[tokio::test(start_paused = true)]
async fn a_value_survives_a_stop_and_a_crash_as_a_live_record() {
    let (rig, _) = serve(2).await;
    let key = key_on(&rig.nodes[0]);
    let player = player(&rig.nodes[1], &key);
    assert_eq!(player.ask(ADD, 1).await, Ok(1));
    player.ask(STOP, ()).await.unwrap();
    assert_eq!(player.ask(ADD, 2).await, Ok(3));

    rig.crash(0).await;
    until("the key has moved", || rig.nodes[1].runs(Player::NAME, &key)).await;
    assert_eq!(player.ask(ADD, 4).await, Ok(7));
    let stored = read(&rig.nodes[1], &key).await;
    assert_eq!((stored.is_live, stored.schema), (true, Some(2)));
    let listed = rig.nodes[1].engine.list_actors(ListActors::default()).await.unwrap().items;
    assert!(matches!(&listed[..], [view] if view.is_live && view.namespace.as_str() == "default"));

    let mut durable = ListActors::default();
    durable.durable_only = true;
    assert!(rig.nodes[1].engine.list_actors(durable).await.unwrap().items.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_key_without_a_value_leaves_no_record_and_can_still_store_later() {
    let (rig, lives) = serve(2).await;
    let node = &rig.nodes[1];
    let moving = key_on(&rig.nodes[0]);
    let staying = key_on(node);
    player(node, &moving).ask(ADD_AT_STOP, 5).await.unwrap();
    player(node, &staying).ask(ADD, 1).await.unwrap();
    player(node, &staying).ask(DELETE, ()).await.unwrap();
    assert_eq!(records(node).await, 2);
    assert!(node.engine.list_actors(ListActors::default()).await.unwrap().items.is_empty());

    for _ in 0..11 {
        pass(MINUTE).await;
        for key in [&moving, &staying] {
            assert_eq!(player(node, key).ask(COINS, ()).await, Ok(0));
        }
    }
    assert_eq!((records(node).await, lives.started.load(Ordering::SeqCst)), (0, 2));

    // The stop hook's first write goes through the new owner.
    assert_eq!(player(node, &staying).ask(ADD, 2).await, Ok(2));
    rig.leave(0).await;
    assert_eq!(player(node, &moving).ask(COINS, ()).await, Ok(5));
    assert_eq!(records(node).await, 2);
}

#[tokio::test(start_paused = true)]
async fn a_write_waits_through_an_outage_of_the_store_and_counts_once() {
    let (rig, lives) = serve(1).await;
    let player = player(&rig.nodes[0], "ann");
    player.ask(ADD, 1).await.unwrap();

    rig.freeze(0);
    let waiting = tokio::spawn(player.ask(ADD, 1).timeout(5 * MINUTE));
    pass(MINUTE + LEASE).await;
    assert!(!waiting.is_finished());
    rig.thaw(0);
    assert_eq!(waiting.await.unwrap(), Ok(2));

    rig.restart_store().await;
    assert_eq!(player.ask(ADD, 1).timeout(MINUTE).await, Ok(3));
    assert_eq!(state(&rig.nodes[0], "ann").await, Some(json!({"coins": 3})));
    assert_eq!(lives.started.load(Ordering::SeqCst), 1);
}

#[tokio::test(start_paused = true)]
async fn a_frozen_instance_cannot_write_once_the_next_one_has_loaded_even_nothing() {
    for coins in [0, 1] {
        let (rig, lives) = serve(2).await;
        let key = key_on(&rig.nodes[0]);
        let player = player(&rig.nodes[1], &key);
        if coins > 0 {
            player.ask(ADD, coins).await.unwrap();
        }
        player.ask(ADD_AT_STOP, 100).await.unwrap();

        rig.freeze(0);
        until("the key has moved", || rig.nodes[1].runs(Player::NAME, &key)).await;
        assert_eq!(soon(player.ask(COINS, ()).into_future()).await, Ok(coins));
        rig.thaw(0);
        until("the old instance has stopped", || lives.stopped.load(Ordering::SeqCst) > 0).await;
        pass(MINUTE).await;
        assert_eq!(state(&rig.nodes[1], &key).await, (coins > 0).then(|| json!({"coins": coins})));
    }
}

#[tokio::test(start_paused = true)]
async fn old_code_keeps_a_new_field_or_refuses_to_start_and_an_old_schema_is_migrated() {
    let (rig, _) = serve(1).await;
    let node = &rig.nodes[0];
    put(node, "newer", 2, &json!({"coins": 1, "level": 9})).await;
    assert_eq!(player(node, "newer").ask(ADD, 1).await, Ok(2));
    player(node, "newer").ask(SPOIL, None).await.unwrap_err();
    assert_eq!(player(node, "newer").ask(ADD, 1).await, Ok(3));
    assert_eq!(state(node, "newer").await, Some(json!({"coins": 3, "level": 9})));

    put(node, "older", 1, &json!({"gold": 7})).await;
    assert_eq!(player(node, "older").ask(COINS, ()).await, Ok(7));
    assert_eq!((state(node, "older").await, read(node, "older").await.schema), (Some(json!({"coins": 7})), Some(2)));

    for (key, schema, stored, cause) in [
        ("nested", 2, json!({"coins": 1, "home": {"x": 1.0, "street": "", "y": 2.0}}), "/home/y"),
        ("later", 3, json!({"coins": 1}), "schema 3"),
    ] {
        put(node, key, schema, &stored).await;
        let error = player(node, key).ask(ADD, 1).await.unwrap_err();
        assert!(!error.may_have_run() && error.to_string().contains(cause), "{error}");
        assert_eq!(state(node, key).await, Some(stored));
    }
}

#[tokio::test(start_paused = true)]
async fn a_value_that_cannot_be_stored_fails_the_call_and_undoes_its_updates() {
    let (rig, lives) = serve(1).await;
    let player = player(&rig.nodes[0], "ann");
    for (coins, bytes, cause) in [(0, None, "NaN"), (1, Some(1_000_000), "the limit is 1000000")] {
        let error = player.ask(SPOIL, bytes).await.unwrap_err();
        assert!(error.may_have_run() && error.to_string().contains(cause), "{error}");
        assert_eq!(player.ask(ADD, 1).await, Ok(coins + 1));
    }
    assert_eq!(state(&rig.nodes[0], "ann").await, Some(json!({"coins": 2})));
    assert_eq!(lives.started.load(Ordering::SeqCst), 1);
}

#[tokio::test(start_paused = true)]
async fn an_operator_stops_the_instance_to_edit_import_or_delete_its_value() {
    let (rig, lives) = serve(2).await;
    let node = &rig.nodes[1];
    let key = key_on(&rig.nodes[0]);
    let player = player(node, &key);
    player.ask(ADD, 1).await.unwrap();
    let exported = node.engine.export_actors(ExportActors::default()).await.unwrap().items;
    assert!(exported[0].is_live);

    // An outdated edit stops nothing, and one that the stop hook outdates loses nothing.
    let outdated = edit(node, &key, 2, &json!({"coins": 50})).await;
    player.ask(ADD, 1).await.unwrap();
    node.engine.put_actor(outdated).await.unwrap_err();
    assert_eq!(lives.stopped.load(Ordering::SeqCst), 0);
    player.ask(ADD_AT_STOP, 1).await.unwrap();
    node.engine.put_actor(edit(node, &key, 2, &json!({"coins": 50})).await).await.unwrap_err();
    assert_eq!(player.ask(COINS, ()).await, Ok(3));
    put(node, &key, 2, &json!({"coins": 50})).await;
    assert_eq!(player.ask(ADD, 1).await, Ok(51));

    player.ask(ADD_AT_STOP, 1).await.unwrap();
    let mut import = ImportActors::default();
    import.items = vec![exported[0].clone(), exported[0].clone()];
    import.items[1].is_live = false;
    import.overwrite = true;
    let imported = node.engine.import_actors(import).await.unwrap();
    assert_eq!((imported.replaced, imported.refused.len()), (1, 1));
    assert_eq!(player.ask(ADD, 1).await, Ok(2));

    player.ask(ADD_AT_STOP, 1).await.unwrap();
    let mut delete = DeleteActor::new(Player::NAME, &key);
    delete.if_version = read(node, &key).await.version;
    node.engine.delete_actor(delete).await.unwrap();
    assert_eq!(records(node).await, 0);
    assert_eq!(player.ask(ADD, 1).await, Ok(1));

    let mut all = DeleteActors::new(Player::NAME);
    all.all = true;
    assert_eq!(node.engine.delete_actors(all).await.unwrap().keys, [key]);
    assert_eq!(player.ask(COINS, ()).await, Ok(0));
}

impl DurableActor for Profile {
    const NAME: &str = "player";
}

const SPEND: Method<Profile> = Method::new("spend");

fn worker(node: &Node) -> WorkerBuilder {
    WorkerBuilder::embedded(node.engine.clone()).pure_method(SPEND, |me: &mut Me<Profile>, ()| {
        me.coins += 1;
        Ok(())
    })
}

#[tokio::test(start_paused = true)]
async fn live_and_durable_actors_refuse_each_others_records() {
    let rig = Rig::start(2).await;
    let [node, other] = [&rig.nodes[0], &rig.nodes[1]];
    let tell = async |node: &Node, key: &str| node.client.durable(Profile::at(key)).tell(SPEND, ()).await;
    let live = key_on(node);
    let durable = (1000..2000).map(|number| number.to_string()).find(|key| node.runs(Player::NAME, key)).unwrap();
    builder(node, &Arc::default()).start().unwrap();
    pass(LEASE).await;
    for node in [node, other] {
        let error = tell(node, "unused").await.unwrap_err();
        assert!(error.to_string().contains("is a live actor"), "{error}");
        assert!(node.engine.describe_mailbox(DescribeMailbox::new("player", "unused")).await.unwrap().is_live);
    }

    let _worker = worker(node).start().await.unwrap();
    pass(LEASE).await;
    player(node, &live).ask(ADD, 1).await.unwrap();
    let error = tell(node, &live).await.unwrap_err();
    assert!(error.to_string().contains("belongs to a live actor"), "{error}");
    tell(node, &durable).await.unwrap();
    let error = player(node, &durable).ask(ADD, 1).await.unwrap_err();
    assert!(error.to_string().contains("belongs to a durable actor"), "{error}");
}

#[cfg(feature = "codecs")]
#[tokio::test(start_paused = true)]
async fn a_codec_is_required_beside_a_worker_with_one_and_reencrypt_stops_nothing() {
    use leasehold_sdk::codec::{Codec, Encryption};

    let keys = [("old", "01".repeat(32)), ("new", "02".repeat(32))];
    let keys = keys.each_ref().map(|(name, key)| (*name, key.as_str()));
    let codec = |current| Codec::new().layer(Encryption::new(keys, current).unwrap());
    let (rig, _) = serve(1).await;
    let _worker = worker(&rig.nodes[0]).codec(codec("old")).start().await.unwrap();
    let error = player(&rig.nodes[0], "ann").ask(ADD, 1).await.unwrap_err();
    assert!(error.to_string().contains("`.codec(codec)`"), "{error}");

    let rig = Rig::start(1).await;
    let node = &rig.nodes[0];
    let lives = Arc::default();
    builder(node, &lives).codec(codec("old")).start().unwrap();
    let key_name = async || state(node, "ann").await.unwrap()["$leasehold"]["key"].clone();
    player(node, "ann").ask(ADD, 1).await.unwrap();
    assert_eq!(key_name().await, "old");

    let reencrypt = async || node.client.clone().codec(codec("new")).reencrypt().await.unwrap().states;
    assert_eq!((reencrypt().await, key_name().await), (1, json!("new")));
    assert_eq!(player(node, "ann").ask(ADD, 1).await, Ok(2));
    assert_eq!(lives.started.load(Ordering::SeqCst), 1);

    // The next instance decodes the value, and stores it under its own current key.
    reencrypt().await;
    player(node, "ann").ask(STOP, ()).await.unwrap();
    assert_eq!(player(node, "ann").ask(COINS, ()).await, Ok(2));
    assert_eq!(key_name().await, "old");
    assert!(read(node, "ann").await.is_live);
}
