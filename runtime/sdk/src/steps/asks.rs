//! Sends messages to durable actors from a handler with steps.
//!
//! Each message is a child execution. The journal records its creation, so it is sent only once, however often the
//! handler runs. An ask waits for the method's result, and a tell does not.

use super::StepFuture;
use super::api::Steps;
use super::child::Child;
use super::children::Spawned;
use super::names::StepName;
use super::site::Site;
use crate::durable::{Address, DurableActor, Method};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// An ask that is not sent yet. Send it with [`Self::undo`] or [`Self::no_undo`].
#[must_use = "the message is not sent until you call `undo` or `no_undo`"]
pub struct Ask<A, I, O> {
    site: Site,
    address: Address<A>,
    method: Method<A, I, O>,
    argument: I,
    idempotency_key: Option<String>,
}

impl Steps {
    /// Sends a message exactly once, and returns the method's result. The worker's slot is free during the wait.
    ///
    /// ```
    /// # use leasehold_sdk::{DurableActor, Method, Steps};
    /// # #[derive(Default, serde::Serialize, serde::Deserialize)] struct Cart { items: Vec<String> }
    /// # impl DurableActor for Cart { const NAME: &str = "cart"; }
    /// # const ADD: Method<Cart, String, usize> = Method::new("add");
    /// # async fn example(steps: Steps) -> anyhow::Result<()> {
    /// const REMOVE: Method<Cart, String> = Method::new("remove");
    ///
    /// let count = steps.ask("gift", Cart::at("ann"), ADD, "tea".into()).undo(REMOVE).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Deadlocks
    ///
    /// If a method of actor A asks actor B while B's method asks A, each waits for the other. The engine detects such
    /// cycles of up to 128 actors, and fails one ask with the category `deadlock`:
    ///
    /// * If a client is waiting for a method in the cycle, that method's ask fails. When the method passes the error
    ///   on, the client gets it and can try again.
    /// * If every method in the cycle was started by `tell`, the ask of the newest message fails. When its method
    ///   passes the error on with `?`, its undos run, then the ask that it was blocking, and then the method again.
    ///   That does not count as a retry.
    #[track_caller]
    pub fn ask<A, I, O>(
        &self,
        name: impl Into<StepName>,
        address: Address<A>,
        method: Method<A, I, O>,
        argument: I,
    ) -> Ask<A, I, O> {
        Ask { site: self.site(name.into()), address, method, argument, idempotency_key: None }
    }

    /// Sends a message exactly once, without waiting for its result.
    ///
    /// The message is not cancelled if this execution later fails. An actor's method must change nothing when it fails,
    /// so it cannot call this. It uses [`Me::tell`](crate::Me::tell), which sends only when the method succeeds.
    ///
    /// For options such as [an idempotency key](Child::idempotency_key), [spawn](Self::spawn) a detached
    /// [`Address::message`].
    ///
    /// ```
    /// # use leasehold_sdk::{DurableActor, Method, Steps};
    /// # #[derive(Default, serde::Serialize, serde::Deserialize)] struct Cart { items: Vec<String> }
    /// # impl DurableActor for Cart { const NAME: &str = "cart"; }
    /// # const ADD: Method<Cart, String, usize> = Method::new("add");
    /// # async fn example(steps: Steps) -> anyhow::Result<()> {
    /// steps.tell("gift", Cart::at("ann"), ADD, "tea".into()).await?;
    /// # Ok(())
    /// # }
    /// ```
    #[track_caller]
    pub fn tell<A: DurableActor, I: Serialize, O>(
        &self,
        name: impl Into<StepName>,
        address: Address<A>,
        method: Method<A, I, O>,
        argument: I,
    ) -> Spawned {
        self.spawn(name, address.message(method, argument).detached())
    }
}

impl<A: DurableActor, I: Serialize, O: DeserializeOwned + 'static> Ask<A, I, O> {
    /// Sets an idempotency key. A later message to this actor and method with the same key does not run, and gets the
    /// first message's outcome, as with [`Child::idempotency_key`].
    ///
    /// Other executions may thus rely on the effect of this ask, so it cannot have an undo.
    ///
    /// A duplicate fails with `repeat_unanswered` if the original message is still waiting for a retry, or was erased.
    pub fn idempotency_key(mut self, key: impl Into<String>) -> Self {
        self.idempotency_key = Some(key.into());
        self
    }

    /// Sends the ask. If the method completes and this execution then ends without success, the actor's method `undo`
    /// is called with the same argument.
    ///
    /// The undo runs before the calling actor's next message, unless that would cause a deadlock. It should never
    /// return a permanent error, because the change would then not be reversed.
    #[must_use = "the result is lost unless it is awaited"]
    pub fn undo<U>(self, undo: Method<A, I, U>) -> StepFuture<O> {
        let undo = self.address.child(&undo, &self.argument);
        self.send(Some(undo))
    }

    /// Sends the ask without an undo. Its effect stays, however this execution ends.
    #[must_use = "the result is lost unless it is awaited"]
    pub fn no_undo(self) -> StepFuture<O> {
        self.send(None)
    }

    fn send(self, undo: Option<Child>) -> StepFuture<O> {
        let message = self.address.message(self.method, self.argument);
        Spawned::new(self.site, self.idempotency_key.into_iter().fold(message, Child::idempotency_key), undo).result()
    }
}

impl<A, I, O> std::fmt::Debug for Ask<A, I, O> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Ask").field("address", &self.address).field("method", &self.method).finish_non_exhaustive()
    }
}
