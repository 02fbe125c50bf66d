//! A node meets a scripted peer, which sends and answers what a sound one would not.

use super::{ALL, Cluster, LEASE_MS, SETTLE_MS};
use crate::fixture::{cancellation, settle, spawn};
use bytes::Bytes;
use futures::future::{BoxFuture, pending, ready};
use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt, stream};
use leasehold_actors::apps::live::{
    self, ActorOptions, Definition, HookError, Inputs, Instance, Message, Reply, Route,
};
use leasehold_actors::cluster::{NodeInfo, shared_secret};
use leasehold_backend::{Clock, Lifecycle, Membership, Ownership};
use leasehold_contract::{EngineError, EngineResult, Executions, PollTasks, Reads, Work};
use leasehold_core::command::Operation;
use leasehold_core::ids::{ExecutionId, NodeId};
use leasehold_core::partition::Partition;
use leasehold_core::wire::{self, Commands, Outcome};
use leasehold_link::{Answer, Channel, Endpoint, Handler, Link};
use leasehold_memory::CommitFault;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

const ADDRESS: &str = "scripted";

/// A member beside node 0. It refuses every offer, misses every claim and garbles its answers to commands.
struct Peer {
    node: NodeId,
    link: Link,
    /// The route and the monotonic time of each request.
    requests: Arc<Mutex<Vec<(String, Duration)>>>,
    /// True if offers get no answer at all.
    ignores_offers: Arc<AtomicBool>,
    /// The messages that it has accepted for live actors. It rejects item 2 until it has item 3.
    told: Arc<Mutex<Vec<u32>>>,
}

#[derive(Serialize, Deserialize)]
struct ToActor {
    kind: String,
    key: String,
    call: MethodCall,
    is_ask: bool,
    forwarded_from: u64,
    /// This peer accepts none of them.
    #[serde(default)]
    followers: Vec<MethodCall>,
    stamp: Option<Value>,
}

#[derive(Serialize, Deserialize)]
struct MethodCall {
    method: String,
    argument: Bytes,
}

fn answer(value: impl Serialize) -> Bytes {
    wire::encode(&EngineResult::Ok(value)).unwrap()
}

impl Peer {
    /// Joins the cluster, and names these groups of ready work once.
    async fn join(cluster: &Cluster, groups: Value) -> Self {
        let (store, node) = (cluster.nodes[0].store_view(), NodeId::from_uuid(cluster.entropy.uuid()));
        let roster = store.roster().await.unwrap();
        let mut card = NodeInfo::decode(roster.members[0].card.as_ref().unwrap()).unwrap();
        ADDRESS.clone_into(&mut card.address);
        store.register_node(node, LEASE_MS).await.unwrap();
        store.publish_card(node, &serde_json::to_vec(&card).unwrap()).await.unwrap();
        let endpoint = Endpoint {
            network: cluster.pipes.at(ADDRESS),
            clock: cluster.clock.clone(),
            entropy: cluster.entropy.clone(),
            store: store.prepare(&cluster.partitions).await.unwrap().store_id,
            node,
            secret: shared_secret(&store, &*cluster.entropy).await.unwrap().into(),
        };
        let mut beats = every_half_second(cluster.clock.clone());
        spawn(async move {
            while beats.next().await.is_some() {
                store.heartbeat_node(node, LEASE_MS).await.unwrap().unwrap();
            }
        });
        let requests = Arc::new(Mutex::new(Vec::new()));
        let ignores_offers = Arc::new(AtomicBool::new(false));
        let (noted, ignores, clock) = (requests.clone(), ignores_offers.clone(), cluster.clock.clone());
        let told = Arc::new(Mutex::new(Vec::new()));
        let mailbox = told.clone();
        let handler: Handler = Arc::new(move |_, route: &str, request: Bytes| {
            noted.lock().unwrap().push((route.to_owned(), clock.monotonic()));
            let body = match route {
                "news" => return news(clock.clone(), groups.clone()),
                "offer" if ignores.load(Ordering::Relaxed) => return Answer::One(pending().boxed()),
                "offer" => answer(json!([])),
                "claim" => wire::encode(&EngineResult::<()>::Err(MISSED)).unwrap(),
                "claimed-before" => answer(json!({"executions": [], "partitions": []})),
                "commands" => Bytes::from_static(b"garbled"),
                "await-actors" => answer(false),
                "check-message" => answer(true),
                "actor" => {
                    let tell: ToActor = wire::decode_request(&request).unwrap();
                    let item = wire::decode_value(&tell.call.argument).unwrap();
                    let mut told = mailbox.lock().unwrap();
                    if item == 2 && !told.contains(&3) {
                        wire::encode(&EngineResult::<()>::Err(EngineError::invalid_input("unreadable"))).unwrap()
                    } else {
                        told.push(item);
                        answer(())
                    }
                }
                _ => answer(()),
            };
            Answer::One(ready(Ok(body)).boxed())
        });
        spawn(leasehold_link::serve(endpoint.clone(), handler));
        let link = Link::new(endpoint, cluster.engine(0).identity().unwrap(), "0".to_owned(), Duration::ZERO);
        cluster.pass(2000).await;
        assert!(cluster.report(0).links.iter().all(|link| link.is_up), "{:?}", cluster.report(0));
        Self { node, link, requests, ignores_offers, told }
    }

