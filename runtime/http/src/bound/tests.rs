//! Floods of large bodies, and senders that are slow or announce no length.

use crate::testing::{Answer, Harness, json, listen};
use crate::{BodyLimits, ConnectionLimits};
use axum::body::Body;
use axum::http::StatusCode;
use bytes::Bytes;
use futures::StreamExt;
use futures::channel::mpsc::{UnboundedSender, unbounded};
use futures::stream::FuturesUnordered;
use leasehold_client::{Client, Request};
use std::convert::Infallible;
use std::io::Read;
use std::pin::Pin;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};

const MIB: usize = 1 << 20;
const BULK: &str = "/v1/executions/bulk";
const NO_ITEMS: &str = r#"{"executions":[]}"#;

/// Returns a server whose bound is 2 MiB, so that large submissions may fill 1.5 MiB.
async fn narrow() -> Harness {
    Harness::with(|options| {
        options.limits = BodyLimits { create: MIB, bulk: MIB, complete: MIB / 2, flow: MIB, ..options.limits };
        options.in_flight_bytes = 1;
    })
    .await
}

fn padded(json: &str, bytes: usize) -> Vec<u8> {
    let mut body = json.as_bytes().to_vec();
    body.resize(bytes, b' ');
    body
}

type Sender = UnboundedSender<Vec<u8>>;
type Answered<'a> = Pin<Box<dyn Future<Output = Answer> + 'a>>;

/// Prepares a request whose body is what the sender gets, until it is dropped.
fn open<'a>(api: &'a Harness, path: &'a str, length: Option<usize>) -> (Sender, Answered<'a>) {
    let (sender, parts) = unbounded();
    let answered = async move {
        let length = length.map(|length| length.to_string());
        let header = length.as_deref().map(|length| ("content-length", length));
        api.post_bytes(path, header.as_slice(), Body::from_stream(parts.map(Ok::<_, Infallible>))).await
    };
    (sender, Box::pin(answered))
}

/// Begins a request that is admitted and waits for its body.
async fn admitted<'a>(api: &'a Harness, path: &'a str, length: usize) -> (Sender, Answered<'a>) {
    let (sender, mut answered) = open(api, path, Some(length));
    assert!(futures::poll!(&mut answered).is_pending(), "{path}");
    (sender, answered)
}

#[tokio::test]
async fn of_a_hundred_large_bulks_three_are_admitted_and_running_work_ends() {
    let api = Harness::new().await;
    let id = api.create("mail").await;
    let handle = &api.lease(&id).await["handle"];
    let address = listen(api.router.clone(), ConnectionLimits::default()).await;
    let head = format!("POST {BULK} HTTP/1.1\r\ncontent-type: application/json\r\ncontent-length: {}\r\n", 30 * MIB);
    // The server says `100 Continue` when it begins to read a body.
    let (mut reading, mut refused) = (Vec::new(), 0);
    for _ in 0..100 {
        let (mut stream, mut status) = (TcpStream::connect(address).await.unwrap(), [0; 12]);
        stream.write_all(format!("{head}expect: 100-continue\r\n\r\n").as_bytes()).await.unwrap();
        stream.read_exact(&mut status).await.unwrap();
        match &status[9..] {
            b"100" => reading.push(stream),
            b"429" => refused += 1,
            _ => panic!("{status:?}"),
        }
    }
    assert_eq!((reading.len(), refused), (3, 97));

    // One caller reads while it sends, and one only afterwards.
    let body = Bytes::from(vec![b' '; 30 * MIB]);
    let client = Client::new(&format!("http://{address}"), None).unwrap();
    assert_eq!(client.send(Request::post(BULK).json(body.clone())).await.unwrap().status, 429);
    let (mut stream, mut answer) = (TcpStream::connect(address).await.unwrap(), String::new());
    stream.write_all(format!("{head}\r\n").as_bytes()).await.unwrap();
    stream.write_all(&body).await.unwrap();
    stream.read_to_string(&mut answer).await.unwrap();
    for part in ["HTTP/1.1 429", "retry-after: 1", r#""code":"resource_exhausted""#, "in_flight_bytes"] {
        assert!(answer.contains(part), "{answer}");
    }

    assert_eq!(api.post(&id, "renew", json!({"handle": handle})).await.status, StatusCode::OK);
    api.post(&id, "complete", json!({"handle": handle, "result": "x".repeat(100_000)})).await;
    assert_eq!(api.state(&id).await, "completed");
}

