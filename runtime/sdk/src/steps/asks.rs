//! Sends messages to durable actors from a handler with steps. Each is a child.

use super::StepFuture;
use super::children::Spawned;
use super::handle::Steps;
use super::name::StepName;
use super::site::Site;
use crate::durable::{Address, DurableActor, Method};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// An ask that still needs its undo, or the statement that it has none.
#[must_use = "an ask is sent by `undo` or `no_undo`"]
pub struct Ask<A, I, O> {
    site: Site,
    address: Address<A>,
    method: Method<A, I, O>,
    argument: I,
}

impl Steps {
    /// Sends a message exactly once, and returns the method's result. The run holds no slot while it waits.
    ///
    /// An ask that would close a cycle of waiting actors may fail with the category `deadlock`.
    #[track_caller]
    pub fn ask<A, I, O>(
        &self,
        name: impl Into<StepName>,
        address: Address<A>,
        method: Method<A, I, O>,
        argument: I,
    ) -> Ask<A, I, O> {
        Ask { site: self.site(name.into()), address, method, argument }
    }

    /// Sends a message exactly once. It stays if this execution fails, so a method uses [`Me::tell`](crate::Me::tell).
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
    /// Sends it. If it completes and this execution ends without success, `undo` gets the same argument.
    #[must_use = "the result is lost unless it is awaited"]
    pub fn undo<U>(self, undo: Method<A, I, U>) -> StepFuture<O> {
        let undo = self.address.child(&undo, &self.argument);
        Spawned::new(self.site, self.address.message(self.method, self.argument), Some(undo)).result()
    }

    /// Sends it. Its effect stays, however this execution ends.
    #[must_use = "the result is lost unless it is awaited"]
    pub fn no_undo(self) -> StepFuture<O> {
        Spawned::new(self.site, self.address.message(self.method, self.argument), None).result()
    }
}

impl<A, I, O> std::fmt::Debug for Ask<A, I, O> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Ask").field("address", &self.address).field("method", &self.method).finish_non_exhaustive()
    }
}
