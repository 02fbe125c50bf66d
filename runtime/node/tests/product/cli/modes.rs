//! `--output`, `--stdin` and `--watch`.

use crate::cli::{PATIENCE, Server, command, fed, nobody, utf16};
use serde_json::Value;
use tokio::io::{AsyncBufReadExt, BufReader};

const UNKNOWN: &str = "fp1-00000000-0000-4000-8000-000000000001";

#[tokio::test(flavor = "multi_thread")]
async fn the_ids_of_a_search_feed_other_commands() {
    let server = Server::start().await;
    let (kept, first) = (server.submit(&["keep"]).await, server.submit(&["drop"]).await);
    let second = server.submit(&["drop"]).await;
    let ids = server.run(&["search", "--kind", "drop", "-o", "ids"]).await.data;
    assert_eq!(ids.lines().filter(|id| id.starts_with("fp")).count(), 2, "{ids}");
    server.run(&["search", "--limit", "1", "-o", "ids"]).await.says(0, "the list is incomplete");
    let lines = server.run(&["search", "-o", "jsonl"]).await.data;
    assert_eq!(
        lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect::<Vec<Value>>(),
        server.all().await
    );

    let each = |args: &[&str]| server.command(args);
    fed(each(&["cancel", "--stdin"]), format!("{ids}EXECUTION\n").as_bytes()).await.says(1, "line 3 has");
    fed(each(&["cancel", "--stdin"]), b"").await.says(0, "no id");
    server.run(&["cancel", &kept, "--stdin"]).await.says(2, "cannot be used with");
    assert_eq!(server.state(&first).await, "waiting");

    let saved = utf16(&format!("\u{feff}{ids}{ids}").replace('\n', "\r\n"));
    let shown = fed(each(&["inspect", "--stdin", "--json"]), &saved).await;
    assert_eq!((shown.code, shown.data.lines().count()), (Some(0), 2), "{shown:?}");
    fed(each(&["hold", "--stdin"]), ids.as_bytes()).await.says(0, "");
    assert_eq!(server.run(&["search", "--held", "-o", "ids"]).await.data, ids);

    let partly = fed(each(&["cancel", "--stdin"]), format!("{UNKNOWN}\n{ids}").as_bytes()).await;
    partly.says(1, &format!("error: {UNKNOWN}: "));
    partly.says(1, "failed for 1 of 3 ids");
    for (id, state) in [(&first, "cancelled"), (&second, "cancelled"), (&kept, "waiting")] {
        assert_eq!(server.state(id).await, state);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_ids_of_flows_feed_a_command_of_their_group() {
    let server = Server::start().await;
    let file = br#"{"kind": "deploy", "members": [{"name": "build", "kind": "build"}]}"#;
    let id = fed(server.command(&["flow", "submit", "-"]), file).await.data;
    assert_eq!(server.run(&["flow", "list", "-o", "ids"]).await.data, id);

    let cancelled = fed(server.command(&["flow", "cancel", "--stdin"]), id.as_bytes()).await;
    assert!(cancelled.code == Some(0) && cancelled.data.starts_with("cancelled"), "{cancelled:?}");
    let refused = server.run(&["flow", "show", "x", "-o", "JSON"]).await;
    assert_eq!(refused.refusal()["code"], "invalid_input");
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_server_the_other_ids_are_not_tried() {
    let (_port, nobody) = nobody();
    let ids: Vec<_> = (10..30).map(|partition| UNKNOWN.replace("fp1", &format!("fp{partition}"))).collect();
    let ended = fed(command(&["replay", "--stdin", "--url", &nobody]), ids.join("\n").as_bytes()).await;
    ended.says(
        1,
        "failed for 16 of 20 ids and stopped early; fix the errors above, then run it again for the failed ids and \
         the 4 untried ids, starting at fp26-",
    );
    ended.says(1, "start a server with `leasehold dev`");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watch_shows_a_change() {
    let server = Server::start().await;
    server.run(&["inspect", UNKNOWN, "--watch"]).await.says(1, "not_found");
    let id = server.submit(&["report"]).await;
    let mut watch = server.command(&["inspect", &id, "--watch", "--json"]).spawn().unwrap();
    let mut lines = BufReader::new(watch.stdout.take().unwrap()).lines();
    let mut next = async || {
        let shown: Value = serde_json::from_str(&lines.next_line().await.unwrap().unwrap()).unwrap();
        shown["execution"]["public_state"].clone()
    };
    let changed = async {
        assert_eq!(next().await, "waiting");
        server.json(&["cancel", &id]).await;
        while next().await != "cancelled" {}
    };
    tokio::time::timeout(PATIENCE * 2, changed).await.unwrap();
}
