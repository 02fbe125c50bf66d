//! The part of `POST /v1/flows` that submits a whole flow. No member runs before the whole flow is stored.
//!
//! The caller names the `members`, and `edges` connect those names. A member's `after` is a short form for edges. If
//! both connect the same two members, the entry in `edges` applies.
//!
//! Missing ids of members and edges are derived from the flow's id. So a request that gives a flow id is safe to retry.

use crate::api::Api;
use crate::error::Refusal;
use crate::executions::policies::Policies;
use crate::trace::Traced;
use leasehold_contract::{CreateExecution, FlowEdgeSpec, FlowNodeSpec, FlowSpec, SubmitFlowOutcome};
use leasehold_core::flow::{EdgeGroupPolicy, PolicySpec};
use leasehold_core::ids::{ExecutionId, FlowId, Namespace};
use leasehold_wire::{EdgeRequest, MemberRequest, Run, fields};
use std::collections::{BTreeMap, HashSet};

/// The result of submitting a whole flow.
pub(super) struct Submitted {
    pub outcome: SubmitFlowOutcome,
    pub members: BTreeMap<String, ExecutionId>,
}

/// Converts the request into a [`FlowSpec`], and submits it.
pub(super) async fn submit(
    api: &Api,
    trace: &Traced,
    flow_id: FlowId,
    flow_kind: String,
    namespace: Namespace,
    members: Vec<MemberRequest>,
    edges: Vec<EdgeRequest>,
) -> Result<Submitted, Refusal> {
    let partition = api.options.partitions.of_flow(flow_id);
    let mut nodes = Vec::with_capacity(members.len());
    let ends = |edge: &EdgeRequest| (edge.upstream.clone(), edge.downstream.clone());
    let mut declared: HashSet<(String, String)> = edges.iter().map(ends).collect();
    let mut all_edges = edges;
    let mut policies = Policies::default();

    // Convert the members, and add the edges of their `after` unless they are declared already.
    for (index, member) in members.into_iter().enumerate() {
        let after = member.after.iter().map(|upstream| EdgeRequest {
            edge_id: None,
            upstream: upstream.clone(),
            downstream: member.name.clone(),
            data_passing_ref: None,
        });
        all_edges.extend(after.filter(|edge| declared.insert(ends(edge))));
        nodes.push(
            node(member, flow_id, partition, &namespace, &mut policies)
                .map_err(|refusal| refusal.at(&format!("members[{index}]")))?,
        );
    }

    let edges = all_edges.into_iter().enumerate().map(|(index, edge)| {
        let given = fields::parse_optional("edge_id", edge.edge_id.as_deref())
            .map_err(|error| Refusal::from(error).at(&format!("edges[{index}]")))?;
        Ok(FlowEdgeSpec {
            edge_id: given.unwrap_or_else(|| FlowSpec::edge_id(flow_id, index)),
            upstream: edge.upstream,
            downstream: edge.downstream,
            data_passing_ref: edge.data_passing_ref,
        })
    });
    let edges = edges.collect::<Result<_, Refusal>>()?;

    let members = nodes.iter().map(|node| (node.name.clone(), node.execution.execution_id)).collect();
    for node in &mut nodes {
        trace.attach(&mut node.execution);
    }
    let spec = FlowSpec { flow_id, flow_kind, namespace, nodes, edges };
    let outcome = api.engine.submit_flow(spec).await.map_err(|error| name_cycle(error.into(), &declared))?;
    Ok(Submitted { outcome, members })
}

/// Adds the members' names to the error for a cycle, which the engine reports without them.
fn name_cycle(refusal: Refusal, dependencies: &HashSet<(String, String)>) -> Refusal {
    let is_self_reference = match refusal.code() {
        "self_referencing_edge" => true,
        "cycle_detected" => false,
        _ => return refusal,
    };
    let ends = dependencies.iter().map(|(upstream, downstream)| (upstream.as_str(), downstream.as_str()));
    let mut ends: Vec<_> =
        ends.filter(|(upstream, downstream)| (upstream == downstream) == is_self_reference).collect();
    ends.sort_unstable();
    match leasehold_input::circle(&ends) {
        Some((_, message)) => refusal.with_message(message),
        None => refusal,
    }
}

