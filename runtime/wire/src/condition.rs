//! Defines the JSON of the condition that resumes a suspended execution.
//!
//! These types repeat the engine's [`ResumeCondition`], but reject unknown fields. The engine's type ignores them, so a
//! misspelt `matcher` field would let every signal count.

use leasehold_core::suspension::{CompositeBody, CountKind, ResumeCondition, SignalMatcher};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The condition that resumes an execution.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Condition {
    /// One signal resumes it.
    Single {
        /// The key by which conditions refer to the waitpoint.
        waitpoint_key: String,
        /// Selects the signals that count.
        matcher: SignalMatcher,
    },
    /// Only an operator resumes it.
    OperatorOnly,
    /// Only the timeout ends the wait.
    TimeoutOnly,
    /// Several signals resume it.
    Composite(Composite),
}

/// A condition over several signals.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(tag = "kind", rename_all = "snake_case", deny_unknown_fields)]
pub enum Composite {
    /// All members must hold.
    AllOf {
        /// The conditions.
        #[schema(no_recursion)]
        members: Vec<Condition>,
    },
    /// A number of signals must arrive.
    Count {
        /// The number that must be reached.
        n: u32,
        /// The thing that is counted.
        count_kind: CountKind,
        /// Selects the signals that count.
        matcher: Option<SignalMatcher>,
        /// The keys of the waitpoints whose signals count.
        waitpoints: Vec<String>,
    },
}

impl From<Condition> for ResumeCondition {
    fn from(condition: Condition) -> Self {
        match condition {
            Condition::Single { waitpoint_key, matcher } => Self::Single { waitpoint_key, matcher },
            Condition::OperatorOnly => Self::OperatorOnly,
            Condition::TimeoutOnly => Self::TimeoutOnly,
            Condition::Composite(Composite::AllOf { members }) => {
                Self::Composite(CompositeBody::AllOf { members: members.into_iter().map(Self::from).collect() })
            }
            Condition::Composite(Composite::Count { n, count_kind, matcher, waitpoints }) => {
                Self::Composite(CompositeBody::Count { n, count_kind, matcher, waitpoints })
            }
        }
    }
}

impl From<ResumeCondition> for Condition {
    fn from(condition: ResumeCondition) -> Self {
        match condition {
            ResumeCondition::Single { waitpoint_key, matcher } => Self::Single { waitpoint_key, matcher },
            ResumeCondition::OperatorOnly => Self::OperatorOnly,
            ResumeCondition::TimeoutOnly => Self::TimeoutOnly,
            ResumeCondition::Composite(CompositeBody::AllOf { members }) => {
                Self::Composite(Composite::AllOf { members: members.into_iter().map(Self::from).collect() })
            }
            ResumeCondition::Composite(CompositeBody::Count { n, count_kind, matcher, waitpoints }) => {
                Self::Composite(Composite::Count { n, count_kind, matcher, waitpoints })
            }
        }
    }
}
