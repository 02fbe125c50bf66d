//! Connects and accepts at one address of a network in memory.
//!
//! This is one node's view of the simulated network that tests use. `World` holds all connections, listeners and
//! faults.

use super::Pipes;
use super::end::End;
use crate::{Duplex, Incoming, Network};
use async_trait::async_trait;
use std::future::ready;
use std::io::{self, ErrorKind};

pub(super) struct Port {
    pub pipes: Pipes,
    pub address: String,
    /// The number that tells this listener apart from earlier and later ones at the same address.
    pub life: u64,
}

impl Port {
    /// Waits as long as a packet takes that is sent now.
    async fn travel(&self, from: &str, to: &str) {
        let inner = &*self.pipes.0;
        let sent = inner.clock.monotonic();
        loop {
            let changed = inner.changed.notified();
            let arrival = inner.world.lock().arrival(from, to, sent);
            match arrival {
                None => changed.await,
                Some(at) if at <= inner.clock.monotonic() => return,
                Some(at) => tokio::select! {
                    biased;
                    () = inner.clock.sleep_until(at) => {}
                    () = changed => {}
                },
            }
        }
    }
}

#[async_trait]
impl Network for Port {
    async fn connect(&self, address: &str) -> io::Result<Box<dyn Duplex>> {
        // As in TCP, connecting takes one trip to the server and one back, and so does a refusal.
        self.travel(&self.address, address).await;
        let wire = {
            let mut world = self.pipes.0.world.lock();
            // A simulated kill has removed this port's process, so it can no longer connect.
            if world.removed.get(&self.address).is_some_and(|last| self.life <= *last) {
                return Err(ErrorKind::NetworkDown.into());
            }
            world.connect(&self.address, address)
        };
        let end = wire.map(|wire| End::new(self.pipes.clone(), wire));
        self.pipes.0.changed.notify_waiters();
        self.travel(address, &self.address).await;
        Ok(Box::new(end.ok_or(ErrorKind::ConnectionRefused)?))
    }

    async fn accept(&self) -> io::Result<Incoming> {
        loop {
            let changed = self.pipes.0.changed.notified();
            let wire = (self.pipes.0.world.lock().listeners.get_mut(&self.address))
                .filter(|listener| listener.life == self.life)
                .and_then(|listener| listener.backlog.pop_front());
            if let Some(wire) = wire {
                let end: Box<dyn Duplex> = Box::new(End::new(self.pipes.clone(), wire));
                return Ok(Box::pin(ready(Ok(end))));
            }
            changed.await;
        }
    }
}

impl Drop for Port {
    fn drop(&mut self) {
        let mut world = self.pipes.0.world.lock();
        // A later listener may have taken over the address, and must stay.
        if world.listeners.get(&self.address).is_some_and(|listener| listener.life == self.life) {
            world.stop_listening(&self.address);
        }
    }
}
