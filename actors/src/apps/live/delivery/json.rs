//! Calls an exposed method of a live actor with JSON, for a caller that is not a node, such as an HTTP client.
//!
//! Only the node that owns the key needs the actor's code.

use super::{Mode, Target, timed_out};
use crate::apps::live::errors::{LACKS_CODE, UNREADABLE, not_registered};
use crate::cluster::Peer;
use crate::cluster::protocol::{MethodCall, ToActor};
use crate::engine::EngineHandle;
use bytes::Bytes;
use leasehold_contract::{EngineError, EngineResult};
use std::sync::Arc;
use std::time::Duration;

/// Asks an actor and returns its reply, or tells it if there is no `timeout`. The method runs at most once.
pub async fn call_json(
    engine: &EngineHandle,
    kind: &str,
    key: &str,
    method: &str,
    argument: Bytes,
    timeout: Option<Duration>,
) -> EngineResult<Option<Bytes>> {
    let target = &Target::new(kind, key);
    let mode = if timeout.is_some() { Mode::Ask } else { Mode::Tell };
    let call =
        MethodCall { method: method.to_owned(), argument, chain: Vec::new(), trace: leasehold_fleet::current_trace() };
    let request = &ToActor { is_json: true, ..target.request(call, mode) };

    // Makes one try. `peer` is the key's owner, or `None` if that is this node.
    let once = |peer: Option<Arc<Peer>>| async move {
        match peer {
            Some(peer) => peer.ask_once(mode.op(), request).await,
            None => deliver_json(engine, target, &request.call, mode).await,
        }
    };
    let may_retry = |error: &EngineError| match error {
        // Wait for the partition to get an owner, unless this node has begun to shut down.
        EngineError::PartitionUnavailable { .. } => !engine.node.kinds.activity.phases.begun.is_set(),
        // The owner lacks the method or cannot decode the argument. If this node could run the call, the owner is
        // probably about to be replaced in a rollout.
        EngineError::Transport { backend: LACKS_CODE | UNREADABLE, .. } => {
            let known = engine.node.kinds.get(kind);
            known.is_some_and(|known| known.definition.read_json(method, &request.call.argument).is_ok())
        }
        _ => false,
    };

    let timeout = timeout.unwrap_or(engine.env.options.command_deadline);
    let reply = target.at_owner(engine, engine.env.clock.monotonic(), timeout, once, may_retry).await;
    reply.unwrap_or(Err(timed_out(mode, timeout)))
}

/// Delivers a call with JSON on this node.
pub(super) async fn deliver_json(
    engine: &EngineHandle,
    target: &Target,
    call: &MethodCall,
    mode: Mode,
) -> EngineResult<Option<Bytes>> {
    // First check that this node owns the key, because only the owner may report that it lacks the actor's code.
    engine.term(target.partition(engine)).await?;
    let kind = engine.node.kinds.get(&target.kind).ok_or_else(|| not_registered(&target.kind))?;
    let (message, to_json) = kind.definition.read_json(&call.method, &call.argument)?;

    let reply = target.deliver_here(engine, &mut Some(message), mode).await?;
    target.encoded_reply(reply.map(to_json))
}
