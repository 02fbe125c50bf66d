//! Tests of routes, with a module for each operation.

use crate::testing::{Harness, PARTITIONS, json};
use axum::http::{Method, StatusCode};

mod ack_cancel_member {
    use super::*;

    #[tokio::test]
    async fn it_is_silent_whoever_is_named_and_how_often() {
        let api = Harness::new().await;
        let flow = api.flow().await;
        let member = api.member(&flow).await;
        api.post_flow(&flow, "cancel-header", json!({"reason": "x"})).await;
        let unknown = "00000000-0000-4000-8000-000000000001";
        for (flow, id) in
            [(flow.as_str(), member.as_str()), (&flow, &member), (&flow, Harness::UNKNOWN), (unknown, &member)]
        {
            let answer = api.post_flow(flow, &format!("members/{id}/ack-cancel"), json!({})).await;
            assert_eq!(answer.status, StatusCode::NO_CONTENT, "{}", answer.body);
        }
        assert_eq!(api.post_flow("x", "members/y/ack-cancel", json!({})).await.status, StatusCode::BAD_REQUEST);
    }
}

mod add_execution_to_flow {
    use super::*;

    #[tokio::test]
    async fn an_execution_joins_once() {
        let api = Harness::new().await;
        let flow = api.flow().await;
        let id = api.create_with("mail", json!({"partition_id": api.home(&flow)})).await;
        let body = json!({"flow_id": flow, "execution_id": id, "now": 1});
        let answer = api.post_flow(&flow, "members", body.clone()).await;
        assert_eq!(answer.status, StatusCode::CREATED);
        assert_eq!(answer.body, json!({"Added": {"execution_id": id, "new_node_count": 1}}));
        let answer = api.post_flow(&flow, "members", body).await;
        assert_eq!(answer.status, StatusCode::OK);
        assert_eq!(answer.body, json!({"AlreadyMember": {"execution_id": id, "node_count": 1}}));
    }

    #[tokio::test]
    async fn who_cannot_join_is_told_why() {
        let api = Harness::new().await;
        let flow = api.flow().await;
        let home = api.home(&flow);
        let away = api.create_with("mail", json!({"partition_id": (home + 1) % PARTITIONS})).await;
        let answer = api.post_flow(&flow, "members", json!({"execution_id": away})).await;
        let expected =
            format!("invalid_input: execution partition mismatch: expected {home}, got {}", (home + 1) % PARTITIONS);
        assert_eq!((answer.status, answer.error()), (StatusCode::BAD_REQUEST, expected.as_str()));
        let unknown = format!("{{fp:{home}}}:00000000-0000-4000-8000-000000000001");
        let answer = api.post_flow(&flow, "members", json!({"execution_id": unknown})).await;
        assert_eq!((answer.status, answer.error()), (StatusCode::NOT_FOUND, "execution_not_found"));
        let answer = api.post_flow(&flow, "members", json!({"execution_id": away, "flow_id": unknown})).await;
        assert!(answer.error().starts_with("invalid_input: flow_id"), "{}", answer.body);
        api.post_flow(&flow, "cancel", json!({"reason": "x"})).await;
        let here = api.create_with("mail", json!({"partition_id": home})).await;
        let answer = api.post_flow(&flow, "members", json!({"execution_id": here})).await;
        assert_eq!((answer.status, answer.error()), (StatusCode::CONFLICT, "flow_already_terminal"));
        let unknown = "00000000-0000-4000-8000-000000000001";
        let here = api.create_with("mail", json!({"partition_id": api.home(unknown)})).await;
        let answer = api.post_flow(unknown, "members", json!({"execution_id": here})).await;
        assert_eq!((answer.status, answer.error()), (StatusCode::NOT_FOUND, "flow_not_found"));
    }
}

mod cancel_flow_header {
    use super::*;

    #[tokio::test]
    async fn a_header_names_whom_the_caller_ends() {
        let api = Harness::new().await;
        let flow = api.flow().await;
        let (first, second) = (api.member(&flow).await, api.member(&flow).await);
        api.complete(&first).await;
        let answer = api.post_flow(&flow, "cancel-header", json!({"reason": "x"})).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
        assert_eq!(answer.body["Cancelled"]["selected_execution_ids"], json!([second]));
        assert_eq!(api.state(&second).await, "waiting");
        let answer = api.post_flow(&flow, "cancel-header", json!({"reason": "y"})).await;
        assert_eq!(answer.body["AlreadyTerminal"]["stored_cancel_reason"], "x");
        assert_eq!(answer.body["AlreadyTerminal"]["member_execution_ids"], json!([first, second]));
    }
}

