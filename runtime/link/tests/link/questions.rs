//! Standing questions.

use crate::pair::{HELLO, Pair, SIZES, assert_broken, ended, pattern, settle};
use futures::FutureExt;
use leasehold_link::{Channel, Failure, Pool};

#[tokio::test(start_paused = true)]
async fn answers_keep_their_order_and_bounds_when_reads_are_cancelled() {
    let pair = Pair::new();
    let mut answers = pair.link.open(Channel::Data, Pool::Requests, "sizes", HELLO).await.unwrap();
    let mut read = Vec::new();
    loop {
        match answers.next().now_or_never() {
            Some(Some(answer)) => read.push(answer.unwrap()),
            Some(None) => break,
            None => settle().await,
        }
    }
    assert!(read == SIZES.map(pattern));
    assert_eq!(answers.next().await, None);
}

#[tokio::test(start_paused = true)]
async fn one_answer_or_refusal_is_read_whether_it_is_ready_or_late() {
    let pair = Pair::new();
    let open = |route| pair.link.open(Channel::Data, Pool::Requests, route, HELLO);
    assert_eq!(open("other").await.unwrap_err(), Failure::Refused("no route other".into()));
    assert_broken(open("huge").await);
    let (ready, late, mut refused) = (open("echo").await, open("held").await, open("held").await.unwrap());
    pair.seen.release.add_permits(1);
    for mut answers in [ready.unwrap(), late.unwrap()] {
        assert_eq!((answers.next().await, answers.next().await), (Some(Ok(HELLO)), None));
    }
    pair.seen.release.close();
    assert_eq!((refused.next().await, refused.next().await), (Some(Err(Failure::Refused("too late".into()))), None));
}

#[tokio::test(start_paused = true)]
async fn an_unread_stream_pauses_only_its_own_handler() {
    let pair = Pair::new();
    let mut answers = pair.link.open(Channel::Data, Pool::Requests, "endless", pattern(100)).await.unwrap();
    settle().await;
    let paused_at = pair.seen.items();
    assert!(paused_at * 100 <= 1 << 20, "{paused_at}");
    assert!(ended(pair.spawn("echo", pattern(4 << 20))).await.is_ok());
    assert_eq!(pair.seen.items(), paused_at);

    for _ in 0..2 * paused_at {
        assert_eq!(answers.next().await.unwrap().unwrap().len(), 100);
    }
    settle().await;
    drop(answers);
    settle().await;
    assert_eq!(pair.seen.alive(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_broken_connection_is_no_clean_end() {
    let pair = Pair::new();
    let mut answers = pair.link.open(Channel::Data, Pool::Requests, "once", HELLO).await.unwrap();
    assert_eq!(answers.next().await, Some(Ok(HELLO)));
    pair.server.abort();
    assert_broken(answers.next().await.unwrap());
    assert_eq!(answers.next().await, None);
}
