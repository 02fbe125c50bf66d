//! Polls on a store whose commits take longer than a poll waits for work.

use super::Cluster;
use leasehold_contract::{CreateExecution, CreateQuotaPolicy, Executions, PollTasks, Quotas, Work};
use leasehold_core::ids::{ExecutionId, QuotaPolicyId};
use leasehold_core::partition::Partition;
use leasehold_memory::CommitFault;

const QUOTA: QuotaPolicyId = QuotaPolicyId::from_uuid(uuid::Uuid::nil());

impl Cluster {
    fn slow_down(&self, commit_ms: u64) {
        for node in &self.nodes {
            node.plan.calm();
            (0..1000).for_each(|_| node.plan.next_commit(CommitFault::DelayBefore(commit_ms)));
        }
    }

    /// Polls, and returns the number of tasks.
    async fn count_polled(&self, door: usize, max_wait_ms: u64) -> usize {
        let poll = PollTasks { lease_ttl_ms: 600_000, ..self.nodes[door].poll(4, max_wait_ms) };
        self.time(self.engine(door).poll_tasks(poll)).await.0.unwrap().len()
    }

    async fn undelivered(&self) -> u64 {
        let mut sum = 0;
        for node in &self.nodes {
            let text = node.engine.metrics().await;
            let count = text.lines().find_map(|line| line.strip_prefix("leasehold_undelivered_claims_total"));
            sum += count.unwrap().rsplit(' ').next().unwrap().parse::<u64>().unwrap();
        }
        sum
    }
}

#[tokio::test]
async fn polls_waste_no_claim_on_slow_commits() {
    for (owners, door, has_quota) in [(1, 0, false), (1, 0, true), (2, 0, true), (2, 2, false)] {
        let mut cluster = Cluster::of(owners).await;
        if door == owners {
            cluster.join(|member| member.weight = 0.0).await;
        }
        let node = &cluster.nodes[0];
        let policy = CreateQuotaPolicy { max_concurrent: 100, ..CreateQuotaPolicy::new(QUOTA) };
        node.engine.create_quota_policy(policy).await.unwrap();
        for number in 0..48 {
            let policy_json = has_quota.then(|| format!(r#"{{"quota_policy_id":"{QUOTA}"}}"#).into());
            let id = ExecutionId::from_parts(number % 6, cluster.entropy.uuid());
            node.engine.create_execution(CreateExecution { policy_json, ..node.create_args(id) }).await.unwrap();
        }
        cluster.slow_down(2200);
        for max_wait_ms in [0, 2000, 0, 2000] {
            assert!(cluster.count_polled(door, max_wait_ms).await > 0, "{owners} {door} {has_quota}");
        }
        cluster.pass(5000).await;
        assert_eq!(cluster.undelivered().await, 0, "{owners} {door} {has_quota}");
    }
}

#[tokio::test]
async fn a_poll_with_a_few_tasks_waits_for_the_first_large_claim_at_a_peer() {
    let cluster = Cluster::of(2).await;
    for number in 0..6 {
        let count = if cluster.engine(0).router().routes().get(Partition::flow(number)).is_some() { 1 } else { 4 };
        for _ in 0..count {
            let id = ExecutionId::from_parts(number, cluster.entropy.uuid());
            cluster.engine(0).create_execution(cluster.nodes[0].create_args(id)).await.unwrap();
        }
    }
    cluster.pass(1000).await;
    cluster.nodes[1].plan.next_commit(CommitFault::DelayBefore(2200));
    let poll = PollTasks { lease_ttl_ms: 600_000, ..cluster.nodes[0].poll(15, 2000) };
    assert_eq!(cluster.time(cluster.engine(0).poll_tasks(poll)).await.0.unwrap().len(), 15);
    assert_eq!(cluster.undelivered().await, 0);
}

#[tokio::test]
async fn the_wait_for_a_claim_is_bounded() {
    for (lease_ttl_ms, wait_ms) in [(600_000, 20_000), (9000, 6000)] {
        let cluster = Cluster::of(1).await;
        cluster.create(0, 0).await;
        cluster.slow_down(60_000);
        let poll = PollTasks { lease_ttl_ms, ..cluster.nodes[0].poll(4, 0) };
        let (tasks, ms) = cluster.time(cluster.engine(0).poll_tasks(poll)).await;
        assert_eq!((tasks.unwrap().len(), ms), (0, wait_ms));
    }
}
