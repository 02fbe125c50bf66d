//! The needs of live actors in a cluster: room on the link between two nodes, and their kind on every owner.

use crate::nodes::rig::{Node, Rig, pass, soon};
use futures::{StreamExt, TryStreamExt, stream};
use leasehold_contract::{ListFindings, Stats};
use leasehold_sdk::live::{Live, LiveActor, LiveActorBuilder, LiveContext, Topic};
use leasehold_sdk::{HookError, Method, TaskDef};
use std::future::{Ready, ready};
use std::time::Duration;

struct Device;

const REPORT: Method<Device, u32> = Method::new("report");
const REPORTS: Topic<Device, u32> = Topic::new("reports");
const TASK: TaskDef<u32> = TaskDef::new("task");

impl LiveActor for Device {
    const NAME: &str = "device";

    async fn start(_: &mut LiveContext<Self>) -> Result<Self, HookError> {
        Ok(Self)
    }
}

fn report(me: &mut Live<Device>, value: u32) -> Ready<Result<(), HookError>> {
    me.publish(REPORTS, value);
    ready(Ok(()))
}

fn serve(node: &Node) {
    LiveActorBuilder::<Device>::new(node.engine.clone()).method(REPORT, report).start().unwrap();
}

#[tokio::test(start_paused = true)]
async fn more_subscriptions_than_a_link_has_requests_leave_room_for_pings_and_calls() {
    let count = leasehold_link::QUESTIONS_MAX + 2;
    let rig = Rig::start(2).await;
    rig.nodes.iter().for_each(serve);
    let client = &rig.nodes[0].client;
    let keys: Vec<_> =
        (0_u32..).map(|key| key.to_string()).filter(|key| rig.nodes[1].runs(Device::NAME, key)).take(count).collect();
    let subscribe = async |key: &String| client.live(Device::at(key)).subscribe(REPORTS).await;
    let mut subscriptions: Vec<_> = stream::iter(&keys).map(subscribe).buffered(64).try_collect().await.unwrap();

    for (round, at) in (0..10).zip((0..count).step_by(count / 10)) {
        pass(Duration::from_secs(1)).await;
        client.live(Device::at(&keys[at])).ask(REPORT, round).await.unwrap();
        // A reset of the link would put a gap before the item.
        assert_eq!(soon(subscriptions[at].next()).await, Some(Ok(round)));
        client.submit_task(TASK, &round).idempotency_key(&keys[at]).send().await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_that_has_lacked_a_kind_for_a_minute_is_a_finding_until_it_owns_no_keys() {
    let rig = Rig::start(3).await;
    rig.nodes[..2].iter().for_each(serve);
    let missing = async || {
        let mut findings = rig.nodes[0].engine.list_findings(ListFindings::default()).await.unwrap().items;
        findings.retain(|found| found.code == "live_actor_missing");
        findings
    };
    pass(Duration::from_secs(55)).await;
    assert!(missing().await.is_empty());

    pass(Duration::from_secs(10)).await;
    let [found] = &missing().await[..] else { panic!("not one finding") };
    assert_eq!(found.summary, r#"The node "node-2" owns keys of the live actor "device", but has not registered it."#);
    assert!(found.detail.contains("`weight = 0`"));

    rig.leave(2).await;
    pass(Duration::from_secs(1)).await;
    assert!(missing().await.is_empty());
}
