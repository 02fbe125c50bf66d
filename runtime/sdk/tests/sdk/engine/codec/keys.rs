//! An old key is retired: its values are counted and written anew, until none is left.

use super::shelf::Shelf;
use super::{MARK, codec, vectors};
use crate::engine::durable::{ACT, Done, List, PUSH, REJECTS, push};
use crate::engine::rig::Rig;
use crate::engine::steps::{Ended, ok};
use leasehold_contract::{ActorSnapshot, Controls, GetSchedule, JsonText, PutActor, ReadActor, Reads, Streams};
use leasehold_sdk::codec::{Codec, Encryption, Reencrypted, Store};
use leasehold_sdk::{
    AskError, Client, Data, DurableActor, Frames, HandlerError, Issued, Json, Me, Remind, Schedule, Steps, Wait,
};
use std::time::Duration;

const DAY: Duration = Duration::from_hours(24);

fn only_new() -> Codec {
    Codec::new().layer(Encryption::new([("new", vectors()["keys"]["new"].as_str().unwrap())], "new").unwrap())
}

/// Changes no state. An argument above 0 sets a reminder.
fn act(me: &mut Me<List>, item: i32) -> Done {
    if item > 0 {
        me.remind("daily", Remind::Every(DAY), PUSH, item);
    }
    if item < 0 { Err(HandlerError::permanent("no")) } else { Ok(()) }
}

