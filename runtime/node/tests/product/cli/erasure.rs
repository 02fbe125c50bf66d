//! Reads erased values through the command line, the Rust clients and SQLite's file.

use crate::cli::Server;
use leasehold::contract::{EraseExecutions, FollowItem, RefusalCause, Retention};
use leasehold::{AskError, DurableActor, Me, Method, Node, RemoteClient};
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(60);

#[derive(Default, serde::Serialize, serde::Deserialize)]
struct Wallet {
    balance: u32,
}

impl DurableActor for Wallet {
    const NAME: &str = "wallet";
}

const DEPOSIT: Method<Wallet, u32, Option<u32>> = Method::new("deposit");

async fn deposit(me: &mut Me<Wallet>, amount: u32) -> Result<Option<u32>, leasehold::HandlerError> {
    me.balance = me.balance.checked_add(amount).ok_or_else(|| leasehold::HandlerError::permanent("overflow"))?;
    Ok(Some(me.balance))
}

#[tokio::test(flavor = "multi_thread")]
async fn an_erased_result_is_an_error_for_every_reader() {
    let server = Server::start().await;
    let _worker = server.node.worker("w").method(DEPOSIT, deposit).start().await.unwrap();
    let local = server.node.client();
    let remote = RemoteClient::new(&server.url(), None).unwrap();
    let wallet = remote.durable(Wallet::at("ann"));
    let asked = wallet.submit(DEPOSIT, 5).idempotency_key("once").await.unwrap();
    assert_eq!(asked.result(PATIENCE).await.unwrap(), Some(5));

    let id = asked.id();
    server.run(&["erase", &id.plain(), "--yes"]).await.says(0, "");
    server.run(&["wait", &id.plain()]).await.says(1, "was erased");
    server.run(&["inspect", &id.plain()]).await.says(0, "");

    let Err(AskError::Engine(repeated)) = wallet.ask(DEPOSIT, 5).idempotency_key("once").await else {
        panic!("a repeated ask must not read as an empty result");
    };
    for error in [
        repeated,
        local.wait(id, PATIENCE).await.unwrap_err(),
        local.result(id).await.unwrap_err(),
        remote.wait(id, PATIENCE).await.unwrap_err(),
        remote.result(id).await.unwrap_err(),
    ] {
        assert_eq!(error.refusal_cause(), Some(RefusalCause::ResultErased), "{error}");
    }

    let mut feed = asked.follow().await.unwrap();
    loop {
        if let FollowItem::Ended(end) = feed.next().await.unwrap().unwrap() {
            break assert!(end.erased);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_sqlite_file_keeps_no_erased_value() {
    let folder = tempfile::tempdir().unwrap();
    let node = Node::builder().sqlite(folder.path().join("work.db")).open().await.unwrap();
    let client = node.client();
    client.submit("mail", "bob@example").await.unwrap();
    for repeats in [1, 100, 10_000] {
        let id = client.submit("mail", "ann@example".repeat(repeats)).await.unwrap().execution_id;
        client.cancel(id, "ann@example has left").await.unwrap();
        node.engine().erase_executions(EraseExecutions::new(vec![id])).await.unwrap();
    }
    node.shutdown().await;

    let files = std::fs::read_dir(folder.path()).unwrap();
    let bytes: Vec<_> = files.flat_map(|file| std::fs::read(file.unwrap().path()).unwrap()).collect();
    let text = String::from_utf8_lossy(&bytes);
    assert_eq!([text.contains("ann@example"), text.contains("bob@example")], [false, true]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retention_rule_that_deletes_at_once_needs_confirmation() {
    let server = Server::start().await;
    for _ in 0..3 {
        let id = server.submit(&["mail"]).await;
        server.json(&["cancel", &id]).await;
    }
    let rules = async || server.json(&["retention", "show"]).await;
    let before = rules().await;

    let strict = ["retention", "set", "--lane", "default", "--max-count", "1"];
    for output in [&[][..], &["--json"]] {
        server.run(&[&strict[..], output].concat()).await.says(1, "permanently delete 2 executions");
    }
    assert_eq!(rules().await, before);

    server.run(&["retention", "set", "--max-age", "90d"]).await.says(0, "");
    server.run(&[&strict[..], &["--yes"]].concat()).await.says(0, "");
}
