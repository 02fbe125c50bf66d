//! The previews of payloads in the list of executions.

use crate::site::{Seen, Site};
use leasehold_contract::{EraseExecutions, Retention};
use std::time::Duration;

/// Returns the previews with their exact white space, newest first.
fn previews(page: &Seen) -> Vec<String> {
    page.select("td .preview").iter().map(|preview| preview.text().collect()).collect()
}

#[tokio::test]
async fn a_preview_is_the_start_of_the_payload_on_one_line() {
    let site = Site::new().await;
    let root = site.root().await;
    let long = "é".repeat(500);

    for (payload, preview) in [
        (
            "{\n  \"to\": \"ann\",\n  \"cents\": 12345678901234567890.10\n}",
            r#"{"to":"ann","cents":12345678901234567890.10}"#,
        ),
        ("Dear Ann,\r\n\tyour order", "Dear Ann, your order"),
        ("\"'><xss onx=1>&lt;", "\"'><xss onx=1>&lt;"),
        (&long, &format!("{}…", "é".repeat(120))),
    ] {
        site.advance(Duration::from_secs(1));
        site.submit(site.client.submit("job", payload.to_owned())).await;

        let page = root.get("/executions").await;
        assert_eq!(previews(&page)[0], preview);
        assert!(page.select("xss, [onx], .preview.label").is_empty());
    }
}

#[tokio::test]
async fn a_payload_that_people_cannot_read_gets_a_label() {
    let site = Site::new().await;
    let root = site.root().await;

    for (payload, label) in [
        (vec![0xff; 300], "Binary · 300 bytes"),
        (b"\x08\x01\x12\x03ann".to_vec(), "Binary · 7 bytes"),
        (vec![b'x'; 200 * 1024], "Large payload · 200.0 KiB"),
    ] {
        site.advance(Duration::from_secs(1));
        site.submit(site.client.submit("job", payload)).await;

        assert_eq!(root.get("/executions").await.all("td .preview.label")[0], label);
    }
}

#[tokio::test]
async fn the_envelope_of_a_codec_gets_a_label() {
    let site = Site::new().await;
    let root = site.root().await;

    for (envelope, label) in [
        (r#"{"$leasehold":{"codec":"aes-256-gcm","data":"AAAA","key":"k1"}}"#, "Encrypted"),
        (r#"{"$leasehold":{"codec":"stored","name":"0a1b"}}"#, "In object storage"),
        (r#"{"payload":{"$leasehold":{"codec":"stored","name":"0a1b"}}}"#, "Contains encrypted or stored values"),
        (r#"{"reason":"{\"$leasehold\":{\"codec\":\"aes-256-gcm\"}}"}"#, "Contains encrypted or stored values"),
    ] {
        site.advance(Duration::from_secs(1));
        // The SDK's client would escape the envelope, but the form stores it as it is.
        let form = root.get("/submit").await;
        let id = &form.attrs("input[name=id]", "value")[0];
        root.post("/submit", &[("id", id), ("kind", "job"), ("payload", envelope)]).await;

        assert_eq!(root.get("/executions").await.all("td .preview.label")[0], label);
    }
}

#[tokio::test]
async fn an_empty_payload_has_no_preview() {
    let site = Site::new().await;
    site.submit(site.client.submit("job", "")).await;

    assert!(previews(&site.root().await.get("/executions").await).is_empty());
}

#[tokio::test]
async fn an_erasure_ends_a_preview_that_was_already_shown() {
    let site = Site::new().await;
    let id = site.submit(site.client.submit("job", "ann@example.com")).await;
    site.complete("default", "").await;
    let root = site.root().await;
    assert_eq!(previews(&root.get("/executions").await), ["ann@example.com"]);

    site.engine.erase_executions(EraseExecutions::new(vec![id])).await.unwrap();

    let page = root.get("/executions").await;
    assert_eq!(previews(&page), ["Erased"]);
    assert!(!page.body.contains("ann@"));
}

#[tokio::test]
async fn a_viewer_learns_nothing_about_a_payload_even_after_root_has_seen_it() {
    let site = Site::new().await;
    site.submit(site.client.submit("job", "ann@example.com")).await;
    site.submit(site.client.submit("job", vec![0xff; 300])).await;
    assert_eq!(previews(&site.root().await.get("/executions").await).len(), 2);

    let page = site.role("viewer").await.get("/executions").await;

    assert_eq!(page.all("tbody tr").len(), 2);
    assert!(page.select(".preview").is_empty());
    assert!(!page.body.contains("ann@") && !page.body.contains("300 bytes"));
}

#[tokio::test]
async fn one_request_reads_only_some_of_many_large_payloads_and_the_next_continues() {
    let site = Site::new().await;
    for _ in 0..12 {
        site.submit(site.client.submit("job", vec![b'x'; 768 * 1024])).await;
    }
    let root = site.root().await;
    let not_loaded = async || previews(&root.get("/executions").await).iter().filter(|it| *it == "Not loaded").count();

    assert_eq!(not_loaded().await, 4);
    assert_eq!(not_loaded().await, 0);
}
