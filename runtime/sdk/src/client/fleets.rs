//! Gives an embedded client access to the fleets on all nodes.

use super::Client;
use leasehold_actors::apps::fleet_control::FleetControl;

impl Client {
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
