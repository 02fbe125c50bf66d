//! Counts values in fixed buckets, without a lock or an allocation.
//!
//! Each partition records durations for every command, so this must be cheap. A histogram does not store its `Scale`,
//! so the caller must always pass the same one.

/// The buckets of a histogram.
pub(crate) struct Scale {
    /// The upper bound of each bucket. There are at most 13.
    pub bounds: &'static [u64],
    /// The divisor that converts a value to the exported unit, such as milliseconds to seconds.
    pub per_unit: f64,
}

/// Milliseconds, from 5 ms to 6 hours.
pub(super) const WORK: Scale = Scale {
    bounds: &[5, 25, 100, 250, 1000, 2500, 5000, 15_000, 60_000, 300_000, 900_000, 3_600_000, 21_600_000],
    per_unit: 1e3,
};

/// Microseconds, from 5 ms to a minute. The coarse clock that measures them has no finer steps.
pub(crate) const CALL: Scale = Scale {
    bounds: &[5000, 10_000, 25_000, 50_000, 100_000, 250_000, 1_000_000, 5_000_000, 60_000_000],
    per_unit: 1e6,
};

/// The rows of one commit.
pub(super) const ROWS: Scale = Scale { bounds: &[1, 4, 16, 64, 256, 1024, 4096, 16_384], per_unit: 1.0 };

/// The counts of one series. The bucket after the last bound takes all larger values.
#[derive(Clone, Copy, Debug, Default, serde::Serialize, serde::Deserialize)]
pub(crate) struct Histogram {
    pub buckets: [u64; 14],
    pub sum: u64,
}

impl Histogram {
    pub fn observe(&mut self, scale: &Scale, value: u64) {
        self.buckets[scale.bounds.partition_point(|bound| *bound < value)] += 1;
        self.sum = self.sum.saturating_add(value);
    }

    pub fn merge(&mut self, other: &Self) {
        add(&mut self.buckets, &other.buckets);
        self.sum = self.sum.saturating_add(other.sum);
    }

    pub fn count(&self) -> u64 {
        self.buckets.iter().sum()
    }

    /// Returns the upper bound of the bucket that holds the 99th percentile. The last bucket has none.
    pub fn p99(&self, scale: &Scale) -> Option<u64> {
        let mut below = 0;
        let holds = |count: &u64| {
            below += count;
            below * 100 >= self.count() * 99
        };
        scale.bounds.get(self.buckets.iter().position(holds)?).copied()
    }
}

/// Adds counts element by element.
pub(super) fn add(sums: &mut [u64], counts: &[u64]) {
    for (sum, count) in sums.iter_mut().zip(counts) {
        *sum += count;
    }
}
