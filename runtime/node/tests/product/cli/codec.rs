//! A profile with keys and a folder reads and writes through the codec.

use crate::cli::{Ended, PATIENCE, Server, command, run};
use leasehold::codec::{Codec, Encryption, Folder};
use leasehold::worker::{Json, Payload};
use leasehold::{DurableActor, Frames, HandlerError, Issued, Me, Method, Steps, Wait};
use serde_json::{Value, json};
use std::fs;
use tempfile::TempDir;

const KEYS: [(&str, &str); 2] = [
    ("k1", "1111111111111111111111111111111111111111111111111111111111111111"),
    ("k2", "2222222222222222222222222222222222222222222222222222222222222222"),
];

const SECRET: &str = r#""secret""#;

#[derive(Default, serde::Serialize, serde::Deserialize)]
struct Cart {
    note: String,
    count: u32,
}

impl DurableActor for Cart {
    const NAME: &str = "cart";
}

fn add(me: &mut Me<Cart>, note: String) -> Result<u32, HandlerError> {
    if note.is_empty() {
        return Err(HandlerError::permanent("secret reason"));
    }
    me.note = note;
    me.count += 1;
    Ok(me.count)
}

async fn echo(Payload(given): Payload<String>, steps: Steps, frames: Frames) -> Result<Json<String>, HandlerError> {
    let kept: String = steps.run("keep", |_| std::future::ready(Ok::<_, HandlerError>(given.clone()))).await?;
    frames.send("secret frame".to_owned()).await?;
    Ok(Json(kept))
}

/// A server, and a home whose current profile has the codec.
struct Desk {
    server: Server,
    home: TempDir,
}

impl Desk {
    async fn start() -> Self {
        let desk = Self { server: Server::start().await, home: tempfile::tempdir().unwrap() };
        fs::create_dir(desk.home.path().join("values")).unwrap();
        for (name, key) in KEYS {
            desk.write(name, &format!("\u{feff}{key}\r\n"));
        }
        desk.add("own --codec-key-file k2=k2 --codec-key-file k1=k1 --codec-folder values").await.says(0, "");
        desk.say("profile use own").await.says(0, "");
        desk
    }

