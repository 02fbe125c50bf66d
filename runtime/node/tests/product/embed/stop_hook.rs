//! A live actor with a stop hook, in a test node and in a node with its own threads.

use super::PATIENCE;
use leasehold::embed::ShutdownReport;
use leasehold::testing::TestNode;
use leasehold::worker::Payload;
use leasehold::{HookError, Live, LiveActor, LiveContext, LiveHandle, Method, Node};
use serde::{Deserialize, Serialize};
use std::future::ready;
use std::time::Duration;

#[derive(Serialize, Deserialize)]
enum Message {
    Count,
    #[serde(skip)]
    Unencodable,
}

const HANDLE: Method<Counter, Message, Option<()>> = Method::new("handle");

struct Counter(u32);

impl LiveActor for Counter {
    const NAME: &str = "counter";

    fn start(_: &mut LiveContext<Self>) -> impl Future<Output = Result<Self, HookError>> {
        ready(Ok(Self(0)))
    }

    async fn on_stop(me: &mut Live<Self>) -> Result<(), HookError> {
        me.client().submit_json("total", &me.0).await?;
        Ok(())
    }
}

async fn count(me: &mut Live<Counter>, _: Message) -> Result<Option<()>, HookError> {
    tokio::task::yield_now().await;
    me.0 += 1;
    Ok(Some(()))
}

fn register(node: &Node) -> LiveHandle<Counter> {
    node.live_actor().method(HANDLE, count).start().unwrap();
    node.client().live(Counter::at("a"))
}

#[tokio::test]
async fn a_test_node_warns_of_a_message_that_a_cluster_would_reject_and_still_delivers_it() {
    let log = tempfile::NamedTempFile::new().unwrap();
    let _guard =
        tracing::subscriber::set_default(tracing_subscriber::fmt().with_writer(log.reopen().unwrap()).finish());
    let node = TestNode::start().await;
    let counter = register(&node);

    counter.tell(HANDLE, Message::Unencodable).await.unwrap();
    for message in [Message::Count, Message::Unencodable] {
        assert_eq!(counter.ask(HANDLE, message).timeout(PATIENCE).await.unwrap(), Some(()));
    }
    assert_eq!(std::fs::read_to_string(&log).unwrap().matches("would fail in a cluster").count(), 2);
    assert_eq!(node.shutdown_gracefully(PATIENCE).await, ShutdownReport::default());
}

#[tokio::test]
async fn a_graceful_shutdown_finishes_the_mailbox_and_lets_the_stop_hook_submit_a_task() {
    let dir = tempfile::tempdir().unwrap();
    let open = || Node::builder().sqlite(dir.path().join("store")).open();
    let node = open().await.unwrap();
    let counter = register(&node);
    for _ in 0..200 {
        counter.tell(HANDLE, Message::Count).await.unwrap();
    }
    assert_eq!(node.shutdown_gracefully(Duration::MAX).await, ShutdownReport::default());

    let node = open().await.unwrap();
    let (sender, mut totals) = tokio::sync::mpsc::unbounded_channel();
    let total = move |Payload(count): Payload<u32>| {
        sender.send(count).unwrap();
        async {}
    };
    node.worker("totals").on("total", total).start().await.unwrap();
    assert_eq!(tokio::time::timeout(PATIENCE, totals.recv()).await.unwrap(), Some(200));
    node.shutdown().await;
}
