//! Live actors from outside their node: through `leasehold actor`, and through the client of a server.

use crate::cli::{ROOT, Server, nobody, run};
use leasehold::{Client, HookError, Live, LiveActor, LiveContext, LiveError, Method, Node, Stored};
use serde_json::json;
use std::future::{Ready, ready};
use std::time::Duration;
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpStream};

#[derive(Default, serde::Serialize, serde::Deserialize)]
struct Score {
    points: i64,
}

pub struct Player(Stored<Score>);

impl LiveActor for Player {
    const NAME: &str = "player";

    async fn start(context: &mut LiveContext<Self>) -> Result<Self, HookError> {
        if context.key() == "broken" { Err("no such row".into()) } else { Ok(Self(context.stored().await?)) }
    }
}

pub const ADD: Method<Player, i64, i64> = Method::new("add");
const PRIVATE: Method<Player, i64, i64> = Method::new("private");
const HANG: Method<Player> = Method::new("hang");

fn add(me: &mut Live<Player>, points: i64) -> Ready<anyhow::Result<i64>> {
    assert_ne!(points, 13, "unlucky");
    if points < 0 {
        return ready(Err(anyhow::anyhow!("no negative points")));
    }
    let added = me.0.update(|score| score.points += points);
    ready(added.map(|()| me.0.points).map_err(Into::into))
}

async fn hang(_: &mut Live<Player>, (): ()) -> anyhow::Result<()> {
    std::future::pending().await
}

pub fn register(node: &Node) {
    node.live_actor::<Player>()
        .exposed_method(ADD, add)
        .exposed_method(HANG, hang)
        .method(PRIVATE, add)
        .start()
        .unwrap();
}

