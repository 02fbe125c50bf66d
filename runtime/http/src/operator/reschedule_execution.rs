//! `POST /v1/executions/{execution_id}/reschedule`: changes the start time of a delayed or waiting execution.
//!
//! The request gives either a time (`delay_until`) or a duration from now (`delay_ms`), where 0 means immediately.

use crate::api::Api;
use crate::body::{Body, Requested};
use crate::error::Refusal;
use crate::path::Target;
use axum::Json;
use axum::extract::State;
use leasehold_contract::RescheduleExecution;
use leasehold_core::time::Rfc3339;
use leasehold_input::Instant;
use leasehold_wire::{RescheduleExecutionAnswer, RescheduleExecutionRequest};

impl Requested for RescheduleExecutionRequest {}

pub(crate) async fn handle(
    State(api): State<Api>,
    target: Target,
    Body(request): Body<RescheduleExecutionRequest>,
) -> Result<Json<RescheduleExecutionAnswer>, Refusal> {
    let execution_id = target.agreeing(request.execution_id.as_deref())?;
    let delay_until = match (request.delay_until, request.delay_ms) {
        (Some(Instant(at)), None) => Some(at),
        (None, Some(0)) => None,
        (None, Some(ms)) => Some(api.engine.server_time_ms().await?.plus(ms)),
        _ => return Err(Refusal::invalid_input("delay_until and delay_ms: give exactly one of them")),
    };
    let moved = api.engine.reschedule_execution(RescheduleExecution { execution_id, delay_until }).await?;
    Ok(Json(RescheduleExecutionAnswer {
        outcome: "rescheduled".to_owned(),
        execution: execution_id.into(),
        public_state: moved.public_state,
        due_at: moved.delay_until.map(Rfc3339),
    }))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, json};
    use axum::http::StatusCode;

    #[tokio::test]
    async fn a_delayed_execution_moves_to_a_date_or_by_a_duration() {
        let api = Harness::new().await;
        let id = api.create_with("mail", json!({"delay_until": api.now() + 5000})).await;
        for (body, due_at, state) in [
            (json!({"delay_until": "2027-01-05T09:00+01:00"}), json!("2027-01-05T08:00:00.000Z"), "delayed"),
            (json!({"delay_ms": 60_000}), json!("2023-11-14T22:14:20.000Z"), "delayed"),
            (json!({"delay_ms": 0}), json!(null), "waiting"),
        ] {
            let answer = api.post(&id, "reschedule", body).await.body;
            assert_eq!((&answer["outcome"], &answer["due_at"]), (&json!("rescheduled"), &due_at));
            assert_eq!(api.state(&id).await, state);
        }
        for body in [json!({}), json!({"delay_ms": 1, "delay_until": 1})] {
            assert_eq!(api.post(&id, "reschedule", body).await.status, StatusCode::BAD_REQUEST);
        }
    }
}
