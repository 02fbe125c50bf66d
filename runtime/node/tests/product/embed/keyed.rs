//! Keyed actors in a test node and in a node with its own threads.

#![expect(deprecated, reason = "released programs use keyed actors")]

use super::PATIENCE;
use leasehold::testing::TestNode;
use leasehold::{ActorMessage, Client, HookError, KeyedActor, Node, Payload, ShutdownReport};
use serde::{Deserialize, Serialize};
use std::time::Duration;

#[derive(Serialize, Deserialize)]
enum Message {
    Count,
    #[serde(skip)]
    Unencodable,
}

impl ActorMessage for Message {
    type Reply = Option<()>;
}

struct Counter {
    client: Client,
    count: u32,
}

impl KeyedActor for Counter {
    type Message = Message;

    async fn handle(&mut self, _: Message) -> Option<()> {
        tokio::task::yield_now().await;
        self.count += 1;
        Some(())
    }

    async fn on_stop(&mut self) -> Result<(), HookError> {
        self.client.submit_json("total", &self.count).await?;
        Ok(())
    }
}

fn register(node: &Node) -> leasehold::ActorAddress<Message> {
    let client = node.client();
    node.actors().on("counter", move |_| Counter { client: client.clone(), count: 0 }).unwrap();
    node.client().actor("counter", "a")
}

#[tokio::test]
async fn a_test_node_warns_of_a_message_that_a_cluster_would_reject_and_still_delivers_it() {
    let log = tempfile::NamedTempFile::new().unwrap();
    let _guard =
        tracing::subscriber::set_default(tracing_subscriber::fmt().with_writer(log.reopen().unwrap()).finish());
    let node = TestNode::start().await;
    let counter = register(&node);

    counter.tell(Message::Unencodable).await.unwrap();
    for message in [Message::Count, Message::Unencodable] {
        assert_eq!(counter.ask(message, PATIENCE).await.unwrap(), Some(()));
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
        counter.tell(Message::Count).await.unwrap();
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
