//! Tests of routes, with a module for each operation.

use crate::testing::{Harness, json};
use axum::http::{Method, StatusCode};
use serde_json::Value;

mod apply_dependency_to_child {
    use super::*;

    #[tokio::test]
    async fn a_member_waits_for_what_is_applied() {
        let api = Harness::new().await;
        let flow = api.flow().await;
        let (first, second) = (api.member(&flow).await, api.member(&flow).await);
        let mut edge = json!({
            "upstream_execution_id": first, "downstream_execution_id": second, "expected_graph_revision": 2,
            "graph_revision": 3,
        });
        let staged = api.post_flow(&flow, "edges", edge.clone()).await;
        edge["edge_id"] = staged.body["Staged"]["edge_id"].clone();
        let answer = api.post_flow(&flow, "edges/apply", edge.clone()).await;
        assert_eq!((answer.status, answer.body), (StatusCode::OK, json!({"Applied": {"unsatisfied_count": 1}})));
        assert_eq!(api.state(&second).await, "waiting_children");
        assert_eq!(api.post_flow(&flow, "edges/apply", edge).await.body, json!("AlreadyApplied"));
    }
}

mod describe_edge {
    use super::*;

    #[tokio::test]
    async fn a_dependency_shows_its_ends() {
        let api = Harness::new().await;
        let flow = api.flow().await;
        let (first, second) = (api.member(&flow).await, api.member(&flow).await);
        let edge = api.depend(&flow, &first, &second).await;
        let answer = api.send(Method::GET, &format!("/v1/flows/{flow}/edges/{edge}"), None).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
        assert_eq!(
            answer.body,
            json!({
                "edge_id": edge, "flow_id": flow, "upstream_execution_id": first, "downstream_execution_id": second,
                "dependency_kind": "success_only", "satisfaction_condition": "all_required", "edge_state": "pending",
                "created_at": api.now(), "created_by": "engine",
            })
        );
        let unknown = "00000000-0000-4000-8000-000000000001";
        for (flow, edge, status) in [(flow.as_str(), unknown, 404), (unknown, &edge, 404), (&flow, "x", 400)] {
            let answer = api.send(Method::GET, &format!("/v1/flows/{flow}/edges/{edge}"), None).await;
            assert_eq!(answer.status.as_u16(), status, "{}", answer.body);
        }
    }
}

mod drain_sibling_cancel_group {
    use super::*;

    #[tokio::test]
    async fn without_a_list_there_is_nothing_to_do() {
        let api = Harness::new().await;
        let flow = api.flow().await;
        let member = api.member(&flow).await;
        let answer = api.post_flow(&flow, &format!("members/{member}/drain-siblings"), json!({})).await;
        assert_eq!((answer.status, answer.body), (StatusCode::OK, json!({"outcome": "already_drained"})));
    }
}

mod evaluate_flow_eligibility {
    use super::*;

    async fn status(api: &Harness, id: &str) -> String {
        let answer = api.send(Method::GET, &format!("/v1/executions/{id}/flow-eligibility"), None).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
        answer.body["status"].as_str().unwrap().to_owned()
    }

    #[tokio::test]
    async fn the_first_thing_that_holds_is_told() {
        let api = Harness::new().await;
        assert_eq!(status(&api, Harness::UNKNOWN).await, "not_found");
        let alone = api.create("mail").await;
        assert_eq!(status(&api, &alone).await, "eligible");
        let flow = api.flow().await;
        let (first, second) = (api.member(&flow).await, api.member(&flow).await);
        assert_eq!(status(&api, &second).await, "eligible");
        api.depend(&flow, &first, &second).await;
        assert_eq!(status(&api, &second).await, "blocked_by_dependencies");
        api.lease(&first).await;
        assert_eq!(status(&api, &first).await, "not_runnable");
        let done = api.member(&flow).await;
        let third = api.member(&flow).await;
        api.depend(&flow, &done, &third).await;
        api.complete(&done).await;
        assert_eq!(status(&api, &third).await, "eligible");
    }
}

mod list_edges {
    use super::*;

    async fn edges(api: &Harness, flow: &str, query: &str) -> Vec<Value> {
        let path = format!("/v1/flows/{flow}/edges?{}", query.replace('{', "%7B").replace('}', "%7D"));
        let answer = api.send(Method::GET, &path, None).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
        answer.body["edges"].as_array().unwrap().clone()
    }

    #[tokio::test]
    async fn dependencies_are_listed_by_id_from_either_end() {
        let api = Harness::new().await;
        let flow = api.flow().await;
        let (first, second, third) = (api.member(&flow).await, api.member(&flow).await, api.member(&flow).await);
        let mut out = vec![
            api.depend(&flow, &first, &second).await,
            api.depend(&flow, &first, &third).await,
            api.depend(&flow, &first, &third).await,
        ];
        out.sort();
        let listed = edges(&api, &flow, &format!("outgoing={first}")).await;
        assert_eq!(listed.iter().map(|edge| edge["edge_id"].clone()).collect::<Vec<_>>(), out);
        let listed = edges(&api, &flow, &format!("incoming={third}")).await;
        assert_eq!(listed.len(), 2);
        assert!(listed.iter().all(|edge| edge["upstream_execution_id"] == first));
        assert!(edges(&api, &flow, &format!("incoming={first}")).await.is_empty());
        assert!(edges(&api, &flow, &format!("incoming={}", Harness::UNKNOWN)).await.is_empty());
    }

