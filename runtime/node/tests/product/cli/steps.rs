//! Journals: `steps`, `send` and `replay --from`.

use crate::cli::Server;
use leasehold::contract::{ClaimedExecution, EntryKind, NewEntry, PollTasks, Streams, Work, WriteSteps};
use leasehold::{Child, HandlerError, Steps};
use serde_json::json;
use std::time::Duration;

pub(super) async fn claim(server: &Server) -> ClaimedExecution {
    let poll = PollTasks {
        lanes: vec!["default".parse().unwrap()],
        worker_id: "w".parse().unwrap(),
        worker_instance_id: "w-1".parse().unwrap(),
        capabilities: leasehold_core::capability::CapabilitySet::EMPTY,
        credits: 1,
        prefetch: 0,
        lease_ttl_ms: 600_000,
        max_wait: Duration::from_secs(60),
        request_id: None,
    };
    server.node.engine().poll_tasks(poll).await.unwrap().remove(0).claimed
}

#[tokio::test(flavor = "multi_thread")]
async fn a_message_is_listed_and_a_replay_finds_a_step_by_its_name() {
    let server = Server::start().await;
    let id = server.submit(&["order"]).await;
    let send = ["send", &id, "news", "--text", "007", "--idempotency-key", "k"];
    assert_eq!(server.json(&send).await, json!({"outcome": "sent", "seq": 1}));
    assert_eq!(server.run(&send).await.data.trim(), "duplicate  1");
    server.run(&["send", &id, "news", "--value", "hello"]).await.says(1, "--text");

    let held = claim(&server).await;
    let mut write = WriteSteps::new(held.execution_id, held.fence(), 1, 0);
    write.entries.extend(["pack", "ship"].map(|name| NewEntry::named(EntryKind::Result, name)));
    let mut misuse = NewEntry::named(EntryKind::Error, "pay");
    misuse.reason = Some(format!("{} add an index", "x".repeat(80)));
    write.entries.push(misuse);
    write.park = Some(serde_json::from_value(json!({"until_length": 5})).unwrap());
    server.node.engine().write_steps(write).await.unwrap();
    assert!(server.run(&["steps", &id]).await.data.ends_with("x add an index\n"));
    for line in [&["inspect", &id][..], &["search", "--waits-for", "waits_for_message"]] {
        let shown = server.run(line).await.data;
        assert!(
            shown.contains("waiting for a message")
                && !shown.contains("9999-01-01")
                && !shown.contains("253370764800000"),
            "{shown}"
        );
    }
    let page = server.run(&["steps", &id, "--limit", "2"]).await;
    page.says(0, "--after=2");
    assert!(page.data.contains("news  \"007\"") && page.data.contains("pack"), "{page:?}");

    server.json(&["cancel", &id]).await;
    server.run(&["replay", &id, "--from", "shop"]).await.says(1, "no step has the name `shop`");
    server.json(&["replay", &id, "--from", "ship"]).await;
    assert_eq!(server.json(&["steps", &id, "--after", "4"]).await["items"][0]["from"], 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replay_that_skips_steps_needs_force_and_a_traceback_keeps_its_lines() {
    async fn deploy(steps: Steps) -> Result<(), HandlerError> {
        steps.run("create", |_| async { Ok::<_, HandlerError>(1) }).undo(|_| Child::new("destroy", "")).await?;
        steps.run("firewall", |_| async { Ok::<_, HandlerError>(2) }).await?;
        Err(HandlerError::permanent("Refused: no\n  in publish\u{1b}").with_category("Refused"))
    }
    let server = Server::start().await;
    let worker = server.node.worker("w").on("deploy", deploy).on("destroy", async || ());
    let _worker = worker.start().await.unwrap();
    let id = server.submit(&["deploy"]).await;
    let advised = async {
        loop {
            let shown = server.run(&["explain", &id]).await.data;
            if shown.contains("!! replay_skips") && !shown.contains("unwinding") {
                break;
            }
        }
    };
    tokio::time::timeout(super::PATIENCE, advised).await.unwrap();
    let shown = server.run(&["inspect", &id]).await.data;
    assert!(
        shown.contains("    in publish\\u{1b}\n") && !shown.contains("\\n") && !shown.contains("Refused: Refused"),
        "{shown}"
    );
    server.run(&["replay", &id]).await.says(1, "`--from=create` if \"firewall\" should take effect again");
    server.run(&["bulk", "replay", "--state", "failed", "--yes"]).await.says(1, "replay --stdin --force");
    server
        .run(&["replay", &id, "--force"])
        .await
        .says(0, "repeats the undone steps \"create\" but skips the later steps \"firewall\"");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sleep_is_named_with_its_end_and_stays_delayed() {
    let server = Server::start().await;
    let id = server.submit(&["order"]).await;
    server.submit(&["later", "--in", "1h"]).await;
    let held = claim(&server).await;
    let mut write = WriteSteps::new(held.execution_id, held.fence(), 1, 0);
    write.park = Some(serde_json::from_value(json!({"until_length": 5, "wake_at": 4_102_444_800_000_i64})).unwrap());
    server.node.engine().write_steps(write).await.unwrap();
    for line in [&["inspect", &id][..], &["search"]] {
        let shown = server.run(line).await.data;
        assert_eq!(shown.matches("sleeping until 2100-01-01").count(), 1, "{shown}");
    }
    assert_eq!(server.json(&["inspect", &id]).await["execution"]["reason"], "delayed until 4102444800000");
    let found = server.json(&["search", "--waits-for", "sleeping"]).await;
    assert_eq!([&found["items"][0]["state"], &found["items"][0]["due_at"]], ["delayed", "2100-01-01T00:00:00.000Z"]);
    server.run(&["search", "--waits-for", "sleep"]).await.says(1, "such as sleeping");
}

#[tokio::test(flavor = "multi_thread")]
async fn inspect_shows_the_latest_steps_and_names_the_way_to_the_others() {
    let server = Server::start().await;
    let id = server.submit(&["order"]).await;
    let held = claim(&server).await;
    let mut write = WriteSteps::new(held.execution_id, held.fence(), 1, 0);
    write.entries.extend((1..=25).map(|number| NewEntry::named(EntryKind::Result, format!("step-{number:02}"))));
    server.node.engine().write_steps(write).await.unwrap();

    let shown = server.run(&["inspect", &id]).await.data;
    assert!(shown.contains("step-06") && shown.contains("step-25") && !shown.contains("step-05"), "{shown}");
    assert!(shown.contains("`leasehold steps fp"), "{shown}");
}
