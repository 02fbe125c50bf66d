//! Waits for the reply to an ask.
//!
//! This future is written by hand, so that an ask of an actor on this node needs no allocation for it. Every other case
//! continues in a boxed future of the [`Route`].

use super::delivery::{ASK, Mode, TIMEOUT_MAX, timed_out};
use super::envelope::{Delivery, ReplyReceiver};
use super::payload::{Message, Payload};
use super::pure::Tried;
use super::route::Route;
use super::scope::Caller;
use super::ticks::Timeout;
use futures::FutureExt;
use futures::future::BoxFuture;
use leasehold_contract::{EngineError, EngineResult};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::task::coop::poll_proceed;

/// An ask. Its first poll sends the message, and dropping it cancels a call that has not started.
pub struct Asking {
    route: Route,
    /// The longest wait for the reply, from the first poll.
    pub timeout: Duration,
    /// False once the ask is known not to wait for anything that its caller has done earlier.
    may_be_from_actor: bool,
    /// Until it is sent.
    message: Option<Message>,
    wait: Wait,
}

enum Wait {
    None,
    /// The message is in a mailbox on this node.
    Queued(ReplyReceiver, Timeout),
    Boxed(BoxFuture<'static, EngineResult<Payload>>),
}

impl Asking {
    /// Prepares an ask, without sending it.
    #[inline]
    pub const fn new(route: Route, message: Message, timeout: Duration) -> Self {
        Self { route, timeout, may_be_from_actor: true, message: Some(message), wait: Wait::None }
    }

    /// Returns the way to the actor.
    #[inline]
    pub fn route(&self) -> &Route {
        &self.route
    }

    /// Sends the message. Returns the reply if it is there at once.
    fn send(&mut self, message: Message) -> Option<EngineResult<Payload>> {
        self.timeout = self.timeout.min(TIMEOUT_MAX);
        if self.may_be_from_actor
            && let Some(caller) = Caller::current()
        {
            self.wait = Wait::Boxed(ask_from_actor(self.route.clone(), caller, message, self.timeout).boxed());
            return None;
        }

        let clock = &self.route.engine().env.clock;
        let now = clock.coarse();
        self.wait = match self.route.try_ask(message, now) {
            Tried::Replied(reply) => return Some(reply),
            Tried::Awaited(reply) => Wait::Queued(reply, Timeout::new(now, self.timeout)),
            Tried::Unsent(message) => self.slow_path(message, clock.monotonic()),
        };
        None
    }

    fn slow_path(&self, message: Message, began: Duration) -> Wait {
        let (route, timeout) = (self.route.clone(), self.timeout);
        Wait::Boxed(Box::pin(async move {
            let reply = route.target().send(route.engine(), &mut Some(message), &[], Mode::Ask, began, timeout).await?;
            reply.ok_or(EngineError::OutcomeUnknown { op: ASK })
        }))
    }
}

impl Future for Asking {
    type Output = EngineResult<Payload>;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.get_mut();
        if this.message.is_some() {
            // A loop of asks that are answered at once would otherwise never let other tasks run.
            let budget = ready!(poll_proceed(context));
            if let Some(reply) = this.message.take().and_then(|message| this.send(message)) {
                budget.made_progress();
                return Poll::Ready(reply);
            }
        }

        loop {
            let (reply, timeout) = match &mut this.wait {
                Wait::Queued(reply, timeout) => (reply, timeout),
                Wait::Boxed(rest) => return rest.poll_unpin(context),
                Wait::None => panic!("a finished ask must not be polled"),
            };
            let Poll::Ready(delivery) = reply.poll_unpin(context) else {
                let engine = this.route.engine();
                ready!(timeout.poll(&engine.node.kinds.ticks, &*engine.env.clock, context));
                this.wait = Wait::None;
                return Poll::Ready(Err(timed_out(Mode::Ask, this.timeout)));
            };

            match delivery {
                Ok(Ok(Delivery::Done(Some(reply)))) => return Poll::Ready(Ok(reply)),
                // The mailbox has closed before the message started.
                Ok(Ok(Delivery::Returned(message))) => {
                    let began = timeout.began;
                    this.wait = this.slow_path(*message, began);
                }
                Ok(Err(error)) => return Poll::Ready(Err(*error)),
                Ok(Ok(Delivery::Done(None))) | Err(_) => {
                    return Poll::Ready(Err(EngineError::OutcomeUnknown { op: ASK }));
                }
            }
        }
    }
}

impl std::fmt::Debug for Asking {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Asking").field("route", &self.route).field("timeout", &self.timeout).finish_non_exhaustive()
    }
}

/// Runs an ask that a live actor's code makes.
async fn ask_from_actor(
    route: Route,
    caller: Caller,
    mut message: Message,
    mut timeout: Duration,
) -> EngineResult<Payload> {
    // The actor would wait for itself for ever.
    if caller.is(route.target()) {
        return Err(EngineError::invalid_input(
            "an actor cannot ask itself, because it runs one method at a time; use tell, or call the function",
        ));
    }

    // Only so many stop hooks run at once. If the caller is one, let another run while it waits (`stop_turn.rs`).
    let away = caller.leave_turn(route.engine());
    // The ask must not overtake the caller's earlier writes or its messages to this key.
    if let Some(effects) = caller.earlier_effects(route.target()) {
        let clock = &route.engine().env.clock;
        let began = clock.monotonic();
        Box::pin(route.wait_for(effects, timeout)).await?;
        timeout = timeout.saturating_sub(clock.monotonic().saturating_sub(began));
    }
    // Record who waits for whom, so that the target can detect a deadlock (`chain.rs`).
    let pending = caller.begin_ask(&mut message);
    let reply = Asking { may_be_from_actor: false, ..Asking::new(route.clone(), message, timeout) }.await;

    drop(pending);
    if let Some(away) = away {
        Box::pin(away.end()).await;
    }
    reply
}