    /// Takes a partition behind the back of node 0, and returns its index.
    async fn take_one(&self, cluster: &Cluster) -> u16 {
        let (store, id) = (cluster.nodes[0].store_view(), cluster.id_at(0));
        let mut owners = store.owners().await.unwrap();
        owners.retain(|owner| owner.partition == id.home());
        assert_eq!(store.take_given(self.node, 1, &owners, 0).await.unwrap().len(), 1);
        // The node learns of its loss from a commit that the store refuses.
        cluster.time(cluster.engine(0).create_execution(cluster.nodes[0].create_args(id))).await.0.unwrap_err();
        cluster.pass(500).await;
        id.partition()
    }

    fn times_of(&self, route: &str) -> Vec<Duration> {
        self.requests.lock().unwrap().iter().filter(|(name, _)| name == route).map(|(_, at)| *at).collect()
    }
}

const MISSED: EngineError = EngineError::PartitionUnavailable { partition: 0, retry_after_ms: 100 };

fn news(clock: Arc<dyn Clock>, groups: Value) -> Answer {
    let news = answer(json!({"is_leaving": false, "owned": [], "needs": {"serial": 1, "groups": groups}}));
    Answer::Many(every_half_second(clock).map(move |()| news.clone()).boxed())
}

fn every_half_second(clock: Arc<dyn Clock>) -> BoxStream<'static, ()> {
    let pause = move |()| clock.sleep(Duration::from_millis(500)); // tidy: sleep because time is virtual
    stream::iter([()]).chain(stream::repeat(()).then(pause)).boxed()
}

#[tokio::test]
async fn a_command_that_arrives_a_second_after_its_deadline_is_not_decided() {
    let cluster = Cluster::of(1).await;
    let peer = Peer::join(&cluster, json!([])).await;
    for (late_ms, is_decided) in [(999, true), (1000, false)] {
        let id = cluster.id_at(0);
        let command = cluster.nodes[0].create_args(id).into_command();
        let body = Commands::encode(cluster.engine(0).router().partition_time().minus(late_ms), &[&command]).unwrap();
        let outcomes = Outcome::decode_all(&peer.link.call(Channel::Data, "commands", body).await.unwrap()).unwrap();
        match &outcomes[..] {
            [Outcome::Failed(error)] => assert!(!is_decided && error.code() == "partition_unavailable", "{error}"),
            other => assert!(is_decided && matches!(other, [Outcome::Decided(_)]), "{other:?}"),
        }
        assert_eq!(cluster.engine(0).describe_execution(id).await.unwrap().is_some(), is_decided);
    }
}

#[tokio::test]
async fn an_answer_that_cannot_be_read_leaves_the_outcome_open_and_the_command_is_not_sent_again() {
    let cluster = Cluster::of(1).await;
    let peer = Peer::join(&cluster, json!([])).await;
    let id = ExecutionId::from_parts(peer.take_one(&cluster).await, cluster.entropy.uuid());
    let sent = peer.times_of("commands").len();
    let error = cluster.time(cluster.engine(0).create_execution(cluster.nodes[0].create_args(id))).await.0;
    assert_eq!((error.unwrap_err().code(), peer.times_of("commands").len()), ("outcome_unknown", sent + 1));
}

#[tokio::test]
async fn a_receiver_that_refuses_is_asked_ever_more_rarely_and_at_least_every_ten_seconds() {
    let cluster = Cluster::of(1).await;
    let peer = Peer::join(&cluster, json!([])).await;
    cluster.pass(SETTLE_MS + 33_000).await;
    let rests: Vec<_> = peer.times_of("offer").windows(2).map(|two| two[1].abs_diff(two[0]).as_millis()).collect();
    assert_eq!(rests, [50, 100, 200, 400, 800, 1600, 3200, 6400, 10_000, 10_000]);
}

