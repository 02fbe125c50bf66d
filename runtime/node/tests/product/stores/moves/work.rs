//! Adds the work that the fixtures lack.

use crate::stores::PATIENCE;
use crate::stores::fixtures::{Site, terminate};
use leasehold::RemoteClient;
use leasehold_client::{Client, HttpEngine};
use leasehold_contract::{Leases as _, PollTasks, Task, Work as _};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::handle::BackendTag;
use leasehold_core::ids::ExecutionId;

const LANE: &str = "moving";

fn engine(address: &str) -> HttpEngine {
    HttpEngine::new(Client::new(address, None).unwrap())
}

pub async fn submit(address: &str) -> ExecutionId {
    let client = RemoteClient::new(address, None).unwrap();
    client.submit_json("job", &1).lane(LANE).tag("shop.order", "7").await.unwrap().execution_id
}

pub async fn claim(address: &str) -> Task {
    let poll = PollTasks {
        lanes: vec![LANE.parse().unwrap()],
        worker_id: "worker".parse().unwrap(),
        worker_instance_id: "worker".parse().unwrap(),
        capabilities: CapabilitySet::EMPTY,
        credits: 1,
        prefetch: 0,
        lease_ttl_ms: 600_000,
        max_wait: PATIENCE / 3,
        request_id: None,
    };
    engine(address).poll_tasks(poll).await.unwrap().remove(0)
}

/// Gives a store executions whose payloads have half a MiB.
pub async fn add_large(site: &Site, count: usize) {
    let (mut server, address) = site.serve().await;
    let client = RemoteClient::new(&address, None).unwrap();
    for _ in 0..count {
        client.submit("job", vec![b'x'; 512 << 10]).await.unwrap();
    }
    terminate(&mut server).await;
}

/// Gives a SQLite store a tagged execution with an earlier attempt, and a backlog with idempotency keys in one partition.
pub async fn add(site: &Site, backlog: usize) {
    let (mut server, address) = site.serve().await;
    let id = submit(&address).await;
    let complete = async || {
        let handle = claim(&address).await.claimed.handle(BackendTag::Sqlite);
        engine(&address).complete(&handle, Some("result ".repeat(100).into())).await.unwrap();
    };
    complete().await;
    site.configured().done(&["replay", &id.to_string(), "--url", &address]).await;
    complete().await;

    let client = RemoteClient::new(&address, None).unwrap();
    for number in 0..backlog {
        let job = client.submit_json("job", &number).lane(LANE).ordered_by("backlog");
        job.idempotency_key(number.to_string()).await.unwrap();
    }
    terminate(&mut server).await;
}
