//! Work that was accepted and did not run leads from the overview to its execution.

use crate::site::{Site, eventually};
use leasehold_sdk::{Child, HandlerError, Steps};
use std::time::Duration;

#[tokio::test]
async fn a_refused_child_is_a_finding_that_opens_its_parent() {
    async fn sync(steps: Steps) -> Result<(), HandlerError> {
        let next = Child::json("page", &2).policy_json(r#"{"retention_ms": "long"}"#);
        assert!(steps.call::<()>("next", next).await.is_err());
        Ok(())
    }
    let site = Site::new().await;
    let _worker = site.worker("w").on("sync", sync).start().await.unwrap();
    let id = site.submit(site.client.submit("sync", "")).await;
    let root = site.root().await;
    eventually("the finding", async || {
        site.advance(Duration::from_secs(1));
        super::codes(&root.get("").await) == ["step_refused"]
    })
    .await;
    let page = root.get("").await;
    page.says("One thing needs attention")
        .says("1 child or step of sync could not be stored or started. The most recent was");
    assert!(page.link("Open the latest").ends_with(&id.plain()));
}
