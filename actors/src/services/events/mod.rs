//! Implements subscriptions to the event log, and its trimming.

mod filter;
mod positions;
mod subscriber;
mod trim;
pub(crate) mod trimmer;

use crate::engine::EngineHandle;
use leasehold_contract::{
    EngineError, EngineResult, EventFamily, EventFeed, Subscribe, SubscribeCompletion, SubscribeInstanceTags,
    SubscribeLeaseHistory, SubscribeSignalDelivery,
};
pub(crate) use subscriber::open as subscribe_events;
pub use trim::LogTrimmed;

pub(crate) async fn subscribe_lease_history(
    engine: &EngineHandle,
    args: SubscribeLeaseHistory,
) -> EngineResult<EventFeed> {
    subscribe_events(engine, only(EventFamily::Lease, args.0)?).await
}

pub(crate) async fn subscribe_completion(engine: &EngineHandle, args: SubscribeCompletion) -> EngineResult<EventFeed> {
    subscribe_events(engine, only(EventFamily::Completion, args.0)?).await
}

pub(crate) async fn subscribe_signal_delivery(
    engine: &EngineHandle,
    args: SubscribeSignalDelivery,
) -> EngineResult<EventFeed> {
    subscribe_events(engine, only(EventFamily::Signal, args.0)?).await
}

pub(crate) async fn subscribe_instance_tags(
    engine: &EngineHandle,
    args: SubscribeInstanceTags,
) -> EngineResult<EventFeed> {
    subscribe_events(engine, only(EventFamily::Tag, args.0)?).await
}

fn only(family: EventFamily, mut args: Subscribe) -> EngineResult<Subscribe> {
    if *args.family.get_or_insert(family) != family {
        return Err(EngineError::invalid_input(
            "family: this operation subscribes to a different event family; omit the field",
        ));
    }
    Ok(args)
}
