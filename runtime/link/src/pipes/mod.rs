//! Simulates the network between nodes in memory, so that tests can cut, delay and break connections on demand.
//!
//! It uses only the given clock, so a simulation's seed reproduces a run.

mod end;
mod port;
mod world;

use crate::Network;
use leasehold_platform::Clock;
use parking_lot::Mutex;
use port::Port;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use world::World;

/// A network in memory for tests and the simulation. Clones share it.
///
/// Faults name addresses, and apply to open and later connections alike.
/// Each direction of a connection holds 1 MiB; then its writer waits.
#[derive(Clone)]
pub struct Pipes(Arc<Inner>);

struct Inner {
    clock: Arc<dyn Clock>,
    /// The listeners, the faults and the bytes on their way.
    world: Mutex<World>,
    /// Wakes those who connect or accept.
    changed: Notify,
}

impl Pipes {
    /// Creates a network without listeners. The clock measures its delays.
    pub fn new(clock: Arc<dyn Clock>) -> Self {
        Self(Arc::new(Inner { clock, world: Mutex::default(), changed: Notify::new() }))
    }

    /// Returns the network as seen from `address`, and listens there until that is dropped.
    ///
    /// A later call for the same address replaces the listener. Accepted connections stay open.
    pub fn at(&self, address: &str) -> Arc<dyn Network> {
        let life = self.change(|world| world.listen(address));
        Arc::new(Port { pipes: self.clone(), address: address.into(), life })
    }

    /// Holds back all traffic in one direction without an error. Connecting needs both directions.
    pub fn cut(&self, from: &str, to: &str) {
        self.change(|world| world.path(from, to).cut = true);
    }

    /// Delays all traffic in one direction, including what is on its way.
    pub fn delay(&self, from: &str, to: &str, ms: u64) {
        self.change(|world| world.path(from, to).delay = Duration::from_millis(ms));
    }

    /// Breaks the open connections between two addresses, whichever side opened them.
    pub fn sever(&self, a: &str, b: &str) {
        self.change(|world| world.sever(|from, to| [from, to] == [a, b] || [from, to] == [b, a]));
    }

    /// Holds back all traffic to and from an address.
    pub fn freeze(&self, address: &str) {
        self.change(|world| world.frozen.insert(address.into()));
    }

    /// Ends a freeze. Held bytes arrive.
    pub fn thaw(&self, address: &str) {
        self.change(|world| world.frozen.remove(address));
    }

    /// Acts as a killed process: its connections break, new ones are refused, and its freeze ends.
    ///
    /// The networks that [`Self::at`] has returned for the address can no longer connect.
    pub fn remove(&self, address: &str) {
        self.change(|world| world.remove(address));
    }

    /// Ends all cuts, delays and freezes. Held bytes arrive.
    pub fn heal(&self) {
        self.change(World::heal);
    }

    /// Returns the number of writes so far, or `None` while one is unread. Two equal numbers show a silent network.
    pub fn delivered_writes(&self) -> Option<u64> {
        let world = self.0.world.lock();
        world.wires.values().all(|wire| wire.bytes == 0 || wire.reader_gone).then_some(world.writes)
    }

    /// Changes the world and wakes everything that waits on it.
    fn change<T>(&self, change: impl FnOnce(&mut World) -> T) -> T {
        let mut world = self.0.world.lock();
        let outcome = change(&mut world);
        world.wires.values_mut().for_each(world::Wire::wake);
        drop(world);
        self.0.changed.notify_waiters();
        outcome
    }
}

impl fmt::Debug for Pipes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pipes").finish_non_exhaustive()
    }
}
