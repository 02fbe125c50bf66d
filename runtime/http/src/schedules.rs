//! Validates the execution policies inside a schedule's definition, as strictly as those of a direct submit.

use crate::error::Refusal;
use leasehold_contract::{DeclareSchedules, EngineError, EngineResult, PutSchedule};
use serde_json::value::RawValue;
use std::any::Any;

/// Validates each policy and rewrites it in the engine's form, if `args` defines one schedule or a set of them.
///
/// The generated routes have many types of arguments, so this takes any type and ignores the others.
pub(crate) fn check_policies(args: &mut dyn Any) -> Result<(), Refusal> {
    if let Some(set) = args.downcast_mut::<DeclareSchedules>() {
        for (index, schedule) in set.schedules.iter_mut().enumerate() {
            rewrite(schedule).map_err(|error| Refusal::from(error).at(&format!("schedules[{index}]")))?;
        }
    }
    Ok(args.downcast_mut().map_or(Ok(()), rewrite)?)
}

fn rewrite(schedule: &mut PutSchedule) -> EngineResult<()> {
    let of_members = schedule.flow.iter_mut().flat_map(|flow| &mut flow.members).map(|member| &mut member.policy);
    for policy in schedule.execution.iter_mut().map(|execution| &mut execution.policy).chain(of_members).flatten() {
        let json = leasehold_input::policy(policy.get().as_bytes())?;
        *policy = serde_json::from_slice::<Box<RawValue>>(&json)
            .map_err(|error| EngineError::invalid_input(format!("policy: {error}")))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, json};
    use axum::http::{Method, StatusCode};

    #[tokio::test]
    async fn the_namespace_stands_in_the_query_or_in_the_body() {
        let api = Harness::new().await;
        let body = json!({"every_ms": 60_000, "namespace": "shop", "execution": {"kind": "job"}});
        let put = async |path| api.send(Method::PUT, path, Some(body.clone())).await;
        assert_eq!(put("/v1/schedules/a%2Fb").await.body["outcome"], "created");
        assert_eq!(put("/v1/schedules/a%2Fb?namespace=shop").await.body["outcome"], "unchanged");
        for path in ["/v1/schedules/a%2Fb?namespace=other", "/v1/schedules/a%2Fb?namespac=shop"] {
            assert_eq!(put(path).await.status, StatusCode::BAD_REQUEST, "{path}");
        }
        for (method, path, outcome) in [
            (Method::POST, "/pause", "not_found"),
            (Method::POST, "/pause?namespace=shop", "paused"),
            (Method::DELETE, "?namespace=shop", "deleted"),
        ] {
            assert_eq!(api.send(method, &format!("/v1/schedules/a%2Fb{path}"), None).await.body["outcome"], outcome);
        }
    }

    #[tokio::test]
    async fn a_target_is_read_as_strictly_as_an_execution() {
        let api = Harness::new().await;
        let schedule =
            |field: &str, value| json!({"name": "a", "cron": "@daily", "execution": {"kind": "job", field: value}});
        let good = schedule("policy", json!({"max_retries": 2}));
        assert_eq!(api.send(Method::PUT, "/v1/schedules/a", Some(good)).await.body["outcome"], "created");
        let shown = api.send(Method::GET, "/v1/schedules/a", None).await.body;
        assert_eq!(shown["execution"]["policy"], json!({"retry_policy": {"max_retries": 2}}));
        for (field, value, named) in
            [("policy", json!({"max_retrys": 2}), "max_retrys"), ("idempotency_key", json!("k"), "idempotency_key")]
        {
            let set = json!({"schedules": [schedule(field, value)]});
            let answer = api.send(Method::PUT, "/v1/schedule-sets/shop", Some(set)).await;
            assert!(answer.status == StatusCode::BAD_REQUEST && answer.error().contains(named), "{}", answer.body);
        }
    }
}
