//! Live actors, as callers outside the application reach them. The helpers address the actor `tally`.

pub mod call_live_actor;
pub mod describe_live_actor;
pub mod list_live_actors;
pub mod stop_live_actor;

use crate::case::Case;
use leasehold::{HookError, Live, LiveActor, LiveContext, Method};
use leasehold_contract::{CallLiveActor, DescribeLiveActor, EngineResult, JsonText, LiveActorCalled, LiveActorView};
use leasehold_sdk::live::LiveActorBuilder;
use std::future::{Ready, ready};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;

struct Tally(u64);

impl LiveActor for Tally {
    const NAME: &str = "tally";

    async fn start(context: &mut LiveContext<Self>) -> Result<Self, HookError> {
        if context.key() == "broken" { Err("no such row".into()) } else { Ok(Self(0)) }
    }
}

/// Lets a case hold the method `wait`.
#[derive(Default)]
struct Gate {
    entered: Notify,
    opened: Notify,
}

fn add(me: &mut Live<Tally>, amount: u64) -> Ready<Result<u64, HookError>> {
    assert_ne!(amount, 13, "unlucky");
    me.0 += amount;
    ready(if amount == 0 { Err("nothing to add".into()) } else { Ok(me.0) })
}

async fn wait(me: &mut Live<Tally>, (): ()) -> Result<(), HookError> {
    let gate = me.data::<Arc<Gate>>()?;
    gate.entered.notify_one();
    gate.opened.notified().await;
    Ok(())
}

/// Registers the actor on the node that owns all keys.
fn register(case: &Case) -> Arc<Gate> {
    let gate = Arc::new(Gate::default());
    let builder = LiveActorBuilder::<Tally>::new(case.handle.clone()).data(gate.clone());
    let builder = builder.exposed_method(Method::new("add"), add).exposed_method(Method::new("wait"), wait);
    builder.method(Method::new("private"), add).start().unwrap();
    gate
}

fn message(key: &str, method: &str, argument: &str) -> CallLiveActor {
    let mut args = CallLiveActor::new("tally", key, method);
    args.argument = JsonText::new(argument.to_owned());
    args
}

async fn ask(case: &Case, key: &str, method: &str, argument: &str) -> EngineResult<LiveActorCalled> {
    case.engine.call_live_actor(message(key, method, argument).asking(Duration::from_secs(30))).await
}

/// Adds one, and returns the JSON of the sum.
async fn add_one(case: &Case, key: &str) -> String {
    String::from_utf8(ask(case, key, "add", "1").await.unwrap().result.unwrap().bytes().to_vec()).unwrap()
}

async fn describe(case: &Case, key: &str) -> LiveActorView {
    case.engine.describe_live_actor(DescribeLiveActor::new("tally", key)).await.unwrap()
}
