//! The tag index and a scan agree on every store, through moves before and after the index is built.

use super::{RELEASED, at_full_size, filled, move_to};
use crate::stores::PATIENCE;
use crate::stores::fixtures::{Site, terminate};
use futures::FutureExt as _;
use leasehold::RemoteClient;
use leasehold_backend::{Clock as _, Entropy as _, SeededEntropy, SystemClock};
use leasehold_client::{Client, HttpEngine};
use leasehold_contract::{
    CancelExecution, CommandSource, Executions as _, FenceTriple, Looking as _, ReplayExecution, SearchExecutions,
    SearchPage, SetExecutionTag,
};
use leasehold_core::ids::ExecutionId;
use std::time::Duration;

/// The fixture has an execution with this key and the first value.
const KEY: &str = "shop.note";
const VALUES: [&str; 2] = ["你好", "a=b"];

async fn search(engine: &HttpEngine, tag: String, cursor: Option<String>) -> SearchPage {
    let args = SearchExecutions { tag: Some(tag), cursor, limit: Some(8), ..SearchExecutions::default() };
    engine.search_executions(args).await.unwrap()
}

async fn search_all(engine: &HttpEngine, tag: String) -> Vec<ExecutionId> {
    let mut ids = Vec::new();
    let mut cursor = None;
    loop {
        let page = search(engine, tag.clone(), cursor).await;
        ids.extend(page.items.iter().map(|item| item.execution_id));
        cursor = page.next;
        if cursor.is_none() {
            return ids;
        }
    }
}

/// Adds executions, and changes the tag or the state of all that were added so far.
async fn churn(address: &str, engine: &HttpEngine, entropy: &SeededEntropy, known: &mut Vec<(ExecutionId, bool)>) {
    let draw = || entropy.next_u64() as usize % 2;
    let client = RemoteClient::new(address, None).unwrap();
    for _ in 0..10 {
        let submit = client.submit_json("job", &1).lane("tagged").tag(KEY, VALUES[draw()]);
        known.push((submit.await.unwrap().execution_id, false));
    }

    for &mut (execution_id, ref mut has_ended) in known {
        if draw() == 0 {
            let tag = SetExecutionTag { execution_id, key: KEY.to_owned(), value: VALUES[draw()].to_owned() };
            engine.set_execution_tag(tag).await.unwrap();
            continue;
        }
        if *has_ended {
            engine.replay_execution(ReplayExecution::new(execution_id)).await.unwrap();
        } else {
            let source = CommandSource::OperatorOverride;
            let cancel = CancelExecution {
                execution_id,
                reason: "over".to_owned(),
                source,
                fence: FenceTriple::NONE,
                if_replays: None,
            };
            engine.cancel_execution(cancel).await.unwrap();
        }
        *has_ended = !*has_ended;
    }
}

#[tokio::test]
async fn index_and_scan_agree_after_each_move() {
    at_full_size(vec![move_through_all_stores().boxed_local()]).await;
}

async fn move_through_all_stores() {
    let sites = [filled(Site::sqlite(), RELEASED), Site::postgres(), Site::valkey(), Site::sqlite()];
    let entropy = SeededEntropy::new(1);
    let mut known = Vec::new();
    for [source, target] in sites.array_windows() {
        move_to(source, target).await;
        let (mut server, address) = target.serve().await;
        let engine = HttpEngine::new(Client::new(&address, None).unwrap());
        let is_first = known.is_empty();
        let built = async {
            while search(&engine, format!("{KEY}=absent"), None).await.examined > 0 {
                assert!(is_first, "a complete index must move with its store");
                // tidy: sleep because the build runs in another process, which can only be polled
                SystemClock::default().sleep(Duration::from_millis(200)).await;
            }
        };
        tokio::time::timeout(PATIENCE, built).await.unwrap();
        churn(&address, &engine, &entropy, &mut known).await;

        let mut found = 0;
        for value in VALUES {
            let scanned = search_all(&engine, format!("*={value}")).await;
            assert_eq!(search_all(&engine, format!("{KEY}={value}")).await, scanned);
            found += scanned.len();
        }
        assert_eq!(found, known.len() + 1);
        terminate(&mut server).await;
    }
}
