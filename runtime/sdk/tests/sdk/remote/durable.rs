//! Durable actors and ordered keys over HTTP.

use super::proxy::{LOSE, PASS, listen};
use super::{PATIENCE, Rig};
use crate::engine::durable::{ACT, List, PUSH, REJECTS, push};
use futures::future::try_join_all;
use leasehold_contract::{DescribeMailbox, Streams};
use leasehold_sdk::{AskError, Cancel, Child, Data, DurableActor, Payload, RemoteClient, RemoteWorker, TaskInfo};
use std::time::Duration;
use tokio::sync::mpsc;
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

#[tokio::test]
async fn ten_thousand_tells_fit_into_one_finish() {
    let rig = Rig::start().await;
    let worker = rig.worker().lease_ttl(PATIENCE).pure_method(ACT, |me, count| {
        (0..count).for_each(|number| me.start(Child::json("mail", &number)));
        Ok(())
    });
    tokio::spawn(worker.run(CancellationToken::new()));
    assert_eq!(rig.client.durable(List::at("a")).ask(ACT, 10_000).await, Ok(()));
}

#[tokio::test]
async fn a_try_that_has_timed_out_gives_its_key_back_when_it_ends() {
    async fn job(Payload(job): Payload<u8>, task: TaskInfo, cancel: Cancel, effects: Data<mpsc::UnboundedSender<u8>>) {
        if job == 1 && task.retry_count == 0 {
            cancel.0.cancelled().await;
        }
        effects.send(job).unwrap();
    }
    let (rig, (effects, mut seen)) = (Rig::start().await, mpsc::unbounded_channel::<u8>());
    let submit = |job: u8| rig.client.submit_json("job", &job).ordered_by("acme");
    submit(1).policy(&crate::engine::rig::retries(9)).timeout(Duration::from_millis(500)).await.unwrap();
    let last = submit(2).await.unwrap().execution_id;
    // This lease outlasts the wait, so only giving it back lets the key go on.
    let worker = rig.worker().lease_ttl(Duration::from_secs(40)).data(effects).on("job", job);
    tokio::spawn(worker.run(CancellationToken::new()));
    rig.client.wait(last, PATIENCE).await.unwrap();
    let effects: Vec<_> = std::iter::from_fn(|| seen.try_recv().ok()).collect();
    assert!(effects.is_sorted() && effects.len() >= 3, "{effects:?}");
}
