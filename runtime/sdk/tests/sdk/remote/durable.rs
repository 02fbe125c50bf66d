//! Durable actors and ordered keys over HTTP.

use super::proxy::{LOSE, PASS, listen};
use super::{PATIENCE, Rig};
use crate::engine::durable::{List, PUSH, REJECTS, push};
use futures::future::try_join_all;
use leasehold_contract::{DescribeMailbox, Streams};
use leasehold_sdk::{AskError, DurableActor, RemoteClient, RemoteWorker};
use tokio_util::sync::CancellationToken;

#[tokio::test]
async fn lost_answers_of_a_send_and_of_a_finish_repeat_no_message() {
    let rig = Rig::start().await;
    let ((front, sends), (back, finishes)) = (listen(&rig, "/messages", LOSE), listen(&rig, "finish", LOSE));
    let list = RemoteClient::new(&front, None).unwrap().durable(List::at("a/b c"));
    let mut watch = list.watch().await.unwrap();
    try_join_all((0..150).map(|item| list.tell(PUSH, item))).await.unwrap();
    assert!((3..6).contains(&*sends.borrow()), "{sends:?}");
    let rejected = list.submit(PUSH, REJECTS).await.unwrap();
    tokio::spawn(RemoteWorker::new(&back, None).unwrap().pure_method(PUSH, push).run(CancellationToken::new()));
    let rejected = rejected.result(PATIENCE).await;
    assert!(matches!(&rejected, Err(AskError::Rejected { category, .. }) if category == "unwanted"), "{rejected:?}");
    assert_eq!(list.ask(PUSH, 150).await, Ok(151));
    assert_eq!(list.state().await.unwrap().items, (0..=150).collect::<Vec<_>>());
    assert!((2..50).contains(&*finishes.borrow()), "{finishes:?}");
    while watch.next().await.unwrap().unwrap().state.items.len() < 151 {}
}

#[tokio::test]
async fn concurrent_submissions_of_a_key_keep_their_order_in_few_requests() {
    let rig = Rig::start().await;
    let (url, requests) = listen(&rig, "POST /", PASS);
    let client = RemoteClient::new(&url, None).unwrap();
    let submitted = try_join_all((0..40).map(|_| client.submit("deliver", "").ordered_by("acme").send())).await;
    let mailbox = rig.engine.describe_mailbox(DescribeMailbox::new("ordered", "acme")).await.unwrap();
    assert_eq!(mailbox.messages, submitted.unwrap().iter().map(|one| one.execution_id).collect::<Vec<_>>());
    assert!(*requests.borrow() <= 2);
}
