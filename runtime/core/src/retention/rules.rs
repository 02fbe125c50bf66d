//! Defines the retention rules that an operator sets for a store: for how long, or how many, finished executions and
//! events are kept. Without them, the store would grow for ever.
//!
//! A store has a default rule for executions, and one rule for events. Up to 256 lanes can have their own rule, which
//! replaces the default rule entirely. A rule for executions can also keep failed ones for longer (`KeptFailures`).
//!
//! An execution's policy can set its own retention instead. `marks.rs` handles that.

use super::age::{DAY_MS, check_age};
use crate::error::EngineError;
use crate::ids::LaneId;
use crate::record::{Execution, Extension, Extensions, Named, RecordKey, RecordKind, Tag};
use crate::state::TerminalOutcome;
use crate::time::TimestampMs;
use std::collections::BTreeMap;
use std::fmt;

/// The most lanes with a rule of their own.
pub const LANE_RULES_MAX: usize = 256;

/// Retention limits. An entry is removed once it exceeds either limit, and is kept forever if there are none.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    bincode::Encode,
    bincode::Decode,
    serde::Serialize,
    serde::Deserialize,
    utoipa::ToSchema,
)]
pub struct Keep {
    /// The time for which an entry stays.
    pub max_age_ms: Option<u64>,
    /// The number of the newest entries that stay.
    pub max_count: Option<u64>,
}

impl Keep {
    /// No limit.
    pub const FOREVER: Self = Self { max_age_ms: None, max_count: None };

    /// Rejects limits that would keep next to nothing: a count of 0, or an age below one second.
    pub fn check(&self) -> Result<(), EngineError> {
        if self.max_count == Some(0) {
            return Err(EngineError::invalid_input("max_count: must be at least 1; leave it out for no limit"));
        }
        check_age("max_age_ms", self.max_age_ms)
    }

    /// Returns true if an entry is certainly kept for this duration. A limit by count could remove it at once.
    #[doc(hidden)]
    pub fn lasts(&self, time_ms: u64) -> bool {
        self.max_count.is_none() && self.max_age_ms.is_none_or(|ms| ms >= time_ms)
    }
}

impl fmt::Display for Keep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let age = self.max_age_ms.map(|ms| {
            let units = [(DAY_MS, "d"), (3_600_000, "h"), (60_000, "m"), (1000, "s")];
            let (size, unit) = units.into_iter().find(|(size, _)| ms.is_multiple_of(*size)).unwrap_or((1, "ms"));
            format!("for {}{unit}", ms / size)
        });
        match (age, self.max_count) {
            (None, None) => f.write_str("for ever"),
            (Some(age), None) => f.write_str(&age),
            (None, Some(count)) => write!(f, "while among the newest {count}"),
            (Some(age), Some(count)) => write!(f, "{age}, while among the newest {count}"),
        }
    }
}

/// For each rule, the minimum duration in milliseconds for which it keeps failed and expired executions.
///
/// The map's key is the lane that the rule belongs to, or `None` for the store's default rule.
#[derive(Clone, Debug, Default, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct KeptFailures(pub BTreeMap<Option<LaneId>, u64>);

impl Extension for KeptFailures {
    const TAG: u16 = Tag::KeptFailures as u16;
}

impl KeptFailures {
    /// Returns the minimum duration that applies to a lane, or that of the default rule if `lane` is `None`.
    ///
    /// A lane without a rule uses the default rule's minimum. A lane with its own rule does not inherit that minimum,
    /// even if its rule has none.
    pub fn of(&self, rules: &RetentionRules, lane: Option<&LaneId>) -> Option<u64> {
        self.0.get(&lane.filter(|lane| rules.lanes.contains_key(*lane)).cloned()).copied()
    }

    /// Returns the instant until which a failed or expired execution must be kept. Returns `None` for any other
    /// execution, or if its rule has no minimum.
    pub fn until(&self, rules: &RetentionRules, execution: &Execution) -> Option<TimestampMs> {
        let failed =
            matches!(execution.vector().terminal_outcome(), TerminalOutcome::Failed | TerminalOutcome::Expired);
        Some(execution.ended_at().filter(|_| failed)?.plus(self.of(rules, Some(&execution.lane_id))?))
    }
}

/// The rules of a store, in the system partition. The default keeps everything.
#[derive(Clone, Debug, Default, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct RetentionRules {
    /// Counts the changes to the rules of executions.
    pub revision: u64,
    /// The rule for all lanes without their own.
    pub executions: Keep,
    /// The rules that replace it for single lanes.
    pub lanes: BTreeMap<LaneId, Keep>,
    /// The rule of the event log. Its `max_count` is the total across all nodes.
    pub events: Keep,
    /// Optional fields. The encoding requires this to be the last field.
    pub extensions: Extensions,
}

impl RetentionRules {
    /// Returns the key of the one record.
    pub fn record_key() -> RecordKey {
        RecordKind::RetentionRules.key(&[])
    }

    /// Returns the rules of a store in which none were ever set. `born_format` is the format in which the store was
    /// created. One from before format 3 keeps everything, so that an upgrade deletes nothing.
    ///
    /// These values are not stored, so they must never change.
    pub fn initial(born_format: u32) -> Self {
        let days = |days| Keep { max_age_ms: (born_format >= 3).then_some(days * DAY_MS), max_count: None };
        Self { executions: days(30), events: days(7), ..Self::default() }
    }

    /// Iterates over the rules for executions: the default first, then those of the lanes. The index of a rule is
    /// called its *class*.
    pub fn classes(&self) -> impl Iterator<Item = &Keep> {
        std::iter::once(&self.executions).chain(self.lanes.values())
    }

    /// Returns the index in [`Self::classes`] of the rule that applies to a lane. The default rule has index 0.
    pub fn class_of(&self, lane: &LaneId) -> usize {
        self.lanes.keys().position(|own| own == lane).map_or(0, |at| at + 1)
    }

    /// Returns the minimum durations for which the rules keep failures.
    pub fn kept_failures(&self) -> Result<KeptFailures, EngineError> {
        Ok(self.extensions.get()?.unwrap_or_default())
    }

    /// Returns true if any class is limited by count.
    pub fn counts(&self) -> bool {
        self.classes().any(|keep| keep.max_count.is_some())
    }
}

impl Named for RetentionRules {
    fn key(&self) -> RecordKey {
        Self::record_key()
    }
}
