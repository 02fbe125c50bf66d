//! Implements subscriptions to the event log, and its trimming.
//!
//! Each partition has its own log, which it writes in the commits that cause the events. An *entry* of a log contains
//! one or more events, which the code calls *notices*. Its id is the partition's epoch and a number that counts from 1
//! within that epoch. [`crate::shared::logs`] tracks the head of each log. A subscriber's cursor has one position for
//! each log.
//!
//! To keep the logs small, creating an execution without tags logs nothing, and a lease renewal is logged only when it
//! is stored. Entries carry their execution's tags, for filtering. Tags beyond 1,024 bytes are logged as 64-bit
//! digests, because each renewal would otherwise repeat them. That is safe because tag filters do not control access.
//!
//! Ids jump between epochs, so a reader cannot detect a gap from them. A trim therefore stores the last id that it has
//! removed, in the record `LogStart`.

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

/// Restricts a subscription to one family of events.
fn only(family: EventFamily, mut args: Subscribe) -> EngineResult<Subscribe> {
    if *args.family.get_or_insert(family) != family {
        return Err(EngineError::invalid_input(
            "family: this operation subscribes to a different event family; omit the field",
        ));
    }
    Ok(args)
}
