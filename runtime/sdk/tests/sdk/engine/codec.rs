//! The codec in the engine's process. `sdks/python/tests/test_codec_peers.py` has the cases that all SDKs share.

mod keys;
mod repeats;
mod shelf;
mod transfers;
mod unused;

use crate::engine::rig::{Rig, request};
use crate::engine::steps::{Ended, entries, ok};
use bytes::Bytes;
use futures::TryFutureExt;
use leasehold_backend::{Clock, ManualClock};
use leasehold_contract::{EntryKind, Operator, Reads};
use leasehold_core::state::PublicState;
use leasehold_core::time::TimestampMs;
use leasehold_sdk::codec::{BoxError, Codec, Encryption, Folder, Store};
use leasehold_sdk::{
    Client, Data, HandlerError, Issued, Json, Payload, PayloadBytes, Steps, TaskInfo, Upstreams, Wait,
};
use serde_json::{Value, json};
use std::future::ready;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

const MARK: &str = r#"{"$leasehold":{"#;

fn vectors() -> Value {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/sdks/vectors/envelopes.json");
    serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap()
}

pub fn codec(current: &str) -> Codec {
    let vectors = vectors();
    let keys = ["old", "new"].map(|name| (name, vectors["keys"][name].as_str().unwrap()));
    Codec::new().layer(Encryption::new(keys, current).unwrap()).reasons()
}

async fn coded() -> Rig {
    let mut rig = Rig::start().await;
    rig.client = rig.client.clone().codec(codec("new"));
    rig
}

async fn echo(Payload(given): Payload<Value>, steps: Steps) -> Ended<Value> {
    let kept = steps.run("keep", |_| ok(given.clone())).await?;
    // tidy: sleep because it is a step, on the clock of the test
    steps.sleep("rest", Duration::from_secs(1)).await?;
    Ok(Json(kept))
}

#[tokio::test]
async fn envelopes_have_the_same_bytes_in_all_sdks_and_no_byte_may_change() {
    for case in vectors()["cases"].as_array().unwrap() {
        let (folder, text) = (tempfile::tempdir().unwrap(), |name: &str| case[name].as_str().unwrap().to_owned());
        let writer = case["key"].as_str().map_or_default(codec).store(Folder::new(folder.path()));
        let reader = codec("new").store(Folder::new(folder.path()));
        let data = Bytes::from(text("value").repeat(case["times"].as_u64().unwrap() as usize));
        let stored = writer.encode(data.clone(), text("salt").as_bytes()).await.unwrap();
        assert_eq!(stored, text("stored"));
        assert_eq!(reader.decode(stored.clone()).await, Ok(data));
        for at in (MARK.len()..stored.len()).filter(|_| case["key"].is_string()) {
            let mut changed = stored.to_vec();
            changed[at] ^= 1;
            assert!(reader.decode(changed.into()).await.is_err(), "{at}");
        }
        for object in folder.path().read_dir().unwrap() {
            std::fs::write(object.unwrap().path(), "1").unwrap();
            assert!(
                reader.decode(stored.clone()).await.unwrap_err().to_string().contains("does not match its checksum")
            );
        }
    }
}

#[tokio::test]
async fn the_order_of_members_does_not_change_the_digests_of_a_payload() {
    let (rig, vectors) = (coded().await, vectors());
    for text in vectors["repeat"]["spellings"].as_array().unwrap() {
        let submission = rig.client.submit("t", text.as_str().unwrap().to_owned()).idempotency_key("k");
        let payload: Value = serde_json::from_slice(&request(submission).await.input_payload).unwrap();
        assert_eq!(payload["digests"][0], vectors["repeat"]["digest"]);
    }
}

#[tokio::test]
async fn a_value_that_only_begins_like_an_envelope_stays_as_it_is() {
    for value in vectors()["no_envelopes"].as_array().unwrap() {
        let data = Bytes::from(value.as_str().unwrap().to_owned());
        assert_eq!(Codec::new().encode(data.clone(), b"").await.unwrap(), data);
        for reader in [Codec::new(), codec("new")] {
            assert_eq!(reader.decode(data.clone()).await.unwrap(), data);
        }
    }
}

#[test]
fn a_wrong_key_is_refused_and_not_shown() {
    let good = "0".repeat(64);
    for (name, key, current) in [("a", "hunter2", "a"), ("hunter2!", &*good, "a"), ("a", &*good, "hunter2")] {
        assert!(!Encryption::new([(name, key)], current).unwrap_err().to_string().contains("hunter2"));
    }
}

