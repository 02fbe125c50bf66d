//! The control of fleets on all nodes, and fleets that claim on one.

use crate::nodes::rig::{Node, PATIENCE, Rig, pass, until};
use leasehold_sdk::FleetState::{self, Claiming, Paused, Standby, Stopped};
use leasehold_sdk::{FleetReport, Json, Worker, WorkerBuilder};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// Starts a worker on each node. Its lane has its name, and its handler returns the node's number.
async fn start(rig: &Rig, name: &str, adjust: fn(WorkerBuilder) -> WorkerBuilder) -> Vec<Worker> {
    let mut workers = Vec::new();
    for (number, node) in rig.nodes.iter().enumerate() {
        let builder = WorkerBuilder::embedded(node.engine.clone()).worker_id(name).lanes([name]);
        let builder = builder.worker_instance_id(format!("{name}-{number}"));
        workers.push(adjust(builder).on("where", move || async move { Json(number) }).start().await.unwrap());
    }
    workers
}

/// Returns the node on which a new execution runs.
async fn run(node: &Node, lane: &str) -> usize {
    let id = node.client.submit("where", "").lane(lane).await.unwrap().execution_id;
    node.client.wait(id, PATIENCE).await.unwrap().json().unwrap()
}

fn states(report: FleetReport) -> Vec<FleetState> {
    assert_eq!(report.silent, []);
    report.fleets.iter().map(|fleet| fleet.state).collect()
}

#[tokio::test(start_paused = true)]
async fn a_worker_is_paused_resumed_resized_and_drained_on_all_nodes() {
    for count in [1, 3] {
        let rig = Rig::start(count as u64).await;
        let (node, fleets) = (&rig.nodes[count - 1], rig.nodes[0].client.fleets());
        let (mail, _) = (start(&rig, "mail", |b| b).await, start(&rig, "other", |b| b).await);
        assert_eq!(states(fleets.pause("mail").await.unwrap()), vec![Paused; count]);
        assert_eq!(states(fleets.list().await.unwrap()), [vec![Paused; count], vec![Claiming; count]].concat());
        let id = node.client.submit("where", "").lane("mail").await.unwrap().execution_id;
        assert_eq!(node.client.wait(id, Duration::from_secs(3)).await.unwrap_err().code(), "timeout");
        assert_eq!(states(fleets.resize("mail", 3).await.unwrap()), vec![Paused; count]);
        assert!(mail.iter().all(|worker| worker.status().slots == 3));
        assert_eq!(fleets.resize("mail", 0).await.unwrap_err().code(), "invalid_input");
        assert_eq!(states(fleets.resume("mail").await.unwrap()), vec![Claiming; count]);
        assert!(node.client.wait(id, PATIENCE).await.unwrap().is_success());
        assert_eq!(states(fleets.drain("mail", PATIENCE).await.unwrap()), vec![Stopped; count]);
        assert_eq!(states(fleets.list().await.unwrap()), vec![Claiming; count]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_that_does_not_answer_is_named() {
    let rig = Rig::start(3).await;
    start(&rig, "mail", |b| b).await;
    rig.pipes.freeze(&rig.nodes[2].address);
    // The first call is sent. The second finds the node doubtful.
    for code in ["outcome_unknown", "transport"] {
        let report = rig.nodes[0].client.fleets().pause("mail").await.unwrap();
        let [silent] = &report.silent[..] else { panic!("{report:?}") };
        assert_eq!((Some(silent.node), &silent.address), (rig.nodes[2].engine.identity(), &rig.nodes[2].address));
        assert_eq!((report.fleets.len(), silent.error.code()), (2, code));
    }
}

#[tokio::test(start_paused = true)]
async fn a_single_fleet_follows_its_name_through_a_move_and_a_crash() {
    let rig = Rig::start(3).await;
    let workers = start(&rig, "cron", WorkerBuilder::single).await;
    let first = rig.owner("cron");
    for node in &rig.nodes {
        assert_eq!(run(node, "cron").await, first);
    }
    let expected: Vec<_> = (0..3).map(|node| if node == first { Claiming } else { Standby }).collect();
    assert_eq!(states(rig.nodes[0].client.fleets().resume("cron").await.unwrap()), expected);

    rig.leave(first).await;
    let second = rig.owner("cron");
    assert!(second != first && workers[first].fleet().is_on_standby());
    assert_eq!(run(&rig.nodes[first], "cron").await, second);

    rig.crash(second).await;
    let third = 3 - first - second;
    until("it is taken over", || rig.nodes[third].engine.router().routes().unserved().is_empty()).await;
    assert_eq!(run(&rig.nodes[third], "cron").await, third);
}

#[tokio::test(start_paused = true)]
async fn a_single_fleet_on_a_frozen_node_stands_by_before_the_next_claims() {
    let rig = Rig::start(2).await;
    let workers = start(&rig, "cron", WorkerBuilder::single).await;
    let (first, claims) = (rig.owner("cron"), |node: usize| !workers[node].fleet().is_on_standby());
    pass(Duration::from_millis(200)).await;
    assert!(claims(first));
    rig.freeze(first);
    until("the other claims", || claims(1 - first)).await;
    assert!(!claims(first));
}

#[tokio::test(start_paused = true)]
async fn tasks_that_are_being_claimed_as_the_store_restarts_do_not_wait_for_their_leases() {
    const TASK: leasehold_sdk::TaskDef<u32> = leasehold_sdk::TaskDef::new("task");
    for seed in 0..8 {
        let rig = Rig::start(2).await;
        let node = &rig.nodes[0];
        let submissions =
            (0..200).map(|number| node.client.submit_task(TASK, &number).idempotency_key(number.to_string()).untyped());
        assert!(node.client.submit_many(submissions).await.iter().all(Result::is_ok));
        rig.slow_commits(seed);
        rig.pipes.delay(&rig.nodes[1].address, &node.address, 100);

        // The only worker claims on both nodes.
        let runs = Arc::new(Mutex::new(Vec::new()));
        let recorded = runs.clone();
        let task = move |number: u32| {
            recorded.lock().unwrap().push(number);
            pass(Duration::from_millis(100))
        };
        WorkerBuilder::embedded(node.engine.clone()).slots(16).task(TASK, task).start().await.unwrap();
        pass(Duration::from_millis(300 + seed * 170)).await;
        rig.restart_store().await;

        // A worker's lease lasts 30 seconds.
        pass(Duration::from_secs(25)).await;
        runs.lock().unwrap().sort_unstable();
        let runs = runs.lock().unwrap().clone();
        assert_eq!(runs, (0..200).collect::<Vec<_>>(), "seed {seed}");
    }
}