/// Converts and validates one member.
fn node(
    member: MemberRequest,
    flow_id: FlowId,
    partition: u16,
    namespace: &Namespace,
    policies: &mut Policies,
) -> Result<FlowNodeSpec, Refusal> {
    let given = fields::parse_optional("execution_id", member.execution_id.as_deref())?;
    let policy_json = member.policy.map(|given| policies.check(given)).transpose()?;
    let payload =
        member.payload.or_base64(member.input_payload, member.payload_encoding, ["payload", "input_payload"])?;

    // This policy is not the execution's. It says which of its dependencies the member waits for.
    let policy = match (member.run, member.join) {
        (None, join) => join,
        (Some(Run::Always), Some(join)) if join.kind != "all_of" => {
            return Err(Refusal::invalid_input(
                "run: a flow member with `run` set to `always` waits for all of its dependencies, but its `join` \
                 option asks to wait for only some; leave out `join` or `run`",
            ));
        }
        (Some(Run::Always), _) => Some(EdgeGroupPolicy::Always.spec()),
    };

    let mut node = FlowNodeSpec {
        execution: CreateExecution {
            execution_id: given.unwrap_or_else(|| FlowSpec::node_id(flow_id, partition, &member.name)),
            namespace: namespace.clone(),
            lane_id: fields::or_default("lane_id", member.lane_id.as_deref())?,
            execution_kind: member.execution_kind.into(),
            input_payload: payload.bytes.unwrap_or_default(),
            payload_encoding: payload.encoding.map(Into::into),
            priority: fields::priority("priority", member.priority)?,
            creator_identity: member.creator_identity.into(),
            idempotency_key: None,
            tags: member.tags,
            policy_json,
            delay_until: member.delay_until.map(Into::into),
            execution_deadline_at: member.execution_deadline_at.map(Into::into),
        },
        name: member.name,
        policy,
    };

    // The engine checks both again, but does not name the member.
    node.execution.check()?;
    node.policy.as_ref().map(PolicySpec::check).transpose()?;
    if member.results {
        node.take_results();
    }
    Ok(node)
}

#[cfg(test)]
mod tests {
    use crate::testing::{Answer, Harness, json};
    use axum::http::{Method, StatusCode};
    use serde_json::Value;

    const FLOW: &str = "11111111-2222-4333-8444-555555555555";

    async fn submit(api: &Harness, members: Value, edges: Value) -> Answer {
        let body = json!({
            "flow_id": FLOW, "flow_kind": "deploy", "namespace": "tenant", "members": members, "edges": edges,
        });
        api.send(Method::POST, "/v1/flows", Some(body)).await
    }

    fn member(name: &str, after: &[&str]) -> Value {
        json!({"name": name, "lane_id": "mail", "execution_kind": "send", "after": after})
    }

    #[tokio::test]
    async fn the_refusal_of_a_circle_names_its_members() {
        let api = Harness::new().await;
        let closing = json!([{"upstream": "b", "downstream": "a"}]);
        for (after, code, circle) in
            [("a", "cycle_detected", "b after a after b"), ("c", "self_referencing_edge", "c after c")]
        {
            let members = json!([member("a", &[]), member("b", &["a"]), member("c", &[after])]);
            let message = format!("the dependencies form a cycle: {circle}; remove one dependency");
            let answer = submit(&api, members, closing.clone()).await;
            assert_eq!(answer.body, json!({"error": code, "code": code, "message": message}));
        }
    }

    #[tokio::test]
    async fn a_whole_flow_is_declared_in_one_body_and_runs_in_order() {
        let api = Harness::new().await;
        let members = json!([member("build", &[]), member("test", &["build"]), member("ship", &[])]);
        let edges = json!([{"upstream": "test", "downstream": "ship", "data_passing_ref": "all"}]);
        let answer = submit(&api, members.clone(), edges.clone()).await;
        assert_eq!(answer.status, StatusCode::CREATED, "{}", answer.body);
        let told = answer.body["Submitted"].clone();
        assert_eq!((&told["flow_id"], &told["node_count"], &told["edge_count"]), (&json!(FLOW), &json!(3), &json!(2)));
        let id = |name: &str| told["members"][name].as_str().unwrap().to_owned();
        for (name, state) in [("build", "waiting"), ("test", "waiting_children"), ("ship", "waiting_children")] {
            assert_eq!(api.state(&id(name)).await, state, "{name}");
        }
        for name in ["build", "test", "ship"] {
            api.complete(&id(name)).await;
        }
        assert_eq!(api.describe_flow(FLOW).await["public_flow_state"], "completed");
        let again = submit(&api, members, edges).await;
        assert_eq!((again.status, &again.body["AlreadySatisfied"]), (StatusCode::OK, &told));
        let listed = api.send(Method::GET, &format!("/v1/flows/{FLOW}/members"), None).await.body;
        assert_eq!(listed["members"][1]["name"], "test");
    }

