//! Calls, their failures and their cancellation.

use crate::pair::{A, B, CHANNELS, HELLO, Pair, assert_broken, assert_unsent, ended, link, pattern, settle};
use futures::FutureExt;
use leasehold_link::{Channel, Failure, MESSAGE_BYTES_MAX, Pool, serve};
use std::sync::Arc;
use tokio::io::AsyncReadExt;

#[tokio::test(start_paused = true)]
async fn bodies_of_any_size_travel_both_ways() {
    for channel in CHANNELS {
        let pair = Pair::on(channel);
        for length in [0, 1, 32_768, 32_769, 65_536, 20 << 20] {
            assert!(pair.link.call(channel, "echo", pattern(length)).await == Ok(pattern(length)), "{length}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_handler_gets_the_proven_caller() {
    assert_eq!(Pair::new().link.call(Channel::Control, "caller", HELLO).await.unwrap(), A.to_string());
}

#[tokio::test(start_paused = true)]
async fn a_refusal_carries_the_text_of_the_handler() {
    for channel in CHANNELS {
        let pair = Pair::on(channel);
        assert_eq!(ended(pair.spawn("other", HELLO)).await, Err(Failure::Refused("no route other".into())));
    }
}

#[tokio::test(start_paused = true)]
async fn a_request_over_the_limit_is_refused_and_such_an_answer_is_broken() {
    for channel in CHANNELS {
        let pair = Pair::on(channel);
        let outcome = ended(pair.spawn("echo", vec![0; MESSAGE_BYTES_MAX + 1].into())).await;
        assert!(matches!(outcome, Err(Failure::Refused(text)) if text.contains("128 MiB")));
        assert_eq!(pair.seen.requests(), 0);
        assert_broken(ended(pair.spawn("huge", HELLO)).await);
    }
}

#[tokio::test(start_paused = true)]
async fn a_wrong_route_or_a_panic_fails_only_its_own_call() {
    for channel in CHANNELS {
        let pair = Pair::on(channel);
        let held = pair.spawn("held", HELLO);
        if channel == Channel::Data {
            assert_unsent(ended(pair.spawn("no path", HELLO)).await, "is not a valid path");
        }
        assert_broken(ended(pair.spawn("once", HELLO)).await);
        assert_broken(ended(pair.spawn("panic", HELLO)).await);
        pair.seen.release.add_permits(1);
        assert_eq!(ended(held).await, Ok(HELLO));
    }
}

#[tokio::test(start_paused = true)]
async fn a_call_has_no_time_limit_and_its_cancellation_drops_the_handler() {
    for channel in CHANNELS {
        let pair = Pair::on(channel);
        let call = pair.spawn("held", HELLO);
        pair.advance(3_600_000).await;
        assert_eq!((pair.seen.alive(), pair.link.waiting(channel)), (1, 1));
        call.abort();
        settle().await;
        assert_eq!((pair.seen.alive(), pair.link.waiting(channel)), (0, 0));
    }
}

#[tokio::test(start_paused = true)]
async fn a_request_cancelled_halfway_never_reaches_the_handler() {
    for channel in CHANNELS {
        let pair = Pair::connected_on(channel).await;
        pair.pipes.cut("a", "b");
        let call = pair.spawn("echo", pattern(16 << 20));
        settle().await;
        call.abort();
        settle().await;
        pair.pipes.heal();
        assert_eq!(ended(pair.spawn("echo", HELLO)).await, Ok(HELLO));
        assert_eq!(pair.seen.requests(), 2);
    }
}

#[tokio::test(start_paused = true)]
async fn thousands_of_cancelled_streams_leave_the_connection_open() {
    let pair = Pair::connected().await;
    let witness = pair.spawn("held", HELLO);
    // Streams are cancelled before they are written, before they are read, and while their answers travel.
    for cut in [None, Some(("a", "b")), Some(("b", "a"))] {
        if let Some((from, to)) = cut {
            pair.pipes.cut(from, to);
        }
        for _ in 0..5 {
            let mut tasks = Vec::new();
            for index in 0..1000 {
                let link = pair.link.clone();
                match (cut, index % 2) {
                    (None, _) => assert!(link.call(Channel::Data, "echo", HELLO).now_or_never().is_none()),
                    (_, 0) => {
                        tasks.push(tokio::spawn(async move { drop(link.call(Channel::Data, "echo", HELLO).await) }));
                    }
                    _ => tasks.push(tokio::spawn(async move {
                        drop(link.open(Channel::Data, Pool::Requests, "once", HELLO).await);
                    })),
                }
            }
            settle().await;
            tasks.iter().for_each(tokio::task::JoinHandle::abort);
            settle().await;
        }
        pair.pipes.heal();
        settle().await;
        assert_eq!(pair.seen.alive(), 1, "{cut:?}");
    }
    pair.seen.release.add_permits(1);
    assert_eq!(ended(witness).await, Ok(HELLO));
    assert_eq!(ended(pair.spawn("echo", pattern(16 << 20))).await.map(|it| it.len()), Ok(16 << 20), "all room is free");
}

#[tokio::test(start_paused = true)]
async fn dropping_the_server_drops_its_handlers_and_a_later_one_goes_on() {
    for channel in CHANNELS {
        let pair = Pair::on(channel);
        let call = pair.spawn("held", HELLO);
        settle().await;
        pair.server.abort();
        assert_broken(ended(call).await);
        assert_eq!(pair.seen.alive(), 0);
        let call = pair.spawn("echo", HELLO);
        settle().await;
        tokio::spawn(serve(pair.b.clone(), pair.seen.handler()));
        assert_eq!(ended(call).await, Ok(HELLO));
    }
}

#[tokio::test(start_paused = true)]
async fn dropping_the_link_closes_its_connections() {
    let pair = Pair::new();
    let mut answers = pair.link.open(Channel::Control, Pool::Requests, "held", HELLO).await.unwrap();
    drop(Arc::into_inner(pair.link).unwrap());
    assert_broken(answers.next().await.unwrap());
    settle().await;
    assert_eq!(pair.seen.alive(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_call_is_a_post_of_msgpack_and_a_refused_stream_is_unsent() {
    let pair = Pair::new();
    let (network, link) = (pair.pipes.at("c"), link(pair.a.clone(), B, "c"));
    // The mock leaves the four messages of the proof to node B, then speaks HTTP/2 itself.
    tokio::spawn(async move {
        let (mut from, mut to) = (network.accept().await.unwrap().await.unwrap(), network.connect("b").await.unwrap());
        for length in [73, 41, 32, 33] {
            tokio::io::copy(&mut (&mut from).take(length), &mut to).await.unwrap();
            std::mem::swap(&mut from, &mut to);
        }
        let mut connection = h2::server::handshake(from).await.unwrap();
        while let Some(Ok((request, mut reply))) = connection.accept().await {
            assert_eq!((request.method().as_str(), request.uri().path()), ("POST", "/internal/v1/echo"));
            assert_eq!(request.headers()["content-type"], "application/msgpack");
            reply.send_reset(h2::Reason::REFUSED_STREAM);
        }
    });
    assert_unsent(link.call(Channel::Data, "echo", HELLO).await, "too many open requests");
}
