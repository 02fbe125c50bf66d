//! `submit --file`: its check, its keys and its interruptions.

use crate::cli::{Ended, Server, fed, nobody};
use axum::routing::{get, post};
use serde_json::{Value, json};
use std::io::Write;
use std::sync::{Arc, Mutex};
use tempfile::NamedTempFile;
use tokio::io::{AsyncReadExt, copy};
use tokio::net::{TcpListener, TcpStream};

async fn submit(server: &Server, options: &str, text: &str) -> Ended {
    let line = format!("submit mail --file - {options}");
    fed(server.command(&line.split_whitespace().collect::<Vec<_>>()), text.as_bytes()).await
}

async fn count(server: &Server) -> u64 {
    server.json(&["stats"]).await["total"]["states"]["waiting"].as_u64().unwrap_or(0)
}

fn counts(shown: &Value) -> [u64; 2] {
    ["created", "existing"].map(|name| shown[name].as_u64().unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fault_or_a_dry_run_submits_nothing() {
    let (server, (_port, dead)) = (Server::start().await, nobody());
    submit(&server, "", &("{}\n".repeat(1500) + "{")).await.says(1, "line 1501: not JSON");
    submit(&server, "--key-field id", "id,to\n1,a\n,b").await.says(1, "line 3: the row's key");
    submit(&server, r#"--policy {"dedup_window_ms":0}"#, "{}").await.says(1, "would run rows twice");
    submit(&server, "--key-field id", &format!("id\na\n{}", "x".repeat(247)))
        .await
        .says(1, "line 3: the row's key has 247");
    submit(&server, "--tag bad=1", "\n{}").await.says(1, "stopped at line 2");
    submit(&server, &format!("--url {dead}"), "{}").await.says(1, "cannot be reached");
    server.run(&["submit", "mail", "--payload", "1", "--dry-run"]).await.says(1, "--file");
    assert_eq!(submit(&server, "--dry-run", "to;n\r\na;01\r\n").await.data, "{\"to\":\"a\",\"n\":\"01\"}\n");
    submit(&server, "--dry-run --json", "Orders\n\nid,to\n1,a").await.says(1, "line 1: this row may be a title");
    submit(&server, "", "id,to\n").await.says(0, "the file has no rows");
    assert!(server.all().await.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_row_is_known_by_its_file_and_number_or_by_its_field() {
    let server = Server::start().await;
    for (options, text, expected) in [
        ("", "id,to\n1,a\n1,a\n", [2, 0]),
        ("--header", "\u{feff}id;to\r\n\r\n1;a\r\n1;\"a\"", [0, 2]),
        ("", "id,to\n1,a\n", [1, 0]),
        ("--idempotency-key again", "id,to\n1,a\n", [1, 0]),
        ("--key-field id", "id,to\n7,a\n", [1, 0]),
        ("--key-field id", format!("id\n{}", "x".repeat(246)).as_str(), [1, 0]),
        ("--key-field id", "id,to\n8,b\n7,a\n", [1, 1]),
    ] {
        assert_eq!(counts(&submit(&server, &format!("--json {options}"), text).await.json()), expected, "{text}");
    }
    submit(&server, "--key-field id", "id,to\n6,c\n6,d\n").await.says(1, "line 3: line 2 has the key `6` too");
    submit(&server, "--key-field id", "id,to\n9,c\n9,c\n7,d\n")
        .await
        .says(1, "line 4: the row's idempotency key belongs to");
    assert_eq!(count(&server).await, 8);
    assert_eq!(server.json(&["submit", "mail", "--singleton", "7"]).await["outcome"], "created");
}

#[tokio::test(flavor = "multi_thread")]
async fn rows_that_are_known_by_their_content_may_be_added_and_sorted() {
    let server = Server::start().await;
    for options in ["--json --key-content", "--json --key-content --idempotency-key march"] {
        for (text, expected) in [
            ("to\nb\na\na", [3, 0]),
            ("to\nnew\nb\na\na", [1, 3]),
            ("to\na\na\nb\nnew", [0, 4]),
            ("to\na\na\na", [1, 2]),
        ] {
            assert_eq!(counts(&submit(&server, options, text).await.json()), expected, "{text}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn shifted_rows_under_a_name_are_refused_before_any_is_created() {
    let server = Server::start().await;
    submit(&server, "--idempotency-key march", "to\na\nb\nc").await.says(0, "columns: to");
    for text in ["to\nnew\na\nb\nc", "to\nb\nc", "to\na\nb\nnew\nc\nd"] {
        submit(&server, "--idempotency-key march", text).await.says(1, "rows have moved");
        assert_eq!(count(&server).await, 3);
    }
    assert_eq!(counts(&submit(&server, "--json --idempotency-key march", "to\na\nb\nc\nd\ne").await.json()), [2, 3]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_quoted_line_end_has_no_part_in_the_key() {
    let server = Server::start().await;
    let stored = "file:mail:368d287384ad7998792410de72708910";
    assert_eq!(submit(&server, "--json", "to\n\"a\nb\"").await.json()["key_prefix"], stored);
    submit(&server, "", "to\r\n\"a\r\nb\"").await.says(1, "differs in payload");
    assert_eq!(count(&server).await, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_whose_old_rows_get_new_keys_needs_confirmation() {
    let (server, folder) = (Server::start().await, tempfile::tempdir().unwrap());
    let submit = async |name: &str, text: &str, options: &[&str]| {
        std::fs::write(folder.path().join(name), text).unwrap();
        let mut command = server.command(&["submit", "mail", "--json", "--file", name]);
        command.args(options).current_dir(&folder).env("XDG_STATE_HOME", folder.path());
        crate::cli::run(command).await
    };
    // A file of which the server has taken no row is not remembered.
    submit("a.csv", "to\nrefused", &["--tag=bad=1"]).await.says(1, "bad");
    for (name, text, option, is_refused) in [
        ("a.csv", "to\na", None, false),
        ("a.csv", "to\r\na\r\n", None, false),
        ("b.csv", "to\nb", None, false),
        ("a.csv", "to\na\nb", None, true),
        ("a.csv", "to\na\nb", Some("--key-content"), true),
        ("a.csv", "to\na\nb\nc", Some("--key-content"), false),
        ("a.csv", "to,cc\na,\nb,\nc,", Some("--key-content"), true),
    ] {
        let (before, mut options) = (count(&server).await, Vec::from_iter(option));
        if is_refused {
            submit(name, text, &options).await.says(1, "--yes");
            assert_eq!(count(&server).await, before, "{text}");
            options.push("--yes");
        }
        submit(name, text, &options).await.says(0, "");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_rows_that_a_busy_server_refuses_are_sent_again() {
    let server = Server::start().await;
    let id = server.submit(&["mail"]).await;
    let created = json!({"Created": {"execution_id": id, "id": id, "public_state": "waiting"}});
    let busy = json!({"Error": {"status": 429, "error": "overloaded"}});
    let (answers, seen) = ([json!([busy, created]), json!([busy]), json!([created])], Arc::new(Mutex::new(Vec::new())));
    let requests = Arc::clone(&seen);
    let bulk = move |axum::Json(request): axum::Json<Value>| {
        let mut requests = requests.lock().unwrap();
        requests.push(request["executions"].clone());
        std::future::ready(axum::Json(answers[requests.len() - 1].clone()))
    };
    let engine = leasehold_client::HttpEngine::new(leasehold_client::Client::new(&server.url(), None).unwrap());
    let capabilities = axum::Json(json!(engine.routes().capabilities().await.unwrap()));
    let mock =
        axum::Router::new().route("/v1/capabilities", get(capabilities)).route("/v1/executions/bulk", post(bulk));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let options = format!("--json --url http://{}", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, mock).into_future());
    assert_eq!(counts(&submit(&server, &options, "to\na\nb").await.json()), [2, 0]);
    let seen = seen.lock().unwrap();
    assert_eq!(seen[2], json!([seen[0][0]]));
    assert_eq!(seen[0][0]["policy"]["dedup_window_ms"], 604_800_000);
}

/// Kills a submit of equal rows after about half of the responses, so that it misses one for stored rows.
/// Returns the file, and the peak of the process's memory in KiB where `/proc` shows it.
async fn interrupted(server: &Server, rows: u64) -> (NamedTempFile, Option<u64>) {
    let mut file = NamedTempFile::new().unwrap();
    file.write_all(format!("{}\n", json!({"text": "x".repeat(300)})).repeat(rows as usize).as_bytes()).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let mut child = server.command(&["submit", "mail", "--url", &url, "--file"]).arg(file.path()).spawn().unwrap();
    let (status, mut relays) = (format!("/proc/{}/status", child.id().unwrap()), tokio::task::JoinSet::new());
    let relay = |mut client: TcpStream, mut node: TcpStream, bytes: u64| async move {
        let ((mut requests, mut to_client), (responses, mut to_node)) = (client.split(), node.split());
        let mut responses = responses.take(bytes);
        drop(tokio::select! {
            ended = copy(&mut requests, &mut to_node) => ended,
            ended = copy(&mut responses, &mut to_client) => ended,
        });
        responses.limit() == 0
    };
    loop {
        tokio::select! {
            client = listener.accept() => {
                relays.spawn(relay(client.unwrap().0, TcpStream::connect(server.address).await.unwrap(), 80 * rows));
            }
            Some(is_cut) = relays.join_next() => if is_cut.unwrap() { break },
            ended = child.wait() => panic!("it has ended before the cut: {ended:?}"),
        }
    }
    let status = std::fs::read_to_string(status).ok();
    child.kill().await.unwrap();
    (file, status.and_then(|status| status.split_once("VmHWM:")?.1.split_whitespace().next()?.parse().ok()))
}

#[tokio::test(flavor = "multi_thread")]
#[expect(clippy::print_stdout, reason = "the manual quotes the figures")]
async fn a_file_that_is_interrupted_and_submitted_again_makes_one_execution_for_each_row() {
    let is_full = std::env::var_os("LEASEHOLD_TEST_FULL_SIZE").is_some();
    let (server, rows) = (Server::start().await, if is_full { 100_000 } else { 1100 });
    let (file, peak) = interrupted(&server, rows).await;
    let stored = count(&server).await;
    assert!((1..rows).contains(&stored), "{stored}");
    let again = server.command(&["submit", "mail", "--json", "--file"]).arg(file.path()).output().await.unwrap();
    assert!(again.status.success(), "{again:?}");
    assert_eq!(counts(&serde_json::from_slice(&again.stdout).unwrap()), [rows - stored, stored]);
    assert_eq!(count(&server).await, rows);
    if is_full {
        let (large, small) = (peak.unwrap(), interrupted(&server, rows / 10).await.1.unwrap());
        println!("killed after {stored} rows; peak: {large} KiB, and {small} KiB for a tenth of the file");
        assert!(large < small + file.as_file().metadata().unwrap().len() / 1024 / 3);
    }
}