mod describe_flow {
    use super::*;

    #[tokio::test]
    async fn a_flow_shows_its_members_its_joins_and_what_it_is_doing() {
        let api = Harness::new().await;
        let flow = api.flow().await;
        let shown = api.describe_flow(&flow).await;
        assert_eq!((&shown["public_flow_state"], &shown["graph_revision"]), (&json!("open"), &json!(0)));
        let (first, second) = (api.member(&flow).await, api.member(&flow).await);
        api.depend(&flow, &first, &second).await;
        let shown = api.describe_flow(&flow).await;
        assert_eq!(shown["public_flow_state"], "blocked");
        assert_eq!((&shown["node_count"], &shown["edge_count"]), (&json!(2), &json!(1)));
        assert_eq!(shown["graph_revision"], 3);
        assert_eq!(shown["summary"]["members_waiting_children"], 1);
        assert_eq!(shown["summary"]["total_members"], 2);
        let group = json!({
            "downstream_execution_id": second, "policy": {"kind": "all_of"}, "total_deps": 1, "satisfied_count": 0,
            "failed_count": 0, "skipped_count": 0, "running_count": 1, "group_state": "pending",
        });
        assert_eq!(shown["edge_groups"], json!([group]));
        api.complete(&first).await;
        let shown = api.describe_flow(&flow).await;
        assert_eq!(shown["edge_groups"][0]["group_state"], "satisfied");
        assert_eq!(api.state(&second).await, "waiting");
        api.complete(&second).await;
        assert_eq!(api.describe_flow(&flow).await["public_flow_state"], "completed");
    }

    #[tokio::test]
    async fn an_unknown_flow_is_not_found_and_a_malformed_id_is_refused() {
        let api = Harness::new().await;
        let answer = api.send(Method::GET, "/v1/flows/00000000-0000-4000-8000-000000000001", None).await;
        assert_eq!((answer.status, answer.error()), (StatusCode::NOT_FOUND, "flow_not_found"));
        let answer = api.send(Method::GET, "/v1/flows/x", None).await;
        assert!(answer.error().starts_with("invalid_input: flow_id"), "{}", answer.body);
    }
}

mod get_flow_tag {
    use super::*;

    #[tokio::test]
    async fn without_a_flow_or_a_label_it_is_not_found() {
        let api = Harness::new().await;
        let flow = api.flow().await;
        for flow in [flow.as_str(), "00000000-0000-4000-8000-000000000001"] {
            let answer = api.send(Method::GET, &format!("/v1/flows/{flow}/tags/team.owner"), None).await;
            assert_eq!((answer.status, answer.error()), (StatusCode::NOT_FOUND, "tag_not_found"));
        }
    }
}

mod list_flow_members {
    use super::*;

    #[tokio::test]
    async fn members_are_listed_as_they_joined_with_what_comes_before_them() {
        let api = Harness::new().await;
        let flow = api.flow().await;
        let (first, second, third) = (api.member(&flow).await, api.member(&flow).await, api.member(&flow).await);
        let edge = api.depend(&flow, &first, &third).await;
        api.depend(&flow, &second, &third).await;
        api.complete(&first).await;
        let path = format!("/v1/flows/{flow}/members");
        let page = api.send(Method::GET, &format!("{path}?limit=2"), None).await.body;
        assert_eq!(page["members"][0]["execution_id"], first);
        assert_eq!(page["members"][0]["public_state"], "completed");
        assert_eq!((&page["members"][1]["inbound"], &page["members"][1]["edge_group"]), (&json!([]), &json!(null)));
        assert_eq!(page["next_cursor"], 1);
        let page = api.send(Method::GET, &format!("{path}?limit=2&cursor=1"), None).await.body;
        let member = &page["members"][0];
        assert_eq!((&member["execution_id"], &member["ordinal"]), (&json!(third), &json!(2)));
        assert_eq!(member["edge_group"]["running_count"], 1);
        let before = json!({
            "edge_id": edge, "upstream_execution_id": first, "state": "satisfied", "passes_data": false,
        });
        assert_eq!(member["inbound"][0], before);
        assert_eq!(member["inbound"][1]["state"], "unsatisfied");
        assert!(page["next_cursor"].is_null());
        let past = api.send(Method::GET, &format!("{path}?cursor=2"), None).await.body;
        assert_eq!(past, json!({"members": []}));
        let none = api.send(Method::GET, &format!("{path}?limit=0"), None).await.body;
        assert_eq!(none, json!({"members": []}));
    }

