//! `GET /v1/placement`: tells a client in which partitions to create executions.
//!
//! It is for clients that choose the partition themselves, by sending a `partition_id` or an id with each create.

use crate::api::Api;
use crate::error::Refusal;
use axum::Json;
use axum::extract::State;
use leasehold_backend::urgency;
use leasehold_contract::EngineError;
use leasehold_operations::{Operation, row};
use serde::Serialize;
use utoipa::ToSchema;

pub(crate) static ROW: Operation = row!(maintenance placement: GET "/v1/placement" [needs(Any, Nothing)]);

/// The partitions in which a node would create executions.
///
/// Choose one partition, and use it for 16 consecutive submits, or for up to 256 if you submit thousands at once:
///
/// * If `keeps_ended` in the response is true, every finished execution is kept for at least ten minutes. The server
///   can then recognise a retry by its `execution_id`, so you do not need a key. Build that id from the partition and a
///   version 7 UUID with the time in the response's `now_ms`. Check `keeps_ended` again before you retry, because the
///   task would run twice if the first execution had been deleted.
/// * If `keeps_ended` is false, or your execution has a shorter retention of its own, send an `idempotency_key` and a
///   `partition_id`. Retry with the same partition, or you create a duplicate.
#[derive(Serialize, ToSchema)]
pub(crate) struct PlacementAnswer {
    /// In a cluster, those that the node owns now. Any node accepts any of them as `partition_id`.
    partitions: Vec<u16>,
    /// The number of partitions that hold executions, on all nodes together.
    partition_count: u16,
    /// The server's time, from which a client makes ordered ids.
    now_ms: i64,
    /// True if every retention rule keeps finished executions for at least ten minutes. It is then safe to retry a
    /// submission with the same id.
    keeps_ended: bool,
}

/// The time within which the SDKs repeat a create.
const REPEAT_WINDOW_MS: u64 = 600_000;

pub(crate) async fn handle(State(api): State<Api>) -> Result<Json<PlacementAnswer>, Refusal> {
    // A client's retry of a create waits for this read, so mark it as one that an overloaded store must not refuse.
    let keeps_ended = match urgency::needed(api.retention_rules()).await {
        Ok(rules) => rules.covers_resends(REPEAT_WINDOW_MS),
        Err(EngineError::Unavailable { .. }) => false,
        Err(error) => return Err(error.into()),
    };
    let now_ms = api.engine.server_time_ms().await?.0;
    let own = api.options.homes.as_ref().map(|homes| homes.get()).filter(|own| !own.is_empty());
    let partition_count = api.options.partitions.num_flow_partitions;
    let partitions = own.unwrap_or_else(|| (0..partition_count).collect());
    Ok(Json(PlacementAnswer { partitions, partition_count, now_ms, keeps_ended }))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, json};
    use axum::http::Method;
    use leasehold_core::ids::Homes;
    use std::sync::Arc;

    #[tokio::test]
    async fn any_rule_that_can_remove_an_execution_before_a_repeat_asks_for_keys() {
        let api = Harness::new().await;
        for (rule, keeps_ended) in [
            (json!({"max_age_ms": 600_000}), true),
            (json!({"max_age_ms": 599_999}), false),
            (json!({"forever": true}), true),
            (json!({"lane_id": "ping", "max_count": 1_000_000}), false),
        ] {
            assert!(api.send(Method::PUT, "/v1/retention", Some(rule.clone())).await.status.is_success(), "{rule}");
            let answer = api.send(Method::GET, "/v1/placement", None).await.body;
            assert_eq!((&answer["keeps_ended"], &answer["now_ms"]), (&json!(keeps_ended), &json!(api.now())), "{rule}");
        }
    }

    #[tokio::test]
    async fn a_node_names_its_own_partitions_or_else_all() {
        let homes = Arc::new(Homes::default());
        let api = Harness::with(|options| options.homes = Some(homes.clone())).await;
        for (own, named) in [(vec![], json!([0, 1, 2, 3])), (vec![1, 3], json!([1, 3]))] {
            homes.set(own);
            let answer = api.send(Method::GET, "/v1/placement", None).await.body;
            assert_eq!((&answer["partitions"], &answer["partition_count"]), (&named, &json!(4)));
        }
    }
}
