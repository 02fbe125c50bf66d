//! The room of a channel.

use crate::pair::{HELLO, Pair, WAIT_MS, assert_broken, assert_unsent, ended, pattern, settle};
use futures::future::try_join_all;
use leasehold_link::{CALL_BYTES_MAX, CALLS_MAX, Channel, Failure, Limit, Pool, QUESTIONS_MAX};

#[tokio::test(start_paused = true)]
async fn a_call_beyond_the_count_waits_for_room_and_then_is_crowded() {
    let pair = Pair::new();
    let _held: Vec<_> = (0..CALLS_MAX).map(|_| pair.spawn("held", HELLO)).collect();
    let crowded = pair.spawn("echo", HELLO);
    pair.advance(WAIT_MS - 1).await;
    assert!(!crowded.is_finished());
    let lucky = pair.spawn("echo", HELLO);
    pair.advance(1).await;
    assert_eq!(ended(crowded).await, Err(Failure::Crowded(Limit::Calls)));
    assert_eq!((pair.seen.requests(), pair.link.waiting(Channel::Data)), (CALLS_MAX, CALLS_MAX + 1));

    assert_eq!(pair.link.call(Channel::Control, "echo", HELLO).await, Ok(HELLO));
    assert!(pair.link.open(Channel::Data, Pool::Requests, "once", HELLO).await.is_ok());
    pair.seen.release.add_permits(1);
    assert_eq!(ended(lucky).await, Ok(HELLO));
}

#[tokio::test(start_paused = true)]
async fn a_body_beyond_the_bytes_goes_alone() {
    let pair = Pair::new();
    let _small = pair.spawn("held", HELLO);
    let large = pair.spawn("held", pattern(CALL_BYTES_MAX + 1));
    settle().await;
    assert_eq!(pair.seen.requests(), 1);
    pair.seen.release.add_permits(1);
    let crowded = pair.spawn("echo", HELLO);
    pair.advance(WAIT_MS).await;
    assert_eq!(ended(crowded).await, Err(Failure::Crowded(Limit::CallBytes)));
    pair.seen.release.add_permits(1);
    assert_eq!(ended(large).await, Ok(HELLO));
}

#[tokio::test(start_paused = true)]
async fn cancelled_calls_to_a_frozen_peer_do_not_pile_up() {
    let pair = Pair::connected().await;
    pair.pipes.freeze("b");
    // The first call fills the pipe, so the second stays queued.
    let _first = pair.spawn("echo", pattern(CALL_BYTES_MAX / 2));
    settle().await;
    let second = pair.spawn("echo", pattern(CALL_BYTES_MAX / 2));
    settle().await;
    second.abort();
    let third = pair.spawn("echo", HELLO);
    pair.advance(WAIT_MS).await;
    assert_eq!(ended(third).await, Err(Failure::Crowded(Limit::CallBytes)));
    pair.pipes.thaw("b");
    assert!(ended(pair.spawn("echo", pattern(CALL_BYTES_MAX))).await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn questions_have_a_bound_of_their_own() {
    let pair = Pair::new();
    let mut questions = Vec::new();
    for _ in 0..QUESTIONS_MAX / 64 {
        questions.extend(
            try_join_all((0..64).map(|_| pair.link.open(Channel::Data, Pool::Requests, "once", HELLO))).await.unwrap(),
        );
    }
    assert_eq!(
        pair.link.open(Channel::Data, Pool::Requests, "once", HELLO).await.unwrap_err(),
        Failure::Crowded(Limit::Requests)
    );
    assert_eq!((pair.echo().await, pair.link.waiting(Channel::Data)), (Ok(HELLO), 0));
    for pool in [Pool::Cluster, Pool::Subscriptions] {
        assert_eq!(pair.link.call_slow(Channel::Data, pool, "echo", HELLO).await, Ok(HELLO));
    }
    questions.pop();
    assert!(pair.link.open(Channel::Data, Pool::Requests, "once", HELLO).await.is_ok());
    drop(questions);
    settle().await;
    assert_eq!(pair.seen.alive(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_reset_ends_everything_without_the_peer() {
    let pair = Pair::connected().await;
    let sent = pair.spawn("held", pattern(CALL_BYTES_MAX));
    let mut answers = pair.link.open(Channel::Data, Pool::Requests, "held", HELLO).await.unwrap();
    settle().await;
    pair.pipes.freeze("b");
    let (without_room, link) = (pair.spawn("echo", HELLO), pair.link.clone());
    let connecting = tokio::spawn(async move { link.call(Channel::Control, "echo", HELLO).await });
    settle().await;

    pair.link.reset();
    assert_broken(ended(sent).await);
    assert_broken(answers.next().await.unwrap());
    assert_unsent(ended(without_room).await, "reset");
    assert_unsent(ended(connecting).await, "reset");
    pair.pipes.thaw("b");
    assert_eq!(ended(pair.spawn("echo", HELLO)).await, Ok(HELLO));
    assert_eq!(pair.seen.alive(), 0);
}
