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

/// An ask that still needs its undo, or the statement that it has none.
#[must_use = "the message is not sent until you call `undo` or `no_undo`"]
pub struct Ask<A, I, O> {
    site: Site,
    address: Address<A>,
    method: Method<A, I, O>,
    argument: I,
    idempotency_key: Option<String>,
}

impl Steps {
    /// Sends a message exactly once, and returns the method's result. The run holds no slot while it waits.
    ///
    /// An ask that would close a cycle of waiting actors may fail with the category `deadlock`. A told method that
    /// passes this error on with `?` runs again, once its undos and the waiting ask have run. That does not count
    /// as a retry. If a client is waiting for a method in the cycle, the client gets the error and can try again. If
    /// every method in the cycle was told, the newest message is interrupted. Cycles of up to 128 actors are detected.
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

    /// Sends a message exactly once. It stays if this execution fails, so a method uses [`Me::tell`](crate::Me::tell).
    ///
    /// For options such as [an idempotency key](Child::idempotency_key), [spawn](Self::spawn) a detached
    /// [`Address::message`].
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
    /// Makes a repeat a duplicate, as [`Child::idempotency_key`] does. Others may rely on such an ask, so an undo is
    /// refused.
    ///
    /// A duplicate fails with `repeat_unanswered` if the original message is still waiting for a retry, or was erased.
    pub fn idempotency_key(mut self, key: impl Into<String>) -> Self {
        self.idempotency_key = Some(key.into());
        self
    }

    /// Sends it. If it completes and this execution ends without success, `undo` gets the same argument.
    ///
    /// The undo runs before the calling actor's next message, unless that would cause a deadlock. It should never
    /// return a permanent error, because the change would then not be reversed.
    #[must_use = "the result is lost unless it is awaited"]
    pub fn undo<U>(self, undo: Method<A, I, U>) -> StepFuture<O> {
        let undo = self.address.child(&undo, &self.argument);
        self.send(Some(undo))
    }

    /// Sends it. Its effect stays, however this execution ends.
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