#[tokio::test]
async fn without_a_codec_a_value_may_look_like_an_envelope() {
    let (rig, value) = (Rig::start().await, json!({"$leasehold": {"codec": "stored", "name": "a"}}));
    rig.worker().journal_cache(0).on("echo", echo).start().await.unwrap();
    let id = rig.client.submit_json("echo", &value).await.unwrap().execution_id;
    assert_eq!(rig.outcome(id).await.json::<Value>().unwrap(), value);
}

#[tokio::test]
async fn a_parked_execution_waits_longer_each_time_and_goes_on_with_the_codec() {
    let rig = coded().await;
    let worker = rig.worker().on("echo", echo).start().await.unwrap();
    let id = rig.client.submit_many([rig.client.submit_json("echo", &7)]).await.remove(0).unwrap().execution_id;
    rig.pass(Duration::from_secs(5)).await;
    let parks = entries(&rig, id, EntryKind::Error).await;
    assert_eq!(parks.iter().map(|park| park.wake_at.unwrap().since(park.at)).collect::<Vec<_>>(), [1000, 2000, 4000]);
    rig.until(worker.drain(Duration::ZERO)).await;
    rig.worker().codec(codec("old")).on("echo", echo).start().await.unwrap();
    assert_eq!(rig.outcome(id).await.json::<u8>().unwrap(), 7);
    assert!(rig.engine.get_execution_result(id).await.unwrap().unwrap().starts_with(MARK.as_bytes()));
    assert_eq!(rig.client.result(id).await.unwrap().unwrap(), "7");
}

#[tokio::test]
async fn a_plain_task_that_waits_for_its_codec_doubles_its_pause_up_to_five_minutes() {
    let (log, rig) = (crate::engine::log::Log::start(), coded().await);
    rig.worker().on("job", || async {}).start().await.unwrap();
    rig.client.submit_json("job", &7).await.unwrap();
    rig.pass(Duration::from_mins(9)).await;
    for seconds in [5, 10, 20, 40, 80, 160, 300] {
        log.has(1, &[&format!("requeuing a task to run in {seconds} s")]);
    }
}

#[tokio::test]
async fn a_repeat_does_not_differ_after_a_rotation() {
    let rig = coded().await;
    for (key, payload, differs) in
        [("old", "a", vec![]), ("old", "a", vec![]), ("new", "a", vec![]), ("new", "b", vec!["payload"])]
    {
        let submission = rig.client.clone().codec(codec(key)).submit("t", payload).idempotency_key("k");
        assert_eq!(submission.send_compared().await.unwrap().1, differs);
    }
}

#[tokio::test]
async fn a_repeated_flow_passes_bytes_and_the_inbox_gets_envelopes() {
    let rig = coded().await;
    let both = |all: Upstreams| async move {
        Ok::<_, HandlerError>(Bytes::from([all.payload_bytes()?, all.result_bytes("first")?].concat()))
    };
    let worker = rig.worker().codec(codec("new")).on("raw", |PayloadBytes(data): PayloadBytes| ready(data));
    worker.on("both", both).start().await.unwrap();
    let flow = |key| {
        let flow = rig
            .client
            .clone()
            .codec(codec(key))
            .flow("f")
            .flow_id(uuid::Uuid::max().into())
            .node("first", rig.client.submit("raw", "b"));
        flow.node("last", rig.client.submit("both", "a")).after(["first"]).with_results()
    };
    assert_eq!(rig.outcome(flow("old").await.unwrap().members["last"]).await.result.unwrap(), "ab");
    assert!(flow("new").await.unwrap().duplicate);
    let member = flow("new").into_spec().unwrap().nodes.remove(0).execution;
    for create in [member, request(rig.client.submit("raw", "a")).await] {
        assert!(create.input_payload.starts_with(MARK.as_bytes()));
    }
}

#[tokio::test]
async fn the_text_of_a_panic_is_a_reason() {
    let rig = coded().await;
    let picky = |PayloadBytes(data): PayloadBytes| async move { assert!(data.is_empty(), "secret") };
    rig.worker().codec(codec("new")).on("picky", picky).start().await.unwrap();
    let id = rig.client.submit("picky", "a").await.unwrap().execution_id;
    rig.outcome(id).await;
    assert!(rig.engine.read_execution_status(id).await.unwrap().unwrap().failure_reason.unwrap().starts_with(MARK));
    assert_eq!(rig.client.status(id).await.unwrap().unwrap().failure_reason.unwrap(), "secret");
}

