//! Any node answers the operations that need an owner's memory: counts, logs, tails and retention.

use super::{CONFIG, Cluster, LEASE_MS};
use crate::fixture::{cancellation, settle, spawn};
use leasehold_contract::{
    AppendFrame, EventFamily, EventItem, Events, Executions, FollowExecution, FollowItem, Frame, JsonText, PutActor,
    ReadLaneDemand, ReadStats, Retention, SetRetention, Stats, Streams, Subscribe, TailStream, WatchActor,
};
use leasehold_core::ids::{ExecutionId, LaneId};
use leasehold_core::partition::Partition;
use leasehold_core::record::RecordKey;

async fn end(cluster: &Cluster, owner: usize) -> ExecutionId {
    let execution_id = cluster.create(owner, owner).await;
    cluster.engine(owner).cancel_execution(cancellation(execution_id)).await.unwrap();
    execution_id
}

#[tokio::test]
async fn counts_cover_all_nodes_and_are_not_exact_while_one_is_missing() {
    let cluster = Cluster::of(3).await;
    for (owner, lane) in [(0, "a"), (1, "a"), (1, "c"), (2, "b"), (2, "a")] {
        let mut args = cluster.nodes[0].create_args(cluster.id_at(owner));
        args.lane_id = LaneId::new(lane);
        cluster.engine(0).create_execution(args).await.unwrap();
    }
    let (engine, args) = (cluster.engine(0), ReadStats { limit: Some(2), wait_ms: Some(1000), ..ReadStats::default() });
    let stats = cluster.time(engine.read_stats(args.clone())).await.0.unwrap();
    assert_eq!((stats.exact, stats.total.runnable, stats.next), (true, 5, Some(LaneId::new("b"))));
    assert_eq!(stats.items.iter().map(|lane| lane.runnable).collect::<Vec<_>>(), [3, 1]);
    let demand = || engine.read_lane_demand(ReadLaneDemand::new(LaneId::new("a")));
    assert_eq!(demand().await.unwrap().demand, 3);
    cluster.kill(2).await;
    let stats = engine.read_stats(args).await.unwrap();
    assert_eq!((stats.exact, stats.missing_nodes), (false, vec!["2 at 2".to_owned()]));
    let refusal = demand().await.unwrap_err();
    assert_eq!(refusal.to_string(), "resource_exhausted: no response from node 2 at 2");
    assert!(refusal.is_retryable());
}

#[tokio::test]
async fn throughput_and_its_window_agree_after_a_node_has_come_or_gone() {
    let mut cluster = Cluster::of(2).await;
    let hour = async |cluster: &Cluster, door| {
        let stats = cluster.engine(door).read_stats(ReadStats::default()).await.unwrap();
        (stats.total.last_hour.created, stats.window_ms)
    };
    for owner in [0, 1] {
        cluster.create(0, owner).await;
    }
    cluster.pass(6000).await;
    let before = hour(&cluster, 0).await;
    cluster.join(|_| {}).await;
    assert_eq!((before.0, hour(&cluster, 0).await, hour(&cluster, 2).await), (2, before, before));

    cluster.kill(1).await;
    while cluster.report(0).links.len() > 1 {
        cluster.pass(50).await;
    }
    cluster.create(0, 0).await;
    cluster.pass(1000).await;
    assert_eq!([hour(&cluster, 0).await, hour(&cluster, 2).await], [(1, 1000); 2]);
}

#[tokio::test]
async fn a_subscription_misses_nothing_over_a_move_a_cut_and_a_crash() {
    let cluster = Cluster::of(3).await;
    end(&cluster, 1).await;
    let from_now = Subscribe { family: Some(EventFamily::Completion), ..Subscribe::default() };
    let mut feed = cluster.engine(0).subscribe_events(from_now).await.unwrap();
    let mut ended = vec![end(&cluster, 1).await];
    cluster.leave(1).await;
    ended.extend([end(&cluster, 0).await, end(&cluster, 2).await]);
    cluster.pipes.cut("2", "0");
    ended.push(end(&cluster, 2).await);
    cluster.kill(2).await;
    cluster.pass(LEASE_MS + 600).await;
    ended.push(end(&cluster, 0).await);
    let mut seen = Vec::new();
    while seen.len() < ended.len() {
        if let EventItem::Event(event) = cluster.time(feed.next()).await.0.unwrap().unwrap() {
            seen.extend(event.execution_id);
        }
    }
    seen.sort();
    ended.sort();
    assert_eq!(seen, ended);
}

