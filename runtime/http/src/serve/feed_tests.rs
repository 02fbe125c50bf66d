//! Feeds on the wire, and the client that resumes them.

use crate::testing::{Harness, json, listen};
use crate::{ConnectionLimits, serve};
use axum::body::Body;
use axum::http::{Method, Request, StatusCode};
use axum::middleware::map_response;
use axum::response::Response;
use axum::response::sse::{Event, Sse};
use futures::StreamExt;
use leasehold_client::{Client, HttpEngine};
use leasehold_contract::{EventStream, Events, Maintenance, Subscribe};
use serde_json::Value;
use tower::ServiceExt;

fn client(address: std::net::SocketAddr) -> Client {
    Client::new(&format!("http://{address}"), None).unwrap()
}

/// Returns the first server-sent events of a request.
async fn first(api: &Harness, path: &str, last_id: &str, count: usize) -> Vec<String> {
    let request = Request::get(path).header("last-event-id", last_id).body(Body::empty()).unwrap();
    let body = api.router.clone().oneshot(request).await.unwrap().into_body().into_data_stream();
    body.take(count).map(|bytes| String::from_utf8(bytes.unwrap().into()).unwrap()).collect().await
}

#[tokio::test]
async fn the_id_of_a_checkpoint_overrides_the_query_and_text_stays_in_its_line() {
    let api = Harness::new().await;
    api.completed("mail").await;
    let opening = first(&api, "/v1/events", "", 2).await;
    let id = opening[1].lines().find_map(|line| line.strip_prefix("id: ")).unwrap();
    let value = "a\n\nevent: end\r\ndata: {}";
    api.create_with("mail", json!({"tags": {"a.b": value}})).await;
    let resumed = first(&api, "/v1/events?cursor=start", id, 3).await;
    let event: Value = serde_json::from_str(resumed[2].strip_prefix("data: ").unwrap()).unwrap();
    assert_eq!([&event["item"], &event["type"], &event["value"]], ["event", "tag_attached", value]);

    let document = crate::router::document().unwrap();
    let mut schema =
        document["paths"]["/v1/events"]["get"]["responses"]["200"]["content"]["text/event-stream"]["schema"].clone();
    schema["components"] = document["components"].clone();
    let schema = jsonschema::draft202012::new(&schema).unwrap();
    assert!(schema.is_valid(&event) && !schema.is_valid(&json!({"item": "event"})));

    let cut = api.send_with(Method::GET, "/v1/events", &[("last-event-id", &id[1..])], None).await;
    assert_eq!(cut.status, StatusCode::BAD_REQUEST);
    assert!(cut.error().contains("Last-Event-ID"), "{}", cut.body);
}

#[tokio::test]
async fn the_feed_of_a_page_takes_a_seat_and_ends_with_the_server() {
    let endless = || async { Sse::new(futures::stream::pending::<std::io::Result<Event>>()) };
    let pages = crate::Pages::new("/ui", move |_| axum::Router::new().route("/ui", axum::routing::get(endless)));
    let api = Harness::with(|options| options.pages = Some(pages)).await.unchecked();
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (client, (stop, stopped)) = (client(listener.local_addr().unwrap()), tokio::sync::oneshot::channel::<()>());
    let limits = ConnectionLimits { max_connections: Some(4), ..ConnectionLimits::default() };
    tokio::spawn(crate::serve_on(
        listener,
        None,
        api.router,
        limits,
        async { drop(stopped.await) },
        None::<std::future::Ready<()>>,
    ));
    let mut feeds = Vec::new();
    for status in [200, 200, 200, 503] {
        let feed = client.download(leasehold_client::Request::get("/ui")).await.unwrap();
        assert_eq!(feed.status(), status);
        feeds.push(feed);
    }
    drop(stop);
    assert_eq!(feeds[0].chunk(std::time::Duration::from_mins(1)).await.unwrap(), None);
}

