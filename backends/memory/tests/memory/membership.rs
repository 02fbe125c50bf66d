//! Tests the calls of a cluster, and a frozen connection.

use leasehold_backend::prelude::*;
use leasehold_backend::{ManualClock, NodeRow};
use leasehold_backend_suite::membership::assert_one_trip_per_heartbeat;
use leasehold_backend_suite::{Engine, Older, TestStore};
use leasehold_memory::{CommitFault, MemoryBackend, MemoryStore};
use std::sync::Arc;
use std::task::{Context, Waker};

struct Shared(MemoryStore);

impl TestStore for Shared {
    type Store = MemoryBackend;

    fn fresh() -> Self {
        Self(MemoryStore::new())
    }

    fn open(&self, clock: &Arc<ManualClock>) -> impl Future<Output = Arc<MemoryBackend>> {
        std::future::ready(Arc::new(MemoryBackend::new(self.0.clone(), clock.clone())))
    }
}

impl Older for Shared {
    fn of_format(format: u32) -> impl Future<Output = Self> {
        std::future::ready(Self(MemoryStore::new().of_format(format)))
    }

    fn register_older(&self, _format: u32, row: &NodeRow) -> impl Future<Output = bool> {
        std::future::ready(self.0.register_older(row.node, row.expires_at))
    }
}

leasehold_backend_suite::with_membership!(Shared);

#[tokio::test]
async fn a_heartbeat_is_one_request() {
    assert_one_trip_per_heartbeat(&Engine::at(&Shared::fresh()).await, MemoryBackend::requests).await;
}

#[tokio::test]
async fn a_frozen_connection_holds_back_calls_and_answers() {
    let mut engine = Engine::at(&Shared::fresh()).await;
    let create = engine.create(engine.id(1));
    let (batch, store) = (engine.batch(vec![create]), &engine.store);
    let mut context = Context::from_waker(Waker::noop());
    store.faults().next_commit(CommitFault::DelayAfter(10));
    let mut commit = store.commit(&batch);
    assert!(commit.as_mut().poll(&mut context).is_pending());

    store.freeze();
    engine.clock.advance(10);
    let (before, mut ping) = (store.requests(), store.ping());
    assert!(commit.as_mut().poll(&mut context).is_pending() && ping.as_mut().poll(&mut context).is_pending());
    assert_eq!(store.requests(), before);
    store.thaw();
    commit.await.unwrap();
    ping.await.unwrap();
    assert_eq!(store.requests(), before + 1);
}