    /// Returns the codec of the workers, which still write with the older key.
    fn codec(&self) -> Codec {
        let codec = Codec::new().layer(Encryption::new(KEYS, "k1").unwrap()).reasons().public("cart", ["count"]);
        codec.store(Folder::new(self.home.path().join("values")))
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.home.path().join(name), text).unwrap();
    }

    async fn add(&self, options: &str) -> Ended {
        self.say(&format!("profile add {options} --url {}", self.server.url())).await
    }

    async fn say(&self, line: &str) -> Ended {
        let mut command = command(&line.split(' ').collect::<Vec<_>>());
        command.env("XDG_CONFIG_HOME", self.home.path()).env("XDG_STATE_HOME", self.home.path());
        command.current_dir(&self.home);
        let ended = run(command).await;
        assert!(KEYS.iter().all(|(_, key)| !format!("{ended:?}").contains(&key[..16])), "{ended:?}");
        ended
    }

    async fn data(&self, line: &str) -> String {
        let ended = self.say(line).await;
        ended.says(0, "");
        ended.data.trim().to_owned()
    }

    /// Returns the number of values under the profile's key.
    async fn encrypted(&self) -> u64 {
        let usage = self.server.node.client().codec(self.codec()).codec_usage().await.unwrap();
        assert_eq!((usage.unowned, usage.missing.len()), (0, 0));
        usage.keys.get("k2").copied().unwrap_or(0)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_address_that_overrides_the_profile_keeps_its_codec() {
    let desk = Desk::start().await;
    desk.say(&format!("submit t --payload 7 --url {}", desk.server.url())).await.says(0, "");
    assert_eq!(desk.encrypted().await, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn each_command_encrypts_what_it_sends() {
    let desk = Desk::start().await;
    desk.write("large", &format!("\"{}\"", "x".repeat(2 << 20)));
    desk.write("rows.jsonl", "{\"a\":1}\n{\"a\":2}\n");
    desk.write("flow", r#"{"flow_kind":"f","members":[{"name":"a","kind":"t","payload":{"b":1}}]}"#);
    desk.write(
        "set",
        r#"{"owner":"o","schedules":[{"name":"s","cron":"0 0 29 2 *","execution":{"kind":"t","payload":1}}]}"#,
    );
    let (issued, mut told) = tokio::sync::mpsc::unbounded_channel();
    let waits = move |steps: Steps| {
        let issued = issued.clone();
        let tell = |to: Vec<Issued>| async move {
            issued.send(to[0].clone()).map_err(|_| HandlerError::permanent("nobody listens"))
        };
        async move { steps.wait("wait", Wait::callback().telling(tell)).await.map(drop).map_err(HandlerError::from) }
    };
    let _worker = desk.server.node.worker("w").lanes(["waits"]).codec(desk.codec()).on("waits", waits).start().await;
    let id = desk.data("submit waits --lane waits").await;
    let to: Issued = told.recv().await.unwrap();
    let mut count = 0;
    for (line, values) in [
        ("submit t --payload 20 --idempotency-key k", 1),
        ("submit t --payload 20.0 --idempotency-key k --refuse-different", 0),
        ("submit t --payload-file large", 1),
        ("submit t --file rows.jsonl", 2),
        ("submit t --file rows.jsonl", 0),
        ("flow submit flow --flow-id 00000000-0000-4000-8000-000000000001", 1),
        ("flow submit flow --flow-id 00000000-0000-4000-8000-000000000001", 0),
        ("schedule set one t --every 1000h --payload 7", 1),
        ("schedule set many --every 1000h --flow flow", 1),
        ("schedule apply set", 1),
        ("actor tell cart/a add 7", 1),
        (r#"actor edit cart/b {"count":1} --if-version none"#, 1),
        (&format!("send {id} topic --value-file large"), 1),
        (&format!("signal {id} {} done --payload 7 --waitpoint-token {}", to.waitpoint_id, to.token.reveal()), 1),
    ] {
        desk.data(line).await;
        count += values;
        // The schedules of a set reach their partitions after its answer.
        let reached = async {
            while desk.encrypted().await < count {
                tokio::task::yield_now().await;
            }
        };
        tokio::time::timeout(PATIENCE, reached).await.expect(line);
        assert_eq!(desk.encrypted().await, count, "{line}");
    }
    assert_eq!(desk.say("schedule set one t --every 1000h --payload 7 --json").await.json()["outcome"], "unchanged");
    assert_eq!(desk.say("schedule show one --json").await.json()["execution"]["payload"], 7);
}

#[tokio::test(flavor = "multi_thread")]
async fn values_are_shown_decoded_and_an_unreadable_one_fails_the_command() {
    let desk = Desk::start().await;
    let _worker = desk.server.node.worker("w").codec(desk.codec()).on("echo", echo).start().await.unwrap();
    let shown = desk.say(&format!("submit echo --payload {SECRET} --wait --json")).await.json();
    assert_eq!(shown["result_text"], SECRET);
    let id = shown["id"].as_str().unwrap();
    for line in ["inspect ID", "steps ID", "wait ID", "tail ID"] {
        let line = line.replace("ID", id);
        assert!(desk.data(&line).await.contains("secret"), "{line}");
        let sealed = desk.server.run(&line.split(' ').collect::<Vec<_>>()).await;
        assert!(sealed.code == Some(0) && !sealed.data.contains("secret"), "{sealed:?}");
    }

    desk.add("half --codec-key-file k2=k2").await.says(0, "");
    let half = desk.say(&format!("steps {id} --profile half")).await;
    half.says(1, r#"the key "k1" is missing"#);
    assert!(half.data.contains("keep"), "{half:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_state_is_edited_exported_and_imported_as_its_methods_see_it() {
    let desk = Desk::start().await;
    let worker = desk.server.node.worker("w").codec(desk.codec()).pure_method(Method::new("add"), add);
    let _worker = worker.start().await.unwrap();
    assert_eq!(desk.data(&format!("actor ask cart/a add {SECRET}")).await, "1");
    desk.say(r#"actor ask cart/a add """#).await.says(1, "secret reason");

    let sealed = desk.server.json(&["actor", "state", "cart/a"]).await;
    let version = sealed["version"].as_str().unwrap();
    let beside = sealed["state"].to_string().replace(r#""count":1"#, r#""count":100"#);
    desk.server.run(&["actor", "edit", "cart/a", &beside, "--if-version", version]).await.says(1, "a profile");
    desk.say(&format!("actor edit cart/a {beside} --if-version {version}")).await.says(1, "only copies");
    let edited = desk.data("actor state cart/a").await.replace(r#""count":1"#, r#""count":100"#);
    assert_eq!(desk.data(&format!("actor edit cart/a {edited} --if-version {version}")).await, edited);
    let stored = desk.server.json(&["actor", "state", "cart/a"]).await["state"].take();
    assert_eq!((&stored["count"], &stored["note"]), (&json!(100), &Value::Null));
    assert_eq!(desk.data(&format!("actor ask cart/a add {SECRET}")).await, "101");

    desk.write("large", &json!({"note": "x".repeat(2 << 20), "count": 0}).to_string());
    desk.data("actor edit cart/b --state-file large --if-version none").await;
    let plain = desk.data("actor export").await;
    assert!(plain.contains("secret"));
    desk.write("plain", &plain);
    desk.write("sealed", &desk.server.run(&["actor", "export"]).await.data);
    let objects = || desk.home.path().join("values").read_dir().unwrap().count();
    let before = objects();
    assert!(desk.data("actor import plain").await.contains("2 unchanged"));
    assert!(desk.data("actor import plain --namespace copy --dry-run").await.contains("2 created"));
    assert_eq!(objects(), before);
    for file in ["plain", "sealed"] {
        assert!(desk.data(&format!("actor import {file} --namespace {file}")).await.contains("2 created"));
        let state = desk.data(&format!("actor state cart/a --namespace {file}")).await;
        assert_eq!(state, r#"{"note":"secret","count":101}"#);
    }
    assert!(!desk.server.run(&["actor", "export"]).await.data.contains("secret"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mistake_with_a_key_shows_no_key_and_sends_nothing_plain() {
    let desk = Desk::start().await;
    let key = KEYS[0].1;
    desk.write("short", &key[..63]);
    for (options, cause) in [
        (format!("--codec-key-file {key}"), "NAME=FILE"),
        (format!("--codec-key-file k={key}"), "cannot be read"),
        (format!("--codec-key-file {key}=k1"), "limited to 32 bytes"),
        ("--codec-key-file k=short".to_owned(), "64 hex digits"),
        ("--codec-key-file k=k1 --codec-key-file k=k2".to_owned(), "the same name"),
        ("--codec-folder absent".to_owned(), "is not a directory"),
    ] {
        desk.add(&format!("bad {options}")).await.says(1, cause);
    }
    assert_eq!(desk.say("profile list --json").await.json()["items"][0]["has_codec"], true);
    assert!(!fs::read_to_string(desk.home.path().join("leasehold/profiles.toml")).unwrap().contains(key));

    desk.write("large", &"x".repeat(40_000));
    fs::remove_dir(desk.home.path().join("values")).unwrap();
    desk.say("submit t --payload-file large").await.says(1, "failed to write a value");
    fs::remove_file(desk.home.path().join("k1")).unwrap();
    desk.say("submit t --payload 1").await.says(1, r#"the key file for "k1" cannot be read"#);
    assert_eq!(desk.server.all().await.len(), 0);
}
