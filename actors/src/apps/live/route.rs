//! Sends messages to one key. While the key's mailbox is on this node and has room, a message goes straight into it.
//!
//! That fast path needs no lookup of the owner and no waiting. In every other case, the message takes the slow path,
//! `Target::send`, which also produces all errors. An ask waits for its reply in `asking.rs`.

use super::delivery::Mode;
use super::direct::{FirstMailbox, post};
use super::errors::not_run;
use super::payload::Message;
use super::pure::{self, Tried};
use super::scope::Caller;
use super::subscription::{self, Receiver};
use super::target::Target;
use crate::engine::EngineHandle;
use futures::future::BoxFuture;
use leasehold_contract::EngineResult;
use std::borrow::Cow;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::oneshot;

/// In a burst of tells to one actor, only one in this many uses the task's Tokio budget. Yielding usually wakes another
/// thread, which costs as much as dozens of tells.
const TELLS_PER_BUDGET: usize = 8;

/// The way to the actor of one kind and key, wherever it runs.
pub struct Route {
    engine: Arc<EngineHandle>,
    kind: Cow<'static, str>,
    key: String,
    /// The same address in the form that the slow path needs. A route that makes one quick call never allocates it.
    target: OnceLock<Target>,
    first_mailbox: FirstMailbox,
}

impl Route {
    /// Creates the route to an actor. The kind and the key are validated only when the route is used.
    #[inline]
    pub fn new(engine: Arc<EngineHandle>, kind: Cow<'static, str>, key: String) -> Self {
        Self { engine, kind, key, target: OnceLock::new(), first_mailbox: FirstMailbox::default() }
    }

    /// Returns the caller's node.
    #[inline]
    pub fn engine(&self) -> &EngineHandle {
        &self.engine
    }

    /// Returns the actor's kind.
    #[inline]
    pub fn kind(&self) -> &str {
        &self.kind
    }

    /// Returns the actor's key.
    pub fn key(&self) -> &str {
        &self.key
    }

    pub(super) fn target(&self) -> &Target {
        self.target.get_or_init(|| Target::new(&self.kind, &self.key))
    }

    /// Waits until the calling actor's earlier changes are durable, and its earlier messages to this key have arrived.
    pub(super) async fn wait_for(
        &self,
        effects: BoxFuture<'_, EngineResult<()>>,
        timeout: Duration,
    ) -> EngineResult<()> {
        tokio::select! {
            biased;
            finished = effects => finished,
            () = self.engine.env.clock.sleep(timeout) => Err(not_run(format!(
                "the calling actor's earlier changes or messages to {self:?} were still unfinished after {timeout:?}"
            ))),
        }
    }

    /// The fast path of an ask: runs a pure method at once, or queues the message. `now` is the coarse time.
    #[inline]
    pub(super) fn try_ask(&self, mut message: Message, now: Duration) -> Tried {
        let mailbox = self.first_mailbox.or_find(&self.engine, &self.kind, &self.key);
        if let Some(mailbox) = &mailbox {
            if !mailbox.admits_directly(&self.engine, &mut message, now) {
                return Tried::Unsent(message);
            }
            if message.is_pure {
                match pure::call(mailbox, &*self.engine.env.clock, message, now) {
                    Tried::Unsent(unsent) => message = unsent,
                    tried => return tried,
                }
            }
        }

        let (reply_to, reply) = oneshot::channel();
        let posted = match &mailbox {
            Some(mailbox) => post(mailbox, message, Some(reply_to)),
            None => self.target().post_first(&self.engine, message, Some(reply_to)),
        };
        posted.map_or_else(Tried::Unsent, |_| Tried::Awaited(reply))
    }

    /// Sends a message and waits until it is in the actor's mailbox.
    pub async fn tell(&self, mut message: Message) -> EngineResult<()> {
        let caller = Caller::current();
        let effects = caller.as_ref().and_then(|caller| caller.earlier_effects(self.target()));
        // Try the fast path, unless the caller is an actor whose earlier writes or messages must finish first.
        if effects.is_none() {
            match self.try_tell(message) {
                Err(unsent) => message = unsent,
                Ok(queued) => {
                    // A loop of tells would otherwise never let other tasks run.
                    if queued % TELLS_PER_BUDGET == 1 {
                        tokio::task::coop::consume_budget().await;
                    }
                    return Ok(());
                }
            }
        }

        // The slow path. As in an ask, a stop hook lets another one run while it waits.
        Box::pin(async {
            let env = &self.engine.env;
            let (began, timeout) = (env.clock.monotonic(), env.options.command_deadline);
            let away = caller.as_ref().and_then(|caller| caller.leave_turn(&self.engine));
            if let Some(effects) = effects {
                self.wait_for(effects, timeout).await?;
            }
            let sent = self.target().send(&self.engine, &mut Some(message), &[], Mode::Tell, began, timeout).await;
            if let Some(away) = away {
                away.end().await;
            }
            sent.map(drop)
        })
        .await
    }

    /// The fast path of a tell. Returns the number of the mailbox's incoming messages.
    fn try_tell(&self, mut message: Message) -> Result<usize, Message> {
        let Some(mailbox) = self.first_mailbox.or_find(&self.engine, &self.kind, &self.key) else {
            return self.target().post_first(&self.engine, message, None);
        };
        let is_admitted = mailbox.admits_directly(&self.engine, &mut message, self.engine.env.clock.coarse());
        if is_admitted { post(&mailbox, message, None) } else { Err(message) }
    }

    /// Subscribes to a topic, and waits until the actor's owner has registered that.
    pub async fn subscribe(&self, topic: Cow<'static, str>) -> EngineResult<Receiver> {
        subscription::subscribe(&self.engine, self.target(), topic).await
    }
}

impl std::fmt::Debug for Route {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/{}", self.kind, self.key)
    }
}
