//! A live actor with timers, on a test node.

mod device;

use device::{REPORT, Twin, register};
use leasehold::contract::{DescribeSupervision, Stats};
use leasehold::testing::TestNode;
use leasehold::{HookError, Live, LiveActor, LiveContext, Method, Steps, TaskDef, Topic};
use serde::{Deserialize, Serialize};
use std::sync::{Arc, Mutex};
use std::time::Duration;

#[derive(Clone, Default)]
struct Backend(Arc<Mutex<Vec<String>>>);

impl Backend {
    async fn note(&self, call: String) -> anyhow::Result<()> {
        tokio::task::yield_now().await;
        self.0.lock().unwrap().push(call);
        Ok(())
    }

    async fn load(&self, key: &str) -> anyhow::Result<u32> {
        self.note(format!("load {key}")).await.map(|()| 0)
    }

    async fn save(&self, key: &str, reading: u32) -> anyhow::Result<()> {
        self.note(format!("save {key} {reading}")).await
    }

    async fn alarm(&self, key: &str) -> anyhow::Result<()> {
        self.note(format!("alarm {key}")).await
    }

    fn take(&self) -> Vec<String> {
        std::mem::take(&mut self.0.lock().unwrap())
    }
}

/// The clock stands between its jumps, so that a slow machine adds no tick.
async fn start() -> (TestNode, Backend) {
    let time = leasehold::client::TimestampMs(1_700_000_000_000);
    let node = TestNode::open(leasehold::Node::builder().memory(), time, false).await.unwrap();
    let backend = Backend::default();
    register(&node, backend.clone()).unwrap();
    (node, backend)
}

#[tokio::test(flavor = "multi_thread")]
async fn advance_stops_at_each_timer_also_after_three_panics() {
    let (node, backend) = start().await;
    let twin = node.client().live(Twin::at("pump"));
    for reading in [0, 0, 0, 7] {
        twin.tell(REPORT, reading).await.unwrap();
    }
    node.settle().await;
    assert_eq!(backend.take(), ["load pump"; 4]);

    node.advance(Duration::from_secs(295)).await;
    assert_eq!(backend.take(), ["save pump 7"; 29]);
    node.advance(Duration::from_secs(10)).await;
    assert_eq!(backend.take(), ["alarm pump", "save pump 7"]);

    // Eleven ticks follow the alarm, and then the idle stop.
    node.advance(Duration::from_hours(1)).await;
    assert_eq!(backend.take(), ["save pump 7"; 12]);
    let tree = node.engine().describe_supervision(DescribeSupervision::default()).await.unwrap().items;
    let row = tree.into_iter().find(|row| row.kind == "partition/worker/live_actor").unwrap();
    assert_eq!((row.running, row.restarts), (0, 3));
}

#[tokio::test]
async fn a_wait_for_a_task_does_not_make_up_the_ticks_that_it_skips() {
    const NAP: TaskDef = TaskDef::new("nap");
    let (node, backend) = start().await;
    // tidy: sleep because the test node skips it
    let nap = async |(), steps: Steps| steps.sleep("nap", Duration::from_secs(100)).await;
    node.worker("naps").task(NAP, nap).start().await.unwrap();
    node.client().live(Twin::at("pump")).ask(REPORT, 7).await.unwrap();

    node.output(&node.client().submit_task(NAP, &()).await.unwrap()).await.unwrap();
    node.settle().await;
    // Ten ticks were due. The clock also stops at the engine's own timers, and each jump allows one tick.
    let saves = backend.take().iter().filter(|call| *call == "save pump 7").count();
    assert!((1..5).contains(&saves), "{saves}");
}

#[tokio::test]
async fn a_test_node_warns_of_each_value_that_could_not_travel_between_nodes() {
    #[derive(Clone, Serialize, Deserialize)]
    enum Local {
        #[serde(skip)]
        Only,
    }
    struct Echo;
    impl LiveActor for Echo {
        const NAME: &str = "echo";

        async fn start(_: &mut LiveContext<Self>) -> Result<Self, HookError> {
            Ok(Self)
        }
    }
    const ECHO: Method<Echo, Local, Local> = Method::new("echo");
    async fn echo(me: &mut Live<Echo>, value: Local) -> anyhow::Result<Local> {
        me.publish(Topic::new("echoes"), value.clone());
        Ok(value)
    }

    let log = tempfile::NamedTempFile::new().unwrap();
    let _guard =
        tracing::subscriber::set_default(tracing_subscriber::fmt().with_writer(log.reopen().unwrap()).finish());
    let node = TestNode::start().await;
    node.live_actor::<Echo>().method(ECHO, echo).start().unwrap();
    node.client().live(Echo::at("a")).ask(ECHO, Local::Only).await.unwrap();
    assert_eq!(std::fs::read_to_string(&log).unwrap().matches("would fail in a cluster").count(), 3);
}
