//! Uses the remedy beside a reason, and the other buttons.

use super::{Run, path};
use crate::site::{Seen, Site, Visitor};
use axum::http::StatusCode;
use leasehold_contract::{Awaited, EntryKind, ListSteps, Reads, Streams};
use leasehold_core::ids::ExecutionId;
use leasehold_core::state::PublicState;
use serde_json::json;
use std::time::Duration;

/// Opens the page, follows a button and confirms its question.
async fn press(visitor: &Visitor, id: ExecutionId, button: &str, typed: &[(&str, &str)]) -> Seen {
    let question = visitor.get(&visitor.get(&path(id)).await.link(button)).await;
    assert!(question.text("#question .shell").contains(&id.plain()), "{button} lacks its command");
    visitor.confirm(&question, typed).await
}

#[tokio::test]
async fn the_events_and_the_policy_name_the_commands_that_show_them() {
    let site = Site::new().await;
    let id = site.submit(site.client.submit("mail.send", "{}")).await;
    let (root, plain) = (site.root().await, id.plain());
    for (tab, line) in [
        ("events", format!("leasehold tail --execution {plain} --no-follow")),
        ("policy", format!("leasehold inspect {plain}")),
    ] {
        root.get(&format!("{}?tab={tab}", path(id))).await.says(&line);
    }
}

#[tokio::test]
async fn each_reason_has_its_remedy_beside_it() {
    let site = Site::new().await;
    let id = site.submit(site.client.submit("mail.send", "{}").lane("mail").delay(Duration::from_hours(2))).await;
    let root = site.root().await;
    let page = root.get(&path(id)).await;
    assert_eq!([page.text("#why h2"), page.text("#why .button")], ["Waiting for its start time", "Run now…"]);
    page.says(&format!("leasehold promote {} --now", id.plain())).says("in 2 h");

    let page = press(&root, id, "Run now", &[]).await;
    assert_eq!([page.said(), page.text("#why h2")], ["The execution is due now.", "No worker can run it"]);
    assert!(page.says("start one that handles mail.send").link("Show the workers").ends_with("/workers"));

    let page = press(&root, id, "Hold", &[("reason", "until Monday")]).await;
    assert_eq!(page.says("until Monday").text("#why .button"), "Release the hold…");
    assert_eq!(press(&root, id, "Release the hold", &[]).await.text("#why h2"), "No worker can run it");
    let question = root.get(&root.get(&path(id)).await.link("Change the priority")).await;
    assert!(question.all("#question .shell").is_empty(), "no command changes the priority of one execution");
    root.confirm(&question, &[("priority", " 70 ")]).await.says("Priority 70");
    press(&root, id, "Reschedule", &[("start", "1h30m")]).await.says("until 23:43");
    press(&root, id, "Reschedule", &[("start", "2023-11-15T09:00+01:00")]).await.says("until 15 Nov 08:00");

    let page = press(&root, id, "Cancel", &[("reason", "sent by post")]).await;
    assert_eq!([page.text("#why .error"), page.text("#why .button")], ["sent by post", "Replay…"]);
    press(&root, id, "Replay", &[]).await;
    assert_eq!(site.state(id).await, PublicState::Waiting);
}

#[tokio::test]
async fn a_group_is_cancelled_from_a_member_in_the_namespace_of_that() {
    let site = Site::new().await;
    let member = |namespace| site.client.submit("sync", "{}").group("<b>org 1").namespace(namespace);
    let (first, second) = (site.submit(member("prod")).await, site.submit(member("prod")).await);
    let (root, foreign) = (site.root().await, site.submit(member("default")).await);
    let question = root.get(&root.get(&path(first)).await.link("Cancel group")).await;
    question.says("Cancel the group <b>org 1?").says("cancel-all '--group=<b>org 1' --namespace=prod");
    assert_eq!(root.confirm(&question, &[("reason", "left")]).await.text("#why .error"), "left");
    assert_eq!([site.state(second).await, site.state(foreign).await], [PublicState::Cancelled, PublicState::Waiting]);

    let lone = site.submit(site.client.submit("sync", "{}")).await;
    root.post(&format!("{}/cancel-all", path(lone)), &[]).await.says("not in a group");
}

