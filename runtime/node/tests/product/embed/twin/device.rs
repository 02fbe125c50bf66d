//! A device twin that raises an alarm when its device is silent, and saves its last reading periodically.

use super::Backend;
use leasehold::{EngineError, HookError, Live, LiveActor, LiveContext, Method, Node};
use std::time::Duration;

pub const REPORT: Method<Twin, u32> = Method::new("report");
const ALARM: Method<Twin> = Method::new("alarm");
const SAVE: Method<Twin> = Method::new("save");

pub struct Twin {
    reading: u32,
}

impl LiveActor for Twin {
    const NAME: &str = "twin";

    async fn start(context: &mut LiveContext<Self>) -> Result<Self, HookError> {
        context.every("save", Duration::from_secs(10), SAVE, ());
        Ok(Self { reading: context.data::<Backend>()?.load(context.key()).await? })
    }

    async fn on_stop(me: &mut Live<Self>) -> Result<(), HookError> {
        Ok(save(me, ()).await?)
    }
}

async fn report(me: &mut Live<Twin>, reading: u32) -> anyhow::Result<()> {
    assert_ne!(reading, 0, "a bug");
    me.reading = reading;
    me.after("silence", Duration::from_mins(5), ALARM, ());
    Ok(())
}

async fn alarm(me: &mut Live<Twin>, (): ()) -> anyhow::Result<()> {
    me.data::<Backend>()?.alarm(me.key()).await
}

async fn save(me: &mut Live<Twin>, (): ()) -> anyhow::Result<()> {
    me.data::<Backend>()?.save(me.key(), me.reading).await
}

pub fn register(node: &Node, backend: Backend) -> Result<(), EngineError> {
    node.live_actor::<Twin>().data(backend).method(REPORT, report).method(ALARM, alarm).method(SAVE, save).start()
}
