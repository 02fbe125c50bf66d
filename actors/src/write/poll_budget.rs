//! The byte budget of one poll response, shared by the claims that different partitions make for it.
//!
//! A claim that does not fit is dropped before it is decided, which costs no write.
//!
//! A worker's poll has a size limit, and tasks that were leased but do not fit would have to be requeued. This is
//! unrelated to the budgets that cap spending.

use std::sync::Arc;
use std::sync::atomic::{AtomicIsize, Ordering};

/// The payload bytes that may still be claimed. A negative value means that the budget is closed.
#[derive(Clone, Debug)]
pub(crate) struct PollBudget(Arc<AtomicIsize>);

impl PollBudget {
    pub fn new(bytes: usize) -> Self {
        Self(Arc::new(bytes.cast_signed().into()))
    }

    /// Reserves bytes for a payload. If it does not fit, returns false and closes the budget.
    pub fn take(&self, bytes: usize) -> bool {
        self.0.fetch_sub(bytes.cast_signed(), Ordering::Relaxed) >= bytes.cast_signed()
    }

    /// Rejects all further claims, for example because the poll has ended.
    pub fn close(&self) {
        self.0.store(-1, Ordering::Relaxed);
    }

    pub fn is_closed(&self) -> bool {
        self.0.load(Ordering::Relaxed) < 0
    }
}
