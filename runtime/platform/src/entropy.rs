//! Defines the `Entropy` trait, so that a simulation can reproduce random numbers and ids from a seed.

use parking_lot::Mutex;
use rand::{Rng, SeedableRng, rngs::StdRng};
use std::time::Duration;
use uuid::{ClockSequence, ContextV7, Uuid};

/// A source of random numbers and new identifiers.
pub trait Entropy: Send + Sync + 'static {
    /// A uniform number.
    fn next_u64(&self) -> u64;

    /// A uniform number in `[0, 1)`.
    fn unit(&self) -> f64 {
        // 53 bits are what a double holds exactly.
        (self.next_u64() >> 11) as f64 / (1u64 << 53) as f64
    }

    /// A random (version 4) uuid.
    fn uuid(&self) -> Uuid {
        uuid::Builder::from_random_bytes(self.bytes()).into_uuid()
    }

    /// A time-ordered (version 7) uuid, so that records created together are adjacent in a store's indexes. By
    /// default, the order within a millisecond is random.
    fn ordered_uuid(&self, unix_ms: i64) -> Uuid {
        let bytes = self.bytes();
        let mut random = [0; 10];
        random.copy_from_slice(&bytes[..10]);
        uuid::Builder::from_unix_timestamp_millis(unix_ms.unsigned_abs(), &random).into_uuid()
    }

    /// Sixteen random bytes.
    fn bytes(&self) -> [u8; 16] {
        let mut bytes = [0; 16];
        bytes[..8].copy_from_slice(&self.next_u64().to_le_bytes());
        bytes[8..].copy_from_slice(&self.next_u64().to_le_bytes());
        bytes
    }
}

/// A generator seeded by the operating system. Its ordered uuids strictly increase, even within a millisecond, so
/// consecutive submissions of one process keep their order.
#[derive(Debug)]
pub struct SystemEntropy {
    numbers: Mutex<StdRng>,
    order: Mutex<ContextV7>,
}

impl Default for SystemEntropy {
    fn default() -> Self {
        Self { numbers: Mutex::new(rand::make_rng()), order: Mutex::new(ContextV7::new()) }
    }
}

impl Entropy for SystemEntropy {
    fn next_u64(&self) -> u64 {
        self.numbers.lock().next_u64()
    }

    fn ordered_uuid(&self, unix_ms: i64) -> Uuid {
        let since = Duration::from_millis(unix_ms.unsigned_abs());
        let order = self.order.lock();
        let (counter, seconds, nanos) = order.generate_timestamp_sequence(since.as_secs(), since.subsec_nanos());
        drop(order);

        // Built by hand, because `Uuid::new_v7` makes a system call for its random bits. The 42-bit counter is split
        // into 12 bits before the uuid's variant field and 30 bits after it.
        let high = u128::from(counter >> 30);
        let low = u128::from(counter & ((1 << 30) - 1));
        let mut bytes = [0; 10];
        bytes.copy_from_slice(&(high << 64 | low << 32 | u128::from(self.next_u64() as u32)).to_be_bytes()[6..]);
        uuid::Builder::from_unix_timestamp_millis(seconds * 1000 + u64::from(nanos / 1_000_000), &bytes).into_uuid()
    }
}

/// Repeatable randomness for simulations.
#[derive(Debug)]
pub struct SeededEntropy(Mutex<StdRng>);

impl SeededEntropy {
    /// The same seed gives the same numbers.
    pub fn new(seed: u64) -> Self {
        Self(Mutex::new(StdRng::seed_from_u64(seed)))
    }
}

impl Entropy for SeededEntropy {
    fn next_u64(&self) -> u64 {
        self.0.lock().next_u64()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ordered_ids_of_one_process_rise_within_a_millisecond_and_when_the_clock_steps_back() {
        let entropy = SystemEntropy::default();
        let times = std::iter::repeat_n(1_000, 5_000).chain([999, 1_001]);
        let ids: Vec<_> = times.map(|at| entropy.ordered_uuid(at)).collect();
        assert!(ids.is_sorted_by(|one, next| one < next));
        assert!(ids.iter().all(|id| id.get_version_num() == 7));
    }
}
