//! Names the formats in which stored data first appeared.

/// The format that the rules write, or an earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Format(u32);

impl Format {
    /// The format without extensions, timers and intents that carry commands.
    pub const THREE: Self = Self(3);
    /// The format that adds them.
    pub const FOUR: Self = Self(4);
    /// The format of version 0.3.0.
    pub const FIVE: Self = Self(5);
    /// The format of version 0.4.0.
    pub const SIX: Self = Self(6);
    /// The format of version 0.5.0.
    pub const SEVEN: Self = Self(7);
    /// The format that the rules write. Format 8 allows the same, since a node serves no other format.
    pub const NEWEST: Self = Self::SEVEN;

    /// Wraps the number that a store reports.
    pub const fn new(number: u32) -> Self {
        Self(number)
    }

    /// Returns its number.
    pub const fn number(self) -> u32 {
        self.0
    }
}
