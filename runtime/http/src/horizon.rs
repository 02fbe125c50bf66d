//! Adds a hint to the 404 for an execution or flow: the time up to which retention has deleted finished work.

use crate::api::Server;
use crate::error::Refusal;
use leasehold_contract::ReadRemovalHorizon;

/// Adds that time, the *horizon*, for the partition of the id in the path, if retention has deleted anything there.
pub(crate) async fn explain(server: &Server, path: &str, refusal: Refusal) -> Refusal {
    let after = |word: &str| {
        let segment = path.split('/').skip_while(|segment| *segment != word).nth(1)?;
        form_urlencoded::parse(segment.as_bytes()).next().map(|(decoded, _)| decoded.into_owned())
    };
    let execution_id = after("executions").and_then(|text| text.parse().ok());
    let flow_id = after("flows").and_then(|text| text.parse().ok()).filter(|_| execution_id.is_none());
    match server
        .unguarded()
        .read_removal_horizon(ReadRemovalHorizon { execution_id, flow_id })
        .await
        .map(|read| read.removed_up_to)
    {
        Ok(Some(at)) => refusal.removed_up_to(at),
        Ok(None) => refusal,
        Err(error) => {
            tracing::debug!(%error, "failed to read the retention horizon for an error response");
            refusal
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::{Harness, json};
    use axum::http::Method;

    #[tokio::test]
    async fn not_found_names_the_horizon_once_the_partition_has_removed() {
        let api = Harness::new().await;
        let id = api.create("mail").await;
        api.post(&id, "cancel", json!({"reason": "over"})).await;
        api.send(Method::PUT, "/v1/retention", Some(json!({"max_age_ms": 1000}))).await;
        api.advance(1000);
        api.send(Method::POST, "/v1/retention/trim", None).await;
        let horizon = api.send(Method::GET, &format!("/v1/retention/horizon?execution_id={id}"), None).await.body;
        let at = horizon["removed_up_to"].as_str().unwrap_or_else(|| panic!("{horizon}"));
        for read in ["", "/result", "/explain"] {
            let body = api.send(Method::GET, &format!("/v1/executions/{id}{read}"), None).await.body;
            assert!(body["message"].as_str().unwrap().ends_with(&format!("by {at}, retention may have removed it")));
        }
    }
}
