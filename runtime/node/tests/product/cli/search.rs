//! `search`, `explain` and `bulk`.

use crate::cli::{Server, run};
use serde_json::json;
use std::process::Stdio;

#[tokio::test(flavor = "multi_thread")]
async fn the_commands_that_explain_offers_run_in_a_shell_and_clear_the_way() {
    let (server, lane) = (Server::start().await, "-it's $HOME & *");
    let budget = "6f1b2c3d-4e5f-4a6b-8c7d-9e0f1a2b3c4d";
    server.json(&["budget", "create", "--budget", budget, "--hard-limits", "tokens=5"]).await;
    server.json(&["budget", "report", budget, "--dimensions", "tokens=5"]).await;
    let policy = json!({"budget_ids": [budget]}).to_string();
    let id = server.submit(&["mail", &format!("--lane={lane}"), "--in", "1h", "--policy", &policy]).await;
    server.json(&["hold", &id, "--reason", "\u{1b}[2J"]).await;
    server.run(&["lane", "pause", "--", lane]).await.says(0, "");
    assert!(server.run(&["explain", &id]).await.data.contains(r"1. held: an operator has put it on hold: \u{1b}[2J"));
    for cause in ["held", "delayed", "lane_paused", "budget_spent", "no_worker"] {
        let first = &server.json(&["explain", &id]).await["blockers"][0];
        assert_eq!(first["cause"], cause);
        let line = first["command"].as_str().unwrap().replacen("leasehold", "\"$0\"", 1);
        let mut shell = tokio::process::Command::new("/bin/sh");
        shell.args(["-c", &line, env!("CARGO_BIN_EXE_leasehold")]).env_clear().env("LEASEHOLD_URL", server.url());
        shell.stdout(Stdio::piped()).stderr(Stdio::piped());
        run(shell).await.says(0, "");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bulk_change_needs_a_yes_and_a_search_finds_its_work() {
    let server = Server::start().await;
    for kind in ["mail", "mail", "other"] {
        server.submit(&[kind]).await;
    }
    server.run(&["bulk", "cancel", "--yes"]).await.says(1, "filter: a bulk job needs at least one condition");
    server.run(&["bulk", "cancel", "--kind", "mail"]).await.says(1, "pass --yes to change all 2");
    assert_eq!(server.json(&["bulk", "cancel", "--kind", "mail", "--dry-run", "--yes"]).await["matched"], 2);
    let report = server.json(&["bulk", "cancel", "--kind", "mail", "--reason", "typo", "--yes"]).await;
    assert_eq!(report["changed"], 2);
    assert_eq!(server.json(&["bulk", "list"]).await["items"], json!([report]));
    let found = server.run(&["search", "--state", "cancelled", "--since", "2h", "--limit", "1"]).await;
    found.says(0, "continue with --cursor=fp");
    assert!(found.data.lines().count() == 2 && found.data.ends_with("typo\n"), "{found:?}");
    server.run(&["search", "--error", "TYPO"]).await.says(0, "put '(?i)' before the text");
    assert_eq!(
        server.json(&["bulk", "replay", "--state", "ended", "--error", "(?i)TYPO", "--yes"]).await["changed"],
        2
    );
    server.run(&["search", "--until", "2h"]).await.says(0, "no match");
}
