//! Runs the example against a local stand-in for Sentry's endpoint.

use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::Command;
use std::sync::mpsc;

/// Reads one request, and returns the items of its envelope.
fn read_envelope(stream: &TcpStream) -> Vec<Value> {
    let mut reader = BufReader::new(stream);
    let headers = reader.by_ref().lines().map(Result::unwrap).take_while(|line| !line.is_empty());
    let length = headers.filter_map(|line| line.to_lowercase().strip_prefix("content-length: ")?.parse().ok()).last();

    let body = reader.take(length.unwrap()).lines();
    body.map(|line| serde_json::from_str(&line.unwrap()).unwrap()).collect()
}

#[test]
fn only_the_last_failure_becomes_an_event() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let dsn = format!("http://key@{}/1", listener.local_addr().unwrap());
    let (sender, items) = mpsc::channel();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().map(Result::unwrap) {
            sender.send(read_envelope(&stream)).unwrap();
            stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n").unwrap();
        }
    });

    let mut example = Command::new(env!("CARGO_BIN_EXE_sentry-example"));
    assert!(example.env_clear().env("SENTRY_DSN", dsn).status().unwrap().success());

    let events: Vec<_> = items.try_iter().flatten().filter(|item| item.get("message").is_some()).collect();
    let [event] = &events[..] else { panic!("{events:#?}") };
    assert_eq!(event["message"], "a task failed");
    assert_eq!(event["contexts"]["Rust Tracing Fields"]["reason"], "notes.txt is not an image");
    assert_eq!(event["fingerprint"], json!(["{{ default }}", "resize", "handler_error"]));
}
