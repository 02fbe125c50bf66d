//! Fair turns beside limits, requirements and crashes, and the flood of a full quota key.

use crate::fixture::{Fixture, completion, settle};
use crate::order::{QUOTA, job};
use leasehold_contract::{
    Controls, CreateExecution, CreateQuotaPolicy, DescribeLane, Executions, Leases, PollTasks, Quotas,
    ResumeQuotaPolicy, StopQuotaPolicy, Task, Work,
};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::command::OrderShares;
use leasehold_core::ids::{LaneId, Namespace};
use serde_json::{Value, json};
use std::collections::BTreeMap;

const PARTITIONS: u16 = 32;

async fn node(max_concurrent: u64) -> Fixture {
    let node = Fixture::with(|options| {
        let partitions = &mut options.partitions;
        (partitions.num_flow_partitions, partitions.num_quota_partitions) = (PARTITIONS, 1);
    })
    .await;
    let quota = CreateQuotaPolicy { max_concurrent, ..CreateQuotaPolicy::new(QUOTA) };
    node.engine.create_quota_policy(quota).await.unwrap();
    node
}

/// Creates executions over all partitions, with this name as their kind and namespace.
async fn submit(node: &Fixture, name: &str, count: u16, policy: Value) {
    let create = |number| {
        node.engine.create_execution(CreateExecution {
            execution_kind: name.into(),
            namespace: Namespace::try_new(name).unwrap(),
            policy_json: Some(policy.to_string().into()),
            ..job(node, number % PARTITIONS, 0)
        })
    };
    futures::future::try_join_all((0..count).map(create)).await.unwrap();
    node.pass(1).await;
}

async fn poll(node: &Fixture, credits: u32, wait_ms: u64) -> Vec<Task> {
    let capabilities = CapabilitySet::parse_offered(["gpu"]).unwrap();
    let tasks = node.engine.poll_tasks(PollTasks { capabilities, ..node.poll(credits, wait_ms) }).await.unwrap();
    rest(node).await;
    tasks
}

async fn rest(node: &Fixture) {
    settle().await;
    node.engine.limits_settled().await;
}

/// Runs so many executions one after another, and counts those of `b`.
async fn share_of_b(node: &Fixture, count: usize) -> usize {
    let mut share = 0;
    for _ in 0..count {
        let task = poll(node, 1, 1000).await.remove(0);
        share += usize::from(&*task.execution_kind == "b");
        node.engine.complete_execution(completion(&task)).await.unwrap();
        rest(node).await;
    }
    share
}

#[tokio::test]
async fn one_execution_beside_a_flood_of_two_thousand_is_among_the_next_claims() {
    let node = node(1).await;
    submit(&node, "a", 2000, json!({"fair_key": "a"})).await;
    assert_eq!(poll(&node, 8, 0).await.len(), 8);
    submit(&node, "b", 1, json!({})).await;
    assert_eq!(share_of_b(&node, 2).await, 1);
}

#[tokio::test]
async fn a_full_key_is_set_aside_in_a_few_claims_with_one_free_slot_as_with_six() {
    for (cap, free) in [(7, 1), (2, 6)] {
        let node = node(cap.into()).await;
        for (key, count) in [("a", 200), ("b", 1)] {
            submit(&node, key, count, json!({"quota_policy_id": QUOTA, "quota_key": key})).await;
        }
        assert_eq!(poll(&node, cap, 0).await.len(), cap as usize);
        let mut tasks = Vec::new();
        for _ in 0..4 {
            tasks.extend(poll(&node, free, 0).await);
        }
        assert_eq!(tasks.iter().map(|task| &*task.execution_kind).collect::<String>(), "b", "{free}");
    }
}

#[tokio::test]
async fn keys_take_turns_at_a_quota_that_they_share() {
    let node = node(1).await;
    submit(&node, "a", 20, json!({"fair_key": "a", "quota_policy_id": QUOTA})).await;
    let running = poll(&node, 64, 0).await;
    submit(&node, "b", 20, json!({"fair_key": "b", "quota_policy_id": QUOTA})).await;
    assert_eq!((running.len(), poll(&node, 64, 0).await.len()), (1, 0));
    node.engine.complete_execution(completion(&running[0])).await.unwrap();
    assert_eq!(share_of_b(&node, 8).await, 4);
}

#[tokio::test]
async fn the_waiters_of_a_limit_that_opens_do_not_pass_the_other_keys() {
    let node = node(100).await;
    node.engine.stop_quota_policy(StopQuotaPolicy::new(QUOTA)).await.unwrap();
    submit(&node, "a", 10, json!({"fair_key": "a", "quota_policy_id": QUOTA})).await;
    submit(&node, "b", 30, json!({})).await;
    assert_eq!(share_of_b(&node, 12).await, 12);
    node.engine.resume_quota_policy(ResumeQuotaPolicy::new(QUOTA)).await.unwrap();
    rest(&node).await;
    assert_eq!(share_of_b(&node, 8).await, 4);
}

#[tokio::test]
async fn work_with_other_requirements_joins_the_present_round() {
    let node = node(1).await;
    submit(&node, "a", 20, json!({"fair_key": "a"})).await;
    share_of_b(&node, 5).await;
    submit(&node, "b", 20, json!({"routing_requirements": {"required_capabilities": ["gpu"]}})).await;
    assert_eq!(share_of_b(&node, 6).await, 3);
}

#[tokio::test]
async fn earlier_work_gets_its_rounds_after_a_crash() {
    let mut node = node(1).await;
    submit(&node, "a", 10, json!({})).await;
    submit(&node, "b", 10, json!({})).await;
    let order = OrderShares { lane_id: LaneId::new("lane"), off: None, weights: BTreeMap::new() };
    node.engine.router().submit(order).await.unwrap();
    node.crash().await;
    node.pass(3).await;
    assert_eq!(share_of_b(&node, 6).await, 3);
    let lane = node
        .engine
        .describe_lane(DescribeLane { lane_id: LaneId::new("lane"), limit: None, wait_ms: None })
        .await
        .unwrap();
    assert_eq!((lane.fair, lane.is_changing), (true, false));
}
