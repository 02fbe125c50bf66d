//! Measures our durable actors from Rust, as `counters` in `measure.js` does. Each answer checks the count.

use super::calls::{CALLERS, CALLS_FOR, WARM_CALLS_FOR, WARM_UP, calls};
use super::figure::Figure;
use crate::BenchResult;
use crate::crew::{Crew, Door};
use crate::rig::{Rig, rate};
use crate::steps::Caller;
use leasehold::RemoteWorker;
use leasehold_sdk::{ActorHandle, DurableActor, HandlerError, Me, Method};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::Notify;

const HOT_MESSAGES: usize = 500;

#[derive(Default, serde::Serialize, serde::Deserialize)]
struct Counter {
    count: usize,
}

impl DurableActor for Counter {
    const NAME: &str = "counter";
}

const ADD: Method<Counter, (), usize> = Method::new("add");
const HOLD: Method<Counter> = Method::new("hold");

/// [`HOLD`] waits for it, so that a backlog forms.
static RELEASED: Notify = Notify::const_new();

fn increment(me: &mut Me<Counter>) -> usize {
    me.count += 1;
    me.count
}

async fn add(me: &mut Me<Counter>, (): ()) -> Result<usize, HandlerError> {
    Ok(increment(me))
}

async fn hold(_: &mut Me<Counter>, (): ()) -> Result<(), HandlerError> {
    RELEASED.notified().await;
    Ok(())
}

/// Starts a worker behind the door. Without a door it runs in the node, and [`ADD`] is a pure method.
pub(super) async fn crew(rig: &Rig, door: Option<&Door>, slots: u32) -> BenchResult<Crew> {
    if let Some(door) = door {
        return Crew::remote(RemoteWorker::new(&door.url(), None)?.slots(slots).method(ADD, add).method(HOLD, hold));
    }
    let worker = rig.worker(slots).pure_method(ADD, |me, ()| Ok(increment(me))).method(HOLD, hold);
    Ok(Crew::Local(worker.start().await?))
}

/// Measures a figure after a second of calls to new keys.
pub(super) async fn measure(rig: &Rig, caller: &Caller, figure: Figure, most: usize) -> BenchResult<f64> {
    let (used, asked) = (AtomicUsize::new(0), AtomicUsize::new(0));
    let new_key = || ask(caller, format!("key-{}", used.fetch_add(1, Ordering::Relaxed)), 1);
    let same_key = || ask(caller, "warm".to_owned(), asked.fetch_add(1, Ordering::Relaxed) + 1);
    calls(rig, most.min(WARM_UP), WARM_CALLS_FOR, CALLERS, &new_key).await?;

    match figure {
        Figure::Keys => Ok(calls(rig, most, CALLS_FOR, CALLERS, &new_key).await?.1),
        Figure::Ask => Ok(calls(rig, most, CALLS_FOR, 1, &same_key).await?.1),
        _ => hot_key(rig, caller, most.min(HOT_MESSAGES)).await,
    }
}

/// Queues messages behind [`HOLD`], and measures from its release until the last one is answered.
async fn hot_key(rig: &Rig, caller: &Caller, messages: usize) -> BenchResult<f64> {
    let hot = counter(caller, "hot");
    hot.tell(HOLD, ()).await?;
    let tell = || async { Ok(hot.tell(ADD, ()).await.map(drop)?) };
    calls(rig, messages - 1, Duration::MAX, CALLERS, &tell).await?;

    let began = rig.elapsed();
    RELEASED.notify_one();
    ask(caller, "hot".to_owned(), messages).await?;
    Ok(rate(messages, rig.elapsed().saturating_sub(began)))
}

/// Increments a counter, and fails unless it returns the expected count.
async fn ask(caller: &Caller, key: String, expected: usize) -> BenchResult<()> {
    let count = counter(caller, &key).ask(ADD, ()).await?;
    if count == expected { Ok(()) } else { Err(format!("{key} has counted {count} of {expected} messages").into()) }
}

fn counter(caller: &Caller, key: &str) -> ActorHandle<Counter> {
    caller.0.durable(Counter::at(key))
}
