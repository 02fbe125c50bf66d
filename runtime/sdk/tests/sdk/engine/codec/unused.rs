//! `remove_unused` deletes only this engine's objects, and only long after their last use.

use super::shelf::Shelf;
use crate::engine::durable::{List, PUSH, push};
use crate::engine::rig::Rig;
use leasehold_contract::{JsonText, PutActor, ReadActor, Streams};
use leasehold_core::envelope::owner_id;
use leasehold_memory::MemoryStore;
use leasehold_sdk::codec::Codec;
use leasehold_sdk::{Client, DurableActor, Schedule};
use std::time::Duration;

const MONTH: Duration = Duration::from_hours(30 * 24);

async fn start() -> (Rig, Shelf, Codec) {
    let mut rig = Rig::start().await;
    let shelf = Shelf::new(&rig);
    let codec = Codec::new().store(shelf.clone());
    rig.client = rig.client.clone().codec(codec.clone());
    (rig, shelf, codec)
}

/// Writes the same object each time.
async fn write(client: &Client) {
    client.put_schedule(Schedule::cron("monthly", "0 0 29 2 *").submit("t", &"x".repeat(40_000))).await.unwrap();
}

async fn abandon(client: &Client) {
    write(client).await;
    client.schedule("monthly").delete().await.unwrap();
}

/// Lets a month pass, and returns the number of objects that are then deleted.
async fn next_month(client: &Client, shelf: &Shelf) -> usize {
    shelf.age(MONTH);
    client.remove_unused(MONTH).await.unwrap().len()
}

#[tokio::test]
async fn another_engine_removes_nothing_that_this_one_has_written() {
    let (rig, shelf, codec) = start().await;
    let other = Rig::of(MemoryStore::with_identity(uuid::Uuid::max())).await;
    let stranger = other.client.clone().codec(codec);
    write(&rig.client).await;
    assert_eq!(stranger.adopt_objects().await, Ok(0));
    // Its own use of the same object ends.
    for uses in [false, true] {
        if uses {
            abandon(&stranger).await;
        }
        for _ in 0..3 {
            assert_eq!(next_month(&stranger, &shelf).await, 0);
        }
        rig.client.schedule("monthly").get().await.unwrap();
    }
    rig.client.schedule("monthly").delete().await.unwrap();
    assert_eq!([next_month(&rig.client, &shelf).await, next_month(&rig.client, &shelf).await], [0, 1]);
}

#[tokio::test]
async fn a_copy_of_the_store_removes_the_objects_of_the_original_only_after_it_has_adopted_them() {
    let shelf = Shelf::new(&Rig::start().await);
    let at = async |location| {
        let rig = Rig::of(MemoryStore::with_identity(owner_id(uuid::Uuid::max(), location))).await;
        (rig.client.clone().codec(Codec::new().store(shelf.clone())), rig)
    };
    let ((original, _first), (copy, _second)) = (at("production").await, at("staging").await);
    write(&original).await;
    abandon(&copy).await;
    for _ in 0..3 {
        assert_eq!(next_month(&copy, &shelf).await, 0);
    }

    assert_eq!(copy.adopt_objects().await, Ok(1));
    assert_eq!([next_month(&copy, &shelf).await, next_month(&copy, &shelf).await], [0, 1]);
}

#[tokio::test]
async fn a_restored_state_is_readable_however_old_its_object_was() {
    let (rig, shelf, codec) = start().await;
    let read = async || rig.engine.read_actor(ReadActor::new("list", "a")).await.unwrap();
    let put = async |state: JsonText| {
        let mut put = PutActor::new("list", "a", state);
        put.if_version = read().await.version;
        rig.engine.put_actor(put).await.unwrap();
    };
    put(JsonText::new(format!(r#"{{"items":{:?}}}"#, vec![7; 20_000])).unwrap()).await;
    rig.worker().codec(codec).pure_method(PUSH, push).start().await.unwrap();
    let list = rig.client.durable(List::at("a"));
    rig.until(list.ask(PUSH, 1).into_future()).await.unwrap();
    assert_eq!(next_month(&rig.client, &shelf).await, 0);

    let backup = read().await.state.unwrap();
    let replace = async || put(JsonText::new("{}").unwrap()).await;
    replace().await;
    assert_eq!(rig.client.remove_unused(MONTH).await, Ok(vec![]));
    assert_eq!(rig.client.remove_unused(MONTH).await, Ok(vec![]));
    put(backup).await;
    assert_eq!(list.state().await.unwrap().items.len(), 20_001);

    // The use clears the mark, so the two months begin again.
    assert_eq!(next_month(&rig.client, &shelf).await, 0);
    replace().await;
    assert_eq!(next_month(&rig.client, &shelf).await, 0);
    shelf.age(MONTH);
    assert_eq!(rig.client.unused(MONTH).await.unwrap(), shelf.names());
    assert_eq!(rig.client.remove_unused(MONTH).await.unwrap().len(), 1);
    assert_eq!(shelf.names(), [""; 0]);
}

#[tokio::test]
async fn a_write_at_any_moment_of_a_removal_keeps_its_object() {
    for calls in 0.. {
        let (rig, shelf, _) = start().await;
        abandon(&rig.client).await;
        next_month(&rig.client, &shelf).await;
        let writer = rig.client.clone();
        shelf.interrupt_after(calls, async move { write(&writer).await });
        let removed = next_month(&rig.client, &shelf).await;
        if !shelf.was_interrupted() {
            assert_eq!(removed, 1);
            break;
        }
        assert!(rig.client.schedule("monthly").get().await.unwrap().execution.is_some(), "{calls}");
    }
}

#[tokio::test]
async fn two_removals_at_once_only_mark() {
    for calls in 0.. {
        let (rig, shelf, _) = start().await;
        abandon(&rig.client).await;
        let second = rig.client.clone();
        shelf.interrupt_after(calls, async move { drop(second.remove_unused(MONTH).await.unwrap()) });
        next_month(&rig.client, &shelf).await;
        assert_eq!(shelf.names().len(), 1, "{calls}");
        if !shelf.was_interrupted() {
            break;
        }
    }
}

#[tokio::test]
async fn an_object_without_an_owner_is_counted_and_stays_until_it_is_adopted() {
    let (rig, shelf, codec) = start().await;
    let client = &rig.client;
    let write = async || codec.encode(vec![b'1'; 40_000].into(), b"").await.unwrap();
    write().await;
    assert_eq!([next_month(client, &shelf).await, next_month(client, &shelf).await], [0, 0]);
    assert_eq!(client.codec_usage().await.unwrap().unowned, 1);
    assert_eq!(client.adopt_objects().await, Ok(1));
    shelf.age(MONTH);
    // A dry run sets no mark.
    assert_eq!(client.unused(MONTH).await, Ok(vec![]));
    assert_eq!(next_month(client, &shelf).await, 0);
    // A writer that leaves no note clears the mark too.
    shelf.age(MONTH);
    write().await;
    assert_eq!([next_month(client, &shelf).await, next_month(client, &shelf).await], [0, 1]);
}
