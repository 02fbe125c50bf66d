//! Waits that outlast the server's absence.

use crate::cli::{Server, command, end};
use serde_json::Value;
use std::net::SocketAddr;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

/// Forwards connections while the flag is set, and breaks all of them while it is not.
async fn gate(to: SocketAddr) -> (String, watch::Sender<bool>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let (open, is_open) = watch::channel(true);
    tokio::spawn(async move {
        loop {
            let (mut client, mut is_open) = (listener.accept().await.unwrap().0, is_open.clone());
            let mut server = TcpStream::connect(to).await.unwrap();
            tokio::spawn(async move {
                tokio::select! {
                    biased;
                    _ = is_open.wait_for(|open| !open) => {}
                    _ = tokio::io::copy_bidirectional(&mut client, &mut server) => {}
                }
            });
        }
    });
    (url, open)
}

/// Answers the first request as a balancer does whose choice is dead, and forwards later connections.
async fn balancer(to: SocketAddr) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move {
        let mut head = BufReader::new(listener.accept().await.unwrap().0).lines();
        while head.next_line().await.unwrap().is_some_and(|line| !line.is_empty()) {}
        let page = b"HTTP/1.1 502 Bad Gateway\r\nconnection: close\r\ncontent-length: 0\r\n\r\n";
        head.get_mut().write_all(page).await.unwrap();
        loop {
            let mut client = listener.accept().await.unwrap().0;
            let mut server = TcpStream::connect(to).await.unwrap();
            tokio::spawn(async move { tokio::io::copy_bidirectional(&mut client, &mut server).await });
        }
    });
    url
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tail_outlasts_a_balancers_error() {
    let server = Server::start().await;
    server.node.worker("greeter").on("greet", || async { "hello" }).start().await.unwrap();
    let id = server.submit(&["greet"]).await;
    server.json(&["wait", &id]).await;
    for what in ["--no-follow", &id] {
        let tail = server.run(&["tail", what, "--json", "--url", &balancer(server.address).await]).await;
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
        let (url, open) = gate(server.address).await;
        let mut child = command(args).args(["--wait", "--json", "--url", &url]).spawn().unwrap();
        let mut notes = BufReader::new(child.stderr.take().unwrap()).lines();
        let first: Value = serde_json::from_str(&notes.next_line().await.unwrap().unwrap()).unwrap();
        open.send_replace(false);
        assert!(notes.next_line().await.unwrap().unwrap().contains("reconnecting"));
        server.node.worker("greeter").on("greet", || async { "hello" }).start().await.unwrap();
        open.send_replace(true);
        let ended = end(child).await;
        assert_eq!(ended.json()[state], "completed");
        assert!(ended.data.contains(first.pointer(id).unwrap().as_str().unwrap()));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wait_that_is_given_up_ends_with_3_and_names_the_way_back() {
    let server = Server::start().await;
    let id = server.submit(&["mail"]).await;
    let (url, open) = gate(server.address).await;
    open.send_replace(false);
    server.run(&["wait", &id, "--url", &url, "--reconnect-for", "1ms"]).await.says(3, "`leasehold wait fp");
}
