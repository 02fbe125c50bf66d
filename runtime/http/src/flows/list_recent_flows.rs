//! `GET /v1/flows?cursor&limit` without a partition: all flows, newest first.

use crate::api::Api;
use crate::error::Refusal;
use leasehold_core::ids::FlowId;
use leasehold_core::time::Rfc3339;
use leasehold_wire::{ListRecentFlowsAnswer, RecentFlowView};

pub(super) async fn answer(api: &Api, cursor: Option<FlowId>, limit: usize) -> Result<ListRecentFlowsAnswer, Refusal> {
    let page = api.engine.list_recent_flows(cursor, limit).await?;
    let items = page.flows.into_iter().map(|flow| RecentFlowView {
        flow_id: flow.flow_id,
        flow_kind: flow.flow_kind,
        namespace: flow.namespace,
        public_flow_state: flow.public_flow_state,
        node_count: flow.node_count,
        created_at: Rfc3339(flow.created_at),
    });
    Ok(ListRecentFlowsAnswer { items: items.collect(), next: page.next_cursor })
}

#[cfg(test)]
mod tests {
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
