//! Calls a live actor from any node.

use super::{LiveActor, LiveError, LiveValue, Subscriber, Topic, remote};
use crate::{Address, Client, Method};
use futures::future::{BoxFuture, FutureExt, ready};
use leasehold_actors::apps::live::{Asking, Message, Route, check_encoding, unpack};
use leasehold_contract::EngineError;
use leasehold_core::wire;
use std::fmt::{self, Debug, Formatter};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

/// The default time that an ask waits for its result.
const ASK_TIMEOUT: Duration = Duration::from_secs(30);

impl Client {
    /// Returns the handle of a [`LiveActor`], without sending anything.
    ///
    /// A client of a server can call only [exposed methods](super::LiveActorBuilder::exposed_method), and cannot subscribe.
    ///
    /// ```
    /// # use leasehold_sdk::{Client, HookError, Method, live::*};
    /// # #[derive(Default)] struct Room { lines: Vec<String> }
    /// # impl LiveActor for Room {
    /// #     const NAME: &str = "room";
    /// #     async fn start(_: &mut LiveContext<Self>) -> Result<Self, HookError> { Ok(Self::default()) }
    /// # }
    /// # const SAY: Method<Room, String, usize> = Method::new("say");
    /// # async fn example(client: Client) -> anyhow::Result<()> {
    /// let room = client.live(Room::at("lobby"));
    /// room.ask(SAY, "hello".into()).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn live<A: LiveActor>(&self, address: Address<A>) -> LiveHandle<A> {
        LiveHandle(match self.local() {
            // An address that was deserialised or built with `Address::named` can have any name.
            _ if address.name() != A::NAME => Reach::WrongKind(Arc::new(address)),
            Some(engine) => Reach::Node(Route::new(engine, A::NAME, address.key())),
            None => Reach::Server(Arc::new((self.clone(), address))),
        })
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
pub struct LiveHandle<A>(Reach<A>);

/// The way to an actor.
enum Reach<A> {
    Node(Route),
    /// A client of a server, with the actor's address.
    Server(Arc<(Client, Address<A>)>),
    /// The address is that of another kind, so every call fails.
    WrongKind(Arc<Address<A>>),
}

impl<A: LiveActor> LiveHandle<A> {
    /// Calls a method and waits for its result, by default for 30 seconds. See [`LiveAsk::timeout`].
    ///
    /// ```
    /// # use leasehold_sdk::{Client, HookError, Method, live::*};
    /// # #[derive(Default)] struct Room { lines: Vec<String> }
    /// # impl LiveActor for Room {
    /// #     const NAME: &str = "room";
    /// #     async fn start(_: &mut LiveContext<Self>) -> Result<Self, HookError> { Ok(Self::default()) }
    /// # }
    /// # const SAY: Method<Room, String, usize> = Method::new("say");
    /// # async fn example(room: LiveHandle<Room>) -> anyhow::Result<()> {
    /// let lines = room.ask(SAY, "hello".into()).timeout(std::time::Duration::from_secs(2)).await?;
    /// println!("the room has {lines} lines");
    /// # Ok(())
    /// # }
    /// ```
    pub fn ask<I: LiveValue, O: LiveValue>(&self, method: Method<A, I, O>, argument: I) -> LiveAsk<O> {
        let call = match &self.0 {
            Reach::Node(route) => {
                Call::Node(Asking::new(route.clone(), Self::message(route, method, argument), ASK_TIMEOUT))
            }
            Reach::Server(server) => {
                Call::Server(Some(Box::new(remote::Call::new(&server.0, &server.1, method, &argument))), ASK_TIMEOUT)
            }
            Reach::WrongKind(address) => Call::Boxed(ready(Err(LiveError::wrong_kind(address, A::NAME))).boxed()),
        };
        LiveAsk(call)
    }

    /// Calls a method, and waits only until the call is in the actor's mailbox. It is lost if that node crashes.
    ///
    /// The actor's node logs the method's error. In a live actor, prefer [`Live::tell`](super::Live::tell), which does
    /// not wait.
    ///
    /// ```
    /// # use leasehold_sdk::{Client, HookError, Method, live::*};
    /// # #[derive(Default)] struct Room { lines: Vec<String> }
    /// # impl LiveActor for Room {
    /// #     const NAME: &str = "room";
    /// #     async fn start(_: &mut LiveContext<Self>) -> Result<Self, HookError> { Ok(Self::default()) }
    /// # }
    /// # const SAY: Method<Room, String, usize> = Method::new("say");
    /// # async fn example(room: LiveHandle<Room>) -> anyhow::Result<()> {
    /// room.tell(SAY, "hello".into()).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn tell<I: LiveValue, O>(&self, method: Method<A, I, O>, argument: I) -> Result<(), LiveError> {
        match &self.0 {
            Reach::Node(route) => route.tell(Self::message(route, method, argument)).await.map_err(LiveError::of),
            Reach::Server(server) => {
                let call = remote::Call::new(&server.0, &server.1, method, &argument);
                Box::pin(call.send(None)).await.map(drop)
            }
            Reach::WrongKind(address) => Err(LiveError::wrong_kind(address, A::NAME)),
        }
    }

