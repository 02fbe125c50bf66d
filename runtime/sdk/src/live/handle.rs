//! Calls a live actor from any node.

use super::{LiveActor, LiveError, LiveValue, Subscriber, Topic};
use crate::{Address, Client, Method};
use futures::future::{BoxFuture, FutureExt};
use leasehold_actors::apps::live::{Message, Route, check_encoding, unpack};
use leasehold_contract::EngineError;
use leasehold_core::wire;
use std::fmt::{self, Debug, Formatter};
use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

/// The default time that an ask waits for its result.
const ASK_TIMEOUT: Duration = Duration::from_secs(30);

impl Client {
    /// Returns the handle of a [`LiveActor`], without sending anything.
    pub fn live<A: LiveActor>(&self, address: Address<A>) -> LiveHandle<A> {
        LiveHandle { route: Arc::new(Route::new(self.engine(), address.name(), address.key())), actor: PhantomData }
    }
}

/// One [`LiveActor`], on whichever node it runs. Get it from `client.live(A::at(key))`. It is cheap to clone.
///
/// A call runs at most once. If you await each call, your calls keep their order, even while the actor moves. During a
/// failover, a call that has not been sent waits for the new owner.
///
/// The compiler checks the argument,
///
/// ```compile_fail,E0308
/// # use leasehold_sdk::{Method, live::*};
/// # async fn example<Account: LiveActor>(account: LiveHandle<Account>) {
/// let deposit: Method<Account, u64, u64> = Method::new("deposit");
/// account.ask(deposit, "thirty".to_owned()).await;
/// # }
/// ```
///
/// the result,
///
/// ```compile_fail,E0308
/// # use leasehold_sdk::{Method, live::*};
/// # async fn example<Account: LiveActor>(account: LiveHandle<Account>) {
/// let deposit: Method<Account, u64, u64> = Method::new("deposit");
/// let balance: String = account.ask(deposit, 30).await.unwrap();
/// # }
/// ```
///
/// and that the method belongs to this actor:
///
/// ```compile_fail,E0308
/// # use leasehold_sdk::{Method, live::*};
/// # async fn example<Account: LiveActor, Jar: LiveActor>(account: LiveHandle<Account>) {
/// let withdraw: Method<Jar, u64, u64> = Method::new("withdraw");
/// account.ask(withdraw, 30).await;
/// # }
/// ```
pub struct LiveHandle<A> {
    route: Arc<Route>,
    actor: PhantomData<fn() -> A>,
}

impl<A: LiveActor> LiveHandle<A> {
    /// Calls a method and waits for its result, by default for 30 seconds. See [`LiveAsk::timeout`].
    pub fn ask<I: LiveValue, O: LiveValue>(&self, method: Method<A, I, O>, argument: I) -> LiveAsk<O> {
        let unsent = self.message(method, argument).map(|message| (self.route.clone(), message));
        LiveAsk { unsent: Some(unsent), timeout: ASK_TIMEOUT, running: None }
    }

    /// Calls a method, and waits only until the call is in the actor's mailbox. It is lost if that node crashes.
    ///
    /// The actor's node logs the method's error.
    pub async fn tell<I: LiveValue, O>(&self, method: Method<A, I, O>, argument: I) -> Result<(), LiveError> {
        self.route.tell(self.message(method, argument)?).await.map_err(LiveError::of)
    }

    /// Starts the actor if necessary, and returns the items that it publishes from now on.
    ///
    /// The actor does not become idle while it has a subscriber. A subscriber that reads slowly delays nobody.
    pub async fn subscribe<T: LiveValue + Clone>(&self, topic: Topic<A, T>) -> Result<Subscriber<T>, LiveError> {
        self.check_name()?;
        self.route.subscribe(topic.name().into()).await.map(Subscriber::new).map_err(LiveError::of)
    }

    /// Returns the actor's address, which you can put into a message or a task.
    pub fn address(&self) -> Address<A> {
        Address::named(self.route.kind(), self.route.key())
    }

    #[inline]
    fn message<I: LiveValue, O>(&self, method: Method<A, I, O>, argument: I) -> Result<Message, LiveError> {
        self.check_name()?;
        // On a `TestNode`, this warns about an argument that could not be sent to another node.
        check_encoding(self.route.engine(), A::NAME, &argument, wire::decode_message);
        Ok(Message::call(method.into_name(), Box::new(argument)))
    }

    /// Rejects the address of another kind of actor. One that was deserialised or built with `Address::named` can have
    /// any name.
    fn check_name(&self) -> Result<(), LiveError> {
        if self.route.kind() == A::NAME {
            return Ok(());
        }
        let detail = format!("the address {} does not belong to the live actor {:?}", self.address(), A::NAME);
        Err(LiveError::NotRun(EngineError::invalid_input(detail)))
    }
}

impl<A> Clone for LiveHandle<A> {
    fn clone(&self) -> Self {
        Self { route: self.route.clone(), actor: PhantomData }
    }
}

impl<A> Debug for LiveHandle<A> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.debug_tuple("LiveHandle").field(&self.route).finish()
    }
}

/// A call to a live actor that waits for the method's result. Dropping it cancels the call, unless that has started.
#[must_use = "a call does nothing until it is awaited"]
pub struct LiveAsk<O> {
    /// The call, or the error from building it, until the first poll takes it.
    unsent: Option<Result<(Arc<Route>, Message), LiveError>>,
    timeout: Duration,
    running: Option<BoxFuture<'static, Result<O, LiveError>>>,
}

impl<O> LiveAsk<O> {
    /// Sets the longest wait for the result. A call that is still queued at the timeout never runs.
    pub const fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }
}

impl<O: LiveValue> Future for LiveAsk<O> {
    type Output = Result<O, LiveError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        if let Some(unsent) = self.unsent.take() {
            let (route, message) = unsent?;
            self.running = Some(ask(route, message, self.timeout).boxed());
        }
        self.running.as_mut().expect("a finished call must not be polled").as_mut().poll(context)
    }
}

async fn ask<O: LiveValue>(route: Arc<Route>, message: Message, timeout: Duration) -> Result<O, LiveError> {
    let reply = route.ask(message, timeout).await.map_err(LiveError::of)?;
    let result = unpack(reply).map_err(LiveError::Unknown)?;
    check_encoding(route.engine(), route.kind(), &result, wire::decode_answer);
    Ok(result)
}

impl<O> Debug for LiveAsk<O> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.debug_struct("LiveAsk").field("timeout", &self.timeout).finish_non_exhaustive()
    }
}
