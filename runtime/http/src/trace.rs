//! Reads the W3C trace headers `traceparent` and `tracestate`, so that new executions join the caller's trace.
//!
//! As the standard requires, a malformed header is ignored.

use crate::signature::Part;
use axum::extract::FromRequestParts;
use axum::http::HeaderMap;
use axum::http::request::Parts;
use leasehold_contract::CreateExecution;
use leasehold_core::trace::TraceContext;
use std::convert::Infallible;

/// The trace of a request.
pub(crate) struct Traced(Option<TraceContext>);

impl Traced {
    /// Adds the trace to the policy of a new execution, unless that policy already has a trace.
    pub fn attach(&self, create: &mut CreateExecution) {
        self.attach_to(&mut create.policy_json);
    }

    /// Adds the trace to the JSON of a policy, unless that policy already has a trace.
    pub fn attach_to(&self, policy: &mut Option<bytes::Bytes>) {
        if let Some(trace) = &self.0 {
            trace.attach(policy);
        }
    }
}

fn read(headers: &HeaderMap) -> Option<TraceContext> {
    let parent = headers.get("traceparent")?.to_str().ok()?;
    let state: Vec<_> = headers.get_all("tracestate").iter().filter_map(|value| value.to_str().ok()).collect();
    TraceContext::new(parent, Some(&state.join(","))).or_else(|_| TraceContext::new(parent, None)).ok()
}

impl Part for Traced {}

impl<S: Sync> FromRequestParts<S> for Traced {
    type Rejection = Infallible;

    fn from_request_parts(parts: &mut Parts, _: &S) -> impl Future<Output = Result<Self, Infallible>> + Send {
        std::future::ready(Ok(Self(read(&parts.headers))))
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, json};
    use axum::http::Method;
    use serde_json::Value;

    fn parent(span: u8) -> String {
        format!("00-{:032x}-{span:016x}-01", 7)
    }

    #[tokio::test]
    async fn a_task_has_the_trace_of_the_body_or_else_of_the_header_and_a_repeat_may_have_another() {
        let api = Harness::new().await;
        let header = json!({"traceparent": parent(1), "tracestate": "a=1,b=2"});
        let own = json!({"traceparent": parent(2)});
        let member = json!({"name": "a", "execution_kind": "k", "policy": {"max_retries": 1}});
        let flow = json!({"flow_id": "11111111-2222-4333-8444-555555555555", "kind": "f", "members": [member]});
        let long = json!({"traceparent": parent(2), "tracestate": format!("a={0},b={0},c=3", "x".repeat(255))});
        let cut = json!({"traceparent": parent(2), "tracestate": format!("a={},c=3", "x".repeat(255))});
        let keyed =
            |key, policy| json!({"kind": "k", "idempotency_key": key, "policy": policy, "refuse_different": true});
        for (path, span, body, expected) in [
            ("/v1/executions", 1, keyed("a", Value::Null), &header),
            ("/v1/executions", 0, keyed("b", Value::Null), &Value::Null),
            ("/v1/executions", 1, keyed("c", json!({"trace_context": own})), &own),
            ("/v1/executions", 1, keyed("e", json!({"trace_context": long})), &cut),
            ("/v1/executions/bulk", 1, json!({"executions": [keyed("d", json!({}))]}), &header),
            ("/v1/flows", 1, flow, &header),
        ] {
            for parent in [span, 9, 0].map(parent) {
                let headers = [("traceparent", parent.as_str()), ("tracestate", "a=1"), ("tracestate", "b=2")];
                let answer = api.send_with(Method::POST, path, &headers, Some(body.clone())).await;
                assert!(answer.status.is_success(), "{}", answer.body);
            }
            let poll = json!({"lanes": ["default"], "worker_instance_id": "w", "credits": 1, "lease_ttl_ms": 1000});
            let task = &api.send(Method::POST, "/v1/workers/w/claim", Some(poll)).await.body["tasks"][0];
            assert_eq!((&task["trace_context"], &task["tags"]), (expected, &json!({})), "{body}");
        }
        let refused = api.try_create("mail", json!({"policy": {"trace_context": {"traceparent": "x"}}})).await;
        assert!(refused.error().contains("traceparent: expected 00-"), "{}", refused.body);
    }
}
