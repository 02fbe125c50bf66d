//! Limits a client's open requests with creates or messages, so that a burst goes at the server's pace and over few connections.

use crate::overload::is_busy;
use leasehold_contract::{EngineError, EngineResult};
use leasehold_core::error::BackendErrorKind;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::{Semaphore, SemaphorePermit, watch};
use tokio::time::Instant;

/// A request with more items counts twice.
const SMALL_MAX: usize = 128;

/// A faster failure may be that of one connection. If it is not, the waiting requests fail quickly by themselves.
const SILENCE_MIN: Duration = Duration::from_secs(4);

pub(super) struct Window {
    slots: Semaphore,
    responses: AtomicU64,
    /// Each value that is sent fails the requests which wait at that moment.
    outage: watch::Sender<EngineError>,
}

/// An open request.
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
    /// Ends the request. If nothing has got through meanwhile, the waiting ones fail without a timeout of their own.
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
