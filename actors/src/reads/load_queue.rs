//! Queues the loads of records from all partitions, and sizes the calls that carry them.
//!
//! A load first waits for others, so that they can share a call. It is due once a command needs it, or once enough
//! loads have gathered. Two limits bound a call: a fixed weight, which counts keys and blobs (payloads and results),
//! and the [`Allowance`], which counts bytes and shrinks on a slow store. `loads.rs` sends the calls.

use crate::env::allowance::{Allowance, ROW, is_timeout};
use crate::env::pace::Pace;
use leasehold_backend::{Loaded, StoreError, StoreResult, Wanted};
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// The weight of a full call. A key weighs one.
const CALL_WEIGHT: usize = 2048;

/// The weight of a blob that is read whole, which may be as large as a mebibyte.
const BLOB_WEIGHT: usize = 32;

/// The length that is assumed for a blob after a timeout.
const BLOB_BYTES_MAX: usize = 1 << 20;

/// The callback that receives a load and its result.
pub(crate) type Done = Box<dyn FnOnce(Wanted, StoreResult<Loaded>) + Send>;

/// The loads that wait for a call.
#[derive(Default)]
pub(crate) struct LoadQueue {
    pub(super) queue: Mutex<Queue>,
    /// The size limit of one call, in bytes.
    pub allowance: Allowance,
    /// The duration of recent calls.
    pub pace: Pace,
    /// The length of recent blobs. It is the estimate for blobs that have not been read yet.
    blob_bytes: AtomicUsize,
}

#[derive(Default)]
pub(super) struct Queue {
    /// The loads to send as soon as a call is free.
    pub due: VecDeque<(Wanted, Done)>,
    /// The loads that still wait for others to share a call with.
    pub gathering: Vec<(Wanted, Done)>,
}

/// Returns the weight of a load. A blob with a size limit weighs no more than a key.
pub(super) fn weight(wanted: &Wanted) -> usize {
    wanted.keys.len() + wanted.blobs.len() * if wanted.blob_bytes_max.is_some() { 1 } else { BLOB_WEIGHT }
}

impl LoadQueue {
    /// Returns the most blobs that a slow store gets in one call.
    pub fn blobs_max(&self) -> usize {
        let fitting = self.allowance.size() / (ROW + self.blob_bytes.load(Ordering::Relaxed));
        if self.allowance.is_reduced() { fitting.max(1) } else { usize::MAX }
    }

    /// Estimates the bytes that a load will return.
    fn expected_size(&self, wanted: &Wanted) -> usize {
        let blob_bytes = self.blob_bytes.load(Ordering::Relaxed).min(wanted.blob_bytes_max.unwrap_or(usize::MAX));
        wanted.keys.len() * ROW + wanted.blobs.len() * (ROW + blob_bytes)
    }

    /// Updates the estimates from the size and the duration of a finished call.
    pub(super) fn note(&self, wanted: &[Wanted], result: Result<&[Loaded], &StoreError>, took: Duration) {
        let has_blobs = wanted.iter().any(|wanted| !wanted.blobs.is_empty());
        let size = match result {
            Ok(all) => {
                self.pace.note(took);
                let lengths = all.iter().flat_map(|loaded| &loaded.blobs).flatten().map(bytes::Bytes::len);
                if let Some(longest) = lengths.clone().max() {
                    // The estimate rises at once, and falls by at most half with each call.
                    self.blob_bytes.store(longest.max(self.blob_bytes.load(Ordering::Relaxed) / 2), Ordering::Relaxed);
                }
                lengths.chain(wanted.iter().map(|wanted| (wanted.keys.len() + wanted.blobs.len()) * ROW)).sum()
            }
            Err(error) => {
                // Large blobs may have caused the timeout, so assume the worst for the next call.
                if has_blobs && is_timeout(error, took) {
                    self.blob_bytes.store(BLOB_BYTES_MAX, Ordering::Relaxed);
                }
                wanted.iter().map(|wanted| self.expected_size(wanted)).sum()
            }
        };
        self.allowance.note(size, took, result.err());
    }

    /// Removes the due loads that fit into one call. The first is always included, however large it is.
    pub(super) fn next_call(&self) -> (Vec<Wanted>, Vec<Done>) {
        let mut queue = self.queue.lock();
        let mut total_weight = 0;
        let mut size = 0;
        let mut fits = |(wanted, _): &mut (Wanted, Done)| {
            let is_first = total_weight == 0;
            total_weight += weight(wanted);
            size += self.expected_size(wanted);
            is_first || (total_weight <= CALL_WEIGHT && size <= self.allowance.size())
        };
        std::iter::from_fn(|| queue.due.pop_front_if(&mut fits)).unzip()
    }
}
