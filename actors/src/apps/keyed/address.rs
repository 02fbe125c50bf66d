//! Gives the application a typed address of a keyed actor, which is an in-memory actor of the older, deprecated API.
//!
//! The address only adds the message type to a `Route`, which finds the actor.

use super::ActorMessage;
use crate::apps::live::{Message, Route, check_encoding, unpack};
use crate::engine::EngineHandle;
use leasehold_contract::EngineResult;
use leasehold_core::wire;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

/// The address of a keyed actor, wherever it runs. Making one starts nothing.
pub struct ActorAddress<M> {
    route: Arc<Route>,
    message: PhantomData<fn(M)>,
}

impl<M: ActorMessage> ActorAddress<M> {
    /// Names an actor. Kind and key have 1 to 256 bytes; `ask` and `tell` check that.
    pub fn new(engine: EngineHandle, kind: &str, key: &str) -> Self {
        Self { route: Arc::new(Route::new(&engine, kind, key)), message: PhantomData }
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
    /// * `partition_unavailable`: no node has taken over the key before the timeout, or this node is shutting down.
    /// * `transport`: `on_start` failed.
    ///
    /// The message may have run, fully or partly, after these errors:
    ///
    /// * `timeout`: no reply came in time.
    /// * `outcome_unknown`: the node or the connection failed, or a lost lease or a shutdown cancelled the message.
    /// * `panic`, an `EngineError::Bug`: the actor, its constructor or `on_start` panicked.
    pub async fn ask(&self, message: M, timeout: Duration) -> EngineResult<M::Reply> {
        let reply = self.route.ask(self.wrap(message), timeout).await?;
        let reply = unpack(reply)?;
        check_encoding(self.route.engine(), self.route.kind(), &reply, wire::decode_answer);
        Ok(reply)
    }

    /// Sends a message and waits until it lies in the actor's mailbox. It is lost if that node crashes.
    ///
    /// # Errors
    ///
    /// Those of [`Self::ask`], without the panic. The timeout is the engine's `command_deadline`, 30 seconds by default.
    pub async fn tell(&self, message: M) -> EngineResult<()> {
        self.route.tell(self.wrap(message)).await
    }

    /// Erases a message's type. On a test node, it also warns if the message could not travel between nodes.
    fn wrap(&self, message: M) -> Message {
        check_encoding(self.route.engine(), self.route.kind(), &message, wire::decode_message);
        Message::Plain(Box::new(message))
    }
}

impl<M> Clone for ActorAddress<M> {
    fn clone(&self) -> Self {
        Self { route: self.route.clone(), message: PhantomData }
    }
}

impl<M> std::fmt::Debug for ActorAddress<M> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ActorAddress").field("target", &self.route).finish_non_exhaustive()
    }
}
