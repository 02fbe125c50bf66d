//! Runs the application's in-memory actors: one for each kind and key, on the node that owns the key's partition.
//!
//! This module has no types of the application. The SDK's `LiveActor` adds those.
//!
//! # Model
//!
//! ```text
//! Route ── the mailbox is open here ──────────▶ Mailbox ──▶ one task: Supervisor ▶ Running ▶ Instance
//!   └───── otherwise, through the key's owner ──┘                     timers, streams ──┘          │
//!                               askers, subscribers, Outbox ◀── Commits, if it has stored state ◀──┘
//! ```
//!
//! A *kind* is a registered type of actor, and an *instance* is the value for one key between its start hook and its
//! stop hook. The sender of an *ask* waits for a reply, and the sender of a *tell* does not. A method may also return
//! first, and compute its reply late, in a separate task.
//!
//! The mailbox outlives each instance, so a panic loses only the message that caused it. The key's subscriptions and
//! its outbox belong to the mailbox too. Whatever leaves an instance first waits for its stored state (`commits.rs`).
//!
//! # Authority
//!
//! An actor belongs to one ownership term (`apps/ownership_term.rs`). A call starts only while this node is certain to
//! be the partition's only owner. A running call may continue after the term has ended, so the actor passes the term's
//! epoch to outside systems as a fence.
//!
//! # Failures
//!
//! Messages that have not started follow their partition. One is sent again only if it has certainly not arrived.
//! The next owner waits for those messages and for the stop hook (`handover.rs`). If it cannot read the messages, the
//! old owner runs them under its old epoch, and the next actor waits for that too.

#![expect(clippy::inline_always, reason = "a call copies the message, which costs more than most of these functions")]

mod activity;
mod asking;
mod chain;
mod commits;
mod counters;
mod delivery;
mod departure;
mod direct;
mod encoding_check;
mod envelope;
mod errors;
mod handover;
mod inputs;
mod instance;
mod kind;
mod kinds;
mod mailbox;
mod observe;
mod outbox;
mod outlook;
mod payload;
mod preload;
mod pure;
mod reply;
mod response;
mod restart_pause;
mod route;
mod running;
mod scope;
mod shutdown;
mod singleton;
mod sources;
mod subscription;
mod target;
mod ticks;
mod topics;
mod waking;

pub use asking::Asking;
pub use commits::{StateCell, StateWriter};
pub use delivery::{Hold, call_json, hold};
pub(crate) use delivery::{answer, check_message, count_arrived, stream_hold, stream_topic};
pub(crate) use departure::{begin_leaving, postpones_move};
pub use encoding_check::{check_encoding, enable_encoding_checks};
pub use errors::{METHOD_FAILED, has_not_run, lacks_method, unreadable};
pub(crate) use handover::await_actors;
pub use inputs::Inputs;
pub use instance::{Definition, Instance, Signature, ToJson};
pub(crate) use kinds::Kinds;
pub(crate) use observe::{HUNG_AFTER, hung_actors, write_metrics};
pub use observe::{InstanceView, inspect, instance_counts, start_error};
pub use outlook::{Outlook, outlook};
pub(crate) use payload::LARGE_BYTES;
pub use payload::{Item, Message, Payload, Published, convert, from_json, read_item, take, unpack};
pub use reply::{LateReply, Reply};
pub use route::{Route, Telling};
pub use scope::before_call;
pub(crate) use shutdown::{Losses, Shutdown, finish_messages};
pub use subscription::Receiver;
pub use target::partition_of;

use crate::engine::EngineHandle;
use leasehold_contract::{EngineError, EngineResult};
use std::sync::Arc;
use std::time::Duration;

/// The longest kind or key.
const NAME_BYTES_MAX: usize = 256;
/// The largest value of each bound in [`ActorOptions`].
const BOUND_MAX: usize = 1 << 24;
/// The longest time in [`ActorOptions`].
const TIME_MAX: Duration = Duration::from_hours(24 * 365);

/// The error of an in-memory actor's hook or method. `?` converts other errors to it, including `anyhow::Error`.
pub type HookError = Box<dyn std::error::Error + Send + Sync>;

/// The key of an actor and its fence.
#[derive(Clone, Debug)]
pub struct ActorContext {
    key: Arc<str>,
    fence: u64,
}