#[tokio::test]
async fn an_unreadable_message_or_signal_during_a_run_uses_no_try() {
    async fn handler(task: TaskInfo, steps: Steps, Data(client): Data<Client>) -> Ended<u8> {
        if &*task.execution_kind == "signal" {
            let tell = |to: Vec<Issued>| async move { client.signal(&to[0], "done").json(&7).await.map(drop) };
            return Ok(Json(steps.wait("wait", Wait::callback().telling(tell)).await?.signals[0].json()?));
        }
        steps.run("send", |_| client.send(task.claimed.execution_id, "topic", &7).into_future().map_ok(drop)).await?;
        Ok(Json(steps.receive("receive", "topic").await?))
    }
    for kind in ["message", "signal"] {
        let rig = coded().await;
        let worker = || rig.worker().data(rig.client.clone()).on(kind, handler);
        let first = worker().start().await.unwrap();
        let id = rig.client.submit(kind, "").await.unwrap().execution_id;
        rig.pass(Duration::from_secs(6)).await;
        assert_eq!(rig.client.result(id).await, Ok(None));
        rig.until(first.drain(Duration::ZERO)).await;
        worker().codec(codec("new")).start().await.unwrap();
        assert_eq!(rig.outcome(id).await.json::<u8>().unwrap(), 7);
        assert!(entries(&rig, id, EntryKind::Error).await.iter().all(|error| error.name.is_none()));
        assert!(entries(&rig, id, EntryKind::Message).await.len() <= 1);
    }
}

/// Holds one object, and takes a minute for each call.
struct Slow(Arc<ManualClock>, OnceLock<Bytes>);

impl Slow {
    async fn object(&self, new: Bytes) -> Result<Bytes, BoxError> {
        // tidy: sleep because the clock is the test's own
        self.0.sleep(Duration::from_mins(1)).await;
        Ok(self.1.get_or_init(|| new).clone())
    }
}

#[async_trait::async_trait]
impl Store for Slow {
    async fn put(&self, name: &str, data: Bytes) -> Result<(), BoxError> {
        let is_note = name.contains('.');
        if is_note { Ok(()) } else { self.object(data).await.map(drop) }
    }

    async fn get(&self, _: &str) -> Result<Bytes, BoxError> {
        self.object(Bytes::new()).await
    }

    async fn list(&self) -> Result<Vec<(String, TimestampMs)>, BoxError> {
        Err("it lists nothing".into())
    }

    async fn delete(&self, _: &str) -> Result<(), BoxError> {
        Err("it removes nothing".into())
    }
}

#[tokio::test]
async fn a_slow_store_changes_no_order_and_lets_no_cancelled_task_start() {
    let rig = Rig::start().await;
    let codec = Codec::new().store(Slow(rig.clock.clone(), OnceLock::new()));
    let client = rig.client.clone().codec(codec.clone());
    let submit = |size: usize| client.submit("t", vec![1_u8; size]).replacing("key").send();
    let (first, second) = Box::pin(rig.until(futures::future::join(submit(40_000), submit(1)))).await;
    second.unwrap();
    assert_eq!(rig.engine.read_execution_state(first.unwrap().execution_id).await, Ok(Some(PublicState::Cancelled)));

    let id = rig.until(submit(40_000)).await.unwrap().execution_id;
    let never = |PayloadBytes(data): PayloadBytes| async move { assert!(data.is_empty()) };
    let worker = rig.worker().codec(codec).on("t", never).start().await.unwrap();
    rig.pass(Duration::from_secs(1)).await;
    assert_eq!(worker.status().running, 1);
    client.cancel(id, "").await.unwrap();
    rig.pass(Duration::from_mins(1)).await;
    assert_eq!((worker.status().running, worker.status().panics), (0, 0));
}

#[tokio::test]
async fn a_summary_is_stored_in_plain_text_only_on_request() {
    use leasehold_contract::{Frame, ReadSummary, Streams};
    let handler = async |frames: leasehold_sdk::Frames| {
        frames.send(Frame::summary(&json!({"iban": "DE02"}))).await.unwrap();
    };
    for (codec, is_stored) in [(codec("new"), false), (codec("new").plain_summaries(), true)] {
        let rig = Rig::start().await;
        rig.worker().codec(codec).on("report", handler).start().await.unwrap();
        let id = rig.client.submit("report", "").await.unwrap().execution_id;
        assert_eq!(rig.outcome(id).await.public_state, PublicState::Completed);

        let summary = rig.engine.read_summary(ReadSummary::new(id, 0)).await.unwrap();
        assert_eq!(format!("{summary:?}").contains("DE02"), is_stored);
    }
}
