//! The state of a network in memory: listeners, faults and the bytes on their way.
//!
//! Each listener has a *life*, a number that tells it apart from earlier and later listeners at the same address.

use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::task::Waker;
use std::time::Duration;

#[derive(Default)]
pub(super) struct World {
    pub listeners: BTreeMap<String, Listener>,
    /// Wires `n` and `n ^ 1` form a connection. A broken connection has none.
    pub wires: BTreeMap<u64, Wire>,
    /// The addresses whose traffic is held back in both directions.
    pub frozen: BTreeSet<String>,
    /// The last life of each address that was removed.
    pub removed: BTreeMap<String, u64>,
    /// The number of writes so far.
    pub writes: u64,
    /// The faults, by the sender's address and then the receiver's.
    paths: BTreeMap<String, BTreeMap<String, Path>>,
    /// The number of listeners so far, which is the life of the latest.
    lives: u64,
    /// The number of connections so far, from which their wires are numbered.
    connections: u64,
}

pub(super) struct Listener {
    pub life: u64,
    /// The wires that connections not yet accepted will read.
    pub backlog: VecDeque<u64>,
}

/// The faults of one direction between two addresses.
#[derive(Clone, Copy, Default)]
pub(super) struct Path {
    pub cut: bool,
    pub delay: Duration,
}

/// One direction of a connection.
#[derive(Default)]
pub(super) struct Wire {
    pub from: String,
    pub to: String,
    /// Each write with its time. An empty one is the end of the stream.
    pub chunks: VecDeque<(Duration, Bytes)>,
    /// The unread bytes in `chunks`.
    pub bytes: usize,
    /// True once the writing end has closed.
    pub ended: bool,
    /// True once the reading end was dropped.
    pub reader_gone: bool,
    pub reader: Option<Waker>,
    pub writer: Option<Waker>,
}

impl Wire {
    pub fn wake(&mut self) {
        self.reader.take().into_iter().chain(self.writer.take()).for_each(Waker::wake);
    }

    /// Closes the writing end. The reader sees the end of the stream after the bytes that were sent before.
    pub fn end(&mut self, now: Duration) {
        if !self.ended {
            self.ended = true;
            self.chunks.push_back((now, Bytes::new()));
            self.wake();
        }
    }
}

impl World {
    /// Starts a new life at an address and returns its number.
    pub fn listen(&mut self, address: &str) -> u64 {
        self.stop_listening(address);
        self.lives += 1;
        self.listeners.insert(address.into(), Listener { life: self.lives, backlog: VecDeque::new() });
        self.lives
    }

    /// Removes a listener, and breaks the connections that it has not accepted yet.
    pub fn stop_listening(&mut self, address: &str) {
        for wire in self.listeners.remove(address).into_iter().flat_map(|listener| listener.backlog) {
            self.disconnect(wire);
        }
    }

    /// Adds a connection to the backlog of `to`, and returns the wire that `from` reads.
    pub fn connect(&mut self, from: &str, to: &str) -> Option<u64> {
        let listener = self.listeners.get_mut(to)?;
        self.connections += 1;
        let out = 2 * self.connections;
        listener.backlog.push_back(out);
        self.wires.insert(out, Wire { from: from.into(), to: to.into(), ..Wire::default() });
        self.wires.insert(out ^ 1, Wire { from: to.into(), to: from.into(), ..Wire::default() });
        Some(out ^ 1)
    }

    /// Breaks a connection by removing both its wires.
    pub fn disconnect(&mut self, wire: u64) {
        for id in [wire, wire ^ 1] {
            if let Some(mut wire) = self.wires.remove(&id) {
                wire.wake();
            }
        }
    }

    /// Breaks all connections for whose two addresses `between` returns true.
    pub fn sever(&mut self, between: impl Fn(&str, &str) -> bool) {
        for (_, mut wire) in self.wires.extract_if(.., |_, wire| between(&wire.from, &wire.to)) {
            wire.wake();
        }
    }

    /// Simulates that the process at an address was killed.
    pub fn remove(&mut self, address: &str) {
        self.stop_listening(address);
        self.sever(|from, to| from == address || to == address);
        self.frozen.remove(address);
        self.removed.insert(address.into(), self.lives);
    }

    pub fn heal(&mut self) {
        self.paths.clear();
        self.frozen.clear();
    }

    pub fn path(&mut self, from: &str, to: &str) -> &mut Path {
        self.paths.entry(from.into()).or_default().entry(to.into()).or_default()
    }

    /// Returns when traffic sent at `sent` arrives, or `None` while it is held back.
    pub fn arrival(&self, from: &str, to: &str, sent: Duration) -> Option<Duration> {
        let path = self.paths.get(from).and_then(|paths| paths.get(to)).copied().unwrap_or_default();
        let held = path.cut || self.frozen.contains(from) || self.frozen.contains(to);
        (!held).then(|| sent.saturating_add(path.delay))
    }
}
