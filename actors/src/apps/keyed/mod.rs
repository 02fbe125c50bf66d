//! Runs the application's actors: one for each kind and key, on the node that owns the key's partition.
//!
//! # Model
//!
//! ```text
//! ActorAddress ── at the owner ──▶ Kind ──▶ mailbox of the key ──▶ ractor actor ◀── starts, stops ── supervisor
//! ```
//!
//! The supervisor keeps the mailbox, so a panic loses only the message that caused it.
//!
//! # Authority
//!
//! An actor belongs to one epoch of its partition. A message starts only while that epoch stands and the node's lease
//! holds. A running message may outlast both, so the actor passes the epoch to outside systems as a fence.
//!
//! # Failures
//!
//! Messages that have not started follow their partition. One that may have arrived is never sent again.
//! The next owner waits for those messages and for the stop hook (`handover.rs`). If it cannot read the messages, the
//! old owner runs them under its old epoch, and the next actor waits for that too.

mod activity;
mod adapter;
mod address;
mod delivery;
mod departure;
mod envelope;
mod handover;
mod inbox;
mod kind;
mod payload;
mod shutdown;

pub use address::ActorAddress;
pub(crate) use delivery::{answer, check_message};
pub(crate) use departure::{begin_leaving, postpones_move};
pub(crate) use handover::await_actors;
pub(crate) use kind::Kinds;
pub(crate) use shutdown::{Shutdown, finish_messages};

use crate::apps::ownership_term::OwnershipTerm;
use crate::engine::EngineHandle;
use kind::Kind;
use leasehold_contract::{EngineError, EngineResult};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The longest kind or key.
const NAME_BYTES_MAX: usize = 256;
/// The largest value of each bound in [`ActorOptions`].
const BOUND_MAX: usize = 1 << 24;
/// The longest idle time.
const IDLE_MAX: Duration = Duration::from_hours(24 * 365);

/// A message to a keyed actor. It is encoded only on its way to another node. A `TestNode` warns if that would fail.
///
/// A few types cannot be sent between nodes as messages or replies, such as a struct with `#[serde(tag)]` or an
/// `IpAddr` inside a tagged enum. Also, `Some(())` arrives as `None`.
pub trait ActorMessage: Serialize + DeserializeOwned + Send + 'static {
    /// The answer to it.
    type Reply: Serialize + DeserializeOwned + Send + 'static;
}

/// The error of a start or stop hook. The `?` operator converts other errors to it, including `anyhow::Error`.
pub type HookError = Box<dyn std::error::Error + Send + Sync>;

/// An in-memory actor that exists once per key in the whole cluster. Register it with [`Actors::on`].
///
/// Messages and hooks run in a `keyed_actor` tracing span with the fields `kind` and `key`. On the same node, a
/// message's span is a child of the sender's span. For a `tell` from one actor to another, the two spans are linked
/// instead of nested.
///
/// ```
/// # use leasehold_actors::keyed::{ActorContext, ActorMessage, Actors, HookError, KeyedActor};
/// # async fn load(_: &str) -> std::io::Result<u64> { Ok(0) }
/// # async fn save(_: &str, _: u64) -> std::io::Result<()> { Ok(()) }
/// #[derive(serde::Serialize, serde::Deserialize)]
/// struct Add(u64);
///
/// impl ActorMessage for Add {
///     type Reply = u64;
/// }
///
/// struct Counter {
///     context: ActorContext,
///     total: u64,
/// }
///
/// impl KeyedActor for Counter {
///     type Message = Add;
///
///     async fn on_start(&mut self) -> Result<(), HookError> {
///         self.total = load(self.context.key()).await?;
///         Ok(())
///     }
///
///     async fn handle(&mut self, Add(amount): Add) -> u64 {
///         self.total += amount;
///         self.total
///     }
///
///     async fn on_stop(&mut self) -> Result<(), HookError> {
///         Ok(save(self.context.key(), self.total).await?)
///     }
/// }
///
/// # fn register(actors: Actors) -> Result<(), HookError> {
/// // `actors` is `node.actors()`. Send with `node.client().actor::<Add>("counter", key)`.
/// actors.on("counter", |context| Counter { context, total: 0 })?;
/// # Ok(())
/// # }
/// ```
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

/// The key of an actor and its right to act for it.
#[derive(Clone)]
pub struct ActorContext {
    key: Arc<str>,
    term: OwnershipTerm,
}

impl ActorContext {
    /// Returns the actor's key.
    pub fn key(&self) -> &str {
        &self.key
    }

    /// Returns the epoch of the key's partition. Each later owner has a higher one.
    pub const fn fence(&self) -> u64 {
        self.term.epoch
    }

    /// Returns true if no actor of this key can have a higher fence now. That may change at any moment.
    pub fn is_current(&self) -> bool {
        self.term.holds()
    }

    /// Waits until the actor's partition moves or reloads.
    ///
    /// To stop early when another node takes over, a long-running `handle` can check `context.is_current()` or await
    /// `context.superseded()`. You still need the fence, because the takeover can happen right after your check.
    pub async fn superseded(&self) {
        self.term.ended.cancelled().await;
    }
}

impl std::fmt::Debug for ActorContext {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ActorContext").field("key", &self.key).field("fence", &self.fence()).finish_non_exhaustive()
    }
}

/// The limits for one actor kind on one node.
///
/// At a limit, the sender gets `resource_exhausted`, and the error's `pool` field names the limit.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct ActorOptions {
    /// The time without a message after which an actor stops; 2 minutes.
    pub idle: Duration,
    /// The maximum number of queued messages per actor, 1,024 by default. At the limit, the sender waits for the
    /// engine's `permit_wait` (1 second), and then gets an error with the pool `actor_mailbox`.
    pub mailbox: usize,
    /// The maximum number of queued or running messages across all actors, 65,536 by default. The error's pool is
    /// `actor_messages`.
    pub messages_max: usize,
    /// The maximum number of actors, 65,536 by default. A message that would start another actor gets an error with the
    /// pool `actors`.
    pub actors_max: usize,
}

impl Default for ActorOptions {
    fn default() -> Self {
        Self { idle: Duration::from_mins(2), mailbox: 1024, messages_max: 65_536, actors_max: 65_536 }
    }
}

impl ActorOptions {
    fn validate(&self) -> EngineResult<()> {
        let bounds = [("mailbox", self.mailbox), ("messages_max", self.messages_max), ("actors_max", self.actors_max)];
        if let Some((name, bound)) = bounds.into_iter().find(|(_, bound)| !(1..=BOUND_MAX).contains(bound)) {
            return Err(EngineError::invalid_input(format!("{name}: must be from 1 to {BOUND_MAX}, but is {bound}")));
        }
        if self.idle.is_zero() || self.idle > IDLE_MAX {
            return Err(EngineError::invalid_input(format!(
                "idle: must be above zero and at most a year, but is {:?}",
                self.idle
            )));
        }
        Ok(())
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
        check_name("kind", kind)?;
        options.validate()?;
        self.engine.node.kinds.add(Kind::new(kind, options, start))?;
        Ok(self)
    }
}

fn check_name(what: &str, name: &str) -> EngineResult<()> {
    if (1..=NAME_BYTES_MAX).contains(&name.len()) {
        return Ok(());
    }
    Err(EngineError::invalid_input(format!(
        "{what}: must be 1 to {NAME_BYTES_MAX} bytes long, but has {} bytes",
        name.len()
    )))
}
