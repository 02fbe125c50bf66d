//! Reads payloads, results, values and output, with and without the scope for them.

use super::{MARKUP, Run, path};
use crate::site::Site;
use axum::http::{Method, StatusCode};
use futures::StreamExt;
use leasehold_contract::{AppendFrame, Frame, Streams};
use leasehold_core::backoff::FailureClass;
use leasehold_core::state::PublicState;
use serde_json::json;

const SECRET: &str = "the-secret";

async fn emit(run: &Run<'_>, text: &str) {
    run.site.engine.append_frame(AppendFrame::new(run.id, run.fence, [Frame::new(text)])).await.unwrap();
}

#[tokio::test]
async fn a_viewer_sees_the_steps_but_no_value_and_no_button() {
    let site = Site::new().await;
    let id = site.submit(site.client.submit("order", SECRET).lane("work")).await;
    let mut run = Run::claim(&site, "work", id).await;
    run.write(json!([{"kind": "result", "name": "charge", "value": SECRET}])).await;
    emit(&run, SECRET).await;
    run.complete(SECRET).await;
    let (root, viewer) = (site.root().await, site.role("viewer").await);

    for view in ["?row=1", "?tab=output", "?tab=events", "?tab=policy"] {
        // The root's visit fills the caches first.
        assert!(root.get(&(path(id) + view)).await.body.contains(SECRET));
        let page = viewer.get(&(path(id) + view)).await;
        assert!(!page.says("To see payloads, you need the scope payloads").body.contains(SECRET), "{view}");
        assert_eq!(page.all("#page .button, #page form, #page [data-dialog], #page [download]"), [""; 0], "{view}");
    }
    viewer.get(&(path(id) + "?row=1")).await.says("charge").says("To see values, you need the scope");
    for file in ["payload", "result", "step?seq=1", "output?attempt=0"] {
        let address = format!("{}/download/{file}", path(id));
        let own = root.get(&address).await;
        assert!(own.body.contains(SECRET) && own.header("content-disposition").starts_with("attachment"), "{file}");
        assert_eq!(viewer.get(&address).await.status, StatusCode::FORBIDDEN, "{file}");
    }
    for address in [path(id) + "/follow", path(id) + "/replay", format!("/submit?copy={}", id.plain())] {
        assert_eq!(viewer.get(&address).await.status, StatusCode::FORBIDDEN, "{address}");
    }
    for action in ["cancel", "replay", "promote", "reschedule", "priority", "hold", "release-hold", "resume", "send"] {
        assert_eq!(viewer.post(&format!("{}/{action}", path(id)), &[]).await.status, StatusCode::FORBIDDEN, "{action}");
    }
    assert_eq!(site.state(id).await, PublicState::Completed);
}

