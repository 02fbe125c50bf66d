//! The search field finds an execution from what people know about it, without any syntax.

use crate::executions::find;
use crate::site::{Seen, Site};
use leasehold_contract::{FailureReason, JsonText, Leases, PutActor};
use leasehold_core::backoff::FailureClass;
use std::time::Duration;

fn kinds(page: &Seen) -> Vec<String> {
    let mut kinds = page.all("tbody th .name");
    kinds.sort();
    kinds
}

/// A payload as Python's `json.dumps` writes it, with a slash as PHP escapes it.
const ESCAPED: &str =
    r#"{"name": "S\u00f8ren \ud83d\ude00", "street": "\u00c5gade 7\/2", "raw": "\\u00f8 \u202e \ud83d \u0022"}"#;

#[tokio::test]
async fn a_name_or_an_address_finds_its_executions_wherever_it_is() {
    let site = Site::new().await;
    let new = |kind, payload: &str| site.client.submit(kind, payload.to_owned());
    site.submit(new("bounce", "").lane("mail")).await;
    site.fail("mail", &format!("{} no mailbox ann@shop.test", "x".repeat(300))).await;
    site.submit(new("order", r#"{"first": "Ann", "last": "Smith", "mail": "ann@shop.test", "tel": "20417000"}"#)).await;
    site.submit(new("refund", "").tag("shop.customer", "ann@shop.test")).await;
    site.submit(new("ship", r#"{"to": "Ann Jones", "street": "12 Hauptstraße", "city": "Köln"}"#)).await;
    site.submit(new("greet", ESCAPED)).await;
    let root = site.root().await;

    for (text, found) in [
        ("Ann Smith", &["order"][..]),
        ("smith, ANN", &["order"]),
        ("Ann Smith <ann@shop.test>", &["order"]),
        ("ann@shop.test", &["bounce", "order", "refund"]),
        ("12 HAUPTSTRASSE, köln", &["ship"]),
        ("20417000", &["order"]),
        ("søren", &["greet"]),
        ("Ågade 7/2", &["greet"]),
        ("payload:Søren", &["greet"]),
        ("error:MAILBOX", &["bounce"]),
        ("ann state:failed", &["bounce"]),
        ("Ann Miller", &[]),
    ] {
        assert_eq!(kinds(&find(&root, text).await), found, "{text}");
    }
    assert_eq!(kinds(&root.get("/find?text=ann&q=jones").await), ["ship"]);

    // The matches would tell this viewer what the payloads contain.
    let page = find(&site.role("viewer").await, "ann@shop.test").await;
    assert_eq!(kinds(page.says("Payloads were not searched")), ["bounce", "refund"]);
}

#[tokio::test]
async fn free_text_finds_the_end_of_a_long_error_on_any_page() {
    let site = Site::new().await;
    for _ in 0..60 {
        site.submit(site.client.submit("send", "")).await;
        let reason = FailureReason { message: format!("{} refused by relay", "x".repeat(300)), detail: None };
        site.engine.fail(&site.claim("default").await, reason, FailureClass::Permanent).await.unwrap();
    }
    let root = site.root().await;
    tokio::time::pause();
    let first = find(&root, "Refused by relay").await;
    assert_eq!((kinds(&first).len(), kinds(&root.get(&first.link("Older")).await).len()), (50, 10));
}

#[tokio::test]
async fn a_search_admits_that_it_cannot_read_an_encrypted_payload() {
    let site = Site::new().await;
    let root = site.root().await;
    // The SDK's client would escape the envelope, but the form stores it as it is.
    let id = root.get("/submit").await.attrs("[name=id]", "value").concat();
    let envelope = r#"{"$leasehold":{"codec":"aes-256-gcm","data":"QUannQ","key":"k1"}}"#;
    root.post("/submit", &[("id", &id), ("kind", "order"), ("payload", envelope)]).await;
    let page = find(&root, "ann").await;
    assert!(kinds(page.says("Could not search 1 encrypted or externally stored payload.")).is_empty());
}

#[tokio::test]
async fn pages_show_letters_in_place_of_their_escapes_and_a_copy_keeps_its_bytes() {
    let site = Site::new().await;
    let id = site.submit(site.client.submit("greet", ESCAPED)).await.plain();
    let root = site.root().await;
    for path in ["/executions".to_owned(), format!("/executions/{id}"), format!("/submit?copy={id}")] {
        root.get(&path).await.says("Søren 😀").says("Ågade 7/2").says(r#""\\u00f8 \u202e \ud83d \u0022""#);
    }

    let form = root.get(&format!("/submit?copy={id}")).await;
    let (copy, payload) = (form.attrs("[name=id]", "value").concat(), form.text("[name=payload]"));
    root.post(&form.address, &[("id", &copy), ("kind", "greet"), ("payload", &payload)]).await;
    assert_eq!(root.get(&format!("/executions/{copy}/download/payload")).await.body, ESCAPED);
}

#[tokio::test]
async fn each_page_of_a_list_leads_back_to_the_one_before() {
    let site = Site::new().await;
    let all = site.client.submit_many((0..120).map(|_| site.client.submit("job", ""))).await;
    assert!(all.iter().all(Result::is_ok));
    let engine: &dyn leasehold_contract::Engine = &site.engine;
    for number in 0..120 {
        let state = JsonText::new("{}".to_owned()).unwrap();
        engine.put_actor(PutActor::new("cart", format!("a,b={number}"), state)).await.unwrap();
    }
    let root = site.root().await;
    site.advance(Duration::from_secs(1));

    for (path, next, previous) in
        [("/executions?kind=job", "Older", "Newer"), ("/actors", "Next page", "Previous page")]
    {
        let first = root.get(path).await;
        let second = root.get(&first.link(next)).await;
        let third = root.get(&second.link(next)).await;
        assert_eq!([third.link(previous), second.link(previous)], [second.address.clone(), first.address.clone()]);
    }
}

#[tokio::test]
async fn no_link_replaces_the_tag_filter() {
    let site = Site::new().await;
    site.submit(site.client.submit("pay", "").tag("a.customer", "8").tag("a.region", "eu")).await;
    let root = site.root().await;
    let page = root.get(&root.get("/executions").await.link("a.customer=8")).await;
    assert!(page.says("a.region=eu").attrs("#page a", "href").iter().all(|link| !link.contains("a.region")));
}
