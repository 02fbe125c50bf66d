//! The Rust peer of `sdks/python/tests/test_codec_peers.py`, which describes it.

#![expect(clippy::print_stdout, reason = "the test waits for a line")]

use leasehold_sdk::codec::{BoxError, Codec, Encryption, Folder, S3};
use leasehold_sdk::{
    AskError, Child, Data, DurableActor, Failure, FollowItem, Frames, HandlerError, Issued, Json, Me, Method, Payload,
    PayloadBytes, Remind, RemoteClient, RemoteWorker, Schedule, Steps, TaskDef, TaskError, Upstreams, Wait,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::future::ready;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

const OWN: &str = "rust";
const DAY: Duration = Duration::from_hours(24);

#[derive(Deserialize)]
struct Settings {
    url: String,
    keys: BTreeMap<String, String>,
    marker: String,
    folder: String,
    s3: Option<String>,
}

#[derive(Default, Serialize, Deserialize)]
struct Note {
    text: String,
    count: u32,
}

impl DurableActor for Note {
    const NAME: &str = OWN;
}

const PUT: Method<Note, String, String> = Method::new("put");
const REFUSE: Method<Note, String> = Method::new("refuse");

const RELAY: TaskDef<String, String> = TaskDef::new("relay");
const TOUR: TaskDef<String, String> = TaskDef::new("tour").lane(OWN);
const HOOK: TaskDef<Failure, String> = TaskDef::new("hook");

type Ended = Result<Json<String>, HandlerError>;

fn head(text: &str) -> String {
    text.chars().take(64).collect()
}

fn put(me: &mut Me<Note>, text: String) -> Result<String, HandlerError> {
    me.start(Child::json("relay", &text).lane(OWN));
    me.remind("later", Remind::After(DAY), PUT, head(&text));
    me.count += 1;
    Ok(std::mem::replace(&mut me.text, text))
}

fn refuse(_: &mut Me<Note>, text: String) -> Result<(), HandlerError> {
    Err(HandlerError::permanent(text))
}

async fn tour(
    text: String,
    steps: Steps,
    frames: Frames,
    Data(client): Data<RemoteClient>,
) -> Result<String, HandlerError> {
    let kept = steps.run("keep", |_| ready(Ok::<_, HandlerError>(text.clone())));
    let kept: String = kept.undo(|kept| RELAY.child(kept)).await?;
    let failed = steps.run("fail", |_| ready(Err::<(), _>(HandlerError::permanent(head(&text))))).await;
    let relayed = steps.call_task("relay", RELAY, &kept).await?;
    let received: String = steps.receive("receive", "topic").await?;
    let word = failed.unwrap_err().reason;
    let tell = |to: Vec<Issued>| async move { client.signal(&to[0], "done").json(&word).await.map(drop) };
    let resumed = steps.wait("wait", Wait::callback().telling(tell)).await?;
    frames.send(resumed.signals[0].json::<String>()?).await?;
    Ok(relayed + &received)
}

async fn grow(Payload(text): Payload<String>, steps: Steps) -> Ended {
    Ok(Json(steps.run("grow", |_| ready(Ok::<_, HandlerError>(text.repeat(1000)))).await?))
}

async fn undone(Payload(text): Payload<String>, steps: Steps) -> Ended {
    steps.run("keep", |_| ready(Ok::<_, HandlerError>(text.clone()))).undo(|kept| Child::json("fail", kept)).await?;
    Ok(Json(steps.call("never", Child::json("relay", &()).lane("nobody")).await?))
}

async fn call_everything(client: &RemoteClient, text: &str) -> Result<(), BoxError> {
    let (word, submit) = (head(text), |kind: &str| client.submit_json(kind, &text).lane(OWN));
    let tour = client.submit_task(TOUR, &text.to_owned()).await?;
    let id = tour.id();
    client.send(id, "topic", text).await?;
    assert!(tour.result(DAY).await? == text.repeat(2));
    let first = client.follow(id).await?.next().await.transpose()?;
    assert!(matches!(first, Some(FollowItem::Frame(frame)) if frame.payload == word));
    assert!(client.steps(id).await?.iter().any(|entry| entry.reason.as_ref() == Some(&word)));

    let flow = client.flow("flow").node("first", submit("relay")).node("second", submit("relay")).takes(["first"]);
    let last = flow.node("last", submit("gather")).after(["second"]).with_results().await?.members["last"];
    assert!(client.wait(last, DAY).await?.json::<String>()? == text.repeat(2));

    let note = client.durable(Note::at("key"));
    note.tell(PUT, text.to_owned()).await?;
    assert!(note.ask(PUT, text.to_owned()).timeout(DAY).await? == text && note.state().await?.text == text);
    assert!(matches!(note.ask(REFUSE, word.clone()).await, Err(AskError::Rejected { reason, .. }) if reason == word));

    client.put_schedule(Schedule::cron(OWN, "0 0 29 2 *").submit("relay", &text)).await?;
    let stored = client.schedule(OWN).get().await?.execution.and_then(|execution| execution.payload);
    assert!(stored.is_some_and(|payload| payload.get().contains(text)));
    let key = format!("{OWN}-{}", text.len());
    assert!(submit("relay").idempotency_key(&*key).refuse_different().await?.duplicate);
    assert!(client.submit_json("relay", &1).lane(OWN).idempotency_key(&*key).refuse_different().await.is_err());
    call_other_languages(client).await
}

/// Calls the handlers of the other SDKs through typed definitions.
async fn call_other_languages(client: &RemoteClient) -> Result<(), BoxError> {
    const GROW: TaskDef<String, String> = TaskDef::new("grow");
    const FAIL: TaskDef<String> = TaskDef::new("fail");

    let text = "\"caf\u{e9}\"".to_owned();
    for lane in ["python", "typescript"] {
        let grown = client.submit_task(GROW, &text).lane(lane).await?.result(DAY).await?;
        assert!(grown == text.repeat(1000));
        let failed = client.submit_task(FAIL, &text).lane(lane).await?.result(DAY).await;
        assert!(matches!(&failed, Err(TaskError::Failed { reason, .. }) if reason.contains(&text)), "{failed:?}");
    }
    Ok(())
}

/// Works until its input ends.
pub async fn serve(settings: &str) -> Result<(), BoxError> {
    let Settings { url, keys, marker, folder, s3 } = serde_json::from_str(settings)?;
    let keys = keys.iter().map(|(name, key)| (name.as_str(), key.as_str()));
    let codec = Codec::new().layer(Encryption::new(keys, OWN)?).reasons().public(OWN, ["count"]);
    let codec = match s3 {
        Some(endpoint) => {
            let store = S3::new(&endpoint, "us-east-1", "values", "a b/")?;
            store.set_credentials("test", "test-secret", None);
            codec.store(store)
        }
        None => codec.store(Folder::new(folder)),
    };
    let client = RemoteClient::new(&url, None)?.codec(codec.clone());
    let gather =
        |all: Upstreams| async move { Ended::Ok(Json(all.payload::<String>()? + &all.result::<String>("second")?)) };
    let worker = RemoteWorker::new(&url, None)?
        .codec(codec)
        .lanes([OWN])
        .data(client.clone())
        .on("relay", |PayloadBytes(bytes): PayloadBytes| ready(bytes))
        .on("fail", |Payload(text): Payload<String>| ready(Ended::Err(HandlerError::permanent(text))))
        .task(HOOK, |failure: Failure| ready(failure.reason))
        .on("gather", gather)
        .on("grow", grow)
        .task(TOUR, tour)
        .on("undone", undone)
        .pure_method(PUT, put)
        .pure_method(REFUSE, refuse)
        .schedules(OWN, [Schedule::cron("declared", "0 0 29 2 *").submit("relay", &marker)]);
    tokio::spawn(worker.run(CancellationToken::new()));
    println!("ready");
    for line in std::io::stdin().lines() {
        match line?.parse() {
            Ok(count) => call_everything(&client, &marker.repeat(count)).await?,
            Err(_) => drop(client.remove_unused(Duration::ZERO).await?),
        }
        println!("ready");
    }
    Ok(())
}
