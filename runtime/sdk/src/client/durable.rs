//! Sends messages to one durable actor, and reads its state.

use super::Client;
use super::asked::{AskError, Asked};
use super::outbox::{Destination, is_temporary};
use super::sending::{Sending, Unsent, Verb};
use super::target::Target;
use crate::durable::{Address, DurableActor, Method, read};
use futures::{FutureExt, TryFutureExt, stream};
use leasehold_contract::{
    ActorFeed, ActorMessage, ActorSnapshot, EngineError, EngineResult, Feed, ReadActor, WatchActor,
};
use leasehold_core::ids::{ExecutionId, Namespace};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::panic::Location;
use std::sync::Arc;
use std::time::Duration;

/// The default time that an ask waits for its result.
const ASK_TIMEOUT: Duration = Duration::from_secs(60);

/// The pause before a watch connects again.
const WATCH_PAUSE: Duration = Duration::from_millis(500);

/// One durable actor, as a client sees it.
///
/// ```
/// # use leasehold_sdk::{Client, DurableActor, Method};
/// # #[derive(Default, serde::Serialize, serde::Deserialize)] struct Cart { items: Vec<String> }
/// # impl leasehold_sdk::DurableActor for Cart { const NAME: &str = "cart"; }
/// const ADD: Method<Cart, String, usize> = Method::new("add");
///
/// # async fn example(client: Client) -> anyhow::Result<()> {
/// let cart = client.durable(Cart::at("ann"));
/// cart.tell(ADD, "tea".into()).await?; // returns once the message is stored
/// cart.ask(ADD, "milk".into()).await?; // waits for the result
/// assert_eq!(cart.state().await?.items, ["tea", "milk"]);
/// # Ok(())
/// # }
/// ```
pub struct ActorHandle<A> {
    target: Arc<dyn Target>,
    address: Address<A>,
    namespace: Option<Namespace>,
}

/// A state that a watch has seen.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Snapshot<A> {
    /// The state, or the default while none is stored.
    pub state: A,
    /// An id that is new with each change. It is `None` while no state is stored.
    pub version: Option<uuid::Uuid>,
}

impl Client {
    /// Returns the handle of a [durable actor](crate::durable), without sending anything.
    ///
    /// ```
    /// # use leasehold_sdk::{Client, DurableActor, Method};
    /// # #[derive(Default, serde::Serialize, serde::Deserialize)] struct Cart { items: Vec<String> }
    /// # impl DurableActor for Cart { const NAME: &str = "cart"; }
    /// # const ADD: Method<Cart, String, usize> = Method::new("add");
    /// # async fn example(client: Client) -> anyhow::Result<()> {
    /// let count = client.durable(Cart::at("ann")).ask(ADD, "tea".into()).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn durable<A: DurableActor>(&self, address: Address<A>) -> ActorHandle<A> {
        ActorHandle { target: self.target.clone(), address, namespace: None }
    }
}

impl<A: DurableActor> ActorHandle<A> {
    /// Sets the namespace. The default is the namespace to which the API key is confined, or else `default`.
    #[must_use]
    pub fn namespace(self, namespace: Namespace) -> Self {
        Self { namespace: Some(namespace), ..self }
    }

