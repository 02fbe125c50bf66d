//! Warnings and tips that name the cause of a common mistake.

use crate::cli::{PATIENCE, Server, command, end, run};
use tokio::io::{AsyncBufReadExt, BufReader};

#[tokio::test(flavor = "multi_thread")]
async fn a_payload_that_is_almost_json_is_sent_with_a_warning() {
    let server = Server::start().await;
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "{\n  \"a\": 1,\n}\n").unwrap();
    server.run(&["submit", "k", "--payload", "{a:1}"]).await.says(0, "looks like JSON but is not (key must be");
    server.run(&["submit", "k", "--payload-file", file.path().to_str().unwrap()]).await.says(0, "at line 3");
    for quiet in [&["--payload", r#"{"a":1}"#][..], &["--payload", "\"a:1\""], &["--payload", "{a:1}", "--json"]] {
        assert_eq!(server.run(&[&["submit", "k"], quiet].concat()).await.notes, "");
    }
    assert_eq!(server.all().await.len(), 5);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_malformed_filter_is_named() {
    let server = Server::start().await;
    server.run(&["search", "--flow", "x"]).await.says(1, "flow_id: ");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_typed_payload_without_its_quotes_gets_a_warning_and_a_file_does_not() {
    let server = Server::start().await;
    server.run(&["submit", "k", "--payload", "Ann"]).await.says(0, r#"as in --payload '"Ann"'"#);
    assert_eq!(server.run(&["submit", "k", "--payload", "{a:1}"]).await.notes.lines().count(), 1);

    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "Ann").unwrap();
    assert_eq!(server.run(&["submit", "k", "--payload-file", file.path().to_str().unwrap()]).await.notes, "");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wait_says_why_the_execution_cannot_start_and_keeps_waiting() {
    let server = Server::start().await;
    let _greeter = server.node.worker("w").on("greet", async || ()).start().await.unwrap();
    let reason = async |args: &[&str], expected: &str| {
        let mut child = server.command(&[&["submit", "--wait"], args].concat()).spawn().unwrap();
        let mut notes = BufReader::new(child.stderr.as_mut().unwrap()).lines();
        let mut next = async || tokio::time::timeout(PATIENCE, notes.next_line()).await.unwrap().unwrap().unwrap();
        while !next().await.starts_with("created fp") {}
        let line = next().await;
        assert!(line.starts_with("still waiting: ") && line.contains(expected), "{line}");

        let id = line.trim_end_matches('`').rsplit(' ').next().unwrap();
        server.run(&["cancel", id]).await.says(0, "");
        end(child).await.says(1, &format!("{id} ended as cancelled"));
    };
    tokio::join!(reason(&["gret"], "gret"), reason(&["greet", "--lane", "empty"], "no worker serves lane empty"));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_address_of_the_dashboard_is_named_as_the_cause() {
    let server = Server::start().await;
    // A proxy or the dashboard responds without the engine's error code.
    let page = axum::Router::new().fallback(async || axum::http::StatusCode::NOT_FOUND);
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/ui", listener.local_addr().unwrap());
    tokio::spawn(leasehold_http::serve(listener, page, std::future::pending()));
    run(command(&["search", "--url", &url])).await.says(1, "without the dashboard's /ui");

    let unknown = server.run(&["inspect", "fp1-00000000-0000-4000-8000-000000000001"]).await;
    assert!(unknown.code == Some(1) && !unknown.notes.contains("/ui"), "{unknown:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_windows_path_in_the_configuration_names_its_backslashes() {
    for path in [r"C:\Users\ann\jobs.db", r"C:\jobs.db"] {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, format!("[store]\npath = \"{path}\"\n")).unwrap();
        run(command(&["search", "--config", file.path().to_str().unwrap()])).await.says(1, "in single quotes");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn text_output_has_one_form_of_an_id_and_every_command_accepts_it() {
    let server = Server::start().await;
    let told = server.json(&["submit", "k", "--in", "1h"]).await;
    let id = told["id"].as_str().unwrap();
    let lines = "inspect ID; explain ID; priority ID 7; reschedule ID --in 2h; promote ID; search; \
                 cancel ID; replay ID";
    for line in lines.replace("ID", id).split("; ") {
        let ended = server.run(&line.split(' ').collect::<Vec<_>>()).await;
        let text = format!("{}{}", ended.data, ended.notes);
        assert!(text.contains(id) && !text.contains("{fp:"), "{line}: {text}");
    }

    let lines = "hold ID; release-hold ID; steps ID; waitpoints ID; tail --no-follow --execution ID";
    for line in lines.replace("ID", id).split("; ") {
        server.run(&line.split(' ').collect::<Vec<_>>()).await.says(0, "");
    }
}
