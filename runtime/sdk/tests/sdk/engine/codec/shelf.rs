//! A store in memory whose objects a test can age, and between whose calls it can act.

use crate::engine::rig::Rig;
use bytes::Bytes;
use futures::future::BoxFuture;
use leasehold_backend::{Clock, ManualClock};
use leasehold_core::time::TimestampMs;
use leasehold_sdk::codec::{BoxError, Store};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// An action, after the number of calls that pass before it.
type Interruption = (usize, BoxFuture<'static, ()>);

#[derive(Clone)]
pub struct Shelf {
    clock: Arc<ManualClock>,
    objects: Arc<Mutex<BTreeMap<String, (Bytes, TimestampMs)>>>,
    interruption: Arc<Mutex<Option<Interruption>>>,
}

impl Shelf {
    pub fn new(rig: &Rig) -> Self {
        Self { clock: rig.clock.clone(), objects: Arc::default(), interruption: Arc::default() }
    }

    pub fn age(&self, by: Duration) {
        for (_, time) in self.objects.lock().unwrap().values_mut() {
            *time = time.minus(by.as_millis() as u64);
        }
    }

    /// Returns the names of the objects, without their notes.
    pub fn names(&self) -> Vec<String> {
        self.objects.lock().unwrap().keys().filter(|name| !name.contains('.')).cloned().collect()
    }

    pub fn interrupt_after(&self, calls: usize, action: impl Future<Output = ()> + Send + 'static) {
        *self.interruption.lock().unwrap() = Some((calls, Box::pin(action)));
    }

    pub fn was_interrupted(&self) -> bool {
        self.interruption.lock().unwrap().take().is_none()
    }

    async fn call(&self) {
        let due = self.interruption.lock().unwrap().take_if(|(calls, _)| {
            let is_due = *calls == 0;
            *calls = calls.saturating_sub(1);
            is_due
        });
        if let Some((_, action)) = due {
            action.await;
        }
    }
}

#[async_trait::async_trait]
impl Store for Shelf {
    async fn put(&self, name: &str, data: Bytes) -> Result<(), BoxError> {
        self.call().await;
        self.objects.lock().unwrap().insert(name.to_owned(), (data, self.clock.now()));
        Ok(())
    }

    async fn get(&self, name: &str) -> Result<Bytes, BoxError> {
        self.call().await;
        Ok(self.objects.lock().unwrap().get(name).ok_or("no such object")?.0.clone())
    }

    async fn list(&self) -> Result<Vec<(String, TimestampMs)>, BoxError> {
        self.call().await;
        Ok(self.objects.lock().unwrap().iter().map(|(name, (_, time))| (name.clone(), *time)).collect())
    }

    async fn delete(&self, name: &str) -> Result<(), BoxError> {
        self.call().await;
        self.objects.lock().unwrap().remove(name);
        Ok(())
    }
}
