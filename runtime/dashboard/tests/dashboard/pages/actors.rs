//! The list of actors, the page of one, and each of its changes.

use super::{MARKUP, click};
use crate::site::{PREFIX, Seen, Site, Visitor, eventually};
use axum::http::StatusCode;
use leasehold_contract::{Engine, ReadActor, Streams};
use leasehold_core::ids::ExecutionId;
use leasehold_core::state::PublicState;
use leasehold_sdk::{DurableActor, HandlerError, Me, Method, Remind};
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::time::Duration;

#[derive(Default, Serialize, Deserialize)]
struct Cart {
    items: Vec<String>,
}

impl DurableActor for Cart {
    const NAME: &str = "cart";
}

const ADD: Method<Cart, String> = Method::new("add");

async fn add(me: &mut Me<Cart>, item: String) -> Result<(), HandlerError> {
    me.items.push(item);
    me.remind("gift", Remind::After(Duration::from_hours(2)), ADD, "candle".to_owned());
    Ok(())
}

async fn tell(site: &Site, key: &str, item: &str) -> ExecutionId {
    site.client.durable(Cart::at(key)).tell(ADD, item.to_owned()).await.unwrap()
}

async fn answer(visitor: &Visitor, page: &Seen, button: &str, typed: &[(&str, &str)]) -> Seen {
    visitor.confirm(&click(visitor, page, button).await, typed).await
}

#[tokio::test]
async fn an_actor_shows_its_state_messages_and_reminders_and_is_paused_and_resumed() {
    let site = Site::new().await;
    let _worker = site.worker("shop").method(ADD, add).start().await.unwrap();
    let key = format!("a/{MARKUP}");
    for key in [&key, "ben"] {
        site.until(tell(&site, key, "green tea").await, PublicState::Completed).await;
    }
    let root = site.root().await;
    for (typed, rows) in [("", 2), ("cart", 2), ("cart/a/", 1), ("/b", 1), ("wallet", 0)] {
        assert_eq!(root.get(&format!("/actors?q={typed}")).await.all("tbody tr").len(), rows, "{typed}");
    }
    let page = click(&root, root.get("/actors").await.says("just now gift in 2 h"), "cart/a/").await;
    page.says("Idle").says("green tea").says("gift cart.add Once in 2 h");
    assert!(
        !site
            .role("viewer")
            .await
            .get(&page.address)
            .await
            .says("To see the state, you need")
            .body
            .contains("green tea")
    );

    answer(&root, &page, "Pause", &[("reason", "stocktaking")]).await.says("stocktaking");
    let waiting = tell(&site, &key, "milk").await;
    assert_eq!(root.get("/actors?stuck=true").await.all("tbody th a"), [format!("cart/{key}")]);
    let page = root.get(&page.address).await;
    let message = click(&root, page.says("Queued"), "cart.add").await;
    assert_eq!(message.link("cart/"), page.address);
    assert!(click(&root, &page, "Delete").await.says("still has 1 message").all("#question button.main").is_empty());

    answer(&root, &page, "Resume", &[]).await;
    site.until(waiting, PublicState::Completed).await;
    click(&root, root.get(&page.address).await.says("milk"), "All messages").await.says("2 executions");
    assert!(!root.get(&message.address).await.page().contains("Replay"));
}

