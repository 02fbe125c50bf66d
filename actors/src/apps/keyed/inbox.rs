//! The receiving end of a mailbox, which a supervisor shares with its actor.

use super::envelope::Envelope;
use leasehold_backend::Clock;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::mpsc;

pub(super) struct Inbox {
    head: Mutex<Option<Envelope>>,
    /// The messages behind the head.
    queue: tokio::sync::Mutex<mpsc::Receiver<Envelope>>,
    clock: Arc<dyn Clock>,
    idle: Duration,
}

impl Inbox {
    pub fn new(queue: mpsc::Receiver<Envelope>, clock: Arc<dyn Clock>, idle: Duration) -> Arc<Self> {
        Arc::new(Self { head: Mutex::default(), queue: queue.into(), clock, idle })
    }

    /// Returns the first message. It stays here until it starts, so that a handover can still forward it first.
    pub fn head(&self) -> MutexGuard<'_, Option<Envelope>> {
        self.head.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub async fn queue(&self) -> tokio::sync::MutexGuard<'_, mpsc::Receiver<Envelope>> {
        self.queue.lock().await
    }

    /// Waits until the head holds a message. Returns false if the idle time or `give_up` ends first.
    pub async fn fill_head(&self, give_up: impl Future<Output = ()>) -> bool {
        let mut queue = self.queue().await;
        if self.head().is_some() {
            return true;
        }

        let mut envelope = tokio::select! {
            biased;
            envelope = queue.recv() => envelope,
            () = give_up => None,
            () = async { self.clock.sleep(self.idle).await } => None,
        };
        // `recv` is also pending when the task has used up its tokio budget.
        envelope = envelope.or_else(|| queue.try_recv().ok());
        let is_filled = envelope.is_some();
        *self.head() = envelope;
        is_filled
    }

    /// Closes the mailbox. Returns asks to their callers, and collects the tells in their order.
    pub async fn close(&self) -> Vec<Envelope> {
        let mut queue = self.queue().await;
        queue.close();
        let mut tells = Vec::from_iter(self.head().take().and_then(Envelope::return_ask));
        while let Some(envelope) = queue.recv().await {
            tells.extend(envelope.return_ask());
        }
        tells
    }
}

impl Drop for Inbox {
    /// The caller of an ask may find the next owner. A tell ends with this node.
    fn drop(&mut self) {
        let first = self.head().take();
        let queue = self.queue.get_mut();
        queue.close();
        for envelope in first.into_iter().chain(std::iter::from_fn(|| queue.try_recv().ok())) {
            drop(envelope.return_ask());
        }
    }
}