    #[tokio::test]
    async fn one_direction_is_asked_for() {
        let api = Harness::new().await;
        let flow = api.flow().await;
        for query in ["", "?outgoing=x", "?outgoing=a&incoming=b"] {
            let answer = api.send(Method::GET, &format!("/v1/flows/{flow}/edges{query}"), None).await;
            assert_eq!((answer.status, answer.body["code"].as_str()), (StatusCode::BAD_REQUEST, Some("invalid_input")));
        }
    }
}

mod reconcile_sibling_cancel_group {
    use super::*;

    #[tokio::test]
    async fn without_a_list_there_is_nothing_to_do() {
        let api = Harness::new().await;
        let flow = api.flow().await;
        let member = api.member(&flow).await;
        let answer = api.post_flow(&flow, &format!("members/{member}/reconcile-siblings"), json!({})).await;
        assert_eq!((answer.status, answer.body), (StatusCode::OK, json!({"outcome": "no_op"})));
    }
}

mod resolve_dependency {
    use super::*;

    #[tokio::test]
    async fn a_dependency_is_resolved_once() {
        let api = Harness::new().await;
        let flow = api.flow().await;
        let (first, second) = (api.member(&flow).await, api.member(&flow).await);
        let edge = api.depend(&flow, &first, &second).await;
        let body = |outcome: &str| {
            json!({
                "upstream_execution_id": first, "downstream_execution_id": second, "upstream_outcome": outcome,
            })
        };
        let path = format!("edges/{edge}/resolve");
        for (outcome, detail) in [
            ("none", "must be a final outcome, but is none"),
            ("great", "upstream_outcome: great is not a known outcome"),
        ] {
            let answer = api.post_flow(&flow, &path, body(outcome)).await;
            assert_eq!(answer.status.as_u16(), 400);
            assert!(answer.error().contains(detail), "{}", answer.body);
        }
        let strange = "edges/00000000-0000-4000-8000-000000000001/resolve";
        assert_eq!(api.post_flow(&flow, strange, body("success")).await.body["code"], "invalid_dependency");
        api.complete(&first).await;
        assert_eq!(api.post_flow(&flow, &path, body("success")).await.body, json!("AlreadyResolved"));
    }

    #[tokio::test]
    async fn the_end_of_an_upstream_can_be_told_before_it_ends() {
        let api = Harness::new().await;
        let flow = api.flow().await;
        let (first, second) = (api.member(&flow).await, api.member(&flow).await);
        let edge = api.depend(&flow, &first, &second).await;
        let body = json!({
            "upstream_execution_id": first, "downstream_execution_id": second, "upstream_outcome": "failure",
        });
        let answer = api.post_flow(&flow, &format!("edges/{edge}/resolve"), body).await;
        assert_eq!(answer.body, json!("Impossible"));
        assert_eq!(api.state(&second).await, "skipped");
    }
}

mod set_edge_group_policy {
    use super::*;

    #[tokio::test]
    async fn a_join_is_set_until_the_first_dependency_is_staged() {
        let api = Harness::new().await;
        let flow = api.flow().await;
        let (first, second) = (api.member(&flow).await, api.member(&flow).await);
        let path = format!("/v1/flows/{flow}/members/{second}/policy");
        let put = |body| api.send(Method::PUT, &path, Some(body));
        let race = json!({"kind": "any_of", "on_satisfied": "let_run"});
        assert_eq!(put(race.clone()).await.body, json!("Set"));
        assert_eq!(put(race.clone()).await.body, json!("AlreadySet"));
        for (policy, error) in [
            (json!({"kind": "most"}), "invalid_input: unsupported_policy_variant: most"),
            (json!({"kind": "quorum", "on_satisfied": "let_run"}), "invalid_input: quorum k must be >= 1"),
            (
                json!({"kind": "quorum", "k": 1_u64 << 31, "on_satisfied": "let_run"}),
                "invalid_input: quorum k exceeds supported maximum",
            ),
            (
                json!({"kind": "any_of"}),
                "invalid_input: on_satisfied required for any_of/quorum: cancel_remaining | let_run",
            ),
        ] {
            let answer = put(policy).await;
            assert_eq!((answer.status.as_u16(), answer.error()), (400, error));
        }
        api.depend(&flow, &first, &second).await;
        let answer = put(race).await;
        let fixed = "invalid_input: edge_group_policy_already_fixed: dependencies already staged";
        assert_eq!((answer.status.as_u16(), answer.error()), (400, fixed));
        assert_eq!(api.describe_flow(&flow).await["edge_groups"][0]["policy"]["kind"], "any_of");
    }
}
