//! Events in the terminal.

use crate::cli::{Server, command, end};
use serde_json::Value;

#[tokio::test(flavor = "multi_thread")]
async fn tail_prints_text_as_text_resumes_and_ends_with_its_reader() {
    let server = Server::start().await;
    let id = server.submit(&["mail"]).await;
    server.json(&["hold", &id, "--reason", "a\u{1b}[2J\nb"]).await;
    let shown = server.run(&["tail", "--no-follow", "--family", "Operator"]).await.data;
    assert!(shown.lines().count() == 1 && shown.contains(r"default/mail  reason=a\u{1b}[2J\nb"), "{shown}");

    let items = server.run(&["tail", "--no-follow", "--json"]).await.data;
    let last: Value = serde_json::from_str(items.lines().last().unwrap()).unwrap();
    server.json(&["release-hold", &id]).await;
    let later = server.run(&["tail", "--no-follow", "--from", last["cursor"].as_str().unwrap()]).await.data;
    assert!(later.lines().count() == 1 && later.contains("hold_released"), "{later}");
    server.run(&["tail", "--from", "yesterday"]).await.says(1, "`now`, `start`");

    let (_, closed) = std::io::pipe().unwrap();
    let tail = command(&["tail", "--from", "start", "--url", &server.url()]).stdout(closed).spawn().unwrap();
    end(tail).await.says(0, "following");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_history_of_an_execution_says_that_retention_has_removed_it() {
    let server = Server::start().await;
    let (ended, open) = (server.submit(&["mail"]).await, server.submit(&["mail"]).await);
    server.json(&["hold", &open, "--reason", "wait"]).await;
    server.json(&["cancel", &ended]).await;
    let history = async |id: &str| server.run(&["tail", "--execution", id, "--no-follow"]).await;
    let whole = history(&ended).await;
    assert!(whole.code == Some(0) && whole.notes.is_empty() && whole.data.contains("completed"), "{whole:?}");

    server.node.engine().trim_log(Some(0), None).await.unwrap();
    history(&ended).await.says(1, "is missing: retention has removed events up to");
    history(&open).await.says(0, "history may be missing");
}
