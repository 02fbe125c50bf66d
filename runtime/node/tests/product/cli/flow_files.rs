//! Flow files as people save them, and their mistakes.

use crate::cli::{Ended, Server, command, run, utf16};
use leasehold::worker::PayloadBytes;
use serde_json::json;

const PAYLOAD: &str = r#"{"z":18446744073709551617,"a":[0.12345678901234567890123,1.10,1e400],"ü":"a // b, ]"}"#;

async fn submit(server: &Server, bytes: impl AsRef<[u8]>, more: &[&str]) -> Ended {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("flow.json"), bytes).unwrap();
    let mut command = command(&["flow", "submit", "flow.json", "--url", &server.url()]);
    command.args(more).current_dir(&dir);
    run(command).await
}

#[tokio::test(flavor = "multi_thread")]
async fn every_way_to_save_a_file_is_the_same_flow_with_the_same_numbers() {
    let server = Server::start().await;
    server.node.worker("echo").on("echo", |PayloadBytes(bytes)| async { bytes }).start().await.unwrap();
    let plain = format!(r#"{{"kind":"f","members":[{{"name":"a","kind":"echo","payload":{PAYLOAD}}}]}}"#);
    let first = submit(&server, &plain, &["--json"]).await.json()["Submitted"].take();
    assert_eq!(server.json(&["wait", first["members"]["a"].as_str().unwrap()]).await["result_text"], PAYLOAD);
    let edited = format!("\u{feff}// nightly\r\n{}", plain.replace('}', ", /* last */\r\n}"));
    for bytes in [utf16(&edited), edited.into_bytes()] {
        submit(&server, bytes, &["--flow-id", first["flow_id"].as_str().unwrap()]).await.says(0, "already submitted");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mistake_is_named_by_line_and_member() {
    let server = Server::start().await;
    let file = r#"{"kind": "f", // comment
        "members": [{"name": "build", "kind": "k", "after": ["ship"]}, {"name": "lint", "kind": "k"},
        {"name": "ship", "kind": "k",
         MISTAKE}]}"#;
    for (mistake, place, cause) in [
        (r#""after": ["biuld"]"#, ":4: `ship`", "did you mean `build`"),
        (r#""after": ["build"]"#, ":4: ", "build after ship after build"),
        (r#""after": ["ship"]"#, ":4: ", "cycle: ship after ship"),
        (r#""afer": []"#, ":4: member `ship`", "did you mean `after`"),
        (r#""after": 1"#, ":4: member `ship`", "expected a list"),
        (r#""priority": -1"#, ":4: member `ship`", "9000"),
        (r#""delay_until": 1799136000"#, ":4: member `ship`", "as seconds"),
        (r#""policy": {"retry_polcy": {}}"#, ":4: member `ship`", "did you mean `retry_policy`"),
        (
            r#""after": ["lint"], "join": {"kind": "quorum", "k": 2, "on_satisfied": "let_run"}"#,
            ":4: member `ship`",
            "quorum of 2",
        ),
        (r#""join": {"kind": "some"}"#, ": member `ship`", "some"),
        (r#""tags": {"Bad": "x"}"#, ": member `ship`", "Bad"),
        (r#""payload": 1, "input_payload": """#, ": member `ship`", "give only one of them"),
        (r#"}, {"name": "ship", "kind": "k""#, ":4: member `ship`", "is taken"),
        (r#"}], "edges": [{"upstream": "lint""#, ":4: edge", "downstream"),
        ("'lane': 1", ":4:10: not JSON", "double quotes"),
    ] {
        let ended = submit(&server, file.replace("MISTAKE", mistake), &[]).await;
        for note in ["flow.json:", place, cause] {
            ended.says(1, note);
        }
    }
    for (file, cause) in [
        ("", "is empty"),
        ("```json\n{}\n```", "Markdown fence"),
        (r#"{"kind": NaN}"#, "use null"),
        ("[]", "expected an object"),
        (r#"{"members": 1}"#, ":1: members: expected a list"),
        (r#"{"members": [1]}"#, ":1: each member must be an object"),
        (r#"{"kind": "f"}"#, "members: a flow needs at least one member"),
        ("{\"kind\": \"f\",\n\"member\": []}", "flow.json:2: "),
    ] {
        submit(&server, file, &[]).await.says(1, cause);
    }
    assert_eq!(server.json(&["flow", "list"]).await["flows"], json!([]));
}
