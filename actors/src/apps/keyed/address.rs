//! Gives the application a typed address of a keyed actor.

use super::ActorMessage;
use super::delivery::{ASK, Mode, Target};
use super::payload::unpack;
use crate::engine::EngineHandle;
use futures::FutureExt;
use leasehold_contract::{EngineError, EngineResult};
use leasehold_core::wire;
use serde::Serialize;
use std::marker::PhantomData;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The address of a keyed actor, wherever it runs. Making one starts nothing.
pub struct ActorAddress<M> {
    engine: EngineHandle,
    target: Target,
    message: PhantomData<fn(M)>,
}

impl<M: ActorMessage> ActorAddress<M> {
    /// Names an actor. Kind and key have 1 to 256 bytes; `ask` and `tell` check that.
    pub fn new(engine: EngineHandle, kind: &str, key: &str) -> Self {
        Self { engine, target: Target { kind: kind.into(), key: key.into() }, message: PhantomData }
    }

    /// Sends a message and waits for its reply. A message that still waits at the timeout is dropped.
    ///
    /// # Errors
    ///
    /// The message has not run after these errors:
    ///
    /// * `invalid_input`: the actor's node has not registered the kind or cannot decode the message, or the kind or key
    ///   is not 1 to 256 bytes long.
    /// * `resource_exhausted`: a limit in `ActorOptions` was reached.
    /// * `partition_unavailable`: the actor's node is shutting down or unreachable. A cluster first waits 2 seconds for
    ///   another node to take over.
    /// * `transport`: `on_start` failed.
    ///
    /// The message may have run, fully or partly, after these errors:
    ///
    /// * `timeout`: no reply came in time.
    /// * `outcome_unknown`: the node or the connection failed, or a lost lease or a shutdown cancelled the message.
    /// * `panic`, an [`EngineError::Bug`]: the actor, its constructor or `on_start` panicked.
    pub async fn ask(&self, message: M, timeout: Duration) -> EngineResult<M::Reply> {
        self.check_encoding(&message, wire::decode_request);
        let reply = self.target.send(&self.engine, &mut Some(Box::new(message)), Mode::Ask, timeout).await?;
        let reply = *unpack(reply.ok_or(EngineError::OutcomeUnknown { op: ASK })?, wire::decode_answer)?;
        self.check_encoding(&reply, wire::decode_answer);
        Ok(reply)
    }

    /// Sends a message and waits until it lies in the actor's mailbox. It is lost if that node crashes.
    ///
    /// # Errors
    ///
    /// Those of [`Self::ask`], without the panic. The timeout is the engine's `command_deadline`, 30 seconds by default.
    pub async fn tell(&self, message: M) -> EngineResult<()> {
        self.check_encoding(&message, wire::decode_request);
        let timeout = self.engine.env.options.command_deadline;
        self.target.send(&self.engine, &mut Some(Box::new(message)), Mode::Tell, timeout).boxed().await.map(drop)
    }

    /// Only warns, because a program with one node may send values that have no encoding, such as channels.
    fn check_encoding<T: Serialize>(&self, value: &T, decode: fn(&[u8]) -> EngineResult<T>) {
        if self.engine.node.kinds.checks_encoding.load(Ordering::Relaxed)
            && let Err(error) = wire::encode(value).and_then(|bytes| decode(&bytes))
        {
            warn_of_encoding(&self.target.kind, std::any::type_name::<T>(), &error);
        }
    }
}

impl<M> Clone for ActorAddress<M> {
    fn clone(&self) -> Self {
        Self { engine: self.engine.clone(), target: self.target.clone(), message: PhantomData }
    }
}

impl<M> std::fmt::Debug for ActorAddress<M> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ActorAddress").field("target", &self.target).finish_non_exhaustive()
    }
}

fn warn_of_encoding(kind: &str, value_type: &str, error: &EngineError) {
    tracing::warn!(
        kind,
        value_type,
        %error,
        "a keyed actor's message or reply cannot be serialized, so it would fail in a cluster"
    );
}
