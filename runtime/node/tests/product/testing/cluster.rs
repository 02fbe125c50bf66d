//! The test kit's cluster, and stored state in the kit.

use super::{DAY, panic_of};
use leasehold::testing::{TestCluster, TestNode};
use leasehold::{HookError, Live, LiveActor, LiveContext, Method, Node, Steps, StopReason, Stored, TaskDef};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::Notify;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Profile {
    moves: u64,
    ticks: u64,
    /// The reasons for which its stop hook has run.
    stops: Vec<String>,
}

struct Player {
    profile: Stored<Profile>,
}

const MOVE: Method<Player, (), u64> = Method::new("move");
const PROFILE: Method<Player, (), Profile> = Method::new("profile");
/// Moves, and passes the rest of the list to the first player on it.
const PASS: Method<Player, Vec<String>> = Method::new("pass");
const TICK_EVERY: Method<Player, Duration> = Method::new("tick_every");
const TICK: Method<Player> = Method::new("tick");
const ECHO: Method<Player, Ticket, Ticket> = Method::new("echo");

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Ticket {
    seat: u32,
    #[serde(skip)]
    is_checked: bool,
}

impl LiveActor for Player {
    const NAME: &str = "player";

    async fn start(context: &mut LiveContext<Self>) -> Result<Self, HookError> {
        Ok(Self { profile: context.stored().await? })
    }

    async fn on_stop(me: &mut Live<Self>) -> Result<(), HookError> {
        let reason: StopReason = me.stop_reason().ok_or("a stop hook has a reason")?;
        Ok(me.profile.update(|profile| profile.stops.push(format!("{reason:?}")))?)
    }
}

async fn make_move(me: &mut Live<Player>, (): ()) -> anyhow::Result<u64> {
    me.profile.update(|profile| profile.moves += 1)?;
    Ok(me.profile.moves)
}

async fn pass(me: &mut Live<Player>, mut others: Vec<String>) -> anyhow::Result<()> {
    make_move(me, ()).await?;
    if !others.is_empty() {
        me.tell(Player::at(others.remove(0)), PASS, others)?;
    }
    Ok(())
}

async fn set_up(node: &Node) -> anyhow::Result<()> {
    let players = node.live_actor::<Player>().method(MOVE, make_move).method(PASS, pass);
    let players = players
        .method(PROFILE, async |me: &mut Live<Player>, ()| anyhow::Ok(Profile::clone(&me.profile)))
        .method(ECHO, async |_: &mut Live<Player>, ticket| anyhow::Ok(ticket))
        .method(TICK, async |me: &mut Live<Player>, ()| me.profile.update(|profile| profile.ticks += 1))
        .method(TICK_EVERY, async |me: &mut Live<Player>, period| {
            me.every("tick", period, TICK, ());
            // A pending timer keeps the player from becoming idle.
            me.after("stay", DAY * 365, MOVE, ());
            anyhow::Ok(())
        });
    Ok(players.start()?)
}

fn names() -> Vec<String> {
    (0..24).map(|number| format!("player-{number}")).collect()
}

async fn profile(node: &TestNode, name: &str) -> Profile {
    node.client().live(Player::at(name)).ask(PROFILE, ()).await.unwrap()
}

