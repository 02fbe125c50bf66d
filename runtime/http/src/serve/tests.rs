//! A server on a real socket.

use super::*;
use crate::testing::{Harness, listen};
use axum::extract::Request;
use axum::middleware::{self, Next};
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::{Notify, oneshot};

const POLL: &str =
    r#"{"lanes":["mail"],"worker_instance_id":"w-1","credits":1,"lease_ttl_ms":1000,"max_wait_ms":60000}"#;

/// Tells when it is dropped.
struct Gone(Option<oneshot::Sender<()>>);

impl Drop for Gone {
    fn drop(&mut self) {
        if let Some(gone) = self.0.take() {
            gone.send(()).unwrap_or(());
        }
    }
}

/// A server that tells when a request has come in and when it was let go.
struct Server {
    address: std::net::SocketAddr,
    arrived: Arc<Notify>,
    gone: oneshot::Receiver<()>,
    stop: oneshot::Sender<()>,
    ended: tokio::task::JoinHandle<io::Result<()>>,
    _api: Harness,
}

async fn start() -> Server {
    let api = Harness::new().await;
    let arrived = Arc::new(Notify::new());
    let (gone, is_gone) = oneshot::channel();
    let guard = Arc::new(std::sync::Mutex::new(Some(Gone(Some(gone)))));
    let arrival = arrived.clone();
    let router = api.router.clone().layer(middleware::from_fn(move |request: Request, next: Next| {
        let guard = guard.lock().unwrap().take();
        arrival.notify_one();
        async move {
            let response = next.run(request).await;
            drop(guard);
            response
        }
    }));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let (stop, stopped) = oneshot::channel();
    let ended = tokio::spawn(serve(listener, router, async move {
        drop(stopped.await);
    }));
    Server { address, arrived, gone: is_gone, stop, ended, _api: api }
}

async fn send_poll(address: std::net::SocketAddr) -> TcpStream {
    let mut stream = TcpStream::connect(address).await.unwrap();
    let head = "POST /v1/workers/w/claim HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\n";
    let request = format!("{head}content-length: {}\r\n\r\n{POLL}", POLL.len());
    stream.write_all(request.as_bytes()).await.unwrap();
    stream
}

#[tokio::test]
async fn a_caller_that_hangs_up_ends_its_poll() {
    let server = start().await;
    let stream = send_poll(server.address).await;
    server.arrived.notified().await;
    drop(stream);
    server.gone.await.unwrap();
}

#[tokio::test]
async fn a_server_that_stops_answers_polls_with_no_tasks_and_ends() {
    let server = start().await;
    let mut stream = send_poll(server.address).await;
    server.arrived.notified().await;
    server.stop.send(()).unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();
    assert!(answer.starts_with("HTTP/1.1 200 OK"), "{answer}");
    assert!(answer.ends_with(r#"{"tasks":[]}"#), "{answer}");
    server.ended.await.unwrap().unwrap();
}

#[tokio::test]
async fn an_idle_server_stops_at_once() {
    let server = start().await;
    drop(server.stop);
    server.ended.await.unwrap().unwrap();
    assert!(TcpStream::connect(server.address).await.is_err());
}

const HEALTH: &str = "GET /healthz HTTP/1.1\r\nconnection: close\r\n\r\n";
const BRIEF: Duration = Duration::from_millis(20);

/// Limits under which no connection of a test times out.
const PATIENT: ConnectionLimits =
    ConnectionLimits { max_connections: None, idle_timeout: Duration::from_hours(1), max_age: None };

async fn send(address: std::net::SocketAddr, request: &str) -> TcpStream {
    let mut stream = TcpStream::connect(address).await.unwrap();
    stream.write_all(request.as_bytes()).await.unwrap();
    stream
}

/// Reads until the server closes.
async fn received(mut stream: TcpStream) -> String {
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();
    answer
}

fn post(path: &str, body: &str) -> String {
    format!("POST {path} HTTP/1.1\r\ncontent-type: application/json\r\ncontent-length: {}\r\n\r\n{body}", body.len())
}

#[tokio::test]
async fn a_listener_on_loopback_checks_the_host() {
    let server = start().await;
    let request = "GET /v1/time HTTP/1.1\r\nhost: other.example\r\nconnection: close\r\n\r\n";
    assert!(received(send(server.address, request).await).await.contains("http.hosts"));
}

#[tokio::test]
async fn a_client_that_sends_everything_first_can_read_its_413() {
    let api = Harness::new().await;
    let address = listen(api.router.clone(), PATIENT).await;
    let body = " ".repeat(24 << 20);
    let head = "POST /v1/executions HTTP/1.1\r\n";
    for request in [
        post("/v1/executions", &body),
        format!("{head}transfer-encoding: chunked\r\n\r\n{:x}\r\n{body}\r\n0\r\n\r\n", body.len()),
        format!("{head}expect: 100-continue\r\ncontent-length: 2000000\r\n\r\n"),
    ] {
        let answer = received(send(address, &request).await).await;
        assert!(answer.starts_with("HTTP/1.1 413") && answer.contains("connection: close"), "{answer}");
    }
}

#[tokio::test]
async fn after_an_early_refusal_a_connection_serves_the_next_request_or_announces_its_close() {
    let api = Harness::new().await;
    let address = listen(api.router.clone(), PATIENT).await;
    for path in ["/v1/executions/wrong/complete", "/v1/nothing"] {
        let request = post(path, &" ".repeat(100_000));
        let answers = received(send(address, &format!("{request}{HEALTH}")).await).await;
        let (refusal, rest) = answers.split_once("\r\n\r\n").unwrap();
        assert_ne!(refusal.contains("connection: close"), rest.contains("200 OK"), "{answers}");
    }
    let unfinished = post("/v1/nothing", "{}").replace("{}", "{");
    assert!(received(send(address, &unfinished).await).await.contains("connection: close"));
}

#[tokio::test]
async fn a_client_that_stops_sending_is_disconnected() {
    let api = Harness::with(|options| options.body_timeout = BRIEF).await;
    let address = listen(api.router.clone(), ConnectionLimits { idle_timeout: BRIEF, ..PATIENT }).await;
    for request in ["", "GET /healthz HTTP/1.1\r\nhost"] {
        let read = send(address, request).await.read(&mut [0]).await.map_err(|error| error.kind());
        assert!(matches!(read, Ok(0) | Err(ErrorKind::ConnectionReset)), "{read:?}");
    }
    let address = listen(api.router.clone(), PATIENT).await;
    let answer = received(send(address, &post("/v1/executions", "{}").replace("{}", "{")).await).await;
    assert!(answer.starts_with("HTTP/1.1 408") && answer.contains("connection: close"), "{answer}");
}

#[tokio::test]
async fn writing_to_a_client_that_does_not_read_times_out() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let _client = send(listener.local_addr().unwrap(), "").await;
    let mut socket = socket::Socket::new(listener.accept().await.unwrap().0, BRIEF);
    let error = tokio::io::copy(&mut tokio::io::repeat(0), &mut socket).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::TimedOut);
}

