//! A remote client retries a 429, and sends a burst of submissions through a bounded window.

use futures::future::{join_all, try_join_all};
use leasehold_client::{Client, HttpEngine};
use leasehold_contract::retry::is_overload;
use leasehold_contract::{ActorMessage, Engine, Maintenance, SendToActor};
use leasehold_sdk::RemoteClient;
use serde_json::{Value, json};
use std::fmt::Write;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;
use tokio::sync::Notify;

/// The bodies of the requests so far.
type Seen = Arc<Mutex<Vec<Value>>>;

/// Serves one request at a time. `respond` gets its number and its body.
async fn mock(respond: impl Fn(usize, &Value) -> String + Send + 'static) -> (String, Seen) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let seen = Seen::default();
    let bodies = seen.clone();
    tokio::spawn(async move {
        for number in 0..usize::MAX {
            let mut stream = BufReader::new(listener.accept().await.unwrap().0);
            let mut head = String::new();
            while stream.read_line(&mut head).await.unwrap() > 2 {}
            let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
            let mut body = vec![0; length.unwrap_or(0)];
            stream.read_exact(&mut body).await.unwrap();

            let body = serde_json::from_slice(&body).unwrap_or_default();
            let response = respond(number, &body);
            bodies.lock().unwrap().push(body);
            stream.write_all(response.as_bytes()).await.unwrap();
        }
    });
    (url, seen)
}

fn response(status: u16, headers: &str, body: &Value) -> String {
    format!("HTTP/1.1 {status} X\r\nconnection: close\r\n{headers}\r\n{body}")
}

fn created() -> Value {
    let id = "fp0-00000000-0000-4000-8000-000000000001";
    json!({"Created": {"execution_id": id, "id": id, "public_state": "waiting"}})
}

/// Returns the priorities of the creates in each request. The tests use them as numbers.
fn numbers(seen: &Seen) -> Vec<Vec<i64>> {
    let of_request = |body: &Value| {
        let creates = body["executions"].as_array().map_or(std::slice::from_ref(body), Vec::as_slice);
        creates.iter().map(|create| create["priority"].as_i64().unwrap_or(0)).collect()
    };
    seen.lock().unwrap().iter().map(of_request).collect()
}

#[tokio::test]
async fn a_429_is_read_as_the_shared_vectors_say() {
    let vectors = include_str!("../../../../../tests/sdks/vectors/overload.json");
    for case in serde_json::from_str::<Vec<Value>>(vectors).unwrap() {
        let mut headers = String::new();
        for (name, value) in case["headers"].as_object().unwrap() {
            write!(headers, "{name}: {}\r\n", value.as_str().unwrap()).unwrap();
        }
        let refusal = response(429, &headers, &case["body"]);
        let (url, seen) = mock(move |_, _| refusal.clone()).await;

        // A worker's engine never waits for a 429, because its leases would expire meanwhile.
        let engine = HttpEngine::new(Client::new(&url, None).unwrap()).patience(Duration::ZERO);
        let error = engine.server_time_ms().await.unwrap_err();
        assert_eq!(case["is_retried"], is_overload(&error), "{case}");
        assert_eq!(case["advice_ms"], error.retry_after_ms().unwrap_or(0), "{case}");
        assert_eq!(seen.lock().unwrap().len(), 1, "{case}");
    }
}

#[tokio::test]
async fn a_submission_without_a_key_survives_the_429s_of_a_proxy() {
    let (url, _) = mock(|number, _| match number {
        0 => response(429, "", &Value::Null),
        1 => response(429, "retry-after: 1\r\n", &Value::Null),
        _ => response(201, "", &created()),
    })
    .await;
    let began = tokio::time::Instant::now();
    RemoteClient::new(&url, None).unwrap().submit("k", "").await.unwrap();
    assert!(began.elapsed() >= Duration::from_secs(1));
}

#[tokio::test]
async fn refused_items_are_resent_together_and_in_order() {
    for (is_ordered, status, code) in [(true, 429, "resource_exhausted"), (false, 500, "retry_exhausted")] {
        let (url, seen) = mock(move |_, body| {
            let busy = json!({"Error": {"status": status, "code": code, "error": "busy"}});
            let mut items = vec![created(); 2];
            items.resize(body["executions"].as_array().unwrap().len(), busy);
            response(200, "", &json!(items))
        })
        .await;
        let client = RemoteClient::new(&url, None).unwrap();
        let submit = |number| {
            let submission = client.submit("k", "").priority(number);
            if is_ordered { submission.ordered_by("a") } else { submission }.send()
        };
        try_join_all((0..6).map(submit)).await.unwrap();
        assert_eq!(numbers(&seen), [vec![0, 1, 2, 3, 4, 5], vec![2, 3, 4, 5], vec![4, 5]]);
    }
}

#[tokio::test]
async fn a_refused_submission_is_not_overtaken_by_one_with_its_key() {
    let (url, seen) = mock(|number, _| response(if number == 0 { 429 } else { 201 }, "", &created())).await;
    let client = RemoteClient::new(&url, None).unwrap();
    try_join_all([1, 2].map(|number| client.submit("k", "").priority(number).idempotency_key("a").send()))
        .await
        .unwrap();
    assert_eq!(numbers(&seen), [[1], [1], [2]]);
}