impl ActorContext {
    /// Returns the actor's key.
    pub fn key(&self) -> &str {
        &self.key
    }

    /// Returns a number that is higher for each later owner of the key.
    pub const fn fence(&self) -> u64 {
        self.fence
    }
}

/// The reason why the stop hook of a live actor runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StopReason {
    /// It has had no message for its idle time.
    Idle,
    /// It has called `stop`.
    Requested,
    /// Its key has moved to another node, as it also does when a node leaves a cluster.
    Moved,
    /// Its node is shutting down, and no other node takes the key.
    Shutdown,
    /// An operator has stopped it, or is changing its stored state.
    Operator,
    /// The store has refused its state. Nothing that the hook stores, tells or publishes has any effect.
    WriteRefused,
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
    /// `actor_messages`. Each sending thread can exceed it by a thousandth.
    pub messages_max: usize,
    /// The maximum number of actors, 65,536 by default. A message that would start another actor gets an error with the
    /// pool `actors`.
    pub actors_max: usize,
    /// The maximum number of unfinished calls per actor whose method returns a `Later`, 4,096 by default. The error's
    /// pool is `actor_laters`. Other methods still run.
    pub laters: usize,
    /// The maximum number of undelivered messages from one actor to one address, 1,024 by default. The error's pool is
    /// `actor_outbox`.
    pub outbox: usize,
    /// The maximum number of stop hooks that run at once, 256 by default. The others wait for their turn.
    pub stop_hooks: usize,
    /// The time after which a method is cancelled, and its instance is replaced as after a panic. There is none by
    /// default. A test node, whose clock jumps, does not enforce it.
    pub method_timeout: Option<Duration>,
}

impl Default for ActorOptions {
    fn default() -> Self {
        Self {
            idle: Duration::from_mins(2),
            mailbox: 1024,
            messages_max: 65_536,
            actors_max: 65_536,
            laters: 4096,
            outbox: 1024,
            stop_hooks: 256,
            method_timeout: None,
        }
    }
}

impl ActorOptions {
    fn validate(&self) -> EngineResult<()> {
        let bounds = [
            ("mailbox", self.mailbox),
            ("messages_max", self.messages_max),
            ("actors_max", self.actors_max),
            ("laters", self.laters),
            ("outbox", self.outbox),
            ("stop_hooks", self.stop_hooks),
        ];
        if let Some((name, bound)) = bounds.into_iter().find(|(_, bound)| !(1..=BOUND_MAX).contains(bound)) {
            return Err(EngineError::invalid_input(format!("{name}: must be from 1 to {BOUND_MAX}, but is {bound}")));
        }

        let times = [("idle", self.idle), ("method_timeout", self.method_timeout.unwrap_or(TIME_MAX))];
        if let Some((name, time)) = times.into_iter().find(|(_, time)| time.is_zero() || *time > TIME_MAX) {
            return Err(EngineError::invalid_input(format!(
                "{name}: must be above zero and at most a year, but is {time:?}"
            )));
        }
        Ok(())
    }
}

/// Registers a kind of actors on a node, and keeps the actors of the keys in `always_running` running.
///
/// # Errors
///
/// `invalid_input` for an empty or long name or key, a name that is registered already, or invalid options.
pub fn register(
    engine: &EngineHandle,
    name: &str,
    options: ActorOptions,
    definition: Box<dyn Definition>,
    always_running: &[String],
) -> EngineResult<()> {
    check_name("kind", name)?;
    always_running.iter().try_for_each(|key| check_name("key", key))?;
    options.validate()?;

    let kind = engine.node.kinds.add(name, options, definition)?;
    // The node's first kind starts the tasks that all kinds share.
    if let Some(ticker) = engine.node.kinds.ticks.start() {
        observe::start_watchdog(engine, ticker);
        waking::follow_node(engine);
    }
    for key in always_running {
        singleton::start(engine, &kind, key);
    }
    Ok(())
}

#[inline]
fn check_name(what: &str, name: &str) -> EngineResult<()> {
    if (1..=NAME_BYTES_MAX).contains(&name.len()) {
        return Ok(());
    }
    Err(EngineError::invalid_input(format!(
        "{what}: must be 1 to {NAME_BYTES_MAX} bytes long, but has {} bytes",
        name.len()
    )))
}
