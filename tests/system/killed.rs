//! Kills a process whose node has a fleet of its own, which `leasehold serve` never has.

use leasehold::Node;
use leasehold_contract::Reads;
use leasehold_core::ids::ExecutionId;
use leasehold_core::partition::PartitionConfig;
use leasehold_core::state::PublicState;
use leasehold_services::{Program, wait_for};
use leasehold_tests::checker::check_store;
use rustix::process::Signal;
use std::convert::Infallible;
use std::env;
use std::time::Duration;

const TEST: &str = "killed::the_leases_of_a_killed_nodes_own_fleet_are_given_up_at_its_restart";

/// Names the store to the process that is killed.
const STORE_VARIABLE: &str = "KILLED_STORE";

const SLOTS: u32 = 4;
const PREFETCH: u32 = 12;

/// Far longer than the test, so no lease lapses by time.
const LEASE: Duration = Duration::from_mins(10);

#[tokio::test(flavor = "multi_thread")]
async fn the_leases_of_a_killed_nodes_own_fleet_are_given_up_at_its_restart() {
    if let Ok(path) = env::var(STORE_VARIABLE) {
        return hold_leases(&path).await;
    }
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("store.db");
    let variable = (STORE_VARIABLE.to_owned(), path.display().to_string());
    let child = Program::start(&env::current_exe().unwrap(), &["--exact", TEST, "--nocapture"], &[variable]).unwrap();
    let held = || serde_json::from_str::<Vec<ExecutionId>>(child.log().split_once("held ")?.1.lines().next()?).ok();
    let ids = wait_for(Duration::from_mins(1), || Ok::<_, Infallible>(held())).unwrap();
    let ids = ids.unwrap_or_else(|| panic!("the fleet has not claimed its tasks: {}", child.log()));
    child.signal(Signal::KILL).unwrap();
    drop(child);

    let node = Node::builder().sqlite(&path).open().await.unwrap();
    let worker = node.worker("second").on("work", || std::future::ready(())).start().await.unwrap();
    let client = node.client();
    for ended in futures::future::join_all(ids.iter().map(|id| client.wait(*id, Duration::from_secs(10)))).await {
        assert_eq!(ended.unwrap().public_state, PublicState::Completed);
    }
    worker.drain(LEASE).await;
    let report = check_store(&*node.engine().env().backend, PartitionConfig::default().num_flow_partitions).await;
    assert_eq!((report.executions, report.violations), (ids.len(), Vec::new()));
    node.shutdown().await;
}

/// Fills the slots and the prefetch of a fleet, prints the ids, and waits for the kill.
#[expect(clippy::print_stdout, reason = "the test reads the ids")]
async fn hold_leases(path: &str) {
    let node = Node::builder().sqlite(path).open().await.unwrap();
    let worker = node.worker("first").slots(SLOTS).prefetch(PREFETCH).lease_ttl(LEASE);
    let _worker = worker.on("work", std::future::pending::<()>).start().await.unwrap();
    let mut ids = Vec::new();
    for _ in 0..SLOTS + PREFETCH {
        let id = node.client().submit("work", "").await.unwrap().execution_id;
        while node.engine().read_execution_state(id).await.unwrap() != Some(PublicState::Active) {
            tokio::task::yield_now().await;
        }
        ids.push(id);
    }
    println!("held {}", serde_json::to_string(&ids).unwrap());
    std::future::pending::<()>().await;
}
