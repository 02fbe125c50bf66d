//! Any of three nodes shows the same numbers, and says when one is missing.

use super::{settle, timed};
use crate::site::{START, Site};
use leasehold_actors::cluster::ClusterOptions;
use leasehold_actors::{EngineHandle, EngineOptions, Env};
use leasehold_backend::{ManualClock, SeededEntropy};
use leasehold_contract::{ReadStats, Stats};
use leasehold_core::ids::ExecutionId;
use leasehold_core::partition::PartitionConfig;
use leasehold_link::Pipes;
use leasehold_memory::{MemoryBackend, MemoryStore};
use std::sync::Arc;
use std::time::Duration;

const PARTITIONS: PartitionConfig =
    PartitionConfig { num_flow_partitions: 6, num_budget_partitions: 1, num_quota_partitions: 1 };

#[tokio::test]
async fn any_node_shows_the_same_numbers_at_rest_and_a_missing_one_is_named() {
    let (clock, entropy) = (Arc::new(ManualClock::new(START)), Arc::new(SeededEntropy::new(3)));
    let (store, pipes) = (MemoryStore::new().with_outside_writers(), Pipes::new(clock.clone()));
    let (mut sites, mut backends) = (Vec::new(), Vec::new());
    for name in ["ash", "birch", "cedar"] {
        let mut member = ClusterOptions::new(pipes.at(name), name);
        member.settle = Duration::from_millis(500);
        let backend = Arc::new(MemoryBackend::new(store.clone(), clock.clone()));
        let heartbeat_every = Duration::from_secs(1);
        let options = EngineOptions { partitions: PARTITIONS, heartbeat_every, ..EngineOptions::default() };
        let env = Env::new(backend.clone(), clock.clone(), entropy.clone(), options).clustered(member);
        sites.push(Site::over(EngineHandle::start(env).await.unwrap(), clock.clone(), |_| {}));
        backends.push(backend);
    }
    for _ in 0..120 {
        clock.advance(50);
        settle().await;
    }
    for report in sites.iter().map(|site| site.engine.cluster_report().unwrap()) {
        assert!(report.is_balanced && report.served > 1, "{report:?}");
    }
    let door = &sites[0];
    let work = async {
        for number in 0..24_u16 {
            let id = ExecutionId::from_parts(number % 6, uuid::Uuid::from_u128(u128::from(number) + 1));
            door.submit(door.client.submit("mail.send", "").lane("mail").execution_id(id)).await;
            match number / 6 {
                0 | 1 => door.fail("mail", &format!("port {number} refused")).await,
                2 => door.complete("mail", "sent").await,
                _ => {}
            }
        }
        door.engine.read_stats(ReadStats { wait_ms: Some(20_000), ..ReadStats::default() }).await.unwrap()
    };
    let total = timed(&clock, Box::pin(work)).await.total;
    assert_eq!((total.last_hour.failed, total.last_hour.completed, total.runnable), (12, 6, 6));

    let viewers: Vec<_> = sites.iter().map(|site| site.person("ann", &[], "operator")).collect();
    for (address, part) in [("/", "12"), ("/errors", "12"), ("/lanes", "12"), ("/executions?state=failed", "port 11")] {
        let first = viewers[0].get(address).await;
        first.says(part);
        for viewer in &viewers[1..] {
            assert_eq!(viewer.get(address).await.page(), first.page(), "{address}");
        }
        assert!(!first.page().contains("cedar"), "{}", first.page());
    }

    backends[2].crash();
    pipes.remove("cedar");
    sites[2].engine.crash().await;
    for address in ["/", "/errors", "/lanes", "/system"] {
        timed(&clock, Box::pin(viewers[0].get(address))).await.says("cedar at cedar");
    }
}
