//! `GET /v1/executions?partition&cursor&limit`: lists the executions of one partition, ordered by id.
//!
//! A page has at most 1,000 executions, and a limit of 0 gives an empty page.

use crate::api::Api;
use crate::error::Refusal;
use crate::query::Query;
use axum::Json;
use axum::extract::State;
use leasehold_core::ids::ExecutionId;
use leasehold_core::partition::Partition;
use leasehold_wire::fields::PAGE_DEFAULT;
use leasehold_wire::{ListExecutionsAnswer, PartitionPageQuery, fields};

pub(crate) async fn handle(
    State(api): State<Api>,
    query: Result<Query<PartitionPageQuery>, Refusal>,
) -> Result<Json<ListExecutionsAnswer>, Refusal> {
    let Query(request) =
        query.map_err(|refusal| refusal.with_hint("GET /v1/search has filters and covers all partitions"))?;
    let cursor = fields::parse_optional("cursor", request.cursor.as_deref())?;
    let limit = request.limit.unwrap_or(PAGE_DEFAULT);
    let page = api.engine.list_executions(Partition::flow(request.partition), cursor, limit).await?;
    let ids = page.executions.iter().map(ExecutionId::plain).collect();
    Ok(Json(ListExecutionsAnswer { executions: page.executions, ids, next_cursor: page.next_cursor }))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, json};
    use axum::http::{Method, StatusCode};
    use serde_json::Value;

    #[tokio::test]
    async fn pages_follow_one_another_without_gap_or_repeat() {
        let api = Harness::new().await;
        let mut ids = Vec::new();
        for _ in 0..5 {
            ids.push(api.create_with("mail", json!({"partition_id": 2})).await);
        }
        ids.sort();
        let mut seen: Vec<String> = Vec::new();
        let mut cursor = String::new();
        loop {
            let answer = api.send(Method::GET, &format!("/v1/executions?partition=2&limit=2{cursor}"), None).await;
            assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
            let page = answer.body["executions"].as_array().unwrap();
            assert!(page.len() <= 2);
            seen.extend(page.iter().map(|id| id.as_str().unwrap().to_owned()));
            match &answer.body["next_cursor"] {
                Value::String(next) => cursor = format!("&cursor={}", next.replace('{', "%7B").replace('}', "%7D")),
                _ => break,
            }
        }
        assert_eq!(seen, ids);
        let answer = api.send(Method::GET, "/v1/executions?partition=2&limit=0", None).await;
        assert_eq!(answer.body, json!({"executions": [], "ids": []}));
        let answer = api.send(Method::GET, "/v1/executions?partition=2&limit=5000", None).await;
        assert_eq!(answer.body["executions"].as_array().unwrap().len(), 5);
    }

    #[tokio::test]
    async fn a_list_without_a_partition_or_with_a_filter_names_the_search() {
        let api = Harness::new().await;
        for path in ["/v1/executions", "/v1/executions?partition=0&state=failed", "/v1/suspended"] {
            let answer = api.send(Method::GET, path, None).await;
            assert_eq!(answer.status, StatusCode::BAD_REQUEST);
            assert!(answer.body["message"].as_str().unwrap().contains("GET /v1/search"), "{}", answer.body);
        }
        let answer = api.send(Method::GET, "/v1/executions", None).await;
        assert_eq!(answer.error(), "invalid_input: query: missing field `partition`");
    }

    #[tokio::test]
    async fn a_bad_cursor_or_partition_is_invalid_input() {
        let api = Harness::new().await;
        let stranger = "%7Bfp:1%7D:00000000-0000-0000-0000-000000000001";
        for query in [
            "partition=0&cursor=x".to_owned(),
            "partition=0&cursor=".to_owned(),
            format!("partition=0&cursor={stranger}"),
            "partition=4".to_owned(),
        ] {
            let answer = api.send(Method::GET, &format!("/v1/executions?{query}"), None).await;
            assert_eq!(answer.status, StatusCode::BAD_REQUEST, "{query}");
            assert!(answer.error().starts_with("invalid_input: "), "{query}: {}", answer.body);
        }
    }
}
