//! Shares between the claims of one poll how much more its answer takes.
//!
//! A claim that finds no room is dropped before it is decided, which costs no write.

use std::sync::Arc;
use std::sync::atomic::{AtomicIsize, Ordering};

/// The bytes of payloads that may still be claimed.
#[derive(Clone, Debug)]
pub(crate) struct PollRoom(Arc<AtomicIsize>);

impl PollRoom {
    pub fn new(bytes: usize) -> Self {
        Self(Arc::new(bytes.cast_signed().into()))
    }

    /// Takes room for a payload, and returns false if it does not fit. The room is then closed.
    pub fn take(&self, bytes: usize) -> bool {
        self.0.fetch_sub(bytes.cast_signed(), Ordering::Relaxed) >= bytes.cast_signed()
    }

    pub fn close(&self) {
        self.0.store(-1, Ordering::Relaxed);
    }

    pub fn is_closed(&self) -> bool {
        self.0.load(Ordering::Relaxed) < 0
    }
}
