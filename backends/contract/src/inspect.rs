//! Defines the findings of a store inspection, which a node makes before it starts and `leasehold doctor` makes for an
//! operator.
//!
//! An [`Obstacle`] describes why the engine must not run on a store. [`prepare`](crate::Lifecycle::prepare) and
//! read-only inspections report the same value, so they cannot disagree.

use crate::error::StoreError;
use crate::scan::NodeRow;
use leasehold_core::ids::NodeId;
use leasehold_core::partition::PartitionConfig;
use leasehold_core::time::TimestampMs;
use std::collections::BTreeMap;
use std::fmt;

/// Why the engine must not run on a store, and how to fix that.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Obstacle {
    /// The problem, as a sentence without its full stop.
    pub what: String,
    /// The fix, as a sentence without its full stop.
    pub mend: String,
}

impl Obstacle {
    /// The remedy for a parameter of a store's URL that Leasehold does not know.
    pub const UNKNOWN_PARAMETER: &str = "remove it, or correct its spelling";

    /// An obstacle.
    pub fn new(what: impl Into<String>, mend: impl Into<String>) -> Self {
        Self { what: what.into(), mend: mend.into() }
    }

    /// Refuses a store's URL that has these parameters, each given by its name and its remedy.
    ///
    /// # Errors
    ///
    /// One obstacle that names them all, unless there are none.
    pub fn unless_supported<'a>(parameters: impl IntoIterator<Item = (&'a str, &'a str)>) -> Result<(), Self> {
        let describe = |(name, remedy): (&str, &str)| {
            // Any other name may be the rest of a password that contains `?` or `&`.
            if name.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '_' | '-')) {
                format!("`{name}`: {remedy}")
            } else {
                "A parameter has an invalid name: percent-encode the special characters of the password".to_owned()
            }
        };
        let remedies: Vec<String> = parameters.into_iter().map(describe).collect();
        if remedies.is_empty() {
            return Ok(());
        }
        Err(Self::new("The store's URL has parameters that Leasehold cannot honour", remedies.join(". ")))
    }

    /// A newer version has upgraded the store to a schema that this version cannot use.
    pub fn newer_schema(place: impl fmt::Display, version: u32, known: u32) -> Self {
        Self::new(
            format!(
                "{place} has schema version {version}, but this binary supports versions up to {known}: a newer \
                 version of Leasehold has upgraded it, and the store does not admit this one"
            ),
            "Run the newer version, or restore a backup from before the upgrade",
        )
    }

    /// The store was set up for other partition counts than those asked for.
    ///
    /// `another` is the noun that completes the advice "use another ...", such as "file".
    pub fn other_partitions(
        place: impl fmt::Display,
        stored: PartitionConfig,
        asked: PartitionConfig,
        another: &str,
    ) -> Self {
        let counts = |of: PartitionConfig| {
            format!("{}/{}/{}", of.num_flow_partitions, of.num_budget_partitions, of.num_quota_partitions)
        };
        Self::new(
            format!(
                "{place} was set up with {} flow, budget and quota partitions, but the configuration asks for {}; the \
                 counts are part of every id and cannot be changed",
                counts(stored),
                counts(asked)
            ),
            format!("Configure the store's partition counts, or use another {another}"),
        )
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}. {}.", self.what, self.mend)
    }
}

impl From<Obstacle> for StoreError {
    fn from(obstacle: Obstacle) -> Self {
        Self::refused(obstacle.to_string())
    }
}

/// A reading of the store's clock between two readings of the local clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClockReading {
    /// This machine's time before the store was asked.
    pub before: TimestampMs,
    /// The store's answer.
    pub store: TimestampMs,
    /// This machine's time after it.
    pub after: TimestampMs,
}

impl ClockReading {
    /// Returns the minimum lead of the store's clock, negative if it is behind. Any time between request and
    /// response counts as correct.
    pub const fn ahead_ms(&self) -> i64 {
        if self.store.0 < self.before.0 {
            self.store.0.saturating_sub(self.before.0)
        } else if self.store.0 > self.after.0 {
            self.store.0.saturating_sub(self.after.0)
        } else {
            0
        }
    }
}

/// The used and maximum size of one server of a store.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Capacity {
    /// The server's address.
    pub server: String,
    /// The bytes in use.
    pub used_bytes: u64,
    /// The bytes at which it is full.
    pub max_bytes: u64,
}

impl Capacity {
    /// Describes a server.
    pub const fn new(server: String, used_bytes: u64, max_bytes: u64) -> Self {
        Self { server, used_bytes, max_bytes }
    }
}

/// Nodes, and how many partitions each of them holds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Holdings {
    /// All nodes not yet forgotten.
    pub nodes: Vec<NodeRow>,
    /// Number of partitions per node, for nodes that own any.
    pub held: BTreeMap<NodeId, u32>,
    /// Number of partitions without an owner.
    pub free: u32,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_time_between_question_and_answer_is_right() {
        let reading =
            |store| ClockReading { before: TimestampMs(10), store: TimestampMs(store), after: TimestampMs(20) };
        for (store, ahead) in
            [(10, 0), (15, 0), (20, 0), (9, -1), (25, 5), (i64::MIN, i64::MIN), (i64::MAX, i64::MAX - 20)]
        {
            assert_eq!(reading(store).ahead_ms(), ahead, "{store}");
        }
    }

    #[test]
    fn an_obstacle_is_one_paragraph_of_two_sentences() {
        let asked = PartitionConfig { num_flow_partitions: 4, ..PartitionConfig::default() };
        let told = Obstacle::other_partitions("The file", PartitionConfig::default(), asked, "file").to_string();
        assert!(told.contains("256/32/32") && told.contains("asks for 4/32/32") && !told.contains('\n'), "{told}");
        assert!(told.ends_with("Configure the store's partition counts, or use another file."), "{told}");
        let told = StoreError::from(Obstacle::newer_schema("The file", 9, 2)).to_string();
        assert!(told.starts_with("The file has schema version 9") && told.contains("up to 2: "), "{told}");
    }
}
