//! Gives an embedded client access to the fleets on all nodes, and to the deprecated keyed actors, which live actors
//! have replaced.

use super::Client;
use leasehold_actors::fleet_control::FleetControl;
use leasehold_actors::keyed::{ActorAddress, ActorMessage};

impl Client {
    /// Returns the address of the actor of a kind and a key. Its first message starts it.
    #[deprecated(note = "use `client.live` with a `LiveActor`")]
    pub fn actor<M: ActorMessage>(&self, kind: &str, key: &str) -> ActorAddress<M> {
        ActorAddress::new(self.engine().clone(), kind, key)
    }

    /// Returns the control of the fleets on all nodes.
    ///
    /// Each call returns the fleets with their node, state, slots and running handlers, and lists the live nodes that
    /// did not respond in `silent`. The calls are safe to retry. They affect only the fleets that are running now, so a
    /// fleet is no longer paused after its node restarts. After `drain`, tasks that have not finished within `grace`
    /// return to the queue.
    pub fn fleets(&self) -> FleetControl {
        FleetControl::new(self.engine().clone())
    }
}
