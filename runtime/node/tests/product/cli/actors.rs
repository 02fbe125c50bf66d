//! `leasehold actor`, `submit --ordered-by` and `replay --keep-steps`.

use crate::cli::{PATIENCE, Server, fed, utf16};
use leasehold::contract::Workers;
use leasehold::{DurableActor, HandlerError, Me, Method, Steps};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, BufReader};

#[derive(Default, serde::Serialize, serde::Deserialize)]
struct Wallet {
    cents: i64,
}

impl DurableActor for Wallet {
    const NAME: &str = "wallet";
}

fn add(me: &mut Me<Wallet>, cents: i64) -> Result<i64, HandlerError> {
    me.cents += cents;
    if me.cents < 0 { Err(HandlerError::permanent("overdrawn")) } else { Ok(me.cents) }
}

async fn buy(me: &mut Me<Wallet>, (): (), steps: Steps) -> Result<i64, HandlerError> {
    add(me, steps.run("price", |_| async { Ok::<_, HandlerError>(-9) }).await?)
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_actor_is_called_and_a_mistyped_method_or_lane_is_refused() {
    let server = Server::start().await;
    server.run(&["actor", "tell", "wallet/a/b", "add", "7"]).await.says(0, "no running worker");
    let worker = server.node.worker("w").pure_method(Method::new("add"), add);
    let _worker = worker.method_with_steps(Method::new("buy"), buy).start().await.unwrap();
    let ask = async |words: &[&str]| server.run(&[&["actor", "ask", "wallet/a/b"], words].concat()).await;
    for _ in 0..2 {
        assert_eq!(ask(&["add", "-2", "--idempotency-key", "k"]).await.data, "5\n");
    }
    ask(&["ad", "1"]).await.says(1, "do not serve ad (available: add, buy); add --force");
    ask(&["add", "1", "--lane", "x"]).await.says(1, "do not serve x (available: leasehold.actors");
    ask(&["add", "tea"]).await.says(1, "double quotes");
    server.run(&["actor", "state", "wallet"]).await.says(2, "cart/ann");
    server.json(&["actor", "tell", "wallet/other", "ad", "--force"]).await;

    let rejected = ask(&["buy"]).await;
    rejected.says(1, "overdrawn");
    let id = rejected.data.trim();
    ask(&["add", "5"]).await;
    server.run(&["replay", id]).await.says(1, "--keep-steps");
    fed(server.command(&["replay", "--stdin", "--keep-steps"]), id.as_bytes()).await.says(0, "");
    assert_eq!(server.run(&["wait", id]).await.data, "1\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_message_takes_its_declared_lane_and_a_rejection_is_no_failure_to_replay() {
    let server = Server::start().await;
    let method = Method::new("add").options(|message| message.lane("money"));
    let _worker = server.node.worker("w").pure_method(method, add).start().await.unwrap();
    let tasks = r#"{"tasks": [{"execution_kind": "wallet.add", "lane_id": "money"}]}"#;
    server.node.engine().declare_tasks(serde_json::from_str(tasks).unwrap()).await.unwrap();
    for _ in 0..3 {
        server.run(&["actor", "ask", "wallet/a", "add", "-5"]).await.says(1, "overdrawn");
    }
    assert!(!server.json(&["findings"]).await.to_string().contains("kind_failing"));
    let errors = server.run(&["errors"]).await;
    assert!(errors.data.contains("overdrawn") && !errors.data.contains("bulk replay"), "{}", errors.data);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_state_is_edited_watched_and_deleted_only_at_its_version() {
    let server = Server::start().await;
    let mut watcher = server.command(&["actor", "watch", "wallet/ann"]).spawn().unwrap();
    let mut lines = BufReader::new(watcher.stdout.take().unwrap()).lines();
    let mut next = async || tokio::time::timeout(PATIENCE, lines.next_line()).await.unwrap().unwrap().unwrap();
    assert_eq!(next().await, "null");
    let edit = ["actor", "edit", "wallet/ann", "--state-file", "-", "--if-version", "none", "--json"];
    let stored = fed(server.command(&edit), &utf16("\u{feff}{\"cents\":1.10}\r\n")).await.json();
    assert_eq!(next().await, r#"{"cents":1.10}"#);
    fed(server.command(&edit), b"{}").await.says(1, "version");
    server.run(&["actor", "state", "wallet/ann"]).await.says(0, text(&stored["version"]));

    let told = server.json(&["actor", "tell", "wallet/ann", "add", "1"]).await;
    let delete =
        async |words: &[&str]| server.run(&[&["actor", "delete", "wallet/ann", "--if-version"], words].concat()).await;
    delete(&[text(&stored["version"])]).await.says(1, "cancel them first");
    delete(&["none", "--cancel"]).await.says(1, "nothing was cancelled");
    delete(&[text(&stored["version"]), "--cancel"]).await.says(0, "cancelled messages: 1");
    assert_eq!((next().await.as_str(), server.state(text(&told["id"])).await), ("null", json!("cancelled")));
    server.run(&["actor", "list"]).await.says(0, "no actors match");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_ordered_task_pauses_its_key_until_it_is_retried_or_skipped() {
    let server = Server::start().await;
    let worker = server.node.worker("w").on("bad", async || Err::<(), _>(std::io::Error::other("refused")));
    let _worker = worker.on("good", async || ()).start().await.unwrap();
    let bad = server.submit(&["bad", "--ordered-by", "acme", "--policy", r#"{"max_retries": 0}"#]).await;
    let good = server.submit(&["good", "--ordered-by", "acme", "--fair-key", "eu"]).await;
    assert_eq!(server.json(&["inspect", &good]).await["terms"]["policy"]["fair_key"], "eu");
    server.run(&["wait", &bad]).await.says(1, "refused");
    assert!(server.run(&["actor", "list", "--stuck"]).await.data.contains("ordered/acme"));
    assert!(server.run(&["actor", "show", "ordered/acme"]).await.data.contains("--retry or --skip"));
    server.run(&["actor", "resume", "ordered/acme"]).await.says(1, "choose `retry` or `skip`");

    let explained = server.json(&["explain", &good]).await;
    server.json(&text(&explained["blockers"][0]["command"]).split(' ').skip(1).collect::<Vec<_>>()).await;
    server.run(&["wait", &bad]).await.says(1, "refused");
    assert_eq!(server.state(&good).await, "waiting_children");
    server.json(&["actor", "resume", "ordered/acme", "--skip"]).await;
    server.run(&["wait", &good]).await.says(0, "");
    assert_eq!(
        server.json(&["actor", "pause", "ordered/acme", "--reason", "audit"]).await["paused"]["reason"],
        "audit"
    );
}
