//! Finds work that was blocked for a missing capability, in the stores of the first release.

use crate::stores::fixtures::{Site, terminate};
use leasehold::RemoteClient;
use leasehold_contract::PollTasks;
use leasehold_core::capability::CapabilitySet;
use leasehold_core::ids::LaneId;
use std::time::Duration;

#[tokio::test]
async fn work_that_the_first_release_put_aside_reaches_an_able_worker() {
    for site in [Site::sqlite, Site::postgres, Site::valkey] {
        let site = site();
        site.restore("format-1");
        let (mut server, url) = site.serve().await;
        let client = RemoteClient::new(&url, None).unwrap();
        let id = client.submit("render", "scene").lane("stranded").await.unwrap().execution_id;
        let detail = "no connected worker satisfies required_capabilities";
        client.engine().block_route(id, Some(detail.to_owned())).await.unwrap();
        let poll = PollTasks {
            lanes: vec![LaneId::new("stranded")],
            worker_id: "w".parse().unwrap(),
            worker_instance_id: "w-1".parse().unwrap(),
            capabilities: CapabilitySet::parse_offered(["gpu"]).unwrap(),
            credits: 1,
            prefetch: 0,
            lease_ttl_ms: 600_000,
            max_wait: Duration::from_secs(60),
            request_id: None,
        };
        assert_eq!(client.engine().poll_tasks(poll).await.unwrap()[0].claimed.execution_id, id);
        terminate(&mut server).await;
    }
}
