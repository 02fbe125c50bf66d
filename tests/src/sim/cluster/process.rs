//! One process of a cluster, with a clock and a connection to the store that can stand still.

use leasehold_actors::EngineHandle;
use leasehold_backend::{Clock, ManualClock, Sleep};
use leasehold_core::ids::NodeId;
use leasehold_core::time::TimestampMs;
use leasehold_link::Pipes;
use leasehold_memory::{MemoryBackend, MemoryStore};
use parking_lot::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

/// The clock of one machine. While its process stands still, time passes and no sleeper wakes.
pub struct NodeClock {
    world: Arc<ManualClock>,
    /// The lead of its wall time over the store's.
    lead_ms: i64,
    stop: Arc<(AtomicBool, Notify)>,
}

impl NodeClock {
    pub fn stands(&self) -> bool {
        self.stop.0.load(Ordering::Relaxed)
    }

    fn stand(&self, stands: bool) {
        self.stop.0.store(stands, Ordering::Relaxed);
        self.stop.1.notify_waiters();
    }
}

impl Clock for NodeClock {
    fn now(&self) -> TimestampMs {
        TimestampMs(self.world.now().0 + self.lead_ms)
    }

    fn monotonic(&self) -> Duration {
        self.world.monotonic()
    }

    fn sleep_until(&self, until: Duration) -> Sleep {
        let (sleep, stop) = (self.world.sleep_until(until), self.stop.clone());
        Box::pin(async move {
            sleep.await;
            while stop.0.load(Ordering::Relaxed) {
                stop.1.notified().await;
            }
        })
    }
}

/// A process, over all lives of its node.
pub struct Process {
    pub address: String,
    pub clock: Arc<NodeClock>,
    pub backend: Arc<MemoryBackend>,
    /// Set once it has started.
    pub engine: OnceLock<EngineHandle>,
    pub leaving: AtomicBool,
    /// Cancelled at its end.
    pub gone: CancellationToken,
    /// The end of its last freeze.
    pub thaws_at: Mutex<Duration>,
}

impl Process {
    pub fn new(address: String, store: MemoryStore, world: Arc<ManualClock>, lead_ms: i64) -> Self {
        Self {
            address,
            backend: Arc::new(MemoryBackend::new(store, world.clone())),
            clock: Arc::new(NodeClock { world, lead_ms, stop: Arc::default() }),
            engine: OnceLock::new(),
            leaving: AtomicBool::new(false),
            gone: CancellationToken::new(),
            thaws_at: Mutex::default(),
        }
    }

    pub fn node(&self) -> Option<NodeId> {
        self.engine.get()?.identity()
    }

    pub fn is_leaving(&self) -> bool {
        self.leaving.load(Ordering::Relaxed)
    }

    /// Stops its timers, its links and its calls to the store, as SIGSTOP does.
    pub fn freeze(&self, pipes: &Pipes, until: Duration) {
        *self.thaws_at.lock() = until;
        self.clock.stand(true);
        self.backend.freeze();
        pipes.freeze(&self.address);
    }

    pub fn thaw(&self, pipes: &Pipes) {
        if !self.gone.is_cancelled() {
            pipes.thaw(&self.address);
            self.backend.thaw();
            self.clock.stand(false);
        }
    }

    /// Cuts it off for good. Returns false if it has ended before.
    pub fn end(&self, pipes: &Pipes) -> bool {
        let was_alive = !self.gone.is_cancelled();
        if was_alive {
            self.gone.cancel();
            self.clock.stand(true);
            self.backend.crash();
            pipes.remove(&self.address);
        }
        was_alive
    }
}