#[tokio::test]
async fn bad_input_names_its_field_and_changes_nothing() {
    let site = Site::new().await;
    let (root, id) = (site.root().await, site.submit(site.client.submit("mail.send", "{}")).await);
    let before = site.engine.describe_execution(id).await.unwrap();
    for (action, form, field) in [
        ("priority", [("priority", "9001"), ("", "")], "Priority:"),
        ("priority", [("priority", "high"), ("", "")], "Priority:"),
        ("reschedule", [("start", "soon"), ("", "")], "Start:"),
        ("send", [("topic", "user"), ("value", "hello")], "Value: invalid JSON"),
    ] {
        let answer = root.post(&format!("{}/{action}", path(id)), &form).await;
        assert_eq!(answer.says(field).status, StatusCode::BAD_REQUEST);
    }
    assert_eq!(root.post(&format!("{}/erase", path(id)), &[]).await.status, StatusCode::NOT_FOUND);
    assert_eq!(site.engine.describe_execution(id).await.unwrap(), before);
}

#[tokio::test]
async fn a_message_that_is_sent_twice_arrives_once() {
    let site = Site::new().await;
    let mut run = Run::new(&site, "chat").await;
    run.waits_for.push(Awaited::new(EntryKind::Message, "the user's"));
    run.append(json!([{"kind": "result", "name": "greet", "value": 1}]), Some(1)).await;
    let root = site.root().await;
    let page = root.get(&path(run.id)).await;
    assert_eq!(page.text(".title .pill"), "Waiting for a message");
    assert_eq!(page.says("The handler is listening on").text("#why .tag"), "the user's");
    page.says(r"'the user'\''s' --value JSON");
    let question = root.get(&page.link("Send a message")).await;
    assert_eq!(question.attrs("[name=topic]", "value"), ["the user's"]);
    for _ in 0..2 {
        root.confirm(&question, &[("topic", "user"), ("value", "12345678901234567890.10")]).await.says("user message");
    }
    let entries = site.engine.list_steps(ListSteps::new(run.id)).await.unwrap().items;
    assert_eq!((entries.len(), &entries[1].bytes().unwrap()[..]), (2, &b"12345678901234567890.10"[..]));
}