#[tokio::test]
async fn the_client_resumes_after_a_stop_and_after_cuts_within_an_item() {
    let api = Harness::new().await;
    let cutting = |response: Response| async {
        response.map(|body| {
            let chunks = body.into_data_stream().enumerate().take(5);
            Body::from_stream(
                chunks.map(|(n, bytes)| bytes.map(|bytes| if n == 4 { bytes.slice(..20) } else { bytes })),
            )
        })
    };
    let second = listen(api.router.clone().layer(map_response(cutting)), ConnectionLimits::default()).await;
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let shared = || tokio::net::TcpListener::from_std(listener.try_clone().unwrap()).unwrap();
    let engine = HttpEngine::new(client(listener.local_addr().unwrap())).or(client(second));
    let (stop, stopped) = tokio::sync::oneshot::channel::<()>();
    let server = tokio::spawn(serve(shared(), api.router.clone(), async { drop(stopped.await) }));
    let mut events = EventStream::new(engine.subscribe_events(Subscribe::default()).await.unwrap()).await.unwrap();
    drop(stop);
    server.await.unwrap().unwrap();
    // The port stays taken, so that no other test answers there.
    let gateway = axum::Router::new().fallback(|| async { StatusCode::BAD_GATEWAY });
    tokio::spawn(serve(shared(), gateway, std::future::pending()));

    let keys = ["a.a", "a.b", "a.c", "a.d", "a.e"];
    api.create_with("mail", json!({"tags": Value::from_iter(keys.map(|key| (key, "")))})).await;
    for key in keys {
        assert_eq!(json!(events.next().await.unwrap().unwrap())["key"], key);
    }
}

#[tokio::test]
async fn feeds_leave_connections_to_other_callers() {
    let api = Harness::new().await;
    let limits = ConnectionLimits { max_connections: Some(4), ..ConnectionLimits::default() };
    let engine = HttpEngine::new(client(listen(api.router.clone(), limits).await)).patience(std::time::Duration::ZERO);
    let mut feeds = Vec::new();
    for _ in 0..3 {
        feeds.push(engine.subscribe_events(Subscribe::default()).await.unwrap());
    }
    assert_eq!(engine.subscribe_events(Subscribe::default()).await.unwrap_err().code(), "resource_exhausted");
    engine.ping().await.unwrap();
}

#[tokio::test]
async fn a_cursor_that_is_too_old_keeps_its_type_within_a_feed() {
    use super::feed::Seat;
    use leasehold_contract::{CursorTooOld, EventItem, Feed};
    let old = CursorTooOld { removed_until: leasehold_core::time::TimestampMs(1234) };
    let answer = |feed| Seat::take(&Request::default())?.serve::<Subscribe, EventItem>(feed);
    assert_eq!(answer(Err(old.into())).unwrap_err().status(), StatusCode::GONE);
    let rolled_back = leasehold_contract::CursorRolledBack::default();
    assert_eq!(answer(Err(rolled_back.into())).unwrap_err().status(), StatusCode::GONE);
    let router = axum::Router::new()
        .fallback(move || async move { answer(Ok(Feed::new(futures::stream::iter([Err(old.into())])))) });
    let engine = HttpEngine::new(client(listen(router, ConnectionLimits::default()).await));
    let mut feed = engine.subscribe_events(Subscribe::default()).await.unwrap();
    assert_eq!(CursorTooOld::of(&feed.next().await.unwrap().unwrap_err()), Some(old));
    assert_eq!(feed.next().await, None);
}

#[tokio::test]
async fn a_browser_that_resumes_behind_the_end_is_told_to_stop() {
    let api = Harness::new().await;
    let path = format!("/v1/executions/{}/follow", api.completed("mail").await);
    let resumed = api.send_with(Method::GET, &path, &[("last-event-id", "end")], None).await;
    assert_eq!(resumed.status, StatusCode::NO_CONTENT);
    // The Rust client resumes by the query, and expects a feed.
    assert!(first(&api, &format!("{path}?cursor=end"), "", 2).await[1].starts_with("event: end"));
    let events = api.send_with(Method::GET, "/v1/events", &[("last-event-id", "end")], None).await;
    assert_eq!(events.status, StatusCode::BAD_REQUEST);
}
