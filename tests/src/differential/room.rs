//! The live actor that the programs call. It counts its calls in stored state, so its replies depend on the store.

use crate::harness::Harness;
use leasehold::{HookError, Live, LiveActor, LiveContext, Method, Stored};
use leasehold_sdk::live::LiveActorBuilder;

#[derive(Default, serde::Serialize, serde::Deserialize)]
struct Calls {
    count: u64,
}

struct Room(Stored<Calls>);

impl LiveActor for Room {
    const NAME: &str = "room";

    async fn start(context: &mut LiveContext<Self>) -> Result<Self, HookError> {
        Ok(Self(context.stored().await?))
    }
}

fn say(me: &mut Live<Room>, (): ()) -> Result<u64, HookError> {
    me.0.update(|calls| calls.count += 1)?;
    Ok(me.0.count)
}

/// Registers the actor with the harness's current engine.
pub(super) fn register(harness: &Harness) {
    let say = |me: &mut Live<Room>, ()| std::future::ready(say(me, ()));
    let builder = LiveActorBuilder::<Room>::new(harness.handle.clone());
    builder.exposed_method(Method::new("say"), say).start().expect("the engine has no such actor yet");
}