    /// Starts the actor if necessary, and returns the items that it publishes from now on. It waits for no method and
    /// no start hook, so it does not report a failed start.
    ///
    /// The actor does not become idle while it has a subscriber. A subscriber that reads slowly delays nobody.
    ///
    /// ```
    /// # use leasehold_sdk::{Client, HookError, Method, live::*};
    /// # #[derive(Default)] struct Room { lines: Vec<String> }
    /// # impl LiveActor for Room {
    /// #     const NAME: &str = "room";
    /// #     async fn start(_: &mut LiveContext<Self>) -> Result<Self, HookError> { Ok(Self::default()) }
    /// # }
    /// # const SAY: Method<Room, String, usize> = Method::new("say");
    /// # async fn example(room: LiveHandle<Room>) -> anyhow::Result<()> {
    /// const LINES: Topic<Room, String> = Topic::new("lines");
    ///
    /// let mut lines = room.subscribe(LINES).await?;
    /// while let Some(line) = lines.next().await {
    ///     println!("{line:?}");
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn subscribe<T: LiveValue + Clone>(&self, topic: Topic<A, T>) -> Result<Subscriber<T>, LiveError> {
        match &self.0 {
            Reach::Node(route) => {
                route.subscribe(topic.name().into()).await.map(Subscriber::new).map_err(LiveError::of)
            }
            Reach::Server(server) => {
                let detail = format!("a subscription to {} needs an embedded node; use `node.client()`", server.1);
                Err(LiveError::NotRun(EngineError::invalid_input(detail)))
            }
            Reach::WrongKind(address) => Err(LiveError::wrong_kind(address, A::NAME)),
        }
    }

    /// Returns the actor's address, which you can put into a message or a task.
    pub fn address(&self) -> Address<A> {
        match &self.0 {
            Reach::Node(route) => Address::named(route.kind(), route.key()),
            Reach::Server(server) => server.1.clone(),
            Reach::WrongKind(address) => Address::clone(address),
        }
    }

    #[inline]
    fn message<I: LiveValue, O>(route: &Route, method: Method<A, I, O>, argument: I) -> Message {
        // On a `TestNode`, this warns about an argument that could not be sent to another node.
        check_encoding(route.engine(), A::NAME, &argument, wire::decode_message);
        Message::call(method.into_name(), Box::new(argument))
    }
}

impl<A> Clone for LiveHandle<A> {
    fn clone(&self) -> Self {
        Self(match &self.0 {
            Reach::Node(route) => Reach::Node(route.clone()),
            Reach::Server(server) => Reach::Server(server.clone()),
            Reach::WrongKind(address) => Reach::WrongKind(address.clone()),
        })
    }
}

impl<A> Debug for LiveHandle<A> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Reach::Node(route) => f.debug_tuple("LiveHandle").field(route).finish(),
            Reach::Server(server) => f.debug_tuple("LiveHandle").field(&server.1).finish(),
            Reach::WrongKind(address) => f.debug_tuple("LiveHandle").field(address).finish(),
        }
    }
}

/// A call to a live actor that waits for the method's result. Dropping it cancels the call, unless that has started.
#[must_use = "a call does nothing until it is awaited"]
pub struct LiveAsk<O>(Call<O>);

enum Call<O> {
    Node(Asking),
    /// A call through a server with its timeout, until the first poll takes it.
    Server(Option<Box<remote::Call>>, Duration),
    Boxed(BoxFuture<'static, Result<O, LiveError>>),
}

impl<O> LiveAsk<O> {
    /// Sets the longest wait for the result. A call that is still queued at the timeout never runs.
    pub const fn timeout(mut self, timeout: Duration) -> Self {
        if let Call::Node(Asking { timeout: limit, .. }) | Call::Server(_, limit) = &mut self.0 {
            *limit = timeout;
        }
        self
    }
}

impl<O: LiveValue> Future for LiveAsk<O> {
    type Output = Result<O, LiveError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        match &mut self.0 {
            Call::Node(asking) => {
                let reply = std::task::ready!(asking.poll_unpin(context)).map_err(LiveError::of)?;
                let result = unpack(reply).map_err(LiveError::Unknown)?;
                check_encoding(asking.route().engine(), asking.route().kind(), &result, wire::decode_value);
                Poll::Ready(Ok(result))
            }
            Call::Server(call, timeout) => {
                self.0 = Call::Boxed(call.take().expect("only this poll takes it").ask(*timeout).boxed());
                self.poll(context)
            }
            Call::Boxed(call) => call.poll_unpin(context),
        }
    }
}

impl<O> Debug for LiveAsk<O> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.debug_struct("LiveAsk").finish_non_exhaustive()
    }
}