    /// Sends a message and waits for its result. By default a failure is not retried, and the next message runs.
    ///
    /// The client waits 60 s by default, counted from when you await the call. The time to send the message counts, but
    /// the timeout never interrupts the sending, and does not cancel the message.
    ///
    /// If the method returns `HandlerError::permanent`, the caller gets `AskError::Rejected`, or in a workflow a
    /// `StepFailed` whose `is_rejection` is true. Messages accept the same options as tasks, except for a delay.
    ///
    /// ```
    /// # use leasehold_sdk::{ActorHandle, DurableActor, Method};
    /// # use std::time::Duration;
    /// # #[derive(Default, serde::Serialize, serde::Deserialize)] struct Cart { items: Vec<String> }
    /// # impl DurableActor for Cart { const NAME: &str = "cart"; }
    /// # const ADD: Method<Cart, String, usize> = Method::new("add");
    /// # async fn example(cart: ActorHandle<Cart>) -> anyhow::Result<()> {
    /// let count = cart.ask(ADD, "tea".into()).idempotency_key("request-7").timeout(Duration::from_secs(5)).await?;
    /// # Ok(())
    /// # }
    /// ```
    #[track_caller]
    pub fn ask<I: Serialize, O: DeserializeOwned + Send + 'static>(
        &self,
        method: Method<A, I, O>,
        argument: I,
    ) -> Sending<Result<O, AskError>> {
        Sending::new(self.unsent(Verb::Ask, method, argument), |unsent| unsent.ask().boxed())
    }

    /// Acts as [`Self::ask`], but returns once the message is stored.
    ///
    /// ```
    /// # use leasehold_sdk::{ActorHandle, DurableActor, Method};
    /// # use std::time::Duration;
    /// # #[derive(Default, serde::Serialize, serde::Deserialize)] struct Cart { items: Vec<String> }
    /// # impl DurableActor for Cart { const NAME: &str = "cart"; }
    /// # const ADD: Method<Cart, String, usize> = Method::new("add");
    /// # async fn example(cart: ActorHandle<Cart>) -> anyhow::Result<()> {
    /// let asked = cart.submit(ADD, "tea".into()).await?;
    /// println!("stored as {}", asked.id());
    /// let count = asked.result(Duration::from_secs(30)).await?;
    /// # Ok(())
    /// # }
    /// ```
    #[track_caller]
    pub fn submit<I: Serialize, O: 'static>(
        &self,
        method: Method<A, I, O>,
        argument: I,
    ) -> Sending<EngineResult<Asked<O>>> {
        Sending::new(self.unsent(Verb::Submit, method, argument), |unsent| unsent.submit().boxed())
    }

    /// Stores a message whose result nobody awaits. By default a failure is retried for a day, and then pauses the
    /// actor.
    ///
    /// ```
    /// # use leasehold_sdk::{ActorHandle, DurableActor, Method};
    /// # #[derive(Default, serde::Serialize, serde::Deserialize)] struct Cart { items: Vec<String> }
    /// # impl DurableActor for Cart { const NAME: &str = "cart"; }
    /// # const ADD: Method<Cart, String, usize> = Method::new("add");
    /// # async fn example(cart: ActorHandle<Cart>) -> anyhow::Result<()> {
    /// cart.tell(ADD, "tea".into()).idempotency_key("request-7").await?;
    /// # Ok(())
    /// # }
    /// ```
    #[track_caller]
    pub fn tell<I: Serialize, O>(&self, method: Method<A, I, O>, argument: I) -> Sending<EngineResult<ExecutionId>> {
        let unsent = self.unsent(Verb::Tell, method, argument);
        Sending::new(unsent, |unsent| unsent.submit::<()>().map_ok(|sent| sent.id()).boxed())
    }

    /// Returns the stored state, or the default. It needs no worker, and waits for no message.
    ///
    /// ```
    /// # use leasehold_sdk::{ActorHandle, DurableActor};
    /// # #[derive(Default, serde::Serialize, serde::Deserialize)] struct Cart { items: Vec<String> }
    /// # impl DurableActor for Cart { const NAME: &str = "cart"; }
    /// # async fn example(cart: ActorHandle<Cart>) -> anyhow::Result<()> {
    /// println!("{:?}", cart.state().await?.items);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn state(&self) -> EngineResult<A> {
        self.decode(self.target.engine().read_actor(self.reading()).await?).await
    }

    /// Yields the present state, and then later ones. It may skip states, but never the latest, and it reconnects after
    /// an outage.
    ///
    /// ```
    /// # use leasehold_sdk::{ActorHandle, DurableActor};
    /// # #[derive(Default, serde::Serialize, serde::Deserialize)] struct Cart { items: Vec<String> }
    /// # impl DurableActor for Cart { const NAME: &str = "cart"; }
    /// # async fn example(cart: ActorHandle<Cart>) -> anyhow::Result<()> {
    /// let mut changes = cart.watch().await?;
    /// while let Some(snapshot) = changes.next().await {
    ///     println!("{:?}", snapshot?.state.items);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn watch(&self) -> EngineResult<Feed<Snapshot<A>>> {
        // The stream's state is the handle, the engine's feed, and the version that was yielded last.
        let start = (self.clone(), self.open().await?, None);
        Ok(Feed::new(stream::try_unfold(start, |(this, mut feed, last)| async move {
            loop {
                let stored = this.next(&mut feed).await?;
                // A feed that has reconnected starts with the current state again, which must not be yielded twice.
                if last != Some(stored.version) {
                    let snapshot = Snapshot { state: this.decode(stored.clone()).await?, version: stored.version };
                    return Ok(Some((snapshot, (this, feed, Some(stored.version)))));
                }
            }
        })))
    }

    /// Opens the engine's feed of this actor's states.
    async fn open(&self) -> EngineResult<ActorFeed> {
        let args = WatchActor::new(self.address.name(), self.address.key()).in_namespace(self.namespace.clone());
        self.target.engine().watch_actor(args).await
    }

    /// Returns the next snapshot, and reconnects if the feed is interrupted.
    async fn next(&self, feed: &mut ActorFeed) -> EngineResult<ActorSnapshot> {
        loop {
            match feed.next().await {
                Some(Err(error)) if is_temporary(&error) || error.code() == "stream_disconnected" => {
                    tracing::debug!(actor = %self.address, %error, "reconnecting to watch an actor's state");
                }
                Some(item) => return item,
                None => {}
            }
            self.target.clock().sleep(WATCH_PAUSE).await;
            *feed = self.open().await.unwrap_or_else(|error| Feed::new(stream::iter([Err(error)])));
        }
    }

    /// Returns the arguments that read this actor's state.
    pub(super) fn reading(&self) -> ReadActor {
        ReadActor::new(self.address.name(), self.address.key()).in_namespace(self.namespace.clone())
    }

    /// Decrypts a stored state, migrates it to the current schema, and decodes it.
    async fn decode(&self, stored: ActorSnapshot) -> EngineResult<A> {
        let stored = self.target.codec().open_state(stored).await?;
        let unreadable = |cause| format!("the state of {} cannot be read: {cause}", self.address);
        read(&stored).map(|(state, _)| state).map_err(|cause| EngineError::invalid_input(unreadable(cause)))
    }

    /// Builds a message with the default options.
    #[track_caller]
    fn unsent<I: Serialize, O>(&self, verb: Verb, method: Method<A, I, O>, argument: I) -> Unsent {
        let name = self.address.name().to_owned();
        let key = self.address.key().to_owned();
        Unsent {
            target: self.target.clone(),
            to: Destination { namespace: self.namespace.clone(), name, key },
            verb,
            message: ActorMessage::new(method.name()),
            child: self.address.message(method, argument),
            refuses_different: false,
            timeout: ASK_TIMEOUT,
            line: Location::caller(),
        }
    }
}

impl<A> Clone for ActorHandle<A> {
    fn clone(&self) -> Self {
        Self { target: self.target.clone(), address: self.address.clone(), namespace: self.namespace.clone() }
    }
}

impl<A> std::fmt::Debug for ActorHandle<A> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("ActorHandle").field(&self.address).finish()
    }
}
