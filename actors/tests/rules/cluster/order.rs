//! Priority between nodes, for workers with several credits.

use super::Cluster;
use crate::order::{an_hour, claimed_partition, create, job, limited, priorities};
use leasehold_contract::{CreateExecution, PollTasks, Quotas, ReadLaneDemand, Stats, Work};
use leasehold_core::ids::LaneId;
use leasehold_memory::{CallFault, FaultPlan};

impl Cluster {
    fn job(&self, owner: usize, priority: i32) -> CreateExecution {
        job(&self.nodes[0], self.id_at(owner).partition(), priority)
    }

    async fn poll(&self, node: usize, credits: u32) -> Vec<i32> {
        let lanes = ["lane", "other"].map(LaneId::new).into();
        let poll = PollTasks { lanes, lease_ttl_ms: 600_000, ..self.nodes[node].poll(credits, 0) };
        let tasks = self.engine(node).poll_tasks(poll).await.unwrap();
        crate::fixture::settle().await;
        priorities(&tasks)
    }
}

#[tokio::test]
async fn several_credits_take_the_highest_priorities_of_all_nodes() {
    let cluster = Cluster::of(3).await;
    let jobs = [(0, 0), (1, 0), (2, 0), (1, 0), (0, 5), (2, 6), (1, 7), (2, 8), (1, 9), (1, 9), (0, 3), (2, 2)];
    create(&cluster.nodes[0], jobs.map(|(owner, priority)| cluster.job(owner, priority))).await;
    cluster.pass(500).await;
    assert_eq!([cluster.poll(0, 4).await, cluster.poll(0, 4).await], [[9, 9, 8, 7], [6, 5, 3, 2]]);
}

#[tokio::test]
async fn a_higher_priority_is_announced_at_once_and_stale_news_yields_no_lower_one() {
    let cluster = Cluster::of(2).await;
    let jobs = [(1, 0), (1, 0), (0, 5), (0, 5), (1, 9), (1, 9)];
    create(&cluster.nodes[0], jobs.map(|(owner, priority)| cluster.job(owner, priority))).await;
    assert_eq!([cluster.poll(0, 1).await, cluster.poll(1, 1).await], [[9], [9]]);
    let next = cluster.engine(0).poll_tasks(cluster.nodes[0].poll(1, 1000)).await.unwrap();
    assert_eq!(priorities(&next), [5]);
}

#[tokio::test]
async fn a_restarted_owner_hands_out_its_best_work_first_although_a_peer_wanted_the_lane_during_its_start() {
    for door in [1, 2] {
        let mut cluster = Cluster::of(1).await;
        create(&cluster.nodes[0], (0..6).map(|index| job(&cluster.nodes[0], index, index.into()))).await;
        cluster.time(cluster.engine(0).shutdown()).await;
        cluster.join(|node| node.weight = 0.0).await;
        assert_eq!(cluster.time(cluster.poll(1, 1)).await.0, [0; 0]);

        let plan = FaultPlan::new();
        (0..20).for_each(|_| plan.next_ownership(CallFault::Delay(200)));
        (0..300).for_each(|_| plan.next_read(CallFault::Delay(500)));
        let (owner, _) = cluster.time(cluster.start(plan, |_| {})).await;
        cluster.nodes.push(owner);

        let poll = cluster.nodes[door].poll(1, 30_000);
        let (tasks, _) = cluster.time(cluster.engine(door).poll_tasks(poll)).await;
        assert_eq!(priorities(&tasks.unwrap()), [5], "at node {door}");
    }
}

#[tokio::test]
async fn the_first_claim_that_reaches_a_restarted_owner_takes_its_best_work() {
    for urgent in [1, 4] {
        let mut cluster = Cluster::of(1).await;
        create(&cluster.nodes[0], (0..6).map(|index| job(&cluster.nodes[0], index, (index == urgent).into()))).await;
        cluster.time(cluster.engine(0).shutdown()).await;
        cluster.join(|node| node.weight = 0.0).await;
        cluster.join(|_| {}).await;
        assert_eq!(cluster.time(claimed_partition(&cluster.nodes[1])).await.0, urgent);
    }
}

#[tokio::test]
async fn a_lane_at_home_keeps_its_turn_beside_urgent_work_elsewhere() {
    let cluster = Cluster::of(2).await;
    let other = CreateExecution { lane_id: LaneId::new("other"), ..cluster.job(0, 0) };
    create(&cluster.nodes[0], (0..20).map(|_| cluster.job(1, 9)).chain([other])).await;
    cluster.pass(500).await;
    let mut served = Vec::new();
    for _ in 0..9 {
        served.extend(cluster.poll(0, 1).await);
    }
    assert_eq!(served, [9, 9, 9, 9, 9, 9, 9, 0, 9]);
}

#[tokio::test]
async fn the_last_room_of_a_quota_goes_to_the_most_urgent_node() {
    for urgent in 0..3 {
        let cluster = Cluster::of(3).await;
        cluster.engine(0).create_quota_policy(an_hour(1)).await.unwrap();
        let jobs = (0..3).map(|owner| limited(cluster.job(owner, if owner == urgent { 9000 } else { 0 })));
        create(&cluster.nodes[0], jobs).await;
        cluster.pass(500).await;
        assert_eq!(cluster.poll(0, 3).await, [9000], "{urgent}");
    }
}

#[tokio::test]
async fn the_work_of_all_nodes_shares_the_room_of_a_quota_in_the_demand() {
    let cluster = Cluster::of(2).await;
    cluster.engine(0).create_quota_policy(an_hour(3)).await.unwrap();
    create(&cluster.nodes[0], (0..8).map(|at| limited(cluster.job(at % 2, 0)))).await;
    let asked = ReadLaneDemand::new(LaneId::new("lane"));
    let lane = cluster.time(cluster.engine(0).read_lane_demand(asked)).await.0.unwrap();
    assert_eq!((lane.waiting, lane.demand), (8, 3));
}

#[tokio::test]
async fn a_fair_key_or_a_plain_lane_on_a_node_without_workers_gets_its_turns_beside_a_fair_flood() {
    for lane in ["lane", "other"] {
        let cluster = Cluster::of(2).await;
        let flood = || CreateExecution { policy_json: Some(r#"{"fair_key": "a"}"#.into()), ..cluster.job(0, 0) };
        create(&cluster.nodes[0], std::iter::repeat_with(flood).take(30)).await;
        cluster.pass(500).await;
        let late = || CreateExecution { lane_id: LaneId::new(lane), execution_kind: "b".into(), ..cluster.job(1, 0) };
        create(&cluster.nodes[0], std::iter::repeat_with(late).take(10)).await;
        let mut share = 0;
        for _ in 0..12 {
            let poll = PollTasks { lanes: ["lane", "other"].map(LaneId::new).into(), ..cluster.nodes[0].poll(1, 0) };
            share += usize::from(&*cluster.engine(0).poll_tasks(poll).await.unwrap()[0].execution_kind == "b");
            crate::fixture::settle().await;
        }
        assert!((5..=6).contains(&share), "{lane}: {share}");
    }
}
