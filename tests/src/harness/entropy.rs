//! A source of randomness that can be reseeded.

use leasehold_backend::{Entropy, SeededEntropy};
use parking_lot::Mutex;

/// Repeatable randomness, whose numbers follow from the last seed it was given.
#[derive(Debug)]
pub(super) struct Reseeded(Mutex<SeededEntropy>);

impl Reseeded {
    /// The numbers of a seed.
    pub fn new(seed: u64) -> Self {
        Self(Mutex::new(SeededEntropy::new(seed)))
    }

    /// The numbers of another seed from now on.
    pub fn reseed(&self, seed: u64) {
        *self.0.lock() = SeededEntropy::new(seed);
    }
}

impl Entropy for Reseeded {
    fn next_u64(&self) -> u64 {
        self.0.lock().next_u64()
    }
}
