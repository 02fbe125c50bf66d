//! The page of tasks, and the form that submits one.

use super::{MARKUP, click};
use crate::site::Site;
use leasehold_contract::{Engine, Leases};
use serde_json::{Value, json};
use std::time::Duration;

async fn declare(site: &Site, schema: Value) {
    let task = json!({
        "execution_kind": "mail.send", "lane_id": "mail", "description": MARKUP, "priority": 7,
        "policy": {"retry_policy": {"max_retries": 4}}, "payload_schema": schema,
    });
    let engine: &dyn Engine = &site.engine;
    engine.declare_tasks(serde_json::from_str(&json!({"tasks": [task]}).to_string()).unwrap()).await.unwrap();
}

#[tokio::test]
async fn a_task_shows_its_rate_its_failures_and_its_durations_over_all_namespaces_or_one() {
    let site = Site::new().await;
    declare(&site, json!({})).await;
    for namespace in ["default", "shop"] {
        site.submit(site.client.submit("mail.send", "").lane("mail").namespace(namespace)).await;
        let handle = site.claim("mail").await;
        site.advance(Duration::from_secs(3));
        site.engine.complete(&handle, None).await.unwrap();
    }
    site.submit(site.client.submit("mail.send", "").lane("mail")).await;
    site.fail("mail", "refused").await;
    site.submit(site.client.submit("undeclared", "")).await;
    let viewer = site.role("viewer").await;
    let mail = |counts| format!("mail.send No worker {MARKUP} mail 0 {counts}");
    let other = "undeclared default – 1.0/min 0 0 0 – –";
    assert_eq!(viewer.get("/tasks").await.all("tbody tr"), [&mail("3.0/min 2 33 % · 1 0 2.0 s 3.0 s"), other]);
    assert_eq!(viewer.get("/tasks?namespace=shop").await.all("tbody tr"), [mail("1.0/min 1 0 0 3.0 s 3.0 s")]);
    assert_eq!(viewer.get("/tasks?q=UNDE").await.all("tbody tr"), [other]);
}

#[tokio::test]
async fn the_form_of_a_task_has_its_options_and_the_shape_of_its_payload() {
    let site = Site::new().await;
    let members =
        json!({"copies": {"default": 2}, "to": {"$ref": "#/$defs/address"}, "with": {"$ref": "#/$defs/loop"}});
    let shared = json!({"address": {"type": ["string", "null"]}, "loop": {"$ref": "#/$defs/loop"}});
    declare(&site, json!({"type": "object", "properties": members, "$defs": shared})).await;
    let root = site.root().await;
    let form = root.get(&root.get("/tasks").await.attrs("tbody .button", "href")[0]).await;
    assert_eq!(form.says(MARKUP).text("[name=payload]"), r#"{ "copies": 2, "to": "", "with": null }"#);

    let (inputs, policy) = (form.select(".submit input[value]"), form.text("[name=policy]"));
    let given = inputs.iter().map(|input| (input.attr("name").unwrap(), input.attr("value").unwrap()));
    let made = root.post(&form.address, &given.chain([("policy", &*policy)]).collect::<Vec<_>>()).await;
    made.says("mail.send").says("Lane mail").says("Priority 7").says("Retries 0 of 4 used");
    click(&root, &root.get("/tasks").await, "mail.send").await.says("1 execution");
    root.get("/submit?task=gone&of=default&lane=mail").await.says("There is no such task");
}

#[tokio::test]
async fn the_form_of_a_kind_that_two_namespaces_declare_names_both() {
    let site = Site::new().await;
    declare(&site, json!({})).await;
    let root = site.root().await;
    assert!(root.get("/submit?task=mail.send&of=default&lane=mail").await.all(".submit .notice").is_empty());
    let own = json!({"namespace": "shop", "tasks": [{"kind": "mail.send", "lane": "shop:mail"}]});
    let engine: &dyn Engine = &site.engine;
    engine.declare_tasks(serde_json::from_str(&own.to_string()).unwrap()).await.unwrap();
    site.advance(Duration::from_secs(11));
    let form = root.get("/submit?task=mail.send&of=shop&lane=shop:mail").await;
    let other = click(&root, form.says("the namespace shop declares"), "by default in the lane mail").await;
    assert_eq!(other.says("by shop in the lane shop:mail").attrs("[name=priority]", "value"), ["7"]);
}