#[tokio::test]
async fn a_burst_opens_eight_requests_and_the_rest_fails_unsent_when_those_give_up() {
    let (url, seen) = mock(|_, _| response(429, "retry-after: 3600\r\n", &Value::Null)).await;
    let client = RemoteClient::new(&url, None).unwrap();
    // Without Tokio's budget, all submissions are queued before the first request starts.
    let burst = tokio::task::unconstrained(join_all((0..3000).map(|_| client.submit("k", "").send())));
    for result in burst.await {
        assert_eq!(result.unwrap_err().retry_after_ms(), Some(3_600_000));
    }
    assert_eq!(seen.lock().unwrap().len(), 8);
}

#[tokio::test]
async fn cancel_all_continues_from_its_cursor_after_an_outage() {
    let (url, seen) = mock(|number, _| match number {
        0 => response(200, "", &json!({"cancelled": 2, "next": "cursor"})),
        1..=5 => String::new(),
        _ => response(200, "", &json!({"cancelled": 3, "next": null})),
    })
    .await;
    assert_eq!(RemoteClient::new(&url, None).unwrap().cancel_all("group").await, Ok(5));
    assert!(seen.lock().unwrap()[1..].iter().all(|body| body["cursor"] == "cursor"));
}

fn busy(retry_after_ms: u64) -> Value {
    json!({"status": 429, "code": "resource_exhausted", "error": "busy", "retry_after_ms": retry_after_ms})
}

fn message_to(key: usize) -> SendToActor {
    let mut message = ActorMessage::new("add");
    message.idempotency_key = Some("once".to_owned());
    let mut send = SendToActor::new("counter", key.to_string());
    send.items.push(message);
    send
}

fn merging(url: &str) -> Box<dyn Engine> {
    Box::new(HttpEngine::new(Client::new(url, None).unwrap()).merging())
}

#[tokio::test]
async fn a_refusal_after_a_lost_response_is_an_unknown_outcome() {
    let after_loss = |refusal: String| mock(move |number, _| if number == 0 { String::new() } else { refusal.clone() });
    let item = json!({"Error": busy(3_600_000)});
    for refusal in [response(200, "", &json!([item, item])), response(429, "", &busy(3_600_000))] {
        let client = RemoteClient::new(&after_loss(refusal).await.0, None).unwrap();
        for result in join_all(["a", "b"].map(|key| client.submit("k", "").idempotency_key(key).send())).await {
            assert_eq!(result.unwrap_err().code(), "outcome_unknown");
        }
    }

    let (url, _) = after_loss(response(200, "", &json!({"items": [{"error": busy(3_600_000)}]}))).await;
    let mut sent = merging(&url).send_to_actor(message_to(0)).await.unwrap();
    assert_eq!(sent.items.remove(0).unwrap_err().code(), "outcome_unknown");
}

#[tokio::test]
async fn a_retry_leaves_out_a_submission_whose_future_was_dropped() {
    let item = json!({"Error": busy(1)});
    for refusal in [response(200, "", &json!([item, item])), response(429, "", &busy(1))] {
        let refused = Arc::new(Notify::new());
        let signal = refused.clone();
        let (url, seen) = mock(move |number, _| {
            signal.notify_one();
            if number == 0 { refusal.clone() } else { response(200, "", &json!([created()])) }
        })
        .await;

        let client = RemoteClient::new(&url, None).unwrap();
        let dropped = async {
            tokio::select! {
                result = client.submit("k", "").priority(1).send() => panic!("{result:?}"),
                () = refused.notified() => {}
            }
        };
        futures::join!(dropped, client.submit("k", "").priority(2).send()).1.unwrap();
        assert_eq!(numbers(&seen), [vec![1, 2], vec![2]]);
    }
}

#[tokio::test]
async fn a_failed_submission_holds_back_only_the_retries_of_its_own_key() {
    for is_ordered in [false, true] {
        let moving = json!({
            "status": 503, "code": "partition_unavailable", "error": "moving", "retry_after_ms": 1, "facts": {"number": 0},
        });
        let first = response(200, "", &json!([{"Error": busy(3_600_000)}, {"Error": moving}]));
        let (url, _) =
            mock(move |number, _| if number == 0 { first.clone() } else { response(201, "", &created()) }).await;

        let client = RemoteClient::new(&url, None).unwrap();
        let submit = || if is_ordered { client.submit("k", "").ordered_by("a") } else { client.submit("k", "") }.send();
        let results = join_all([submit(), submit()]).await;
        assert_eq!(results[1].is_err(), is_ordered, "{results:?}");
    }
}

#[tokio::test]
async fn a_burst_to_many_actor_keys_opens_32_requests() {
    let (url, seen) = mock(|_, body| {
        let items = vec![json!({"error": busy(3_600_000)}); body["items"].as_array().unwrap().len()];
        response(200, "", &json!({"items": items}))
    })
    .await;
    let engine = merging(&url);
    let burst = tokio::task::unconstrained(join_all((0..5000).map(|key| engine.send_to_actor(message_to(key)))));
    for result in burst.await {
        let error = result.and_then(|mut sent| sent.items.remove(0)).unwrap_err();
        assert_eq!(error.retry_after_ms(), Some(3_600_000), "{error}");
    }
    assert_eq!(seen.lock().unwrap().len(), 32);
}