#[tokio::test]
async fn followers_and_tails_get_each_frame_once_wherever_the_owner_goes() {
    let cluster = Cluster::of(2).await;
    let id = cluster.create(1, 1).await;
    let task = cluster.nodes[1].claim().await;
    let append = AppendFrame::new(id, task.claimed.fence(), [Frame::new("x")]);
    let mut followers = Vec::new();
    for door in [0, 1] {
        let mut feed = cluster.engine(door).follow_execution(FollowExecution::new(id)).await.unwrap();
        followers.push(spawn(async move {
            let mut frames = Vec::new();
            while let Some(followed) = feed.next().await {
                if let FollowItem::Frame(frame) = followed.unwrap().item {
                    frames.push(frame.id.seq);
                }
            }
            frames
        }));
    }
    let (engine, mut args) = (cluster.engine(0), TailStream::new(id, 0));
    args.block_ms = Some(10_000);
    let tail = spawn(async move { engine.tail_stream(args).await });
    settle().await;
    cluster.engine(1).append_frame(append.clone()).await.unwrap();
    let (page, ms) = cluster.time(tail).await;
    assert_eq!((page.unwrap().unwrap().frames.len(), ms), (1, 0));
    cluster.leave(1).await;
    cluster.engine(1).append_frame(append).await.unwrap();
    cluster.complete(1, &task).await.unwrap();
    for follower in followers {
        assert_eq!(cluster.time(follower).await.0.unwrap(), [1, 2]);
    }
}

#[tokio::test]
async fn retention_removes_the_ends_of_every_node_and_follows_the_system_partition() {
    let cluster = Cluster::of(3).await;
    let stored = || {
        let keys = CONFIG.flows().flat_map(|at| cluster.store.keys(at).0);
        keys.filter(|key| matches!(key, RecordKey::Execution(_))).count()
    };
    let keeper = (0..3).find(|node| cluster.serves(*node, Partition::SYSTEM)).unwrap();
    let others = [(keeper + 1) % 3, (keeper + 2) % 3];
    let rule = SetRetention { max_age_ms: Some(5000), ..SetRetention::default() };
    cluster.engine(others[0]).set_retention(rule).await.unwrap();
    // A node that has inherited partitions removes nothing in its first minute.
    cluster.pass(61_000).await;
    for leaves in [false, true] {
        for owner in others {
            end(&cluster, owner).await;
        }
        if leaves {
            cluster.leave(keeper).await;
        }
        cluster.pass(4000).await;
        assert_eq!(stored(), 2);
        cluster.pass(if leaves { 12_000 } else { 4000 }).await;
        assert_eq!(stored(), 0);
    }
}

#[tokio::test]
async fn the_watchers_of_an_actor_get_each_last_state_over_a_move_and_a_crash() {
    let cluster = Cluster::of(3).await;
    let mut actors = Vec::new();
    for (door, owner) in [(0, 1), (1, 1), (0, 2)] {
        let mut keys = (0..100).map(|key| WatchActor::new("cart", format!("{door}-{key}")));
        let home = |args: &WatchActor| args.address().unwrap().subject().partition(&CONFIG);
        let args = keys.find(|args| cluster.serves(owner, home(args))).unwrap();
        let put = PutActor::new("cart", &args.key, JsonText::new("{}").unwrap());
        let mut feed = cluster.engine(door).watch_actor(args).await.unwrap();
        assert_eq!(feed.next().await.unwrap().unwrap().version, None);
        actors.push((put, feed));
    }
    for event in ["calm", "move", "crash"] {
        if event == "move" {
            cluster.leave(1).await;
        } else if event == "crash" {
            cluster.kill(2).await;
            cluster.pass(LEASE_MS + 600).await;
        }
        for (put, feed) in &mut actors {
            let stored = cluster.engine(0).put_actor(put.clone()).await.unwrap();
            put.if_version = stored.version;
            assert_eq!(cluster.time(feed.next()).await.0.unwrap().map(Into::into), Ok(stored), "{event}");
        }
    }
}