#[tokio::test]
async fn the_part_of_an_offer_that_a_receiver_has_no_room_for_counts_as_refused() {
    let mut cluster = Cluster::new();
    cluster.partitions.num_flow_partitions = 32;
    for _ in 0..2 {
        cluster.join(|_| {}).await;
    }
    cluster.pass(SETTLE_MS + 500).await;
    let peer = Peer::join(&cluster, json!([])).await;
    cluster.pipes.cut("1", ADDRESS);
    cluster.pass(2500).await;
    // Node 0 awaits fifteen partitions, so it has room for one more.
    let partitions: Vec<_> = cluster.partitions.flows().filter(|at| cluster.serves(0, *at)).take(15).collect();
    let body = wire::encode(&json!({"partitions": partitions, "is_needed": true})).unwrap();
    assert_eq!(peer.link.call(Channel::Control, "offer", body).await.unwrap(), answer(&partitions));
    let (engine, owned) = (cluster.engine(1), cluster.served()[1]);
    let _left = spawn(async move { engine.leave_cluster(Duration::from_secs(20)).await });
    settle().await;
    // Each offer names up to 8 of the 16 flow partitions that are left, and one of them moves.
    let refused: usize = (1..=16).map(|left: usize| left.min(8) - 1).sum();
    assert_eq!(cluster.offered_to_leave(1).await, [format!("moved {owned}"), format!("refused {refused}")]);
}

#[tokio::test]
async fn an_offer_without_an_answer_ends_after_a_second_and_pauses_nothing() {
    let cluster = Cluster::of(1).await;
    let peer = Peer::join(&cluster, json!([])).await;
    peer.ignores_offers.store(true, Ordering::Relaxed);
    while peer.times_of("offer").len() < 3 {
        cluster.pass(250).await;
        assert!(cluster.served() == [ALL] && cluster.clock.monotonic() < Duration::from_secs(60));
    }
    let gaps: Vec<_> = peer.times_of("offer").windows(2).map(|two| two[1].abs_diff(two[0]).as_millis()).collect();
    assert_eq!(gaps, [1050, 1100]);
}

#[tokio::test]
async fn a_stale_consent_leaves_the_move_of_its_partition_alone() {
    let cluster = Cluster::of(2).await;
    let (peer, id) = (Peer::join(&cluster, json!([])).await, cluster.id_at(0));
    cluster.nodes[0].plan.next_commit(CommitFault::DelayBefore(1500));
    let (engine, args) = (cluster.engine(0), cluster.nodes[0].create_args(id));
    let staged = spawn(async move { engine.create_execution(args).await });
    settle().await;
    let engine = cluster.engine(0);
    let _left = spawn(async move { engine.leave_cluster(Duration::from_secs(20)).await });
    cluster.pass(500).await;
    assert_eq!(cluster.report(0).moving_out, 1);
    let stale = wire::encode(&json!({"given": [{"partition": id.home(), "epoch": 0}]})).unwrap();
    assert_eq!(peer.link.call(Channel::Control, "go", stale).await.unwrap(), answer(json!([])));
    assert_eq!(cluster.report(0).moving_out, 1);
    cluster.time(staged).await.0.unwrap().unwrap();
}

#[tokio::test]
async fn a_node_awaits_at_most_sixteen_partitions_for_a_second() {
    let mut cluster = Cluster::new();
    cluster.partitions.num_flow_partitions = 20;
    cluster.join(|_| {}).await;
    let peer = Peer::join(&cluster, json!([])).await;
    let offer = async |indexes: std::ops::Range<u16>| {
        let partitions: Vec<_> = indexes.map(Partition::flow).collect();
        let body = wire::encode(&json!({"partitions": partitions, "is_needed": true})).unwrap();
        let answer = peer.link.call(Channel::Control, "offer", body).await.unwrap();
        wire::decode_answer::<EngineResult<Vec<Partition>>>(&answer).unwrap().unwrap().len()
    };
    assert_eq!([offer(0..8).await, offer(8..17).await, offer(17..20).await], [8, 8, 0]);
    cluster.pass(1000).await;
    assert_eq!(offer(17..20).await, 3);
}

#[tokio::test]
async fn a_receiver_keeps_no_room_for_a_move_that_its_previous_owner_has_given_up() {
    for gives_up in [false, true] {
        let mut cluster = Cluster::of(1).await;
        let peer = Peer::join(&cluster, json!([])).await;
        let partition = Partition::flow(peer.take_one(&cluster).await);
        // After a slow call, the receiver waits long for a consent.
        cluster.nodes[0].plan.next_commit(CommitFault::DelayBefore(2000));
        cluster.time(cluster.create(0, 0)).await;
        let body = wire::encode(&json!({"partitions": [partition], "is_needed": true})).unwrap();
        assert_eq!(peer.link.call(Channel::Control, "offer", body).await.unwrap(), answer(vec![partition]));
        if gives_up {
            let store = cluster.nodes[0].store_view();
            let mut owners = store.owners().await.unwrap();
            owners.retain(|owner| owner.partition == partition);
            assert_eq!(store.take_given(peer.node, 1, &owners, 0).await.unwrap().len(), 1);
        }
        // A new member makes the rebalancer read the owners.
        cluster.join(|member| member.weight = 0.0).await;
        cluster.pass(LEASE_MS / 2).await;
        assert_eq!(cluster.report(0).moving_in, usize::from(!gives_up));
    }
}