#[tokio::test]
async fn markup_in_every_text_stays_text() {
    let site = Site::new().await;
    let submission = site.client.submit(MARKUP, MARKUP).lane("work").tag("a.b", MARKUP).creator(MARKUP);
    let mut run = Run::claim(&site, "work", site.submit(submission.idempotency_key(MARKUP)).await).await;
    let (id, named) = (run.id, |n: u8| format!("{MARKUP}/{n}"));
    let entries = json!([
        {"kind": "result", "name": named(1), "value": {MARKUP: MARKUP}},
        {"kind": "error", "name": named(2), "reason": MARKUP, "category": MARKUP},
        {"kind": "spawn", "name": MARKUP, "child": {"execution_kind": MARKUP, "lane_id": "other", "detached": true}},
    ]);
    let child = run.write(entries).await[0];
    emit(&run, MARKUP).await;
    run.fail(MARKUP, FailureClass::Permanent).await;

    let root = site.root().await;
    let views = ["?row=1&open=3", "?row=2", "?row=a0", "?tab=output", "?tab=events", "?tab=policy", "/replay?step=1"];
    let others = [path(child), path(child) + "/cancel", format!("/submit?copy={}", id.plain())];
    for address in views.map(|view| path(id) + view).into_iter().chain(others) {
        let page = root.get(&address).await;
        assert!(page.says(MARKUP).select("x-y, [z]").is_empty(), "{address}");
    }
    let question = root.get(&(path(id) + "/replay?step=1")).await;
    assert!(question.text(".shell").ends_with(r#" '--from=<x-y z="'\''">&amp;/1'"#), "{}", question.text(".shell"));
}

#[tokio::test]
async fn output_arrives_as_it_is_written_and_resumes_at_its_cursor() {
    let site = Site::new().await;
    let (run, root) = (Run::new(&site, "chat").await, site.root().await);
    emit(&run, "Hello\r\n").await;
    let page = root.get(&(path(run.id) + "?tab=output")).await;
    assert_eq!(page.text(".output"), "Hello");
    assert!(root.get(&path(run.id)).await.select("[data-follow]").is_empty(), "only that tab holds a connection");

    let address = page.attrs(".output", "data-follow").remove(0);
    let mut feed = root.open(root.request(Method::GET, &address, &[])).await.into_body().into_data_stream();
    let mut next = async || String::from_utf8(feed.next().await.unwrap().unwrap().into()).unwrap();
    let first = next().await;
    assert!(first.starts_with("event: text\n") && first.contains(r#""text":"Hello\r\n""#), "{first}");
    emit(&run, "world").await;
    assert!(next().await.contains(r#""text":"world""#));
    run.complete("1").await;

    let mut request = root.request(Method::GET, &address, &[]);
    request.headers_mut().insert("last-event-id", first.split("id: ").nth(1).unwrap().trim().parse().unwrap());
    let rest = axum::body::to_bytes(root.open(request).await.into_body(), usize::MAX).await.unwrap();
    let values =
        |field: &'static str| str::from_utf8(&rest).unwrap().lines().filter_map(move |line| line.strip_prefix(field));
    assert_eq!(values("event: ").collect::<Vec<_>>(), ["text", "remark", "end"]);
    let texts = values("data: ").map(|data| serde_json::from_str::<serde_json::Value>(data).unwrap()["text"].take());
    assert_eq!(texts.take(2).collect::<Vec<_>>(), ["world", "Attempt 1 ended."]);
}

#[tokio::test]
async fn the_page_lacks_withdrawn_text_and_the_download_lacks_the_mark() {
    let site = Site::new().await;
    let (run, root) = (Run::new(&site, "chat").await, site.root().await);
    let mut frames = [Frame::new("first;"), Frame::new("{}").of_type("step_retry"), Frame::new("second;")];
    for frame in &mut frames {
        frame.correlation_id = Some("talk".into());
    }
    site.engine.append_frame(AppendFrame::new(run.id, run.fence, frames)).await.unwrap();
    let page = root.get(&(path(run.id) + "?tab=output")).await;
    assert_eq!(page.text(".output"), "second;");
    assert_eq!(root.get(&page.link("Download the output")).await.body, "first;second;");
}

#[tokio::test]
async fn a_long_output_is_cut_on_the_page_and_whole_in_its_download() {
    let site = Site::new().await;
    let (run, root) = (Run::new(&site, "chat").await, site.root().await);
    let texts: Vec<_> = (0..1200).map(|n| format!("{n}\n")).collect();
    for some in texts.chunks(100) {
        site.engine.append_frame(AppendFrame::new(run.id, run.fence, some.iter().map(Frame::new))).await.unwrap();
    }
    let page = root.get(&(path(run.id) + "?tab=output")).await;
    assert!(page.text(".output").ends_with("999 Download the output to see the rest."));
    assert_eq!(root.get(&page.link("Download the output")).await.body, texts.concat());
    root.get(&(path(run.id) + "?tab=events")).await.says("lease acquired").says("worker instance pay-1-a");
}
