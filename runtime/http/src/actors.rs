//! `POST /v1/actors/{name}/messages`: sends messages to a durable actor.
//!
//! The response has one item for each message, in order. A refused message does not affect the others.

use crate::api::Api;
use crate::error::Refusal;
use crate::trace::Traced;
use leasehold_contract::{ActorMessage, EngineError, JsonText, SEND_ITEMS_MAX, SendToActor};
use leasehold_wire::{Instant, SendToActorAnswer, SentItem, fields};

pub(crate) async fn send(api: &Api, trace: &Traced, mut args: SendToActor) -> Result<SendToActorAnswer, Refusal> {
    fields::within("items", args.items.len() as u64, 0, SEND_ITEMS_MAX as u64)?;

    // Only the valid messages go back into `args`. `checks` has one result for every message of the request.
    let given = std::mem::take(&mut args.items).into_iter();
    let checks: Vec<_> = given.map(|item| checked(item, trace).map(|item| args.items.push(item))).collect();
    let mut outcomes = api.engine.send_to_actor(args).await?.items.into_iter();

    // The engine returns one outcome for each valid message, so each passed check takes the next outcome.
    let mut next = || outcomes.next().unwrap_or(Err(EngineError::OutcomeUnknown { op: "send_to_actor" }));
    let items = checks.into_iter().map(|check| match check.and_then(|()| Ok(next()?)) {
        Ok(sent) => SentItem::Sent(sent),
        Err(refusal) => SentItem::Refused { error: Box::new(api.with_cause(refusal).into()) },
    });
    Ok(SendToActorAnswer { items: items.collect() })
}

/// Validates a message as strictly as a new execution, and adds the request's trace context to its policy.
fn checked(mut item: ActorMessage, trace: &Traced) -> Result<ActorMessage, Refusal> {
    fields::priority("priority", item.priority.unwrap_or(0).into())?;
    // Parsing the deadline as an `Instant` rejects implausible times, such as seconds instead of milliseconds.
    serde_json::from_value::<Option<Instant>>(serde_json::json!(item.execution_deadline_at))
        .map_err(|error| Refusal::invalid_input(format!("execution_deadline_at: {error}")))?;
    let mut policy =
        item.policy.as_ref().map(|policy| leasehold_input::policy(policy.bytes()).map(Into::into)).transpose()?;
    trace.attach_to(&mut policy);
    item.policy = policy.and_then(JsonText::new);
    Ok(item)
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, json};
    use axum::http::{Method, StatusCode};

    #[tokio::test]
    async fn a_batch_answers_a_finish_and_hands_out_the_next_message_with_its_trace() {
        let (api, parent) = (Harness::new().await, format!("00-{:032x}-{:016x}-01", 7, 1));
        let body = json!({"items": [{"method": "add"}, {"method": "add", "execution_deadline_at": 1_799_136_000}, {"method": "pay"}]});
        let sent = api
            .send_with(Method::POST, "/v1/actors/cart/messages?key=a%2Fb", &[("traceparent", &parent)], Some(body))
            .await;
        assert_eq!(sent.body["items"][1]["error"]["status"], 400, "{}", sent.body);
        let poll = json!({"poll_tasks": {"worker_id": "w", "request": {
            "worker_instance_id": "w", "lanes": ["leasehold.actors"], "capabilities": ["leasehold.actor.cart"],
            "credits": 1, "lease_ttl_ms": 1000,
        }}});
        let batch = async |items| api.send(Method::POST, "/v1/batch", Some(json!({"items": items}))).await.body;
        let task = &batch(json!([poll])).await["items"][0]["answer"]["tasks"][0];
        assert_eq!(task["actor"]["has_next"], true);
        let finish = json!({"handle": task["handle"], "state": {"n": 1}, "messages": [{"execution_id": task["id"]}]});
        let items = &batch(json!([{"finish_messages": finish}, poll, {"renew": {}}])).await["items"];
        assert_eq!(items[0], json!({"outcome": "finished", "answer": {"outcome": "finished"}}));
        let next = &items[1]["answer"]["tasks"][0];
        assert_eq!([&next["execution_kind"], &next["actor"]["key"]], ["cart.pay", "a/b"]);
        assert_eq!(next["actor"].get("has_next"), None);
        assert_eq!(
            (&next["actor"]["stored"]["state"], &next["trace_context"]["traceparent"]),
            (&json!({"n": 1}), &json!(parent))
        );
    }

    #[tokio::test]
    async fn a_create_without_an_id_lands_beside_its_mailbox() {
        let api = Harness::new().await;
        for key in ["1", "2", "3", "4", "5"] {
            let body = json!({"kind": "hook", "idempotency_key": key, "policy": {"mailbox": {"key": "7"}}});
            assert_eq!(api.send(Method::POST, "/v1/executions", Some(body)).await.status, StatusCode::CREATED);
        }
        assert_eq!(api.send(Method::POST, "/v1/actors/ordered/pause?key=7", None).await.body["count"], 5);
        for (query, body) in [("", None), ("?kee=7", None), ("?key=7", Some(json!({"key": "8"})))] {
            let answer = api.send(Method::POST, &format!("/v1/actors/ordered/resume{query}"), body).await;
            assert!(answer.status == StatusCode::BAD_REQUEST && answer.error().contains("key"), "{}", answer.body);
        }
    }
}