#[tokio::test]
async fn a_state_is_edited_and_deleted_only_in_the_version_that_was_shown() {
    let site = Site::new().await;
    let stored = async || site.engine.read_actor(ReadActor::new("cart", "ann")).await.unwrap();
    let root = site.root().await;
    let page = root.get("/actor?name=cart&key=ann").await;
    let typed = "\u{feff}{\r\n \"z\": 12345678901234567890.10, \"a b\": [ ] }";
    let page = answer(&root, page.says("No state is stored."), "Edit", &[("state", typed)]).await;
    assert_eq!(root.get(&page.link("Download")).await.body, r#"{"z":12345678901234567890.10,"a b":[]}"#);

    let (edit, delete) = (click(&root, &page, "Edit").await, click(&root, &page, "Delete").await);
    assert_eq!(edit.text("textarea"), r#"{ "z": 12345678901234567890.10, "a b": [] }"#);
    for typed in ["{", "[1]", ""] {
        assert_eq!(root.confirm(&edit, &[("state", typed)]).await.status, StatusCode::BAD_REQUEST, "{typed}");
    }
    root.confirm(&edit, &[("state", "{}"), ("schema", "2")]).await.says("schema 2");
    let before = stored().await;
    for old in [&edit, &delete] {
        assert_eq!(root.confirm(old, &[("state", r#"{"a":1}"#)]).await.status, StatusCode::BAD_REQUEST);
    }
    assert_eq!(stored().await, before);
    assert_eq!(answer(&root, &page, "Delete", &[]).await.says("No actors yet.").said(), "Deleted cart/ann.");
}

#[tokio::test]
async fn a_failed_message_is_retried_or_skipped_and_an_old_page_skips_no_other() {
    let site = Site::new().await;
    let root = site.root().await;
    let mut ids = Vec::<ExecutionId>::new();
    for (kind, partition) in [("first", 0), ("second", 1), ("third", 2)] {
        let id = ExecutionId::from_parts(partition, uuid::Uuid::from_u128(u128::from(partition) + 1)).plain();
        let made =
            root.post("/submit", &[("id", &id), ("kind", kind), ("policy", r#"{"mailbox":{"key":"acme"}}"#)]).await;
        ids.push(made.says("Mailbox ordered/acme").address.rsplit('/').next().unwrap().parse().unwrap());
    }
    root.get(&format!("/submit?copy={}", ids[0].plain())).await.says(r#""key": "acme""#);
    let address = "/actor?name=ordered&key=acme";
    site.fail("default", "No route\nat line 2").await;
    let page = root.get(address).await;
    answer(&root, page.says("Paused by a failure").says("No route. Open the message"), "Retry it", &[]).await;
    assert_eq!(site.state(ids[0]).await, PublicState::Waiting);

    site.fail("default", "No route").await;
    let skip = click(&root, &page, "Skip it").await;
    root.confirm(skip.says("Skip first"), &[]).await;
    site.fail("default", "No route").await;
    root.confirm(&skip, &[]).await.says("no longer pauses the mailbox");
    assert_eq!(
        (site.state(ids[1]).await, site.state(ids[2]).await),
        (PublicState::Failed, PublicState::WaitingChildren)
    );
    answer(&root, &page, "Retry it", &[("keep", "on")]).await.says("Has messages");
    assert_eq!(site.state(ids[1]).await, PublicState::Waiting);
}

#[tokio::test]
async fn a_message_is_sent_once_in_its_declared_lane_and_then_shown_among_the_last() {
    #[derive(Default, Serialize, Deserialize)]
    struct Till {
        sum: u32,
    }

    impl DurableActor for Till {
        const NAME: &str = "till";

        fn options(message: leasehold_sdk::Child) -> leasehold_sdk::Child {
            message.lane("tills")
        }
    }

    const RING: Method<Till, u32> = Method::new("ring");
    let site = Site::new().await;
    let worker = site.worker("shop").pure_method(RING, |me, cents| {
        me.sum += cents;
        Ok(())
    });
    let _worker = worker.start().await.unwrap();
    let root = site.root().await;
    let page = root.get("/actor?name=till&key=1").await;
    let question = click(&root, page.says("the only node").says("No recent message"), "Send a message").await;
    assert_eq!(question.all("option"), ["ring"]);
    for (method, argument) in [("ring", "{"), ("gone", "1")] {
        let refused = root.confirm(&question, &[("method", method), ("argument", argument)]).await;
        assert_eq!(refused.status, StatusCode::BAD_REQUEST, "{method}");
    }
    let typed = [("method", "ring"), ("argument", "\u{feff}250\r\n")];
    let sent = root.confirm(&question, &typed).await;
    let id = sent.says("Lane tills").address.rsplit('/').next().unwrap().parse().unwrap();
    site.until(id, PublicState::Completed).await;
    assert_eq!(root.confirm(&question, &typed).await.address, sent.address);

    // The newest executions of a busy server are those of others.
    site.advance(Duration::from_mins(3));
    let others = (0..500).map(|_| site.client.submit("other", ""));
    for other in site.client.submit_many(others.collect::<Vec<_>>()).await {
        site.client.cancel(other.unwrap().execution_id, "noise").await.unwrap();
    }
    let page = root.get(&page.address).await;
    assert_eq!(page.says("250").says("Its state changed 3 min ago").all("[data-rows='Last messages'] tr").len(), 1);
    assert_eq!(root.get("/tasks?q=till").await.attrs("tbody .button", "href"), [format!("{PREFIX}/actors?q=till%2F")]);
    assert!(!site.role("viewer").await.get(&page.address).await.page().contains("Send a message"));
}

#[tokio::test]
async fn a_new_state_needs_its_schema_where_the_workers_write_one_above_1() {
    let site = Site::new().await;
    let engine: &dyn Engine = &site.engine;
    let declare = json!({"tasks": [{"kind": "twin.set", "lane": "twins"}], "actors": {"twin": 2}});
    engine.declare_tasks(serde_json::from_str(&declare.to_string()).unwrap()).await.unwrap();
    let root = site.root().await;
    let edit = root.get("/actor/edit?name=twin&key=b").await;
    assert_eq!(edit.says("The workers write schema 2").select("[name=schema][required]:not([value])").len(), 1);
    let refused = root.confirm(&edit, &[("state", r#"{"watts":21000}"#), ("schema", "")]).await;
    assert_eq!(refused.says("enter 2 if the state").status, StatusCode::BAD_REQUEST);
    root.confirm(&edit, &[("state", r#"{"watts":21000}"#), ("schema", "2")]).await.says("schema 2");
    for (name, kept) in [("twin", "2"), ("cart", "1")] {
        assert_eq!(root.get(&format!("/actor/edit?name={name}&key=b")).await.attrs("[name=schema]", "value"), [kept]);
    }
}

#[tokio::test]
async fn a_periodic_reminder_that_a_corrected_clock_has_silenced_is_a_finding() {
    const START: Method<Cart> = Method::new("start");
    async fn start(me: &mut Me<Cart>, (): ()) -> Result<(), HandlerError> {
        me.remind("restock", Remind::Every(Duration::from_hours(1)), ADD, "tea".to_owned());
        Ok(())
    }
    let site = Site::new().await;
    let _worker = site.worker("shop").method(ADD, add).method(START, start).start().await.unwrap();
    site.client.durable(Cart::at("ann")).ask(START, ()).await.unwrap();
    let viewer = site.person("ann", &[], "viewer");
    let is_reported = async || viewer.get("").await.page().contains("1 periodic reminder is not firing");

    site.advance(Duration::from_hours(240));
    let has_fired = async || !site.client.durable(Cart::at("ann")).state().await.unwrap().items.is_empty();
    eventually("the reminder fires", has_fired).await;
    assert!(!is_reported().await);

    site.clock.step_wall(-240 * 3_600_000);
    site.advance(Duration::from_mins(1));
    eventually("the reminder is reported", is_reported).await;
}
