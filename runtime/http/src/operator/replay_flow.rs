//! `POST /v1/flows/{flow_id}/replay`: runs the failed members again, and all that were skipped
//! because of them. `from` names the member to start at instead. The body may be empty.

use crate::api::Api;
use crate::body::{Body, Requested};
use crate::error::Refusal;
use crate::path::FlowTarget;
use axum::Json;
use axum::extract::State;
use leasehold_contract::ReplayFlow;
use leasehold_wire::{ReplayFlowAnswer, ReplayFlowRequest, ReplayedMemberView};

impl Requested for ReplayFlowRequest {
    const MAY_BE_EMPTY: bool = true;
}

pub(crate) async fn handle(
    State(api): State<Api>,
    target: FlowTarget,
    Body(ReplayFlowRequest { flow_id, from, requested_by, reason, force, if_replays }): Body<ReplayFlowRequest>,
) -> Result<Json<ReplayFlowAnswer>, Refusal> {
    let flow_id = target.agreeing(flow_id.as_deref())?;
    let replayed = api
        .engine
        .replay_flow(ReplayFlow { from, requested_by, reason, force, if_replays, ..ReplayFlow::new(flow_id) })
        .await?;
    let outcome = if replayed.is_empty() { "nothing_to_replay" } else { "replayed" };
    let members = replayed
        .into_iter()
        .map(|member| ReplayedMemberView { name: member.name, execution: member.execution_id.into() });
    Ok(Json(ReplayFlowAnswer { outcome: outcome.to_owned(), flow_id, members: members.collect() }))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, json};
    use axum::http::Method;

    #[tokio::test]
    async fn a_flow_goes_on_from_its_failure_or_from_a_named_member() {
        let api = Harness::new().await;
        let members = json!([{"name": "build", "kind": "k"}, {"name": "ship", "kind": "k", "after": ["build"]}]);
        let (flow, [build, ship]) = api.submit_flow(members, ["build", "ship"]).await;
        api.fail(&build, "no compiler").await;
        let listed = api.send(Method::GET, &format!("/v1/flows/{flow}/members"), None).await.body;
        assert_eq!(listed["members"][0]["reason"], "no compiler");

        let answer = api.post_flow(&flow, "replay", json!({})).await.body;
        assert_eq!((&answer["outcome"], &answer["members"][1]["id"]), (&json!("replayed"), &json!(ship)));
        api.complete(&build).await;
        api.complete(&ship).await;
        assert_eq!(api.post_flow(&flow, "replay", json!({})).await.body["outcome"], "nothing_to_replay");

        api.post_flow(&flow, "replay", json!({"from": "ship"})).await;
        assert_eq!([api.state(&build).await, api.state(&ship).await], ["completed", "waiting"]);
    }
}