    #[tokio::test]
    async fn more_members_than_a_stored_page_holds_are_all_listed_once() {
        let api = Harness::new().await;
        let flow = api.flow().await;
        let mut joined = Vec::new();
        for _ in 0..300 {
            joined.push(api.member(&flow).await);
        }
        let mut seen = Vec::new();
        let mut cursor = String::new();
        loop {
            let path = format!("/v1/flows/{flow}/members?limit=110{cursor}");
            let page = api.send(Method::GET, &path, None).await.body;
            let members = page["members"].as_array().unwrap();
            seen.extend(members.iter().map(|member| member["execution_id"].as_str().unwrap().to_owned()));
            match page["next_cursor"].as_u64() {
                Some(next) => cursor = format!("&cursor={next}"),
                None => break,
            }
        }
        assert_eq!(seen, joined);
    }
}

mod project_flow_summary {
    use super::*;

    #[tokio::test]
    async fn a_flow_has_something_to_sum_up_once_it_has_members() {
        let api = Harness::new().await;
        let unknown = "00000000-0000-4000-8000-000000000001";
        assert_eq!(api.post_flow(unknown, "project", json!({})).await.body, json!({"projected": false}));
        let flow = api.flow().await;
        assert_eq!(api.post_flow(&flow, "project", json!({})).await.body, json!({"projected": false}));
        api.member(&flow).await;
        assert_eq!(api.post_flow(&flow, "project", json!({})).await.body, json!({"projected": true}));
    }
}

mod resolve_execution_flow_id {
    use super::*;

    #[tokio::test]
    async fn only_a_member_has_a_flow() {
        let api = Harness::new().await;
        let flow = api.flow().await;
        let member = api.member(&flow).await;
        let alone = api.create("mail").await;
        for (id, flow_id) in [(member.as_str(), json!(flow)), (&alone, json!(null)), (Harness::UNKNOWN, json!(null))] {
            let answer = api.send(Method::GET, &format!("/v1/executions/{id}/flow"), None).await;
            assert_eq!(answer.body, json!({"flow_id": flow_id}));
        }
    }
}

mod set_flow_tag {
    use super::*;

    #[tokio::test]
    async fn a_label_is_set_and_set_again() {
        let api = Harness::new().await;
        let flow = api.flow().await;
        for value in ["mail", "post", ""] {
            let path = format!("/v1/flows/{flow}/tags/team.owner");
            let answer = api.send(Method::PUT, &path, Some(json!({"value": value}))).await;
            assert_eq!(answer.status, StatusCode::OK, "{}", answer.body);
            assert_eq!(answer.body, json!({"TagSet": {"flow_id": flow}}));
            assert_eq!(api.describe_flow(&flow).await["tags"], json!({"team.owner": value}));
            let read = api.send(Method::GET, &path, None).await.body;
            assert_eq!(read, json!({"key": "team.owner", "value": value}));
        }
    }
}

mod list_recent_flows {
    use crate::testing::{Harness, json};
    use axum::http::Method;

    #[tokio::test]
    async fn pages_begin_with_the_newest_flow() {
        let api = Harness::new().await;
        let older = api.flow().await;
        api.advance(1000);
        let newer = api.flow().await;
        let first = api.send(Method::GET, "/v1/flows?limit=1", None).await.body;
        assert_eq!(first["items"][0]["flow_id"], newer);
        assert_eq!(first["items"][0]["created_at"], "2023-11-14T22:13:21.000Z");
        let path = format!("/v1/flows?cursor={}", first["next"].as_str().unwrap());
        let second = api.send(Method::GET, &path, None).await.body;
        assert_eq!((&second["items"][0]["flow_id"], second.get("next")), (&json!(older), Some(&json!(null))));
    }
}
