//! Waits that outlast the server's absence.

use crate::cli::{Server, command, end};
use leasehold_services::{Connection, TcpProxy};
use serde_json::Value;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::sync::watch;

/// Returns a URL and its switch. It forwards connections while it is open, and breaks all of them while it is not.
fn gate(to: SocketAddr) -> (String, impl Fn(bool)) {
    let (open, is_open) = watch::channel(true);
    let proxy = TcpProxy::tapped(to.port(), move || is_open.borrow().then_some(Connection::send)).unwrap();
    let url = format!("http://{}", proxy.address());
    let set_open = move |is_open: bool| {
        open.send_replace(is_open);
        if !is_open {
            proxy.cut();
        }
    };
    (url, set_open)
}

/// Answers the first request as a balancer does whose choice is dead, and forwards later connections.
fn balancer(to: SocketAddr) -> String {
    let page = b"HTTP/1.1 502 Bad Gateway\r\nconnection: close\r\ncontent-length: 0\r\n\r\n";
    let mut is_first = true;
    let taps = move || {
        let is_dead = std::mem::take(&mut is_first);
        Some(move |link: &Connection, bytes: &[u8]| if is_dead { link.reply(page) } else { link.send(bytes) })
    };
    format!("http://{}", TcpProxy::tapped(to.port(), taps).unwrap().detach())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tail_outlasts_a_balancers_error() {
    let server = Server::start().await;
    server.node.worker("greeter").on("greet", || async { "hello" }).start().await.unwrap();
    let id = server.submit(&["greet"]).await;
    server.json(&["wait", &id]).await;
    for what in ["--no-follow", &id] {
        let tail = server.run(&["tail", what, "--json", "--url", &balancer(server.address)]).await;
        assert!(tail.code == Some(0) && tail.data.contains("completed"), "{tail:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_id_comes_first_and_the_wait_goes_on_when_the_server_is_back() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, r#"{"kind": "f", "members": [{"name": "a", "kind": "greet"}]}"#).unwrap();
    for (args, id, state) in [
        (&["submit", "greet"][..], "/execution_id", "public_state"),
        (&["flow", "submit", file.path().to_str().unwrap()], "/Submitted/flow_id", "public_flow_state"),
    ] {
        let server = Server::start().await;
        let (url, set_open) = gate(server.address);
        let mut child = command(args).args(["--wait", "--json", "--url", &url]).spawn().unwrap();
        let mut notes = BufReader::new(child.stderr.take().unwrap()).lines();
        let first: Value = serde_json::from_str(&notes.next_line().await.unwrap().unwrap()).unwrap();
        set_open(false);
        assert!(notes.next_line().await.unwrap().unwrap().contains("reconnecting"));
        server.node.worker("greeter").on("greet", || async { "hello" }).start().await.unwrap();
        set_open(true);
        let ended = end(child).await;
        assert_eq!(ended.json()[state], "completed");
        assert!(ended.data.contains(first.pointer(id).unwrap().as_str().unwrap()));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wait_that_is_given_up_ends_with_3_and_names_the_way_back() {
    let server = Server::start().await;
    let id = server.submit(&["mail"]).await;
    let (url, set_open) = gate(server.address);
    set_open(false);
    server.run(&["wait", &id, "--url", &url, "--reconnect-for", "1ms"]).await.says(3, "`leasehold wait fp");
}

/// Answers the first `count` requests that contain `part` with this status, and forwards all others.
fn refusing(to: SocketAddr, part: &'static str, status: u16, count: usize) -> String {
    let seen = Arc::new(AtomicUsize::new(0));
    let tap = move |link: &Connection, bytes: &[u8]| {
        if String::from_utf8_lossy(bytes).contains(part) && seen.fetch_add(1, Ordering::Relaxed) < count {
            return link
                .reply(format!("HTTP/1.1 {status} No\r\nconnection: close\r\ncontent-length: 0\r\n\r\n").as_bytes());
        }
        link.send(bytes)
    };
    format!("http://{}", TcpProxy::tapped(to.port(), move || Some(tap.clone())).unwrap().detach())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_submit_survives_a_rate_limit_and_cancel_all_an_outage() {
    let server = Server::start().await;
    let limited = refusing(server.address, "POST /", 429, 2);
    server.json(&["submit", "greet", "--group", "org", "--url", &limited]).await;

    let down = refusing(server.address, "POST /", 502, 5);
    assert_eq!(server.json(&["cancel-all", "--group", "org", "--url", &down]).await["cancelled"], 1);
}