#[tokio::test]
async fn the_tasks_of_an_unanswered_claim_are_sought_for_at_most_a_minute() {
    let cluster = Cluster::of(1).await;
    let (engine, poll) = (cluster.engine(0), PollTasks { lease_ttl_ms: 300_000, ..cluster.nodes[0].poll(1, 30_000) });
    let need = json!({"lane_id": "lane", "requirements": poll.capabilities, "rank": 0, "count": 1});
    let peer = Peer::join(&cluster, json!([need])).await;
    // One partition stays with a node that never names it as searched.
    peer.take_one(&cluster).await;
    let polled = spawn(async move { engine.poll_tasks(poll).await });
    settle().await;
    polled.abort();
    cluster.pass(62_000).await;
    let (claims, searches) = (peer.times_of("claim"), peer.times_of("claimed-before"));
    assert_eq!((claims.len(), searches.len(), searches[119].abs_diff(claims[0]).as_secs()), (1, 120, 60));
}

#[tokio::test]
async fn a_relay_sends_at_most_256_entries_in_one_message() {
    #[derive(serde::Deserialize)]
    struct Logged {
        entries: Vec<IgnoredAny>,
    }
    let cluster = Cluster::of(1).await;
    let peer = Peer::join(&cluster, json!([])).await;
    let mut log = peer
        .link
        .open(Channel::Data, leasehold_link::Pool::Cluster, "log", wire::encode(&json!({})).unwrap())
        .await
        .unwrap();
    let mut next = async || {
        let message = log.next().await.unwrap().unwrap();
        wire::decode_answer::<EngineResult<Logged>>(&message).unwrap().unwrap().entries.len()
    };
    assert_eq!(next().await, 0, "the heads come first");
    let mut cancels = Vec::new();
    for _ in 0..300 {
        cancels.push((cancellation(cluster.create(0, 0).await).into_command(), false));
    }
    assert_eq!(cluster.engine(0).router().submit_bulk(cancels).await.iter().flatten().count(), 300);
    let mut sizes = Vec::new();
    while sizes.iter().sum::<usize>() < 300 {
        sizes.push(cluster.time(next()).await.0);
    }
    assert_eq!(sizes.iter().max(), Some(&256), "{sizes:?}");
}

/// Defines an actor that never finishes its first message.
struct Stuck;

impl Definition for Stuck {
    fn signatures(&self) -> Box<[live::Signature]> {
        let convert = live::convert::<u32>;
        [live::Signature { name: "add".into(), convert, may_reply_late: false, is_pure: false }].into()
    }

    fn read_json(&self, method: &str, _: &[u8]) -> EngineResult<(Message, live::ToJson)> {
        Err(live::lacks_method("stuck", method, "exposed_method"))
    }

    fn start(&self, inputs: Inputs) -> BoxFuture<'_, Result<Box<dyn Instance>, HookError>> {
        ready(Ok(Box::new(StuckInstance(inputs)) as Box<dyn Instance>)).boxed()
    }
}

struct StuckInstance(Inputs);

impl Instance for StuckInstance {
    fn call(&mut self, _: usize, _: live::Payload) -> BoxFuture<'_, Reply> {
        pending().boxed()
    }

    fn call_pure(&mut self, _: usize, _: live::Payload) -> Result<live::Payload, HookError> {
        unreachable!("it has no pure method")
    }

    fn stop(&mut self) -> BoxFuture<'_, Result<(), HookError>> {
        ready(Ok(())).boxed()
    }

    fn inputs(&mut self) -> &mut Inputs {
        &mut self.0
    }
}

#[tokio::test]
async fn a_forwarded_tell_that_is_rejected_lets_later_ones_pass_and_is_sent_again() {
    let cluster = Cluster::of(1).await;
    let peer = Peer::join(&cluster, json!([])).await;
    live::register(&cluster.engine(0), "stuck", ActorOptions::default(), Box::new(Stuck), &[]).unwrap();
    for partition in cluster.partitions.flows() {
        let is_in_it = |key: &String| live::partition_of(&cluster.engine(0), "stuck", key) == partition;
        let key = (0..1000).map(|key| key.to_string()).find(is_in_it).unwrap();
        let address = Route::new(&cluster.engine(0).into(), "stuck", &key);
        for item in 0..4_u32 {
            cluster.time(address.tell(Message::call("add".into(), Box::new(item)))).await.0.unwrap();
        }
    }
    settle().await;
    assert_eq!(peer.times_of("await-actors").len(), cluster.partitions.flows().count());

    peer.take_one(&cluster).await;
    cluster.pass(500).await;
    assert_eq!(*peer.told.lock().unwrap(), [1, 3, 2]);
}
