//! Limits the number of requests with creates or messages that a client has in flight.
//!
//! A burst of submits thus goes at the server's pace and over few connections. During an outage, the waiting requests
//! would time out one after another. So when a request finds the server down or overloaded, all waiting requests fail
//! with it.

use crate::overload::is_busy;
use leasehold_contract::{EngineError, EngineResult};
use leasehold_core::error::BackendErrorKind;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::{Semaphore, SemaphorePermit, watch};
use tokio::time::Instant;

/// A request with more items than this takes two slots.
const SMALL_MAX: usize = 128;

/// A transport error counts as an outage only after this long. A faster one may affect only one connection, and
/// otherwise the waiting requests fail quickly by themselves.
const SILENCE_MIN: Duration = Duration::from_secs(4);

pub(super) struct Window {
    slots: Semaphore,
    /// Counts the requests that the server has processed.
    responses: AtomicU64,
    /// Each value that is sent fails the requests which wait at that moment.
    outage: watch::Sender<EngineError>,
}

/// The permission for one request in flight.
pub(super) struct Slot<'w> {
    window: &'w Window,
    responses_before: u64,
    began: Instant,
    _permit: SemaphorePermit<'w>,
}

fn unsent() -> EngineError {
    let message = "the submission was not sent, because an earlier request got no response".to_owned();
    EngineError::Transport { backend: "http", kind: BackendErrorKind::Transport, message }
}

impl Window {
    pub fn new(requests: usize) -> Self {
        Self { slots: Semaphore::new(requests), responses: AtomicU64::new(0), outage: watch::Sender::new(unsent()) }
    }

    /// Waits for room for a request. Fails if an open request finds the server down meanwhile.
    pub async fn open(&self, items: usize) -> EngineResult<Slot<'_>> {
        let mut outage = self.outage.subscribe();
        let permit = tokio::select! {
            biased;
            _ = outage.changed() => return Err(outage.borrow().clone()),
            permit = self.slots.acquire_many(if items > SMALL_MAX { 2 } else { 1 }) => permit,
        };
        Ok(Slot {
            window: self,
            responses_before: self.responses.load(Ordering::Relaxed),
            began: Instant::now(),
            _permit: permit.expect("the semaphore is never closed"),
        })
    }
}

impl Slot<'_> {
    /// Records the request's outcome. If it indicates an outage, and no other request has got through meanwhile, the
    /// waiting requests fail.
    pub fn close(self, error: Option<&EngineError>) {
        let outage = match error {
            Some(error) if is_busy(error) => Some(error.clone()),
            Some(EngineError::Transport { .. } | EngineError::OutcomeUnknown { .. }) => {
                (self.began.elapsed() >= SILENCE_MIN).then(unsent)
            }
            _ => {
                self.window.responses.fetch_add(1, Ordering::Relaxed);
                None
            }
        };
        if let Some(error) = outage
            && self.window.responses.load(Ordering::Relaxed) == self.responses_before
        {
            self.window.outage.send_replace(error);
        }
    }
}
