//! The proof of the secret, and the attempts to connect.

use crate::pair::{A, B, HELLO, Pair, assert_unsent, ended, link, settle};
use futures::FutureExt;
use futures::future::join_all;
use leasehold_link::{Channel, Duplex, Endpoint};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use uuid::Uuid;

fn is_closed(io: &mut dyn Duplex) -> bool {
    tokio::task::unconstrained(io.read_to_end(&mut Vec::new())).now_or_never().is_some()
}

/// Accepts at "c" as a mock of node B that takes any proof, and answers with a tag of zeros.
fn mock_without_secret(pair: &Pair) {
    let network = pair.pipes.at("c");
    tokio::spawn(async move {
        let mut io = network.accept().await.unwrap().await.unwrap();
        io.write_all(&[b"LHLINK2\n\0".as_slice(), B.as_uuid().as_bytes(), &[7; 16], &[0; 33]].concat()).await.unwrap();
        drop(io.read_to_end(&mut Vec::new()).await);
    });
}

#[tokio::test(start_paused = true)]
async fn the_caller_learns_why_it_is_refused() {
    let pair = Pair::new();
    let a = || pair.a.clone();
    for (caller, peer, address, words) in [
        (Endpoint { secret: b"other".as_slice().into(), ..a() }, B, "b", "a different secret"),
        (Endpoint { store: Uuid::from_u128(2), ..a() }, B, "b", "another store"),
        (a(), A, "b", &format!("another node, {B},")),
        (a(), B, "c", "nothing listens"),
    ] {
        assert_unsent(link(caller, peer, address).call(Channel::Data, "echo", HELLO).await, words);
    }
    assert_eq!(pair.seen.requests(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_server_without_the_secret_gets_no_request() {
    let pair = Pair::new();
    mock_without_secret(&pair);
    assert_unsent(link(pair.a.clone(), B, "c").call(Channel::Data, "echo", HELLO).await, "a different secret");
}

#[tokio::test(start_paused = true)]
async fn a_server_of_another_protocol_is_named() {
    let pair = Pair::new();
    let (network, link) = (pair.pipes.at("c"), link(pair.a.clone(), B, "c"));
    let (outcome, ()) = tokio::join!(link.call(Channel::Data, "echo", HELLO), async {
        network.accept().await.unwrap().await.unwrap().write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n").await.unwrap();
    });
    assert_unsent(outcome, "does not speak the cluster protocol");
}

#[tokio::test(start_paused = true)]
async fn a_silent_client_is_closed_after_two_seconds() {
    let pair = Pair::new();
    let mut io = pair.a.network.connect("b").await.unwrap();
    pair.advance(1999).await;
    assert!(!is_closed(&mut *io));
    pair.advance(1).await;
    assert!(is_closed(&mut *io));
}

#[tokio::test(start_paused = true)]
async fn a_client_without_a_proof_is_closed_within_four_kibibytes() {
    let pair = Pair::new();
    let mut io = pair.a.network.connect("b").await.unwrap();
    io.write_all(&b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".repeat(171)[..4096]).await.unwrap();
    settle().await;
    assert!(is_closed(&mut *io));
    assert_eq!(pair.seen.requests(), 0);
}

#[tokio::test(start_paused = true)]
async fn silent_clients_are_bounded_and_lock_nobody_out() {
    let pair = Pair::new();
    let held = pair.spawn("held", HELLO);
    settle().await;
    let silent = join_all((0..300).map(|_| pair.a.network.connect("b"))).await;
    assert_eq!(pair.link.call(Channel::Control, "echo", HELLO).await, Ok(HELLO));
    settle().await;
    let mut silent: Vec<_> = silent.into_iter().map(Result::unwrap).collect();
    silent.retain_mut(|io| !is_closed(&mut **io));
    assert_eq!(silent.len(), 255);
    assert!(!held.is_finished(), "a proven connection stays open");
}

#[tokio::test(start_paused = true)]
async fn callers_share_an_attempt_of_two_seconds_and_then_its_error_for_a_pause() {
    let pair = Pair::new();
    pair.pipes.cut("b", "a");
    let first = pair.spawn("echo", HELLO);
    pair.advance(1999).await;
    let second = pair.spawn("echo", HELLO);
    first.abort();
    pair.advance(1).await;
    assert_unsent(ended(second).await, "within 2 s");
    pair.pipes.heal();
    pair.advance(99).await;
    assert_unsent(pair.echo().await, "within 2 s");
    pair.advance(1).await;
    assert_eq!(pair.echo().await, Ok(HELLO));
}

#[tokio::test(start_paused = true)]
async fn the_error_of_an_abandoned_attempt_expires_too() {
    let pair = Pair::new();
    pair.pipes.freeze("b");
    assert!(pair.echo().now_or_never().is_none());
    pair.advance(2000).await;
    pair.pipes.heal();
    pair.advance(100).await;
    assert_eq!(pair.echo().await, Ok(HELLO));
}

#[tokio::test(start_paused = true)]
async fn debug_output_hides_the_secret() {
    let pair = Pair::new();
    assert_eq!(format!("{:?}", pair.a), format!("Endpoint {{ store: {}, node: {A:?}, .. }}", pair.a.store));
}
