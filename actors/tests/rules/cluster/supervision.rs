//! The supervision tree through moves, and through panics in the tasks of a cluster.

use super::{ALL, CONFIG, Cluster, LEASE_MS, SETTLE_MS};
use crate::deferred::label;
use crate::fixture::settle;
use crate::supervision::{Callers, alive_tasks};
use leasehold_actors::cluster::PlacementOverrides;
use leasehold_core::command::Defer;
use leasehold_core::ids::ExecutionId;
use leasehold_core::partition::Partition;
use leasehold_core::record::{AT_ONCE, Timer};
use std::collections::BTreeSet;

impl Cluster {
    async fn wish_drained(&self, node: usize) {
        let drained: BTreeSet<_> = self.report(node).node.into_iter().collect();
        PlacementOverrides::change(&self.nodes[0].store_view(), |wishes| wishes.drained.clone_from(&drained))
            .await
            .unwrap();
    }
}

#[tokio::test]
async fn a_thousand_moves_leave_no_actor_or_task_of_an_old_epoch() {
    let cluster = Cluster::of(2).await;
    let mut tasks = BTreeSet::new();
    for round in 0..=1000_usize.div_ceil(ALL) {
        cluster.wish_drained(round % 2).await;
        for _ in 0..20 {
            cluster.clock.advance(200);
            settle().await;
        }
        assert_eq!(cluster.served()[1 - round % 2], ALL, "round {round}");
        let running = async || {
            let tree = cluster.nodes[0].tree().await;
            ["partition", "partition/reconciler/timers", "partition/reconciler/delivery"].map(|kind| tree[kind].running)
        };
        assert_eq!(running().await, [ALL as u64, 0, 0], "round {round}");
        tasks.insert(alive_tasks());
        // A timer with a command for the next partition starts two children.
        for Partition { index, .. } in CONFIG.flows() {
            let next = ExecutionId::from_parts((index + 1) % 6, uuid::Uuid::nil());
            let timer = Defer::new(Partition::flow(index)).set(Timer::new(AT_ONCE, b"label", label(next, "fired")));
            cluster.engine(0).router().submit(timer).await.unwrap();
        }
        settle().await;
        assert_eq!(running().await, [ALL as u64, 6, 6], "round {round}");
    }
    assert!(tasks.last().unwrap() - tasks.first().unwrap() < ALL, "{tasks:?}");
    for node in &cluster.nodes {
        node.engine.shutdown().await;
    }
    settle().await;
    assert_eq!(alive_tasks(), 0);
}

#[tokio::test]
async fn whichever_call_of_a_receiver_panics_the_cluster_serves_again() {
    let mut kinds = BTreeSet::new();
    for calls in 0.. {
        let mut cluster = Cluster::new();
        cluster.partitions.num_flow_partitions = 1;
        cluster.store = cluster.store.with_joint_reads();
        cluster.join(|_| {}).await;
        cluster.join(|_| {}).await;
        let labelled = Callers::of(&cluster.nodes[0]).submit().await;
        let plan = cluster.nodes[1].plan.clone();
        plan.panic_after(calls);
        // A new member makes the rebalancer read the store.
        cluster.join(|member| member.weight = 0.0).await;
        cluster.wish_drained(0).await;
        cluster.nodes[0].pass(SETTLE_MS / 1000).await;
        Callers::of(&cluster.nodes[0]).drain(labelled).await;
        plan.calm();
        cluster.nodes[0].pass(2 * LEASE_MS / 1000).await;
        assert_eq!(cluster.served(), [0, 4, 0], "call {calls}");
        let failed = cluster.nodes[0].failed_by("an injected panic").await;
        let has_panicked = plan.injected().contains_key("store_panic");
        assert_eq!(has_panicked, !failed.is_empty(), "call {calls}");
        kinds.extend(failed);
        if !has_panicked {
            break;
        }
    }
    assert!(kinds.contains("duty/cluster") && kinds.contains("task/peer"), "{kinds:?}");
}
