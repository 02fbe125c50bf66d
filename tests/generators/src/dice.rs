//! Repeatable random choices.

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use std::cell::RefCell;
use uuid::{Builder, Uuid};

/// The number of latest items from which [`Dice::recent`] chooses.
const RECENT: usize = 16;

/// The random numbers of a seed.
pub struct Dice(RefCell<StdRng>);

impl Dice {
    /// Starts the numbers of a seed.
    pub fn new(seed: u64) -> Self {
        Self(RefCell::new(StdRng::seed_from_u64(seed)))
    }

    /// Returns any number.
    pub fn number(&self) -> u64 {
        self.0.borrow_mut().next_u64()
    }

    /// Returns a number below `count`, or 0.
    pub fn below(&self, count: u64) -> u64 {
        self.number() % count.max(1)
    }

    /// Returns true once in `count` times.
    pub fn one_in(&self, count: u64) -> bool {
        self.below(count) == 0
    }

    /// Returns one of the items. Panics if there is none.
    pub fn pick<T: Clone>(&self, all: &[T]) -> T {
        all[self.below(all.len() as u64) as usize].clone()
    }

    /// Returns one of the items, if there is any.
    pub fn any<T: Clone>(&self, all: &[T]) -> Option<T> {
        (!all.is_empty()).then(|| self.pick(all))
    }

    /// Returns one of the items, most likely one of the last.
    pub fn recent<'a, T>(&self, all: &'a [T]) -> Option<&'a T> {
        let count = if self.one_in(8) { all.len() } else { all.len().min(RECENT) };
        all.iter().rev().nth(self.below(self.below(count as u64) + 1) as usize)
    }

    /// Returns a random uuid.
    pub fn uuid(&self) -> Uuid {
        Builder::from_random_bytes(self.array()).into_uuid()
    }

    /// Returns a uuid that sorts by time.
    pub fn ordered_uuid(&self, unix_ms: i64) -> Uuid {
        Builder::from_unix_timestamp_millis(unix_ms.unsigned_abs(), &self.array()).into_uuid()
    }

    fn array<const N: usize>(&self) -> [u8; N] {
        let mut bytes = [0; N];
        self.0.borrow_mut().fill_bytes(&mut bytes);
        bytes
    }
}
