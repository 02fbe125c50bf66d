//! Sends messages to one key. While the key's mailbox is on this node and has room, a message goes straight into it.
//!
//! That fast path needs no lookup of the owner and no waiting. In every other case, the message takes the slow path,
//! `Target::send`, which also produces all errors. An ask waits for its reply in `asking.rs`.

use super::delivery::{Mode, Open};
use super::direct::{FirstMailbox, post};
use super::envelope::Delivery;
use super::errors::not_run;
use super::mailbox::Mailbox;
use super::payload::Message;
use super::pure::{self, Tried};
use super::scope::Caller;
use super::subscription::{self, Receiver};
use super::target::Target;
use crate::engine::EngineHandle;
use crate::shared::meters::table::Metric;
use futures::future::BoxFuture;
use leasehold_contract::EngineResult;
use std::borrow::Cow;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::task::coop::poll_proceed;

/// In a burst of tells to one actor, only one in this many uses the task's Tokio budget. Yielding usually wakes another
/// thread, which costs as much as dozens of tells.
const TELLS_PER_BUDGET: usize = 8;

/// The way to the actor of one kind and key, wherever it runs. It is cheap to clone.
#[derive(Clone)]
pub struct Route(Way);

#[derive(Clone)]
enum Way {
    /// The key had this mailbox when the route was made. It knows the address, so such a route needs no allocation.
    Found(Arc<Mailbox>),
    Named(Arc<Named>),
}

/// A key that had no mailbox on this node.
struct Named {
    engine: Arc<EngineHandle>,
    target: Target,
    first_mailbox: FirstMailbox,
}

impl Route {
    /// Creates the route to an actor. The kind and the key are validated only when the route is used.
    #[inline]
    pub fn new(engine: &Arc<EngineHandle>, kind: &str, key: &str) -> Self {
        let named = || {
            let target = Target::new(kind, key);
            Way::Named(Arc::new(Named { engine: engine.clone(), target, first_mailbox: FirstMailbox::default() }))
        };
        Self(engine.node.kinds.activity.find(kind, key).map_or_else(named, Way::Found))
    }

    /// Returns the caller's node.
    #[inline]
    pub fn engine(&self) -> &Arc<EngineHandle> {
        match &self.0 {
            Way::Found(mailbox) => &mailbox.engine,
            Way::Named(named) => &named.engine,
        }
    }

    /// Returns the actor's kind.
    #[inline]
    pub fn kind(&self) -> &str {
        &self.target().kind
    }

    /// Returns the actor's key.
    pub fn key(&self) -> &str {
        &self.target().key
    }

    #[inline]
    pub(super) fn target(&self) -> &Target {
        match &self.0 {
            Way::Found(mailbox) => &mailbox.target,
            Way::Named(named) => &named.target,
        }
    }

