//! The stream that the calls of live actors share.

use crate::pair::{HELLO, Pair, assert_broken, assert_unsent, ended, pattern, settle};
use leasehold_link::{Channel, Pool};

#[tokio::test(start_paused = true)]
async fn each_of_many_calls_gets_its_own_answer_while_an_earlier_one_waits() {
    let pair = Pair::on(Channel::Actors);
    let held = pair.spawn("held", HELLO);
    let calls: Vec<_> = (0..200).map(|index| (index * 997, pair.spawn("echo", pattern(index * 997)))).collect();
    for (length, call) in calls {
        assert!(ended(call).await == Ok(pattern(length)), "{length}");
    }
    pair.seen.release.add_permits(1);
    assert_eq!(ended(held).await, Ok(HELLO));
}

#[tokio::test(start_paused = true)]
async fn a_small_call_overtakes_a_large_one() {
    let pair = Pair::connected_on(Channel::Actors).await;
    pair.pipes.delay("a", "b", 10);
    let large = pair.spawn("echo", pattern(8 << 20));
    settle().await;
    let small = pair.spawn("echo", HELLO);
    pair.advance(10).await;
    pair.advance(10).await;
    assert_eq!(ended(small).await, Ok(HELLO));
    assert!(!large.is_finished());

    pair.pipes.heal();
    assert!(ended(large).await == Ok(pattern(8 << 20)));
}

#[tokio::test(start_paused = true)]
async fn a_large_message_waits_for_its_receiver_and_a_small_one_does_not() {
    let pair = Pair::connected_on(Channel::Actors).await;
    let before = pair.seen.requests();
    pair.pipes.cut("b", "a");
    let large: Vec<_> = (0..3).map(|_| pair.spawn("echo", pattern(2 << 20))).collect();
    settle().await;
    let small = pair.spawn("echo", HELLO);
    settle().await;
    assert_eq!(pair.seen.requests(), before + 1);

    // A cancelled message must leave its share to the others.
    large[0].abort();
    settle().await;
    pair.pipes.heal();
    assert_eq!(ended(small).await, Ok(HELLO));
    for call in large.into_iter().skip(1) {
        assert!(ended(call).await == Ok(pattern(2 << 20)));
    }
    assert_eq!(pair.seen.requests(), before + 3);
}

#[tokio::test(start_paused = true)]
async fn a_broken_connection_tells_written_calls_from_unwritten_ones() {
    let pair = Pair::connected_on(Channel::Actors).await;
    let written = pair.spawn("held", HELLO);
    settle().await;
    pair.pipes.cut("a", "b");
    let half_written = pair.spawn("echo", pattern(8 << 20));
    settle().await;
    // These fill the connection's buffer, which a large message never does.
    let _others: Vec<_> = (0..100).map(|_| pair.spawn("echo", pattern(32 << 10))).collect();
    settle().await;
    let unwritten = pair.spawn("echo", HELLO);
    settle().await;

    pair.pipes.sever("a", "b");
    assert_broken(ended(written).await);
    assert_unsent(ended(half_written).await, "");
    assert_unsent(ended(unwritten).await, "");
    assert_eq!(pair.seen.requests(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_closing_server_answers_the_calls_that_it_has_started_and_refuses_the_others() {
    let pair = Pair::connected_on(Channel::Actors).await;
    let running = pair.spawn("held", HELLO);
    settle().await;
    // The goodbye overtakes this answer, whose pieces wait for their confirmation.
    pair.pipes.cut("b", "a");
    let answered = pair.spawn("long", HELLO);
    settle().await;
    pair.pipes.cut("a", "b");
    let under_way = pair.spawn("echo", HELLO);
    settle().await;

    let closer = pair.closer.clone();
    let closed = tokio::spawn(async move { closer.close().await });
    settle().await;
    pair.pipes.heal();
    assert_unsent(ended(under_way).await, "is stopping");
    assert!(ended(answered).await == Ok(pattern(2 << 20)));
    assert_unsent(pair.echo().await, "");
    assert!(!closed.is_finished());

    pair.seen.release.add_permits(1);
    assert_eq!(ended(running).await, Ok(HELLO));
    settle().await;
    assert_eq!((closed.is_finished(), pair.seen.requests()), (true, 3));
}

#[tokio::test(start_paused = true)]
async fn a_renewed_link_still_answers_the_calls_under_way() {
    let pair = Pair::on(Channel::Actors);
    let held = pair.spawn("held", HELLO);
    settle().await;
    pair.link.renew();
    assert_eq!(pair.echo().await, Ok(HELLO));
    pair.seen.release.add_permits(1);
    assert_eq!(ended(held).await, Ok(HELLO));
}

#[tokio::test(start_paused = true)]
async fn it_carries_no_standing_question() {
    let pair = Pair::new();
    assert_unsent(pair.link.open(Channel::Actors, Pool::Requests, "once", HELLO).await, "no standing questions");
}