#[tokio::test]
async fn at_the_limit_polls_are_refused_while_health_checks_and_submits_pass() {
    let api = Harness::new().await;
    let address = listen(api.router.clone(), ConnectionLimits { max_connections: Some(1), ..PATIENT }).await;
    let mut waiting = send_poll(address).await;
    let refused = received(send_poll(address).await).await;
    assert!(refused.starts_with("HTTP/1.1 503") && refused.contains("retry-after: 1"), "{refused}");
    let created = received(send(address, &post("/v1/executions", r#"{"kind":"k","lane":"mail"}"#)).await).await;
    assert!(created.starts_with("HTTP/1.1 201"), "{created}");
    let mut status = [0; 12];
    waiting.read_exact(&mut status).await.unwrap();
    assert_eq!(&status, b"HTTP/1.1 200");

    let _silent = futures::future::join_all((0..SPARES + 8).map(|_| send(address, ""))).await;
    assert!(received(send(address, HEALTH).await).await.starts_with("HTTP/1.1 200"));
}

#[test]
fn the_limit_of_connections_leaves_file_handles_free() {
    for (max_connections, handles, expected) in
        [(None, 1024, 864), (None, 128, 32), (None, u64::MAX, 65_536), (Some(10), 1024, 10), (Some(5000), 1024, 864)]
    {
        assert_eq!(ConnectionLimits { max_connections, ..PATIENT }.connections(handles), expected);
    }
}

#[tokio::test]
async fn an_idle_connection_outlasts_the_minute_of_a_load_balancer() {
    let router = Router::new().fallback(|| async { axum::http::StatusCode::NO_CONTENT });
    let mut stream = send(listen(router, ConnectionLimits::default()).await, "GET / HTTP/1.1\r\n\r\n").await;
    assert!(stream.read(&mut [0; 1024]).await.unwrap() > 0);
    tokio::time::pause();
    let read = tokio::time::timeout(Duration::from_secs(65), stream.read(&mut [0])).await;
    tokio::time::resume();
    assert!(read.is_err(), "{read:?}");
    stream.write_all(HEALTH.as_bytes()).await.unwrap();
    assert!(received(stream).await.starts_with("HTTP/1.1 204"));
}

#[test]
fn a_read_that_waits_is_known_by_its_query() {
    for (query, waits) in [("wait_ms=5", true), ("a=1&block_ms=5", true), ("wait_ms=0", false), ("await_ms=5", false)] {
        assert_eq!(super::blocks(&format!("/result?{query}").parse().unwrap()), waits, "{query}");
    }
}