    /// Returns the key's mailbox if it is on this node.
    #[inline]
    fn mailbox(&self) -> Option<Cow<'_, Arc<Mailbox>>> {
        let find = || self.engine().node.kinds.activity.find(self.kind(), self.key());
        let first = match &self.0 {
            Way::Found(mailbox) => mailbox,
            Way::Named(named) => named.first_mailbox.or_set(find)?,
        };
        if first.is_closed() { find().map(Cow::Owned) } else { Some(Cow::Borrowed(first)) }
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
            () = self.engine().env.clock.sleep(timeout) => Err(not_run(format!(
                "the calling actor's earlier changes or messages to {self:?} were still unfinished after {timeout:?}"
            ))),
        }
    }

    /// The fast path of an ask: runs a pure method at once, or queues the message. `now` is the coarse time.
    #[inline]
    pub(super) fn try_ask(&self, mut message: Message, now: Duration) -> Tried {
        let mailbox = self.mailbox();
        if let Some(mailbox) = &mailbox {
            if !mailbox.admits_directly(&mut message, now) {
                return Tried::Unsent(message);
            }
            if mailbox.kind.method_of(&message).is_pure {
                match pure::call(mailbox, &*self.engine().env.clock, message, now) {
                    Tried::Unsent(unsent) => message = unsent,
                    tried => return tried,
                }
            }
        }

        let (reply_to, reply) = oneshot::channel();
        let posted = match &mailbox {
            Some(mailbox) => post(mailbox, message, Some(reply_to)),
            None => self.target().post_first(self.engine(), message, Some(reply_to)),
        };
        posted.map_or_else(Tried::Unsent, |_| Tried::Awaited(reply))
    }

    /// Sends a message. The future ends once that is in the actor's mailbox.
    ///
    /// This is no async function, so that a quick tell never moves its message into a future.
    #[inline]
    pub fn tell(&self, message: Message) -> Telling<'_> {
        // A calling actor's earlier writes and messages must finish first.
        if Caller::current().is_some_and(|caller| caller.earlier_effects(self.target()).is_some()) {
            return Telling::Waiting(self.send_tell(message));
        }
        match self.try_tell(message) {
            Ok(queued) => Telling::Queued { uses_budget: queued % TELLS_PER_BUDGET == 1 },
            Err(unsent) => Telling::Waiting(self.tell_when_room(unsent)),
        }
    }

    /// Waits for room if the mailbox is open here, which is much cheaper than the slow path.
    fn tell_when_room(&self, mut message: Message) -> BoxFuture<'_, EngineResult<()>> {
        let now = self.engine().env.clock.coarse();
        let mailbox = self.mailbox().filter(|mailbox| mailbox.admits_directly(&mut message, now));
        // A stop hook must let another one run while it waits, which only the slow path does.
        let Some(mailbox) = mailbox.filter(|mailbox| !mailbox.is_closed() && Caller::current().is_none()) else {
            return self.send_tell(message);
        };
        Box::pin(async move {
            match Open::running(&mailbox).post(&mut Some(message), Mode::Tell).await {
                Ok(Delivery::Done(_)) => Ok(()),
                Ok(Delivery::Returned(message)) => self.send_tell(*message).await,
                Err(error) => {
                    mailbox.kind.count(Metric::LiveCalls, "not_run");
                    Err(error)
                }
            }
        })
    }

    /// The slow path of a tell. As in an ask, a stop hook lets another one run while it waits.
    fn send_tell(&self, message: Message) -> BoxFuture<'_, EngineResult<()>> {
        Box::pin(async move {
            let (engine, caller) = (self.engine(), Caller::current());
            let (began, timeout) = (engine.env.clock.monotonic(), engine.env.options.command_deadline);
            let away = caller.as_ref().and_then(|caller| caller.leave_turn(engine));
            if let Some(effects) = caller.as_ref().and_then(|caller| caller.earlier_effects(self.target())) {
                self.wait_for(effects, timeout).await?;
            }

            let sent = self.target().send(engine, &mut Some(message), &[], Mode::Tell, began, timeout).await;
            if let Some(away) = away {
                away.end().await;
            }
            sent.map(drop)
        })
    }

    /// The fast path of a tell. Returns the number of the mailbox's incoming messages.
    #[inline]
    fn try_tell(&self, mut message: Message) -> Result<usize, Message> {
        let Some(mailbox) = self.mailbox() else { return self.target().post_first(self.engine(), message, None) };
        let is_admitted = mailbox.admits_directly(&mut message, self.engine().env.clock.coarse());
        if is_admitted { post(&mailbox, message, None) } else { Err(message) }
    }

    /// Subscribes to a topic, and waits until the actor's owner has registered that.
    pub async fn subscribe(&self, topic: Cow<'static, str>) -> EngineResult<Receiver> {
        subscription::subscribe(self.engine(), self.target(), topic).await
    }
}

/// The rest of a tell.
#[must_use = "the message may not have been sent yet"]
pub enum Telling<'a> {
    /// The message is in the mailbox.
    Queued {
        /// True if this tell uses the task's Tokio budget. A loop of tells would otherwise never let other tasks run.
        uses_budget: bool,
    },
    /// The message must wait, or travel to another node.
    Waiting(BoxFuture<'a, EngineResult<()>>),
}

impl Future for Telling<'_> {
    type Output = EngineResult<()>;

    #[inline]
    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        match self.get_mut() {
            Self::Queued { uses_budget: true } => ready!(poll_proceed(context)).made_progress(),
            Self::Queued { uses_budget: false } => {}
            Self::Waiting(rest) => return rest.as_mut().poll(context),
        }
        Poll::Ready(Ok(()))
    }
}

impl std::fmt::Debug for Route {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}", self.target())
    }
}
