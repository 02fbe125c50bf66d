//! The commands that move, delete, erase and repair many actors.

use crate::cli::{Ended, Server, fed, utf16};
use leasehold::contract::{Streams, Workers};
use leasehold::{DurableActor, HandlerError, Me, Method, Steps};
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

#[derive(Default, serde::Serialize, serde::Deserialize)]
struct Person {
    mail: String,
}

impl DurableActor for Person {
    const NAME: &str = "person";
}

async fn sign_up(me: &mut Me<Person>, mail: String, steps: Steps) -> Result<(), HandlerError> {
    me.mail = steps.run("check", |_| async { Ok::<_, HandlerError>(mail.clone()) }).await?;
    Ok(())
}

impl Server {
    async fn line(&self, line: &str) -> Ended {
        self.run(&line.split(' ').collect::<Vec<_>>()).await
    }

    async fn import(&self, options: &[&str], file: &[u8]) -> Ended {
        fed(self.command(&[&["actor", "import", "-"], options].concat()), file).await
    }

    /// Returns the sorted lines of an export.
    async fn exported(&self) -> Vec<String> {
        let mut lines: Vec<_> = self.line("actor export").await.data.lines().map(str::to_owned).collect();
        lines.sort();
        lines
    }
}

fn state(key: &str, schema: u32) -> String {
    format!(r#"{{"namespace":"default","name":"cart","key":"{key}","schema":{schema},"state":{{"z":1.10,"a":"ü"}}}}"#)
}

#[tokio::test(flavor = "multi_thread")]
async fn an_export_is_imported_whole_or_names_its_bad_line_first() {
    let (old, new) = (Server::start().await, Server::start().await);
    let mut lines: Vec<_> = (0..2100).map(|key| state(&key.to_string(), 1 + key % 2)).collect();
    lines.sort();
    let file = lines.join("\r\n");
    for (bad, fault) in [
        (state("x", 0), "schema"),
        (state("x", 1).replace(r#""schema":1,"#, ""), "missing field `schema`"),
        (state("x", 1)[..40].to_owned(), "not JSON"),
    ] {
        old.import(&[], format!("{file}\n{bad}").as_bytes()).await.says(1, &format!("line 2101: {fault}"));
    }
    assert_eq!(old.exported().await.len(), 0);
    old.import(&[], lines[..7].join("\n").as_bytes()).await.says(0, "");
    let rest = old.import(&[], &utf16(&format!("\u{feff}{file}\r\n"))).await;
    assert_eq!(rest.data, "2093 created, 0 replaced, 7 unchanged, 0 refused\n");
    assert_eq!(old.exported().await, lines);

    old.line("actor tell cart/7 add").await.says(0, "");
    old.run(&["actor", "edit", "cart/7x", "{\n}", "--if-version=none"]).await.says(0, "");
    let exported = old.line("actor export cart --prefix 7").await;
    exported.says(0, "it leaves out open messages (1)");
    new.line("actor edit cart/7 {} --if-version=none").await.says(0, "");
    new.import(&[], exported.data.as_bytes()).await.says(1, "1 of 112 states were refused; add --overwrite");
    assert_eq!(new.line("actor state cart/7").await.data, "{}\n");
    let replaced = new.import(&["--overwrite"], exported.data.as_bytes()).await;
    assert_eq!(replaced.data, "0 created, 1 replaced, 111 unchanged, 0 refused\n");

    let listed = old.json(&["actor", "list", "--schema-below=2", "--limit=1000"]).await;
    assert!(listed["items"].as_array().unwrap().len() == 1000 && listed["next"].is_string());
    old.line("actor delete cart --all").await.says(1, "pass --yes to delete 2100 keys of cart");
    old.line("actor delete cart --prefix= --yes").await.says(2, "--prefix");
    assert_eq!(old.json(&["actor", "delete", "cart", "--prefix=1", "--dry-run"]).await["changed"], 1111);
    assert_eq!(old.json(&["actor", "delete", "cart", "--prefix=1", "--yes"]).await["changed"], 1111);
    old.line("actor delete cart --prefix=7 --yes").await.says(1, "not changed: cart/7 has open messages");
    assert_eq!(old.json(&["actor", "delete", "cart", "--all", "--cancel", "--yes"]).await["changed"], 879);
    old.line("actor list").await.says(0, "no actors match");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copied_state_keeps_its_schema_or_is_refused() {
    let server = Server::start().await;
    let tasks = json!({"tasks": [{"execution_kind": "twin.set", "lane_id": "any"}], "actors": {"twin": 2}});
    server.node.engine().declare_tasks(serde_json::from_str(&tasks.to_string()).unwrap()).await.unwrap();
    server.line(r#"actor edit twin/a {"milli":21000} --if-version none --schema 2"#).await.says(0, "schema 2");
    let copy = async |options: &[&str], more: &[&str]| {
        let shown = server.run(&[&["actor", "state", "twin/a"], options].concat()).await.data;
        let edit = ["actor", "edit", "twin/b", "--state-file=-", "--if-version=none"];
        fed(server.command(&[&edit, more].concat()), shown.as_bytes()).await
    };
    copy(&[], &[]).await.says(1, "pass --schema 2");
    copy(&[], &["--namespace=shop"]).await.says(1, "pass --schema 2");
    let copied = copy(&["--json"], &["--json"]).await.json();
    assert_eq!(json!([copied["state"], copied["schema"]]), json!([{"milli": 21000}, 2]));
    let old = server.json(&["actor", "edit", "twin/c", "{}", "--if-version=none", "--schema=1"]).await;
    let edit = format!("actor edit twin/c {{}} --if-version {}", old["version"].as_str().unwrap());
    server.line(&edit).await.says(0, "warning: the state keeps schema 1");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_purge_erases_the_messages_of_one_key_and_a_filter_those_that_match() {
    let server = Server::start().await;
    let _worker = server.node.worker("w").method_with_steps(Method::new("sign_up"), sign_up).start().await.unwrap();
    let mut ids = Vec::new();
    for key in ["ann", "ann2", "ben"] {
        let id = server.line(&format!(r#"actor tell person/{key} sign_up "{key}@MARKER""#)).await.data;
        server.run(&["wait", id.trim()]).await.says(0, "");
        ids.push(id.trim().to_owned());
    }
    let marked = async || {
        let mut marks = Vec::new();
        for id in &ids {
            marks.push(server.json(&["steps", id]).await.to_string().contains("MARKER"));
        }
        marks
    };
    server.line("actor delete person/ann --purge").await.says(1, "nothing was changed; pass --yes");
    assert_eq!(server.json(&["actor", "delete", "person/ann", "--purge", "--dry-run"]).await["erased"], 1);
    server.line("erase --yes").await.says(1, "at least one filter");
    server.line("erase --kind person.sign_up").await.says(1, "pass --yes to permanently erase these executions (3)");
    assert_eq!((marked().await, server.exported().await.len()), (vec![true; 3], 3));

    for erased in [1, 0] {
        assert_eq!(server.json(&["actor", "delete", "person/ann", "--purge", "--yes"]).await["erased"], erased);
    }
    assert_eq!((marked().await, server.exported().await.len()), (vec![false, true, true], 2));
    let open = server.submit(&["work"]).await;
    server.run(&["erase", &ids[1], &open, "--yes"]).await.says(1, "executions that were not erased: 1");
    assert_eq!(marked().await, [false, false, true]);
    server.run(&["erase", "--kind=work", "--yes"]).await.says(1, "executions that were not erased: 1");
    let rest = server.json(&["erase", "--kind=person.sign_up", "--yes"]).await;
    assert_eq!((json!([rest["erased"], rest["already_erased"]]), marked().await), (json!([1, 2]), vec![false; 3]));
}

#[tokio::test(flavor = "multi_thread")]
async fn mailboxes_with_one_cause_are_one_finding_whose_command_repairs_only_them() {
    let (server, is_mended) = (Server::start().await, Arc::new(AtomicBool::new(false)));
    let mended = is_mended.clone();
    let sync = move || {
        std::future::ready(mended.load(Ordering::SeqCst).then_some(()).ok_or_else(|| std::io::Error::other("down")))
    };
    let worker = server.node.worker("w").on("bad", async || Err::<(), _>(std::io::Error::other("refused")));
    let _worker = worker.on("sync", sync).start().await.unwrap();
    let mut ids = Vec::new();
    for (kind, key) in [("sync", "a"), ("sync", "b"), ("sync", "c"), ("bad", "d")] {
        ids.push(server.submit(&[kind, "--ordered-by", key, "--policy", r#"{"max_retries": 0}"#]).await);
        server.run(&["wait", &ids[ids.len() - 1]]).await.says(1, "");
    }
    server.json(&["actor", "pause", "ordered/e"]).await;
    let paused = async || {
        let page = server.node.engine().list_actors(serde_json::from_str(r#"{"stuck": true}"#).unwrap()).await.unwrap();
        page.items.into_iter().map(|mailbox| mailbox.key).collect::<Vec<_>>().join(" ")
    };
    let findings: Value = serde_json::from_str(&server.line("findings --json").await.data).unwrap();
    let found: Vec<_> =
        findings["items"].as_array().unwrap().iter().filter(|one| one["code"] == "mailbox_paused").collect();
    assert_eq!(found.iter().map(|one| &one["count"]).collect::<Vec<_>>(), [1, 3, 1], "{findings}");
    is_mended.store(true, Ordering::SeqCst);
    let command = found[1]["command"].as_str().unwrap().trim_start_matches("leasehold ").replace('\'', "");
    server.line(&command).await.says(1, "pass --yes to retry the failed message in 3 keys of ordered");
    server.line(&format!("{command} --yes")).await.says(0, "");
    server.run(&["wait", &ids[2]]).await.says(0, "");
    assert_eq!(paused().await, "d e");
    server.line("actor resume ordered --all --yes").await.says(0, "");
    assert_eq!(paused().await, "d");
    server.line("actor resume ordered/d --skip").await.says(0, "skipped the failed message");
    server.line("actor resume ordered/d --skip").await.says(0, "nothing to skip: the mailbox has no messages");
    server.line("actor forget ordered/d bill").await.says(1, "has no reminder named \"bill\"");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_line_that_passes_the_check_is_imported() {
    let server = Server::start().await;
    let line = state("x", 2).replace(r#""schema":2"#, r#""schema":2.0"#);
    server.import(&[], line.as_bytes()).await.says(0, "");
    assert_eq!(server.exported().await, [state("x", 2)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_export_escapes_control_characters_and_imports_as_unchanged() {
    let server = Server::start().await;
    // With its escapes, the second state is over the size limit.
    let texts = ["\u{9b}2J \u{202e}\u{7f}".to_owned(), format!("\\u009b\"\n{}", "\u{9b}".repeat(170_000))];
    for (key, text) in ["a", "b"].into_iter().zip(texts) {
        let item = json!({"namespace": "default", "name": "cart", "key": key, "schema": 1, "state": {"text": text}});
        server.import(&[], item.to_string().as_bytes()).await.says(0, "");

        let exported = server.run(&["actor", "export", "--prefix", key]).await.data;
        assert!(exported.trim_end().chars().all(|c| matches!(c, ' '..='~')));
        assert_eq!(serde_json::from_str::<Value>(&exported).unwrap(), item);
        let again = server.import(&[], exported.as_bytes()).await;
        assert_eq!(again.data, "0 created, 0 replaced, 1 unchanged, 0 refused\n");
    }
}