#[tokio::test]
async fn a_crash_keeps_stored_state_and_runs_no_stop_hook() {
    let mut cluster = TestCluster::start(3, set_up).await;
    let ann = cluster.client().live(Player::at("ann"));
    for moves in 1..=3 {
        assert_eq!(ann.ask(MOVE, ()).await.unwrap(), moves);
        cluster.crash(cluster.owner(&ann.address())).await;
    }

    // No node is left, but the store is.
    assert_eq!(cluster.add(set_up).await, 3);
    assert_eq!(profile(&cluster, "ann").await, Profile { moves: 3, ..Profile::default() });
    assert_eq!(panic_of(cluster.crash(0)).await, "node 0 is not running; the running nodes are [3]");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rolling_deploy_moves_every_actor_and_fails_no_call() {
    let mut cluster = TestCluster::start(2, set_up).await;
    let players: Vec<_> = names().iter().map(|name| cluster.client().live(Player::at(name))).collect();
    let is_deployed = AtomicBool::new(false);
    let play = async {
        let mut moves = 0;
        while !is_deployed.load(Ordering::Relaxed) {
            moves += 1;
            for player in &players {
                assert_eq!(player.ask(MOVE, ()).await.unwrap(), moves);
            }
        }
    };
    let deploy = async {
        for player in &players {
            player.ask(PROFILE, ()).await.unwrap();
        }
        for old in 0..2 {
            cluster.add(set_up).await;
            assert_eq!(cluster.stop(old).await, leasehold::embed::ShutdownReport::default());
        }
        is_deployed.store(true, Ordering::Relaxed);
    };
    tokio::join!(play, deploy);

    let owners: BTreeSet<_> = players.iter().map(|player| cluster.owner(&player.address())).collect();
    assert_eq!(owners, [2, 3].into());
    for name in names() {
        assert!(!profile(&cluster, &name).await.stops.is_empty(), "the stop hook of {name} has not been saved");
    }
}

#[tokio::test]
async fn every_call_of_the_clusters_client_is_encoded() {
    let cluster = TestCluster::start(1, set_up).await;
    let echo = |node: &Node| node.client().live(Player::at("ann")).ask(ECHO, Ticket { seat: 7, is_checked: true });
    assert_eq!(echo(&cluster).await.unwrap(), Ticket { seat: 7, is_checked: false });
}

#[tokio::test]
async fn the_timers_of_two_actors_fire_across_each_others_skips() {
    let cluster = TestCluster::start(1, set_up).await;
    for (name, hours) in [("ann", 2), ("bob", 5)] {
        cluster.client().live(Player::at(name)).ask(TICK_EVERY, Duration::from_hours(hours)).await.unwrap();
    }
    cluster.advance(Duration::from_hours(11)).await;
    assert_eq!((profile(&cluster, "ann").await.ticks, profile(&cluster, "bob").await.ticks), (5, 2));
}

/// Passes a message through all players, and checks that `settle` has waited for the last.
async fn settle_after_a_relay(node: &TestNode) {
    let names = names();
    for round in 1..=5 {
        node.client().live(Player::at("first")).tell(PASS, names.clone()).await.unwrap();
        node.settle().await;
        assert_eq!(profile(node, &names[names.len() - 1]).await.moves, round);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn settling_waits_for_commits_and_outboxes() {
    let node = TestNode::start().await;
    set_up(&node).await.unwrap();
    settle_after_a_relay(&node).await;
    settle_after_a_relay(&*TestCluster::start(3, set_up).await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn skipped_time_fires_the_timers_of_all_nodes_and_moves_nothing() {
    let cluster = TestCluster::start(3, set_up).await;
    for name in names() {
        cluster.client().live(Player::at(name)).ask(TICK_EVERY, DAY).await.unwrap();
    }
    cluster.advance(DAY * 5 + DAY / 2).await;
    for name in names() {
        assert_eq!(profile(&cluster, &name).await, Profile { ticks: 5, ..Profile::default() });
    }
}

#[tokio::test]
async fn fast_forward_passes_over_a_fast_tick() {
    let node = TestNode::start().await;
    set_up(&node).await.unwrap();
    node.client().live(Player::at("ann")).ask(TICK_EVERY, Duration::from_millis(250)).await.unwrap();

    let began = node.now();
    node.fast_forward(DAY * 14).await;
    assert_eq!(node.now().since(began) / 86_400_000, 14);
    let ticks = profile(&node, "ann").await.ticks;
    assert!((1..1000).contains(&ticks), "{ticks}");
}

#[tokio::test]
async fn a_workflow_survives_the_crash_of_its_workers_node() {
    const ORDER: TaskDef<(), u32> = TaskDef::new("order");
    let mut cluster = TestCluster::start(2, set_up).await;
    let started = Arc::new(Notify::new());
    let hang = {
        let started = started.clone();
        move |()| {
            started.notify_one();
            std::future::pending::<u32>()
        }
    };
    cluster.node(0).worker("shop").task(ORDER, hang).start().await.unwrap();
    let order = cluster.client().submit_task(ORDER, &()).await.unwrap();
    started.notified().await;
    cluster.crash(0).await;

    let ship = async |(), steps: Steps| {
        // tidy: sleep because the test's clock skips it
        steps.sleep("cool-off", DAY * 14).await?;
        anyhow::Ok(4711)
    };
    cluster.node(1).worker("shop").task(ORDER, ship).start().await.unwrap();
    assert_eq!(cluster.output(&order).await, Ok(4711));
}
