//! Calls that share a request.

use super::proxy::{LOSE, PASS, WITHHOLD, listen};
use super::{PATIENCE, Rig};
use crate::engine::durable::{List, PUSH, push};
use futures::future::{join_all, try_join_all};
use leasehold_contract::Reads;
use leasehold_sdk::{DurableActor, EngineError, Payload, RemoteClient};
use tokio_util::sync::CancellationToken;

/// The answer of a server that rejects a request's content.
const UNKNOWN: &str = "HTTP/1.1 422 Unprocessable Entity\r\nconnection: close\r\ncontent-length: 48\r\n\r\n\
    {\"error\":\"unknown field\",\"code\":\"invalid_input\"}";

#[tokio::test]
async fn concurrent_submissions_share_a_request_and_fail_alone() {
    let rig = Rig::start().await;
    let (url, requests) = listen(&rig, "POST /", PASS);
    let client = RemoteClient::new(&url, None).unwrap();
    let nowhere = "fp999-00000000-0000-4000-8000-000000000001".parse().unwrap();
    let submit = |number: u32| match number {
        7 => client.submit_json("k", &number).execution_id(nowhere).send(),
        _ => client.submit_json("k", &number).idempotency_key(number.to_string()).send(),
    };
    for (number, answer) in join_all((0..16).map(submit)).await.into_iter().enumerate() {
        match answer {
            Ok(one) => {
                let payload = rig.engine.read_execution_context(one.execution_id).await.unwrap().input_payload;
                assert_eq!(payload, number.to_string());
            }
            Err(error) => assert_eq!((number, error.code()), (7, "invalid_input")),
        }
    }
    assert_eq!(*requests.borrow(), 1);
}

#[tokio::test]
async fn after_a_lost_answer_only_the_submissions_with_a_key_are_repeated() {
    for has_keys in [true, false] {
        let rig = Rig::start().await;
        let (url, requests) = listen(&rig, "/bulk", LOSE);
        let client = RemoteClient::new(&url, None).unwrap();
        // The odd one out takes its own route, and so its answer is not lost.
        let submit = |number: u32| {
            let submission = client.submit("k", "");
            if has_keys == (number > 0) { submission.idempotency_key(number.to_string()) } else { submission }.send()
        };
        let answers = join_all((0..4).map(submit)).await;
        let codes: Vec<_> =
            answers.iter().map(|one| one.as_ref().map(|one| one.duplicate).map_err(EngineError::code)).collect();
        let merged = if has_keys { Ok(true) } else { Err("outcome_unknown") };
        assert_eq!(codes, [Ok(false), merged, merged, merged]);
        assert_eq!(*requests.borrow(), 1 + u32::from(has_keys));
    }
}

#[tokio::test]
async fn sends_to_different_keys_share_a_request_and_go_alone_if_that_is_rejected() {
    for (answer, expected) in [(PASS, 1), (UNKNOWN, 9)] {
        let rig = Rig::start().await;
        let (url, requests) = listen(&rig, "/messages", answer);
        let client = RemoteClient::new(&url, None).unwrap();
        let lists: Vec<_> = (0..8).map(|key| client.durable(List::at(key.to_string()))).collect();
        try_join_all(lists.iter().zip(0..).map(|(list, item)| list.tell(PUSH, item))).await.unwrap();
        assert_eq!(*requests.borrow(), expected);
        tokio::spawn(rig.worker().pure_method(PUSH, push).run(CancellationToken::new()));
        assert_eq!(try_join_all(lists.iter().map(|list| list.ask(PUSH, 9))).await.unwrap(), [2; 8]);
        assert_eq!(lists[5].state().await.unwrap().items, [5, 9]);
    }
}

#[tokio::test]
async fn a_result_comes_with_the_end() {
    let rig = Rig::start().await;
    let worker = rig.worker().on("echo", |Payload(number): Payload<u32>| async move { number.to_string() });
    tokio::spawn(worker.on("nothing", || async {}).run(CancellationToken::new()));
    let (url, requests) = listen(&rig, "GET /v1/executions", PASS);
    let client = RemoteClient::new(&url, None).unwrap();
    for kind in ["echo", "nothing"] {
        let id = rig.client.submit_json(kind, &7).await.unwrap().execution_id;
        assert_eq!(client.wait(id, PATIENCE).await, rig.client.wait(id, PATIENCE).await);
    }
    assert_eq!(*requests.borrow(), 2);
}

#[tokio::test]
async fn submissions_go_alone_if_a_proxy_refuses_their_shared_request() {
    for refusal in [
        "HTTP/1.1 404 Not Found\r\nconnection: close\r\ncontent-length: 0\r\n\r\n",
        "HTTP/1.1 403 No\r\nconnection: close\r\ncontent-length: 0\r\n\r\n",
    ] {
        let rig = Rig::start().await;
        let (url, bulks) = listen(&rig, "/bulk", refusal);
        let client = RemoteClient::new(&url, None).unwrap();
        try_join_all((0..4).map(|_| client.submit("k", "").send())).await.unwrap();
        assert_eq!(*bulks.borrow(), 1);
    }
}

#[tokio::test]
async fn an_end_whose_result_is_slow_to_come_is_no_timeout() {
    let rig = Rig::start().await;
    let id = rig.client.submit("k", "").await.unwrap().execution_id;
    rig.client.cancel(id, "unwanted").await.unwrap();
    let (url, _) = listen(&rig, "wait_ms", WITHHOLD);
    let outcome = RemoteClient::new(&url, None).unwrap().wait(id, std::time::Duration::ZERO).await;
    assert_eq!(outcome.unwrap().public_state.as_str(), "cancelled");
}