/// Runs `leasehold actor` with these words, and returns its output with single spaces.
async fn printed(server: &Server, words: &[&str]) -> String {
    let ended = server.run(&[&["actor"], words].concat()).await;
    ended.says(0, "");
    ended.data.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_live_actor_is_called_listed_shown_and_stopped() {
    let server = Server::start().await;
    register(&server.node);
    assert_eq!(printed(&server, &["list"]).await, "LIVE ACTOR NODE INSTANCES player the only node 0");
    assert!(printed(&server, &["show", "player/a/b"]).await.contains("instance none; the next message starts one"));

    server.node.client().live(Player::at("broken")).ask(ADD, 1).await.unwrap_err();
    assert!(printed(&server, &["show", "player/broken"]).await.contains("cannot start no such row"));

    assert_eq!(printed(&server, &["tell", "player/a/b", "add", "2"]).await, "accepted");
    assert_eq!(printed(&server, &["ask", "player/a/b", "add", "3"]).await, "5");
    assert_eq!(
        server.json(&["actor", "ask", "player/a/b", "add", "1"]).await,
        json!({"outcome": "replied", "result": 6})
    );
    assert!(server.all().await.is_empty(), "no durable message was stored");

    let listed = printed(&server, &["list", "player"]).await;
    assert!(listed.contains("player the only node 1") && listed.contains("player/a/b default live"), "{listed}");
    assert_eq!(server.json(&["actor", "list"]).await["live"]["items"][0]["instances"], 1);
    let shown = printed(&server, &["show", "player/a/b"]).await;
    assert!(shown.contains(r#"running no method queued 0 state {"points":6}"#), "{shown}");

    assert_eq!(printed(&server, &["stop", "player/a/b"]).await, "stopped");
    assert_eq!(server.json(&["actor", "stop", "player/a/b"]).await, json!({"outcome": "not_running"}));
    let shown = server.json(&["actor", "show", "player/a/b"]).await;
    assert_eq!(json!([shown["instance"], shown["stored"]["state"]]), json!([null, {"points": 6}]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_call_says_whether_the_method_ran_and_a_key_stays_text() {
    let server = Server::start().await;
    register(&server.node);
    let address = "player/\u{1b}[2J";
    let ask = async |words: &[&str]| server.run(&[&["actor", "ask", address], words].concat()).await;
    ask(&["add", "-1"]).await.says(1, "the method failed: no negative points");
    ask(&["add", "13"]).await.says(1, "unlucky");
    ask(&["add", "1", "--idempotency-key", "k"]).await.says(1, "player is a live actor");
    ask(&["add", "1", "--live", "--namespace", "shop"]).await.says(1, "no namespace");
    let refused = ask(&["private", "1"]).await;
    refused.says(1, "private");
    assert!(!refused.notes.contains("may have run"), "{}", refused.notes);

    assert_eq!(ask(&["add", "1"]).await.data, "1\n");
    ask(&["hang", "--timeout", "300ms"]).await.says(1, "the method may have run");
    let shown = printed(&server, &["show", address]).await;
    assert!(shown.contains("running hang") && shown.contains(r"player/\u{1b}[2J"), "{shown}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_that_may_only_call_needs_the_option_live() {
    let server = Server::with_keys().await;
    register(&server.node);
    let by = async |token: &str, line: &str| {
        let mut command = server.command(&line.split(' ').collect::<Vec<_>>());
        command.env("LEASEHOLD_TOKEN", token);
        run(command).await
    };
    let sender = by(ROOT, "api-key create sender --scope submit").await.data;
    by(sender.trim(), "actor tell player/ann add 1 --live").await.says(0, "");
    by(sender.trim(), "actor ask player/ann add 1 --live").await.says(1, "needs the scope payloads");
    assert_eq!(by(ROOT, "actor ask player/ann add 1").await.data, "2\n");

    let viewer = by(ROOT, "api-key create viewer --scope read").await.data;
    assert!(by(viewer.trim(), "actor show player/ann").await.data.contains("lacks the scope payloads"));
    by(viewer.trim(), "actor stop player/ann").await.says(1, "scope_missing");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_client_of_a_server_tells_the_four_failures_apart() {
    let server = Server::with_keys().await;
    register(&server.node);
    let player = |url: &str, token, key| Client::new(url, Some(token)).unwrap().live(Player::at(key));
    let ann = player(&server.url(), ROOT, "a/nn");
    ann.tell(ADD, 2).await.unwrap();
    assert_eq!(ann.ask(ADD, 3).timeout(Duration::MAX).await, Ok(5));

    assert_eq!(ann.ask(ADD, -1).await, Err(LiveError::Failed("no negative points".to_owned())));
    assert!(matches!(ann.ask(ADD, 13).await, Err(LiveError::Panicked(text)) if text.contains("unlucky")));
    let (_socket, closed) = nobody();
    for call in [
        ann.ask(PRIVATE, 1),
        player(&server.url(), ROOT, "broken").ask(ADD, 1),
        player(&server.url(), "wrong", "a/nn").ask(ADD, 1),
        player(&closed, ROOT, "a/nn").ask(ADD, 1),
    ] {
        let result = call.await;
        assert!(matches!(result, Err(LiveError::NotRun(_))), "{result:?}");
    }
    assert_eq!(ann.ask(ADD, 1).await, Ok(6));

    let late = ann.ask(HANG, ()).timeout(Duration::from_millis(300)).await;
    assert!(matches!(&late, Err(LiveError::Unknown(error)) if error.code() == "timeout"), "{late:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_ask_whose_response_is_lost_is_not_sent_again() {
    let server = Server::start().await;
    register(&server.node);

    // This relay passes each request on, and closes the connection when the response begins.
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let relay = format!("http://{}", listener.local_addr().unwrap());
    let address = server.address;
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            let (mut responses, mut requests) = TcpStream::connect(address).await.unwrap().into_split();
            tokio::select! {
                copied = tokio::io::copy(&mut client, &mut requests) => panic!("the client gave up: {copied:?}"),
                first = responses.read_u8() => assert_eq!(first.unwrap(), b'H'),
            }
        }
    });

    let ann = Client::new(&relay, None).unwrap().or(&server.url()).unwrap().live(Player::at("ann"));
    let lost = ann.ask(ADD, 1).await;
    assert!(matches!(lost, Err(LiveError::Unknown(_))), "{lost:?}");
    assert_eq!(ann.ask(ADD, 1).await, Ok(2));
}
