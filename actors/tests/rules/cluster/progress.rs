//! The findings about a slow store, and about work that waits beside free slots.

use super::Cluster;
use crate::fixture::{settle, spawn};
use leasehold_contract::{
    Controls, CreateExecution, CreateQuotaPolicy, Executions, ListFindings, PollTasks, Quotas, SetLaneState, Stats,
    Work,
};
use leasehold_core::ids::{LaneId, QuotaPolicyId};
use leasehold_core::state::LaneState;
use leasehold_memory::{CallFault, CommitFault};

impl Cluster {
    async fn codes(&self) -> Vec<String> {
        let page = self.time(self.engine(0).list_findings(ListFindings::default())).await.0.unwrap();
        page.items.into_iter().map(|found| found.code).collect()
    }

    async fn is_stalled(&self) -> bool {
        self.codes().await.iter().any(|code| code == "work_stalled")
    }

    fn silence_reads(&self) {
        (0..1000).for_each(|_| self.nodes[0].plan.next_read(CallFault::Delay(20_000)));
    }

    /// Starts a poll at node 0 each second.
    async fn poll_for(&self, seconds: u64) {
        for _ in 0..seconds {
            let engine = self.engine(0);
            let poll = PollTasks { lease_ttl_ms: 600_000, ..self.nodes[0].poll(1, 500) };
            spawn(async move { engine.poll_tasks(poll).await });
            for _ in 0..4 {
                settle().await;
                self.clock.advance(250);
            }
        }
    }
}

#[tokio::test]
async fn slow_commits_of_any_node_are_named_without_a_read_and_one_stall_is_not() {
    let cluster = Cluster::of(2).await;
    for round in 0..5 {
        cluster.nodes[1].plan.next_commit(CommitFault::DelayBefore(2200));
        cluster.time(cluster.create(1, 1)).await;
        cluster.pass(2000).await;
        assert!(round > 0 || cluster.codes().await.iter().all(|code| code != "store_slow"));
    }
    cluster.silence_reads();
    assert_eq!(cluster.codes().await, ["store_slow"]);
    assert!(cluster.engine(1).metrics().await.contains("leasehold_store_seconds{call=\"commit\"} 2.2"));
    cluster.nodes[0].plan.calm();
    cluster.poll_for(60).await;
    assert_eq!(cluster.codes().await, [""; 0]);
}

#[tokio::test]
async fn an_idle_node_names_a_far_store_and_stays_ready() {
    let cluster = Cluster::of(1).await;
    cluster.distance(0, 1000);
    cluster.pass(12_000).await;
    assert_eq!(cluster.codes().await, ["store_slow"]);
    assert_eq!(cluster.engine(0).cluster_readiness(), Some(Ok(())));
}

#[tokio::test]
async fn work_beside_empty_polls_is_named_without_a_read_until_a_poll_gets_a_task() {
    let cluster = Cluster::of(2).await;
    for _ in 0..200 {
        cluster.create(0, 1).await;
    }
    cluster.nodes[1].plan.next_commit(CommitFault::DelayBefore(75_000));
    cluster.poll_for(50).await;
    assert!(!cluster.is_stalled().await);
    cluster.poll_for(15).await;
    cluster.silence_reads();
    assert!(cluster.is_stalled().await);
    cluster.nodes[0].plan.calm();
    cluster.poll_for(15).await;
    assert!(!cluster.is_stalled().await);
}

#[tokio::test]
async fn work_that_a_limit_a_capability_or_a_pause_holds_is_not_stalled() {
    let quota = QuotaPolicyId::from_uuid(uuid::Uuid::nil());
    for (policy, is_paused) in [
        (format!(r#"{{"quota_policy_id":"{quota}"}}"#), false),
        (r#"{"routing_requirements":{"required_capabilities":["gpu"]}}"#.to_owned(), false),
        ("{}".to_owned(), true),
    ] {
        let cluster = Cluster::of(2).await;
        let node = &cluster.nodes[0];
        let one_slot = CreateQuotaPolicy { max_concurrent: 1, ..CreateQuotaPolicy::new(quota) };
        node.engine.create_quota_policy(one_slot).await.unwrap();
        for _ in 0..20 {
            let policy_json = Some(policy.clone().into());
            let create = CreateExecution { policy_json, ..node.create_args(cluster.id_at(1)) };
            node.engine.create_execution(create).await.unwrap();
        }
        if is_paused {
            node.engine.set_lane_state(SetLaneState::new(LaneId::new("lane"), LaneState::Paused)).await.unwrap();
        }
        // The first look starts the census.
        cluster.codes().await;
        cluster.poll_for(70).await;
        cluster.silence_reads();
        assert!(!cluster.is_stalled().await, "{policy}");
    }
}
