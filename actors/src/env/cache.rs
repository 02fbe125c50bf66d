//! Bounds the memory that the cached records of a node use.
//!
//! Load is uneven across partitions, so the limit applies to their sum. A partition evicts records after its commits,
//! if the sum is near the limit and it holds more than an equal share. No partition can permanently take another's
//! share. If the sum passes the limit all the same, a duty makes the idle partitions evict too.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::sync::Notify;

/// The smallest limit on the sum. With a lower setting, each partition may hold [`PART_MIN`] instead.
const LIMIT_MIN: usize = 1 << 20;
const PART_MIN: usize = 64 << 10;

/// The bytes all partitions of a node keep in memory.
#[derive(Debug)]
pub struct Cache {
    bytes_max: usize,
    /// The sum from which partitions evict. The rest is room for changes that wait for their commit.
    evict_from: usize,
    bytes: AtomicUsize,
    /// The partitions that hold anything.
    holders: AtomicUsize,
    /// Is notified when the sum passes the limit.
    pub(crate) overflow: Notify,
}

impl Cache {
    /// Creates a cache of `bytes_max` bytes. The partitions that hold anything share it, so their number is unused.
    pub fn new(bytes_max: usize, _partitions: u16) -> Self {
        Self {
            bytes_max: if bytes_max < LIMIT_MIN { usize::MAX } else { bytes_max },
            evict_from: bytes_max - bytes_max / 16,
            bytes: AtomicUsize::new(0),
            holders: AtomicUsize::new(0),
            overflow: Notify::new(),
        }
    }

    /// Returns true while the sum exceeds the limit.
    pub(crate) fn overflows(&self) -> bool {
        self.bytes.load(Ordering::Relaxed) > self.bytes_max
    }

    /// Returns the bytes that each of `partitions` may use for reading ahead: three quarters of an equal share.
    pub(crate) fn backlog_share(&self, partitions: u16) -> usize {
        let share = if self.bytes_max == usize::MAX { PART_MIN } else { self.bytes_max / usize::from(partitions) };
        share / 4 * 3
    }

    /// Returns the bytes that each partition may keep, regardless of the others.
    fn share(&self) -> usize {
        if self.bytes_max == usize::MAX {
            return PART_MIN;
        }
        self.evict_from / self.holders.load(Ordering::Relaxed).max(1)
    }
}

/// One partition's usage of the cache, released on drop.
#[derive(Debug)]
pub struct CachePart {
    cache: Arc<Cache>,
    bytes: usize,
}

impl CachePart {
    /// Creates a part that uses no bytes yet.
    pub fn new(cache: Arc<Cache>) -> Self {
        Self { cache, bytes: 0 }
    }

    /// Adds bytes, and wakes the eviction duty if the sum passes the limit.
    pub fn grow(&mut self, bytes: usize) {
        if self.bytes == 0 && bytes > 0 {
            self.cache.holders.fetch_add(1, Ordering::Relaxed);
        }
        self.bytes += bytes;
        let before = self.cache.bytes.fetch_add(bytes, Ordering::Relaxed);
        if before <= self.cache.bytes_max && before + bytes > self.cache.bytes_max {
            self.cache.overflow.notify_one();
        }
    }

    /// Subtracts bytes.
    pub fn shrink(&mut self, bytes: usize) {
        self.bytes -= bytes;
        if self.bytes == 0 && bytes > 0 {
            self.cache.holders.fetch_sub(1, Ordering::Relaxed);
        }
        self.cache.bytes.fetch_sub(bytes, Ordering::Relaxed);
    }

    /// Sets `counted`, an amount that this part already includes, to `bytes`, and applies the difference.
    pub fn recount(&mut self, counted: &mut usize, bytes: usize) {
        let before = std::mem::replace(counted, bytes);
        if bytes > before {
            self.grow(bytes - before);
        } else if bytes < before {
            self.shrink(before - bytes);
        }
    }

    /// Returns true if the partition must evict records.
    pub fn is_over(&self) -> bool {
        self.cache.bytes.load(Ordering::Relaxed) > self.cache.evict_from && self.bytes > self.cache.share()
    }
}

impl Drop for CachePart {
    fn drop(&mut self) {
        self.shrink(self.bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_takes_what_the_others_leave() {
        let cache = Arc::new(Cache::new(1 << 20, 4));
        let (mut busy, mut idle) = (CachePart::new(cache.clone()), CachePart::new(cache.clone()));
        idle.grow(100);
        busy.grow((15 << 16) - 100);
        assert!(!busy.is_over() && !idle.is_over());
        idle.grow(1);
        assert!(busy.is_over(), "it has most of it");
        assert!(!idle.is_over(), "it has less than half");
        busy.shrink(1);
        assert!(!busy.is_over());
        drop(busy);
        drop(idle);
        assert_eq!(cache.bytes.load(Ordering::Relaxed), 0);
    }

    #[test]
    fn the_shares_of_all_families_fit_into_the_smallest_cache() {
        let cache = Arc::new(Cache::new(1 << 20, 256));
        let mut parts: Vec<_> = (0..321).map(|_| CachePart::new(cache.clone())).collect();
        for part in &mut parts {
            part.grow(4000);
        }
        assert!(cache.overflows() && parts.iter().all(CachePart::is_over));
    }

    #[test]
    fn every_partition_may_keep_a_little() {
        let mut part = CachePart::new(Arc::new(Cache::new(0, 256)));
        part.grow(PART_MIN);
        assert!(!part.is_over());
        part.grow(1);
        assert!(part.is_over());
    }
}