async fn put(rig: &Rig, key: &str, codec: &Codec, items: usize) {
    let state = format!(r#"{{"items":[{}]}}"#, vec!["7"; items].join(","));
    let state = JsonText::new(codec.encode(state.into(), key.as_bytes()).await.unwrap()).unwrap();
    rig.engine.put_actor(PutActor::new("list", key, state)).await.unwrap();
}

async fn read(rig: &Rig, key: &str) -> ActorSnapshot {
    rig.engine.read_actor(ReadActor::new("list", key)).await.unwrap()
}

#[tokio::test]
async fn a_worker_writes_an_equal_state_once_if_it_is_plain_or_has_an_old_key() {
    let rig = Rig::start().await;
    rig.worker().codec(codec("new")).pure_method(ACT, act).start().await.unwrap();
    let client = rig.client.clone().codec(codec("new"));
    for (key, writer, items, is_written) in [
        ("old", codec("old"), 1, true),
        ("plain", Codec::new(), 1, true),
        ("new", codec("new"), 1, false),
        ("too large", Codec::new(), 400_000, false),
    ] {
        put(&rig, key, &writer, items).await;
        let (list, before) = (client.durable(List::at(key)), read(&rig, key).await);
        let rejected = rig.until(list.ask(ACT, REJECTS).into_future()).await;
        assert!(matches!(rejected, Err(AskError::Rejected { .. })), "{key}: {rejected:?}");
        rig.until(list.ask(ACT, 0).into_future()).await.unwrap();
        let after = read(&rig, key).await;
        assert_eq!(after != before, is_written, "{key}");
        assert_eq!(after.state.as_ref().unwrap().bytes().ends_with(br#""key":"new"}}"#), key != "too large");
        rig.until(list.ask(ACT, 0).into_future()).await.unwrap();
        assert!(read(&rig, key).await == after && list.state().await.unwrap().items.len() == items, "{key}");
    }
    assert_eq!(client.reencrypt().await.unwrap().skipped, ["state default/list/too large"]);
}

#[tokio::test]
async fn a_key_is_removed_once_its_count_is_0_and_every_state_and_schedule_still_works() {
    let rig = Rig::start().await;
    let shelf = Shelf::new(&rig);
    let [old, new, last] = [codec("old"), codec("new"), only_new()].map(|codec| codec.store(shelf.clone()));
    let client = |codec: &Codec| rig.client.clone().codec(codec.clone());
    let worker = |codec: &Codec| rig.worker().codec(codec.clone()).pure_method(ACT, act).pure_method(PUSH, push);
    let schedule = |name: &str, size| {
        Schedule::cron(name, "0 0 29 2 *").time_zone("Europe/Berlin").jitter(DAY).submit("t", &"x".repeat(size))
    };
    let remind = async || rig.until(client(&new).durable(List::at("busy")).ask(ACT, 5).into_future()).await.unwrap();
    let states = [("small", &old, 1), ("large", &old, 20_000), ("plain", &Codec::new(), 2)];
    for (key, writer, items) in states {
        put(&rig, key, writer, items).await;
    }
    for (name, size) in [("small", 1), ("large", 40_000)] {
        client(&old).put_schedule(schedule(name, size)).await.unwrap();
    }
    let paused = client(&old).schedule("small").pause().await.unwrap().schedule.unwrap();
    client(&old).declare_schedules("app", [schedule("own", 1)]).await.unwrap();
    rig.settle().await;
    let first = worker(&old).start().await.unwrap();
    remind().await;
    rig.until(first.drain(Duration::ZERO)).await;
    assert_eq!(client(&new).codec_usage().await.unwrap().keys["old"], 6);
    // Without the store, the key of a large value is unknown.
    assert_eq!(client(&codec("new")).codec_usage().await.unwrap().keys["?"], 2);

    let done = client(&new).reencrypt().await.unwrap();
    assert_eq!((done.states, done.schedules, done.skipped), (3, 2, vec!["schedule default/app:own".to_owned()]));
    let left = client(&new).codec_usage().await.unwrap().places.remove("old").unwrap();
    assert_eq!(left, ["reminder default/list/busy/daily", "schedule default/app:own"]);
    client(&new).declare_schedules("app", [schedule("own", 1)]).await.unwrap();
    rig.settle().await;
    let second = worker(&new).start().await.unwrap();
    remind().await;
    rig.until(second.drain(Duration::ZERO)).await;
    assert_eq!(client(&new).codec_usage().await.unwrap().keys.into_keys().collect::<Vec<_>>(), ["new"]);
    assert_eq!(client(&new).reencrypt().await.unwrap(), Reencrypted::default());

    let (client, _worker) = (client(&last), worker(&last).start().await.unwrap());
    for (key, _, items) in states {
        assert_eq!(rig.until(client.durable(List::at(key)).ask(PUSH, 1).into_future()).await.unwrap(), items + 1);
    }
    for (name, size) in [("small", 1), ("large", 40_000), ("app:own", 1)] {
        let id = client.schedule(name).trigger(None).await.unwrap().execution_id.unwrap();
        let payload = rig.engine.read_execution_context(id).await.unwrap().input_payload;
        assert!(payload.starts_with(MARK.as_bytes()) && last.decode(payload).await.unwrap().len() == size + 2);
    }
    let now = client.schedule("small").get().await.unwrap().schedule.unwrap();
    assert_eq!(
        (now.state, now.cron, now.time_zone, now.jitter_ms),
        (paused.state, paused.cron, paused.time_zone, paused.jitter_ms)
    );

    for name in shelf.names() {
        shelf.delete(&name).await.unwrap();
    }
    assert_eq!(client.codec_usage().await.unwrap().missing.len(), 2);
}

#[tokio::test]
async fn each_value_of_an_execution_counts_for_its_key() {
    async fn all(steps: Steps, frames: Frames, Data(client): Data<Client>) -> Ended<u8> {
        let tell = |to: Vec<Issued>| async move { client.signal(&to[0], "done").json(&7).await.map(drop) };
        steps.wait("wait", Wait::callback().telling(tell)).await?;
        frames.send("word".to_owned()).await?;
        Ok(Json(steps.run("keep", |_| ok(7)).await?))
    }
    let rig = Rig::start().await;
    let names = ["payload", "signal", "worker"];
    let key = "0".repeat(64);
    let of = |current| Codec::new().layer(Encryption::new(names.map(|name| (name, &*key)), current).unwrap()).reasons();
    let worker = rig.worker().codec(of("worker")).data(rig.client.clone().codec(of("signal"))).on("all", all);
    worker.on("fail", || async { Ended::<()>::Err(HandlerError::permanent("no")) }).start().await.unwrap();
    let client = rig.client.clone().codec(of("payload"));
    for kind in ["all", "fail"] {
        let id = client.submit_json(kind, &7).await.unwrap().execution_id;
        rig.until(client.wait(id, DAY)).await.unwrap();
    }
    // The count needs no key. The worker has written two steps, a frame, a result and a reason.
    let usage = rig.client.codec_usage().await.unwrap();
    assert_eq!(names.map(|name| usage.keys[name]), [2, 1, 5]);
    assert_eq!(usage.places["worker"].len(), 2);
}

#[tokio::test]
async fn reencrypt_skips_a_schedule_that_is_edited_or_deleted_meanwhile() {
    for edited in [None, Some("0 0 1 1 *")] {
        let rig = Rig::start().await;
        let shelf = Shelf::new(&rig);
        let [old, new] = ["old", "new"].map(|key| rig.client.clone().codec(codec(key).store(shelf.clone())));
        old.put_schedule(Schedule::cron("report", "0 0 29 2 *").submit("t", &"x".repeat(40_000))).await.unwrap();

        // The payload's object is read after the schedule.
        shelf.interrupt_after(0, async move {
            match edited {
                Some(cron) => old.put_schedule(Schedule::cron("report", cron).submit("t", &1)).await.unwrap(),
                None => old.schedule("report").delete().await.unwrap(),
            };
        });
        let done = new.reencrypt().await.unwrap();
        assert_eq!((done.schedules, done.skipped), (0, vec!["schedule default/report".to_owned()]));

        let stored = rig.engine.get_schedule(GetSchedule::new("report")).await.unwrap().schedule;
        assert_eq!(stored.and_then(|view| view.cron).as_deref(), edited);
    }
}
