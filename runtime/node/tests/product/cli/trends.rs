//! `errors`, and the commands that look into one failure.

use crate::cli::{PATIENCE, Server};
use leasehold::RemoteWorker;
use tokio_util::sync::CancellationToken;

#[tokio::test(flavor = "multi_thread")]
async fn equal_failures_are_one_row_whose_command_finds_them() {
    let (server, stop) = (Server::start().await, CancellationToken::new());
    server.run(&["errors"]).await.says(0, "no failures");
    let refuse = || async { Err::<(), _>(std::io::Error::other("refused by port 25")) };
    let worker = tokio::spawn(RemoteWorker::new(&server.url(), None).unwrap().on("mail", refuse).run(stop.clone()));
    for key in ["a", "b"] {
        let submit = ["submit", "mail", "--wait", "--idempotency-key", key, "--policy", r#"{"max_retries": 0}"#];
        server.run(&submit).await.says(1, "failed");
    }
    stop.cancel();
    worker.await.unwrap().unwrap();
    let counted = async { while server.json(&["errors"]).await["items"][0]["failed"] != 2 {} };
    tokio::time::timeout(PATIENCE, counted).await.unwrap();

    let errors = server.run(&["errors", "--since", "12h"]).await;
    assert!(errors.data.lines().count() == 2 && errors.data.contains("refused by port …"), "{errors:?}");
    let line = errors.notes.lines().find_map(|line| line.strip_prefix("#1: leasehold ")).unwrap();
    let (verb, options) = line.split_once(" --").unwrap();
    let options: Vec<_> = options.split(" --").map(|option| format!("--{}", option.replace('\'', ""))).collect();
    let words: Vec<_> = verb.split(' ').chain(options.iter().map(String::as_str)).chain(["--dry-run"]).collect();
    assert_eq!(server.json(&words).await["matched"], 2, "{line}");
    server.run(&["bulk", "cancel", "--tag", "a.customer=7", "--tag", "a.region=eu"]).await.says(2, "multiple times");
    server.run(&["search", "--error", "(?group)1"]).await.says(1, "16 hexadecimal digits");

    let found = server.json(&["find", "b"]).await;
    let id = found["id"].as_str().unwrap();
    assert_eq!(server.json(&["inspect", id]).await["terms"]["idempotency_key"], "b");
    assert!(server.run(&["tail", "--execution", id, "--no-follow"]).await.data.contains("outcome=failed"));
}
