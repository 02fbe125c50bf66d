//! States of other code, and those that cannot be stored.

use super::{Done, PUSH, failure, push};
use crate::engine::log::Log;
use crate::engine::rig::Rig;
use leasehold_sdk::{DurableActor, HandlerError, Me, Method};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::HashMap;
use std::time::Duration;

/// The next version of the list.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Total {
    #[serde(alias = "amount")]
    sum: f64,
    #[serde(skip_serializing_if = "HashMap::is_empty")]
    notes: HashMap<String, Note>,
}

#[derive(Default, Serialize, Deserialize)]
struct Note {
    #[serde(default, skip_serializing_if = "String::is_empty")]
    text: String,
}

impl DurableActor for Total {
    const NAME: &str = "list";
    const SCHEMA: u32 = 2;

    fn migrate(_: u32, state: Value) -> Done<Value> {
        let items = state["items"].as_array().ok_or_else(|| HandlerError::permanent("no items"))?;
        Ok(json!({"sum": items.iter().map(|item| item.as_f64().expect("a number")).sum::<f64>()}))
    }
}

const ADD: Method<Total, i32> = Method::new("push");

fn add(me: &mut Me<Total>, item: i32) -> Done {
    match item {
        -1 => me.sum = f64::NAN,
        1000.. => me.notes.entry("long".into()).or_default().text = "x".repeat(item as usize),
        _ => me.sum += f64::from(item),
    }
    Ok(())
}

#[tokio::test]
async fn a_state_is_migrated_and_keeps_what_this_code_does_not_know() {
    let (rig, log) = (Rig::start().await, Log::start());
    rig.worker().pure_method(ADD, add).start().await.unwrap();
    for (key, schema, before, after) in [
        ("old", 1, json!({"items": [1, 2]}), json!({"sum": 5.0})),
        ("new", 2, json!({"sum": 3, "a/b": {"c": 1}}), json!({"sum": 5.0, "a/b": {"c": 1}})),
        ("alias", 2, json!({"amount": 3, "notes": {}}), json!({"sum": 5.0})),
        ("empty", 2, json!({"sum": 3, "notes": {"a": {"text": ""}}}), json!({"sum": 5.0, "notes": {"a": {}}})),
    ] {
        rig.store(key, &before, schema).await;
        let total = rig.client.durable(Total::at(key));
        assert_eq!(total.state().await.unwrap().sum.to_string(), "3");
        for _ in 0..2 {
            rig.at_once(total.ask(ADD, 1)).await.unwrap();
        }
        assert_eq!(rig.stored(key).await, Some((after, 2)));
    }
    log.has(1, &["unknown fields", "a/b"]);
}

#[tokio::test]
async fn a_state_that_this_code_would_damage_parks_its_message() {
    let (rig, log) = (Rig::start().await, Log::start());
    rig.worker().pure_method(ADD, add).start().await.unwrap();
    for (key, schema, state, cause) in [
        ("newer", 3, json!({}), "deploy the newer code"),
        ("type", 2, json!({"notes": {"a": {"text": 7}}}), "expected a string, at `notes.a.text`"),
        ("deep", 2, json!({"notes": {"a": {"by": "ann"}}}), "lose the stored field /notes/a/by"),
        ("error", 1, json!({}), "no items"),
        ("panic", 1, json!({"items": ["x"]}), "a number"),
    ] {
        rig.store(key, &state, schema).await;
        let asked = rig.client.durable(Total::at(key)).submit(ADD, 1).await.unwrap();
        rig.settle().await;
        log.has(1, &[&format!("list/{key}"), cause]);
        assert_eq!((rig.stored(key).await, rig.mailbox(key).await.front), (Some((state, schema)), Some(asked.id())));
    }
}

#[tokio::test]
async fn newer_code_takes_the_message_that_older_code_has_parked() {
    let rig = Rig::start().await;
    let old = rig.worker().pure_method(PUSH, push).start().await.unwrap();
    rig.store("a", &json!({"sum": 1}), 2).await;
    assert!(rig.list("a").state().await.unwrap_err().to_string().contains("stored with schema 2"));
    let id = rig.list("a").tell(PUSH, 2).await.unwrap();
    rig.settle().await;
    rig.until(old.drain(Duration::ZERO)).await;
    rig.worker().pure_method(ADD, add).start().await.unwrap();
    assert!(rig.outcome(id).await.is_success());
    assert_eq!(rig.stored("a").await, Some((json!({"sum": 3.0}), 2)));
}

#[tokio::test]
async fn a_state_that_cannot_be_stored_fails_its_message_and_the_old_one_stays() {
    let (rig, log) = (Rig::start().await, Log::start());
    rig.worker().pure_method(ADD, add).start().await.unwrap();
    let total = rig.client.durable(Total::at("a"));
    rig.until(total.ask(ADD, 0)).await.unwrap();
    for (item, cause) in [(-1, "sum: NaN cannot be represented"), (1_000_000, "payload_too_large")] {
        let told = failure(rig.until(total.ask(ADD, item)).await);
        assert!(told.starts_with("handler_result") && told.contains(cause), "{told}");
    }
    assert_eq!(rig.stored("a").await, Some((json!({"sum": 0.0}), 2)));
    rig.until(total.ask(ADD, 500_000)).await.unwrap();
    log.has(1, &["half of its size limit", "remedy"]);
    let poison = total.tell(ADD, -1).await.unwrap();
    rig.outcome(poison).await;
    assert_eq!(rig.mailbox("a").await.paused.unwrap().poison, Some(poison));
}
