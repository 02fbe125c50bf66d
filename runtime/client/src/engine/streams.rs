//! Sends writes of steps and messages to workflows.
//!
//! Their arguments contain users' JSON. They are serialised directly, without a `Value` in between, so that this text
//! stays unchanged.

pub(super) use super::actors::{finish_messages, send_to_actor};
pub(super) use super::live_actors::call_live_actor;

use super::HttpEngine;
use super::batch::Item;
use leasehold_contract::{ChildRequest, EngineResult, MessageSent, NewEntry, SendMessage, StepsWritten, WriteSteps};
use std::sync::Arc;

/// The approximate size of the JSON of a journal entry or a wait, without its variable-length fields.
const JSON_OVERHEAD_BYTES: usize = 128;

pub(super) async fn write_steps(engine: &HttpEngine, args: WriteSteps) -> EngineResult<StepsWritten> {
    let waits = args.park.iter().flat_map(|park| &park.waits_for).map(|wait| JSON_OVERHEAD_BYTES + wait.name.len());
    let bytes = args.entries.iter().map(size).chain(waits).sum();
    let args = Arc::new(args);
    let alone = async { engine.call(call!(write_steps, args.execution_id).json(&*args)).await };
    engine.batched("write_steps", Some(bytes), || Item::WriteSteps(args.clone()), alone).await
}

pub(super) async fn send_message(engine: &HttpEngine, args: SendMessage) -> EngineResult<MessageSent> {
    let call = call!(send_message, args.execution_id).repeatable(super::is_key(args.idempotency_key.as_deref()));
    engine.call(call.json(&args)).await
}

/// Estimates the size of a journal entry in a request.
fn size(entry: &NewEntry) -> usize {
    let texts = [&entry.name, &entry.reason, &entry.category].into_iter().flatten().chain(entry.names.iter().flatten());
    let children = [&entry.child, &entry.undo].into_iter().flatten().map(Box::as_ref).map(ChildRequest::size);
    JSON_OVERHEAD_BYTES
        + texts.map(String::len).chain(children).sum::<usize>()
        + entry.bytes().map_or(0, bytes::Bytes::len)
}