    #[tokio::test]
    async fn a_join_of_a_declared_flow_opens_at_its_quorum() {
        let api = Harness::new().await;
        let mut join = member("join", &["a", "b", "c"]);
        join["join"] = json!({"kind": "quorum", "k": 2, "on_satisfied": "cancel_remaining"});
        let members = json!([member("a", &[]), member("b", &[]), member("c", &[]), join]);
        let told = submit(&api, members, json!([])).await.body["Submitted"]["members"].clone();
        let id = |name: &str| told[name].as_str().unwrap().to_owned();
        api.complete(&id("a")).await;
        assert_eq!(api.state(&id("join")).await, "waiting_children");
        api.complete(&id("b")).await;
        assert_eq!(api.state(&id("join")).await, "waiting");
    }

    #[tokio::test]
    async fn two_members_are_joined_once_however_often_they_are_named() {
        let api = Harness::new().await;
        let edges = json!([{"upstream": "a", "downstream": "b", "data_passing_ref": "result"}]);
        let answer = submit(&api, json!([member("a", &[]), member("b", &["a", "a"])]), edges).await;
        assert_eq!(answer.body["Submitted"]["edge_count"], 1, "{}", answer.body);
        let upstream = answer.body["Submitted"]["members"]["a"].as_str().unwrap();
        let path = format!("/v1/flows/{FLOW}/edges?outgoing={}", upstream.replace('{', "%7B").replace('}', "%7D"));
        let listed = api.send(Method::GET, &path, None).await;
        assert_eq!(listed.body["edges"][0]["data_passing_ref"], "result", "{}", listed.body);
    }

    #[tokio::test]
    async fn a_flow_of_many_parts_is_built_whole() {
        let api = Harness::new().await;
        let mut members = vec![member("first", &[])];
        members.extend((0..250).map(|number| member(&format!("m{number}"), &["first"])));
        let answer = submit(&api, json!(members), json!([])).await;
        assert_eq!(answer.status, StatusCode::CREATED, "{}", answer.body);
        let shown = api.describe_flow(FLOW).await;
        assert_eq!((&shown["node_count"], &shown["edge_count"]), (&json!(251), &json!(250)));
        assert_eq!(shown["summary"]["members_waiting_children"], 250);
        api.complete(answer.body["Submitted"]["members"]["first"].as_str().unwrap()).await;
        assert_eq!(api.describe_flow(FLOW).await["summary"]["members_waiting"], 250);
    }

    #[tokio::test]
    async fn what_is_no_graph_builds_nothing() {
        let api = Harness::new().await;
        for (members, edges, status, error) in [
            (json!([member("a", &["b"])]), json!([]), 400, "invalid_input: edges[0]: there is no node b"),
            (json!([member("a", &["a"])]), json!([]), 409, "self_referencing_edge"),
            (json!([member("a", &["b"]), member("b", &["a"])]), json!([]), 409, "cycle_detected"),
            (json!([member("a", &[]), member("a", &[])]), json!([]), 400, "invalid_input: nodes[1]: name: a is taken"),
            (json!([{"name": "a"}]), json!([]), 422, "invalid JSON: "),
            (json!([member("a", &[])]), json!([{"from": "a"}]), 422, "invalid JSON: "),
        ] {
            let answer = submit(&api, members, edges).await;
            assert_eq!(answer.status.as_u16(), status, "{}", answer.body);
            assert!(answer.error().starts_with(error), "{}", answer.body);
        }
        assert!(api.all().await.is_empty());
        assert_eq!(api.send(Method::GET, &format!("/v1/flows/{FLOW}"), None).await.status, StatusCode::NOT_FOUND);
    }

    #[tokio::test]
    async fn a_member_can_always_run_and_receive_all_results() {
        let api = Harness::new().await;
        let members = json!([
            {"name": "unit", "kind": "k"},
            {"name": "lint", "kind": "k"},
            {"name": "tell", "kind": "k", "payload": 7, "after": ["unit", "lint"], "run": "always", "results": true},
        ]);
        let (_, [unit, lint, tell]) = api.submit_flow(members, ["unit", "lint", "tell"]).await;
        api.fail(&lint, "style").await;
        api.post(&unit, "complete", json!({"handle": api.lease(&unit).await["handle"], "result": [1]})).await;
        assert_eq!(api.state(&tell).await, "waiting");
        let context = api.send(Method::GET, &format!("/v1/executions/{tell}/context"), None).await.body;
        assert_eq!(
            context["payload_json"],
            json!({"payload": 7, "results": {"unit": [1]}, "missing": {"lint": "failed"}})
        );
    }
}
