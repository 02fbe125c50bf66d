//! The first, deprecated API for in-memory actors, in which an actor has one message type and one `handle` method.
//!
//! It is kept for released programs, as a thin layer over [live actors](super::live).
//!
//! To *ask* is to send a message and wait for its result, and to *tell* is to send one without waiting.

#![expect(deprecated, reason = "this module implements the deprecated trait")]

mod address;

pub use super::live::{ActorContext, ActorOptions, HookError};
pub use address::ActorAddress;

use super::live::{self, Definition, Inputs, Instance, Message, Payload, Reply, StartFailure};
use crate::engine::EngineHandle;
use futures::FutureExt;
use futures::future::BoxFuture;
use leasehold_contract::{EngineError, EngineResult};
use leasehold_fleet::panic_message;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::Ordering;

/// A message to a keyed actor. It is encoded only on its way to another node. A `TestNode` warns if that would fail.
///
/// A few types cannot be sent between nodes as messages or replies, such as a struct with `#[serde(tag)]` or an
/// `IpAddr` inside a tagged enum. Also, `Some(())` arrives as `None`.
pub trait ActorMessage: Serialize + DeserializeOwned + Send + 'static {
    /// The answer to it.
    type Reply: Serialize + DeserializeOwned + Send + 'static;
}

/// An in-memory actor that exists once per key in the whole cluster. Register it with [`Actors::on`].
#[deprecated(note = "use `LiveActor`, which has typed methods, timers, streams and subscriptions")]
pub trait KeyedActor: Send + 'static {
    /// The messages that it takes.
    type Message: ActorMessage;

    /// Handles one message. The next starts when this one has ended.
    fn handle(&mut self, message: Self::Message)
    -> impl Future<Output = <Self::Message as ActorMessage>::Reply> + Send;

    /// Runs before the first message. Load the actor's state here.
    ///
    /// It starts after [`Self::on_stop`] of the key's previous actor has finished, even on another node.
    ///
    /// # Errors
    ///
    /// An error drops the actor and fails the waiting `ask`. A `tell` stays queued, and the start is retried until it
    /// succeeds. So return an error only if a retry can help.
    ///
    /// A panic is treated like an error. The hook is retried at least every 5 seconds, even if the actor moves to
    /// another node. Later messages wait behind the `tell`, and count toward the mailbox limits.
    fn on_start(&mut self) -> impl Future<Output = Result<(), HookError>> + Send {
        async { Ok(()) }
    }

    /// Runs when the actor is idle, when its key moves, and in `Node::shutdown_gracefully`. Save the state here.
    ///
    /// It has 30 seconds, or the grace period during a shutdown. It does not run after a panic, a crash or
    /// `Node::shutdown`. After a move, [`ActorContext::is_current`] is already false, but the next actor is waiting
    /// for this hook, so save anyway. Nobody waits for a node that was frozen or cut off, so in a cluster, guard the
    /// write with [`ActorContext::fence`].
    ///
    /// # Errors
    ///
    /// An error is logged, and the actor is dropped.
    fn on_stop(&mut self) -> impl Future<Output = Result<(), HookError>> + Send {
        async { Ok(()) }
    }
}

/// Registers the kinds of actors that a node runs. Every node that owns partitions needs the same kinds.
///
/// During a rolling deploy that adds a kind, a message to a key on an old node is retried until its timeout, and then
/// fails. To avoid that, deploy the kind first, and send to it in the next release.
///
/// During a rollback, an actor may move to a node that does not know its kind, or cannot decode a queued `tell`. The
/// old owner then restarts the actor and handles the queued messages itself, while the new owner waits. The old owner
/// skips this restart if the actor may already be running on the new owner.
#[derive(Clone, Debug)]
pub struct Actors {
    engine: EngineHandle,
}

impl Actors {
    /// Returns the registry of an engine.
    pub const fn new(engine: EngineHandle) -> Self {
        Self { engine }
    }

    /// Logs a warning for each message or reply that could not travel between the nodes of a cluster.
    #[doc(hidden)]
    pub fn check_encoding(&self) {
        self.engine.node.kinds.checks_encoding.store(true, Ordering::Relaxed);
    }

    /// Registers a kind with the default bounds. `start` makes the actor of a key for its first message.
    ///
    /// # Errors
    ///
    /// `invalid_input` for an empty or long name, or one that is registered already.
    pub fn on<A: KeyedActor>(
        &self,
        kind: &str,
        start: impl Fn(ActorContext) -> A + Send + Sync + 'static,
    ) -> EngineResult<&Self> {
        self.on_with(kind, ActorOptions::default(), start)
    }

    /// Registers a kind as [`Self::on`] does, with its own bounds.
    pub fn on_with<A: KeyedActor>(
        &self,
        kind: &str,
        options: ActorOptions,
        start: impl Fn(ActorContext) -> A + Send + Sync + 'static,
    ) -> EngineResult<&Self> {
        live::register(&self.engine, kind, options, Box::new(Constructor(start)), &[])?;
        Ok(self)
    }
}

/// Adapts the application's constructor to the untyped `Definition` that the live actors' runtime uses.
struct Constructor<F>(F);

impl<A: KeyedActor, F: Fn(ActorContext) -> A + Send + Sync> Definition for Constructor<F> {
    fn prepare(&self, message: &mut Message) -> EngineResult<()> {
        match message {
            Message::Plain(value) => live::convert::<A::Message>(value),
            _ => Err(EngineError::invalid_input("it is a KeyedActor, which has no methods or topics")),
        }
    }

    fn start(&self, inputs: Inputs) -> BoxFuture<'_, Result<Box<dyn Instance>, StartFailure>> {
        let constructed = catch_unwind(AssertUnwindSafe(|| (self.0)(inputs.context().clone())));
        async move {
            let mut actor = constructed.map_err(|panic| StartFailure::Constructor(panic_message(&*panic)))?;
            actor.on_start().await.map_err(StartFailure::Hook)?;
            Ok(Box::new(Keyed(actor)) as Box<dyn Instance>)
        }
        .boxed()
    }
}

/// Adapts a keyed actor to the untyped `Instance` that the live actors' runtime uses.
struct Keyed<A>(A);

impl<A: KeyedActor> Instance for Keyed<A> {
    fn call(&mut self, message: Message) -> BoxFuture<'_, Reply> {
        let Message::Plain(value) = message else { unreachable!("the definition accepts no other message") };
        self.0.handle(live::take(value)).map(|reply| Reply::Now(Ok(Box::new(reply) as Payload))).boxed()
    }

    fn stop(&mut self) -> BoxFuture<'_, Result<(), HookError>> {
        self.0.on_stop().boxed()
    }

    fn inputs(&mut self) -> Option<&mut Inputs> {
        None
    }
}
