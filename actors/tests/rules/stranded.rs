//! Tests the search for work that the first release blocked for a missing capability.

use crate::fixture::Fixture;
use leasehold_contract::{Leases, PollTasks, Work};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::ids::ExecutionId;
use leasehold_memory::MemoryStore;

const DETAIL: &str = "no connected worker satisfies required_capabilities";

/// Restarts, and returns what a worker with a capability gets.
async fn claimed_after_restart(fixture: &mut Fixture) -> Vec<ExecutionId> {
    fixture.crash().await;
    let mut claimed = Vec::new();
    for _ in 0..2 {
        let able = PollTasks { capabilities: CapabilitySet::parse_offered(["gpu"]).unwrap(), ..fixture.poll(2, 0) };
        claimed.extend(fixture.engine.poll_tasks(able).await.unwrap().iter().map(|task| task.claimed.execution_id));
        fixture.pass(1).await;
    }
    claimed
}

#[tokio::test]
async fn work_that_the_first_release_put_aside_reaches_an_able_worker() {
    let mut fixture = Fixture::over(MemoryStore::new().upgraded(), |_| {}).await;
    let (by_hand, stranded) = (fixture.create().await, fixture.create().await);
    for (id, detail) in [(by_hand, "held"), (stranded, DETAIL)] {
        fixture.engine.block_route(id, Some(detail.to_owned())).await.unwrap();
    }
    assert_eq!(claimed_after_restart(&mut fixture).await, [stranded]);
}

#[tokio::test]
async fn a_store_of_a_later_release_is_not_searched() {
    let mut fixture = Fixture::new().await;
    fixture.engine.block_route(fixture.create().await, Some(DETAIL.to_owned())).await.unwrap();
    assert_eq!(claimed_after_restart(&mut fixture).await, []);
}
