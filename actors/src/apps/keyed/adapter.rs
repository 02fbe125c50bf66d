//! Runs an application's value as a ractor actor: its start hook, one message at a time, and its stop hook.

use super::envelope::{Delivery, Envelope, Receipt};
use super::inbox::Inbox;
use super::payload::Payload;
use super::{ActorContext, HookError, KeyedActor};
use futures::FutureExt;
use futures::future::{BoxFuture, maybe_done};
use ractor::{Actor, ActorProcessingErr, ActorRef};
use std::any::Any;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::task::Poll;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tracing::{Instrument, Span};

tokio::task_local! {
    /// Set only while the application's code runs.
    static INSIDE_ACTOR: ();
}

/// Returns true in the handler and the hooks of a keyed actor.
pub(super) fn is_inside_actor() -> bool {
    INSIDE_ACTOR.try_with(|()| ()).is_ok()
}

/// Runs the application's code. Returns `None` if it panics.
async fn guarded<T>(span: Span, work: impl Future<Output = T>) -> Option<T> {
    AssertUnwindSafe(INSIDE_ACTOR.scope((), work)).catch_unwind().instrument(span).await.ok()
}

/// A [`KeyedActor`] without its type, so that ractor is compiled only once for all kinds.
pub(super) trait AnyActor: Send {
    fn start(&mut self) -> BoxFuture<'_, Result<(), HookError>>;
    fn receive(&mut self, message: Payload) -> BoxFuture<'_, Payload>;
    fn stop(&mut self) -> BoxFuture<'_, Result<(), HookError>>;
}

impl<A: KeyedActor> AnyActor for A {
    fn start(&mut self) -> BoxFuture<'_, Result<(), HookError>> {
        self.on_start().boxed()
    }

    fn receive(&mut self, message: Payload) -> BoxFuture<'_, Payload> {
        let message = (message as Box<dyn Any + Send>).downcast().expect("the kind has converted the message");
        self.handle(*message).map(|reply| Box::new(reply) as Payload).boxed()
    }

    fn stop(&mut self) -> BoxFuture<'_, Result<(), HookError>> {
        self.on_stop().boxed()
    }
}

pub(super) type Constructor = Box<dyn Fn(ActorContext) -> Box<dyn AnyActor> + Send + Sync>;

/// The reason why an actor has stopped taking messages.
pub(super) enum Served {
    Idle,
    Panicked(Option<Receipt>),
    /// The supervisor has asked for it, or the next message may not start.
    Interrupted,
}

pub(super) enum StartFailure {
    ConstructorPanicked,
    HookPanicked,
    Hook(HookError),
}

enum Order {
    Serve(Arc<Inbox>, CancellationToken, oneshot::Sender<Served>),
    StopHook(Span, oneshot::Sender<Option<Result<(), HookError>>>),
}

/// An actor. Dropping this kills it.
pub(super) struct Running {
    actor: ActorRef<Order>,
    task: JoinHandle<()>,
}

impl Running {
    /// Runs the constructor and the start hook.
    pub async fn start(construct: &Constructor, context: &ActorContext, span: Span) -> Result<Self, StartFailure> {
        let mut panic = StartFailure::ConstructorPanicked;
        let start = async {
            let mut value = construct(context.clone());
            panic = StartFailure::HookPanicked;
            value.start().await?;
            let (actor, task) = Actor::spawn(None, Adapter(context.clone()), value).await?;
            Ok(Self { actor, task })
        };
        guarded(span, start).await.ok_or(panic)?.map_err(StartFailure::Hook)
    }

    /// Runs the first message, and then further ones until `interrupt` completes. The actor takes them from the inbox
    /// itself, so a message does not wake the supervisor.
    ///
    /// Dropping the future cancels the running message, and keeps the actor.
    pub async fn serve(&self, inbox: &Arc<Inbox>, interrupt: impl Future) -> Served {
        let token = CancellationToken::new();
        let mut served = std::pin::pin!(async {
            let (port, served) = oneshot::channel();
            // A dead actor drops the port.
            drop(self.actor.cast(Order::Serve(inbox.clone(), token.clone(), port)));
            served.await.unwrap_or(Served::Panicked(None))
        });
        tokio::select! {
            biased;
            _ = interrupt => token.cancel(),
            served = &mut served => return served,
        }
        served.await
    }

    pub async fn run_stop_hook(&self, span: Span) -> Result<(), HookError> {
        let (port, result) = oneshot::channel();
        drop(self.actor.cast(Order::StopHook(span, port)));
        result.await.ok().flatten().unwrap_or_else(|| Err("it panicked".into()))
    }

    /// Waits until the application's value is dropped.
    pub async fn kill(mut self) {
        self.actor.kill();
        drop((&mut self.task).await);
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.actor.kill();
    }
}

struct Adapter(ActorContext);

impl Adapter {
    async fn serve(&self, inbox: &Inbox, interrupt: &CancellationToken, value: &mut dyn AnyActor) -> Served {
        loop {
            let envelope = inbox.head().take_if(|envelope| self.0.is_current() && !envelope.receipt.is_abandoned());
            let Some(Envelope { message, span, receipt }) = envelope else { return Served::Interrupted };
            match guarded(span, async { value.receive(message).await }).await {
                Some(reply) => receipt.respond(Ok(Delivery::Done(Some(reply)))),
                None => return Served::Panicked(Some(receipt)),
            }

            let has_message = yielding(inbox.fill_head(interrupt.cancelled())).await;
            if interrupt.is_cancelled() {
                return Served::Interrupted;
            }
            if !has_message {
                return Served::Idle;
            }
        }
    }
}

/// Lets other tasks run at least once. Otherwise a backlog of handlers that never await would hold up their replies.
async fn yielding<T>(work: impl Future<Output = T>) -> T {
    let mut work = std::pin::pin!(maybe_done(work));
    let mut is_first_poll = true;
    std::future::poll_fn(|context| {
        let poll = work.as_mut().poll(context);
        if std::mem::take(&mut is_first_poll) && poll.is_ready() {
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        poll
    })
    .await;
    work.take_output().expect("the work is done")
}

impl Actor for Adapter {
    type Msg = Order;
    type State = Box<dyn AnyActor>;
    type Arguments = Box<dyn AnyActor>;

    async fn pre_start(&self, _: ActorRef<Order>, value: Self::Arguments) -> Result<Self::State, ActorProcessingErr> {
        Ok(value)
    }

    async fn handle(
        &self,
        _: ActorRef<Order>,
        order: Order,
        value: &mut Self::State,
    ) -> Result<(), ActorProcessingErr> {
        match order {
            Order::Serve(inbox, interrupt, mut port) => tokio::select! {
                biased;
                () = port.closed() => {}
                served = self.serve(&inbox, &interrupt, &mut **value) => drop(port.send(served)),
            },
            Order::StopHook(span, port) => {
                drop(port.send(guarded(span, async { value.stop().await }).await));
            }
        }
        Ok(())
    }
}
