//! Limits the total size of all request bodies in flight.
//!
//! A request takes its [`Share`] of the [`Bound`] before its body is read, and returns it when its response is ready.
//! Bodies that add work may fill only part of the bound, so a flood of them cannot make renewals and completions fail.
//!
//! A rejected request gets 429 `resource_exhausted` with `Retry-After`. A client can send `Expect: 100-continue` to
//! avoid uploading a body that will be rejected.

use crate::error::Refusal;
use crate::options::BodyLimits;
use crate::throttle::Throttle;
use leasehold_contract::EngineError;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// The largest body that counts as small.
const SMALL_BYTES_MAX: usize = 16 << 10;

/// The priority of a body, which decides how much of the bound may be in use when it is admitted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rank {
    /// A large body that adds work, or one that is larger than any completion. It is admitted up to 3/4 of the bound.
    Low,
    /// A small body that adds work, or a large one that does not, such as a result. It is admitted up to 15/16.
    Middle,
    /// A small body that adds no work, such as a renewal or a poll. It may use the whole bound.
    High,
}

impl Rank {
    pub const fn of(bytes: usize, adds_work: bool, limits: &BodyLimits) -> Self {
        match (bytes <= SMALL_BYTES_MAX, adds_work) {
            (true, false) => Self::High,
            (false, _) if adds_work || bytes > limits.complete => Self::Low,
            _ => Self::Middle,
        }
    }

    /// Returns the total up to which a body of this rank is admitted.
    const fn ceiling(self, max: usize) -> usize {
        match self {
            Self::Low => max - max / 4,
            Self::Middle => max - max / 16,
            Self::High => max,
        }
    }
}

/// The bound of one router.
#[derive(Debug)]
pub(crate) struct Bound {
    max: usize,
    admitted: AtomicUsize,
    /// Counts the refused requests of each rank.
    refused: [AtomicUsize; 3],
    warnings: Throttle,
}

impl Bound {
    /// Raises `max` to twice the largest body, so that every body within its limit can be admitted.
    pub fn new(max: usize, limits: &BodyLimits) -> Self {
        let BodyLimits { create, bulk, complete, signal, flow, other } = *limits;
        let of_rows = leasehold_operations::all().map(|row| limits.of_row(row.body_bytes));
        let largest = of_rows.chain([create, bulk, complete, signal, flow, other]).max().unwrap_or(0);
        Self {
            max: max.max(largest.saturating_mul(2)),
            admitted: AtomicUsize::new(0),
            refused: Default::default(),
            warnings: Throttle::default(),
        }
    }

    /// Returns the number of refused requests of each rank.
    pub fn refusals(&self) -> [usize; 3] {
        self.refused.each_ref().map(|count| count.load(Relaxed))
    }

    /// Returns true if a request of at least this rank was refused after these counts were taken.
    pub fn has_refused_since(&self, refusals: [usize; 3], rank: Rank) -> bool {
        self.refusals()[rank as usize..] != refusals[rank as usize..]
    }

    fn refuse(&self, rank: Rank) -> Refusal {
        self.refused[rank as usize].fetch_add(1, Relaxed);
        let message = "the server has reached http.limits.in_flight_bytes, its memory limit for request bodies";
        if let Some(repeats) = self.warnings.admit("full") {
            tracing::warn!(repeats, max = self.max, "a request was refused: {message}");
        }
        // The pool name `server` tells a client that knows several servers to try the next one.
        let error = EngineError::ResourceExhausted { pool: "server", max: self.max as u64, retry_after_ms: Some(1000) };
        Refusal::from(error).with_message(format!("{message}; send the request again later"))
    }
}

/// The bytes of one request. They return to the bound when it is dropped.
#[derive(Debug)]
pub(crate) struct Share {
    bound: Arc<Bound>,
    bytes: AtomicUsize,
}

impl Share {
    /// Returns a share of no bytes.
    pub fn new(bound: &Arc<Bound>) -> Arc<Self> {
        Arc::new(Self { bound: bound.clone(), bytes: AtomicUsize::new(0) })
    }

    /// Grows the share to `bytes`, or returns a 429 if the bound has no room for it.
    pub fn cover(&self, bytes: usize, rank: Rank) -> Result<(), Refusal> {
        let more = bytes.saturating_sub(self.bytes.load(Relaxed));
        if more == 0 {
            return Ok(());
        }
        let grown = |total: usize| total.checked_add(more).filter(|total| *total <= rank.ceiling(self.bound.max));
        let before = self.bound.admitted.try_update(Relaxed, Relaxed, grown).map_err(|_| self.bound.refuse(rank))?;
        self.bytes.store(bytes, Relaxed);
        if bytes > SMALL_BYTES_MAX {
            tracing::debug!(bytes, admitted_bytes = before + more, "a large body was admitted");
        }
        Ok(())
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.bound.admitted.fetch_sub(*self.bytes.get_mut(), Relaxed);
    }
}

#[cfg(test)]
mod tests;
