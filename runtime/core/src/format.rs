//! Defines the version of the data in a store. Nodes of two releases can share a store during an upgrade, so a rule may
//! write only what the store's current format allows.

/// The format that a store has at present. It only rises.
///
/// A node serves only format 6 or later. The older constants say when stored data first appeared.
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
    /// The newest format that this build writes.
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