#[tokio::test]
async fn each_rank_leaves_room_for_the_next_and_shares_return() {
    let api = narrow().await;
    let id = api.create("mail").await;
    let (complete, renew) = (format!("/v1/executions/{id}/complete"), format!("/v1/executions/{id}/renew"));
    let fail = format!("/v1/executions/{id}/fail");
    let is_refused = async |path: &str, bytes| api.post_bytes(path, &[], padded("[", bytes)).await.status == 429;

    let large = (admitted(&api, BULK, MIB).await, admitted(&api, &fail, MIB / 2).await);
    for path in [BULK, "/v1/executions", "/v1/flows"] {
        assert!(is_refused(path, 20_000).await && !is_refused(path, 100).await, "{path}");
    }
    let result = admitted(&api, &complete, 3 * MIB / 8).await;
    assert!(is_refused(&complete, 20_000).await && is_refused("/v1/executions", 100).await);
    assert!(!is_refused(&renew, 100).await);

    drop((large, result));
    let _again = admitted(&api, BULK, MIB).await;
    assert!(is_refused(&fail, MIB / 2 + 1).await && !is_refused(BULK, MIB / 2).await);
}

#[tokio::test]
async fn a_share_is_kept_until_the_answer() {
    let api = narrow().await;
    let poll = r#"{"lanes":["mail"],"worker_instance_id":"w","credits":1,"lease_ttl_ms":1000}"#;
    let mut waiting = Box::pin(api.post_bytes("/v1/workers/w/claim", &[], padded(poll, 1000)));
    assert!(futures::poll!(&mut waiting).is_pending());
    let _bulk = admitted(&api, BULK, MIB).await;
    assert_eq!(api.post_bytes(BULK, &[], padded(NO_ITEMS, MIB / 2)).await.status, 429);
    api.create("mail").await;
    waiting.await;
    assert_eq!(api.post_bytes(BULK, &[], padded(NO_ITEMS, MIB / 2)).await.status, 200);
}

#[tokio::test]
async fn bodies_without_a_length_count_as_they_arrive_and_packed_ones_as_they_unpack() {
    const PART: usize = MIB / 4;
    let api = narrow().await;
    let mut senders = Vec::new();
    let pending = FuturesUnordered::new();
    for _ in 0..100 {
        let (sender, mut answered) = open(&api, BULK, None);
        sender.unbounded_send(padded(NO_ITEMS, PART)).unwrap();
        match futures::poll!(&mut answered) {
            std::task::Poll::Ready(answer) => assert_eq!(answer.status, 429),
            std::task::Poll::Pending => pending.push(answered),
        }
        senders.push(sender);
    }
    assert_eq!(pending.len() * PART, 3 * MIB / 2);

    let (text, mut packed) = (padded(NO_ITEMS, PART), Vec::new());
    flate2::read::GzEncoder::new(&*text, flate2::Compression::fast()).read_to_end(&mut packed).unwrap();
    let gzip = || api.post_bytes(BULK, &[("content-encoding", "gzip")], packed.clone());
    assert_eq!(gzip().await.status, 429);

    drop(senders);
    assert_eq!(pending.map(|answer| answer.status.as_u16()).collect::<Vec<_>>().await, [200; 6]);
    assert_eq!(gzip().await.status, 200);
}

#[tokio::test(start_paused = true)]
async fn a_slow_sender_loses_its_share_only_when_another_caller_needs_it() {
    let api = narrow().await;
    for length in [Some(MIB), None] {
        let (sender, mut answered) = open(&api, BULK, length);
        // These bytes earn 100 s at the slowest pace.
        sender.unbounded_send(padded(NO_ITEMS, 800 << 10)).unwrap();
        let mut trickle = async || {
            sender.unbounded_send(vec![b' ']).unwrap();
            timeout(Duration::from_secs(20), &mut answered).await.ok().map(|answer| answer.status)
        };
        assert_eq!((trickle().await, trickle().await), (None, None));
        let another = || api.post_bytes(BULK, &[], padded(NO_ITEMS, MIB));
        let refused_at = Instant::now();
        assert_eq!(another().await.status, 429);
        assert_eq!(trickle().await, Some(StatusCode::REQUEST_TIMEOUT));
        assert!(refused_at.elapsed() < Duration::from_secs(1));
        assert_eq!(another().await.status, 200);
    }
}
