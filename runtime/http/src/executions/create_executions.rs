//! `POST /v1/executions/bulk`: creates many executions.
//!
//! The response lists an outcome for each item, in order. A rejected item appears as `{"Error": {status, error, …}}`,
//! and does not affect the others. The accepted items of one partition are committed together.

use super::create_execution;
use super::policies::Policies;
use crate::api::Api;
use crate::body::{Body, Requested};
use crate::error::Refusal;
use crate::options::BodyLimits;
use crate::trace::Traced;
use axum::Json;
use axum::extract::State;
use futures::StreamExt;
use leasehold_contract::BULK_MAX;
use leasehold_core::error::EngineError;
use leasehold_wire::{CreateExecutionsAnswer, CreateExecutionsRequest, CreatedItem};

/// The number of duplicates that are compared with their stored executions concurrently.
const COMPARISONS_MAX: usize = 16;

impl Requested for CreateExecutionsRequest {
    const ADDS_WORK: bool = true;

    fn limit(limits: &BodyLimits) -> usize {
        limits.bulk
    }
}

pub(crate) async fn handle(
    State(api): State<Api>,
    trace: Traced,
    Body(request): Body<CreateExecutionsRequest>,
) -> Result<Json<CreateExecutionsAnswer>, Refusal> {
    if request.executions.len() > BULK_MAX {
        let count = request.executions.len();
        return Err(Refusal::invalid_input(format!(
            "executions: got {count}, but the limit is {BULK_MAX}; split them over several requests"
        )));
    }

    // An invalid item keeps its error in `items`, and adds no command.
    let are_new = request.executions.iter().all(|item| item.execution_id.is_none());
    let mut commands = Vec::with_capacity(request.executions.len());
    let mut items = Vec::with_capacity(request.executions.len());
    let mut policies = Policies::default();
    let runs = api.new_executions.for_batch(request.executions.len());
    for item in request.executions {
        items.push(create_execution::command(item, &api, &mut policies, runs.as_ref()).await.map(
            |(mut command, repeatable)| {
                trace.attach(&mut command);
                commands.push(command);
                repeatable
            },
        ));
    }

    let created =
        if are_new { api.engine.create_under_new_ids(commands) } else { api.engine.create_executions(commands) };
    let mut outcomes = created.await?.into_iter();

    // Pair each valid item with the engine's next outcome. A duplicate then needs a read for its comparison.
    let api = &api;
    let answers = futures::stream::iter(items).map(|item| {
        let unknown = EngineError::OutcomeUnknown { op: "create_executions" };
        let item = item.map(|repeatable| (repeatable, outcomes.next().unwrap_or(Err(unknown))));
        async move {
            let (repeatable, outcome) = item?;
            repeatable.answer(api, outcome?).await
        }
    });
    let refused = |refusal| CreatedItem::Refused { error: Box::new(api.with_cause(refusal).into()) };
    let listed = |answer: Result<_, _>| answer.map_or_else(refused, CreatedItem::Accepted);
    Ok(Json(CreateExecutionsAnswer(answers.buffered(COMPARISONS_MAX).map(listed).collect().await)))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, json, plain};
    use axum::http::{Method, StatusCode};
    use serde_json::Value;

    fn item(lane: &str) -> Value {
        json!({"namespace": "tenant", "lane_id": lane, "execution_kind": "send"})
    }

    #[tokio::test]
    async fn every_item_has_its_outcome_in_order() {
        let api = Harness::new().await;
        let known = api.create("mail").await;
        let mut again = item("mail");
        again["execution_id"] = json!(known);
        let mut bad_tag = item("mail");
        bad_tag["tags"] = json!({"NoNamespace": "x"});
        let body = json!({"executions": [item("mail"), again, item(""), bad_tag, item("post")]});
        let answer = api.send(Method::POST, "/v1/executions/bulk", Some(body)).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
        let items = answer.body.as_array().unwrap();
        assert_eq!(items[0]["Created"]["public_state"], "waiting");
        assert_eq!(items[1], json!({"Duplicate": {"execution_id": known, "id": plain(&known), "differs": []}}));
        assert_eq!(items[2]["Error"]["status"], 400);
        assert_eq!(items[2]["Error"]["error"], "invalid_input: lane_id: lane id is empty");
        assert_eq!(items[3]["Error"]["error"], "invalid_tag_key: NoNamespace");
        assert_eq!(items[4]["Created"]["public_state"], "waiting");
        assert_eq!(api.all().await.len(), 3);
    }

    #[tokio::test]
    async fn only_an_id_of_the_caller_is_looked_for() {
        let api = Harness::new().await;
        api.break_store();
        let alone = api.send(Method::POST, "/v1/executions", Some(item("mail"))).await;
        assert_eq!(alone.status, StatusCode::CREATED);
        let mut chosen = item("mail");
        chosen["execution_id"] = json!(Harness::UNKNOWN);
        for (item, outcome) in [(item("mail"), "Created"), (chosen, "Error")] {
            let answer = api.send(Method::POST, "/v1/executions/bulk", Some(json!({"executions": [item]}))).await;
            assert!(answer.body[0][outcome].is_object(), "{}", answer.body);
        }
    }

    #[tokio::test]
    async fn no_items_are_no_outcomes() {
        let api = Harness::new().await;
        let answer = api.send(Method::POST, "/v1/executions/bulk", Some(json!({"executions": []}))).await;
        assert_eq!((answer.status, answer.body), (StatusCode::OK, json!([])));
    }

    #[tokio::test]
    async fn too_many_items_are_refused_whole() {
        let api = Harness::new().await;
        let items = vec![item("mail"); 1001];
        let answer = api.send(Method::POST, "/v1/executions/bulk", Some(json!({"executions": items}))).await;
        assert_eq!(answer.status, StatusCode::BAD_REQUEST);
        assert_eq!(
            answer.error(),
            "invalid_input: executions: got 1001, but the limit is 1000; split them over several requests"
        );
        assert!(api.all().await.is_empty());
    }

    #[tokio::test]
    async fn its_body_has_a_limit_of_its_own() {
        let api = Harness::with(|options| options.limits.bulk = 100).await;
        let items = vec![item("mail"); 3];
        let answer = api.send(Method::POST, "/v1/executions/bulk", Some(json!({"executions": items}))).await;
        assert_eq!(answer.status, StatusCode::PAYLOAD_TOO_LARGE);
        assert_eq!(answer.error(), "payload_too_large");
        assert_eq!((&answer.body["limit_bytes"], &answer.body["route"]), (&json!(100), &json!("/v1/executions/bulk")));
    }
}
