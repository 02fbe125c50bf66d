//! `GET /v1/executions/{execution_id}/pending-waitpoints?after&limit`: where
//! an execution takes signals, by id, without the tokens. 100 unless the
//! caller says otherwise, 1000 at most.

use crate::api::Api;
use crate::error::Refusal;
use crate::ids;
use crate::path::Target;
use crate::query::Query;
use axum::Json;
use axum::extract::State;
use leasehold_contract::ListPendingWaitpoints;
use leasehold_wire::{ListPendingWaitpointsAnswer, ListPendingWaitpointsQuery};

pub(crate) async fn handle(
    State(api): State<Api>,
    Target(execution_id): Target,
    Query(request): Query<ListPendingWaitpointsQuery>,
) -> Result<Json<ListPendingWaitpointsAnswer>, Refusal> {
    let after = ids::parse_optional("after", request.after.as_deref())?;
    let list = ListPendingWaitpoints { execution_id, after, limit: request.limit };
    let page = api.engine.list_pending_waitpoints(list).await?;
    Ok(Json(ListPendingWaitpointsAnswer { waitpoints: page.entries, next_cursor: page.next_cursor }))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, json};
    use axum::http::{Method, StatusCode};

    #[tokio::test]
    async fn waitpoints_are_listed_without_their_tokens() {
        let api = Harness::new().await;
        let waiting = api.suspended("mail").await;
        let path = format!("/v1/executions/{}/pending-waitpoints", waiting.id);
        let answer = api.send(Method::GET, &path, None).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
        let entry = &answer.body["waitpoints"][0];
        assert_eq!((&entry["state"], &entry["waitpoint_key"]), (&json!("active"), &json!("approval")));
        assert_eq!((&entry["token_kid"], &entry["execution_id"]), (&json!("k1"), &json!(waiting.id)));
        let token = waiting.signal("x")["waitpoint_token"].as_str().unwrap().to_owned();
        assert!(!answer.body.to_string().contains(&token));
        assert!(token.contains(entry["token_fingerprint"].as_str().unwrap()));
    }

    #[tokio::test]
    async fn pages_follow_one_another() {
        let api = Harness::new().await;
        api.seed().await;
        let id = api.create("mail").await;
        let lease = api.lease(&id).await;
        for key in ["a", "b", "c"] {
            let body = json!({"handle": lease["handle"], "waitpoint_key": key, "expires_in_ms": 60_000});
            assert_eq!(api.post(&id, "waitpoints", body).await.status, StatusCode::CREATED);
        }
        let mut seen = Vec::new();
        let mut after = String::new();
        loop {
            let path = format!("/v1/executions/{id}/pending-waitpoints?limit=2{after}");
            let page = api.send(Method::GET, &path, None).await.body;
            seen.extend(page["waitpoints"].as_array().unwrap().iter().map(|entry| entry["waitpoint_id"].clone()));
            match page["next_cursor"].as_str() {
                Some(next) => after = format!("&after={next}"),
                None => break,
            }
        }
        assert_eq!(seen.len(), 3);
        assert!(seen.is_sorted_by_key(|id| id.as_str().unwrap().to_owned()));
    }
}