#[tokio::test]
async fn a_copy_takes_the_duration_of_a_start_deadline_and_not_its_date() {
    let site = Site::new().await;
    let id = site.submit(site.client.submit("code.send", "").policy_json(r#"{"start_within_ms": 2000}"#)).await;
    let form = site.root().await.get(&format!("/submit?copy={}", id.plain())).await;

    let policy: serde_json::Value = serde_json::from_str(&form.text("[name=policy]")).unwrap();
    assert_eq!(policy["start_within_ms"], 2000);
    assert_eq!(policy.get("start_by"), None);
}

#[tokio::test]
async fn a_copy_keeps_an_unedited_payload_and_a_refused_form_keeps_its_text() {
    let site = Site::new().await;
    let payload = "\n{\"n\": 12345678901234567890.10,\r\n \"a\": 1}\n";
    let original = site.client.submit("mail.send", payload).lane("mail").namespace("shop").priority(5);
    let id = site.submit(original.tag("shop.order", "a=1").policy_json(r#"{"max_retries": 4}"#)).await;
    let root = site.root().await;
    let form = root.get(&root.get(&path(id)).await.link("Submit a copy")).await;
    let inputs =
        form.select("form.submit input[value]").into_iter().map(|it| (it, it.attr("value").unwrap().to_owned()));
    let areas = form
        .select("form.submit textarea")
        .into_iter()
        .map(|it| (it, it.text().collect::<String>().replace('\n', "\r\n")));
    let filled: Vec<_> = inputs.chain(areas).map(|(it, value)| (it.attr("name").unwrap(), value)).collect();
    let send = async |typed: &[(&str, &str)]| {
        let fields: Vec<_> =
            filled.iter().map(|(name, value)| (*name, value.as_str())).chain(typed.iter().copied()).collect();
        root.post(&form.attrs("form.submit", "action")[0], &fields).await
    };

    let refused = send(&[("payload", "{\"n\": oops}")]).await;
    assert_eq!(refused.says("Payload: invalid JSON").status, StatusCode::BAD_REQUEST);
    assert_eq!(refused.text("[name=payload]"), "{\"n\": oops}");
    send(&[("policy", r#"{"max_retires": 1}"#)]).await.says("max_retries");

    let copy = send(&[]).await;
    copy.says("0 of 4 used").says("shop.order=a=1").says("Priority 5").says("Namespace shop").says("Lane mail");
    let new: ExecutionId = copy.text(".title code").parse().unwrap();
    assert_ne!(new, id);
    assert_eq!(site.engine.read_execution_context(new).await.unwrap().input_payload, payload);
    assert_eq!(send(&[]).await.text(".title code"), new.plain(), "the same form creates one execution");
}

#[tokio::test]
async fn the_empty_form_tries_a_handler() {
    let site = Site::new().await;
    let root = site.root().await;
    let id = root.get("/submit").await.attrs("form.submit [name=id]", "value").remove(0);
    root.post("/submit", &[("id", &id), ("payload", "{}")]).await.says("Kind: a value is required");
    let page = root.post("/submit", &[("id", &id), ("kind", "greet"), ("payload", "\u{feff}{\"a\":\r\n1}\r\n")]).await;
    assert_eq!(page.says("Lane default").text("h1"), "greet");
    assert_eq!(site.engine.read_execution_context(id.parse().unwrap()).await.unwrap().input_payload, "{\"a\":\n1}");
}

#[tokio::test]
async fn an_unknown_id_names_the_retention_and_a_foreign_one_looks_the_same() {
    let site = Site::new().await;
    let id = site.submit(site.client.submit("secret.kind", "{}").namespace("bank")).await;
    let unknown = ExecutionId::from_parts(id.partition(), "0193aaaa-0000-7000-8000-000000000000".parse().unwrap());
    let root = site.root().await;
    assert_eq!(
        root.get(&path(unknown)).await.says("Not found. Finished executions are kept for").status,
        StatusCode::NOT_FOUND
    );
    assert_eq!(root.get("/executions/nonsense").await.says("not an execution id").status, StatusCode::NOT_FOUND);
    root.get(&format!("/executions/{}", id.plain().to_uppercase())).await.says("secret.kind");

    let without = |page: &Seen, id: ExecutionId| page.page().replace(&id.uuid().to_string(), "");
    let tenant = site.confined("operator", "shop").await;
    for rest in ["", "/cancel", "/download/payload", "/download/output?attempt=0", "/follow"] {
        let (foreign, absent) = (tenant.get(&(path(id) + rest)).await, tenant.get(&(path(unknown) + rest)).await);
        assert_eq!(foreign.status, absent.status, "{rest}");
        assert_eq!(without(&foreign, id), without(&absent, unknown), "{rest}");
        assert!(foreign.status.is_client_error(), "{rest}");
    }
}

#[tokio::test]
async fn a_vote_from_the_page_shows_there_and_an_operator_may_resume() {
    let site = Site::new().await;
    let world = crate::world::fill(&site, "shop", "x").await;
    let (root, id) = (site.root().await, world.suspended);
    let page = root.get(&path(id)).await;
    assert_eq!(page.text("#why h2"), "Waiting for 2 approvals");
    assert!(page.text("#why .asked").contains(crate::world::SECRET));
    assert!(!site.role("viewer").await.get(&path(id)).await.body.contains(crate::world::SECRET));
    let ann = site.person("ann", &["ann x"], "approver");
    let page = ann.confirm(&ann.get(&ann.get(&path(id)).await.link("Approve")).await, &[]).await;
    assert_eq!(page.says("Approval 1 of 2").text("#why h2"), "Waiting for one more approval");
    assert_eq!(press(&root, id, "Resume", &[]).await.said(), "Resumed the execution.");
    site.until(id, PublicState::Completed).await;
    assert!(root.get(&(path(id) + "?row=w")).await.text("#chosen").contains("resumed"));
}
