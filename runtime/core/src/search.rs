//! Defines the filter of searches and bulk jobs, and the order of their results.
//!
//! Executions are ordered by the time at which they finished, or else were created, and then by id. That pair is an
//! execution's place in the results.

mod group;
mod mask;

pub use group::Group;
pub use mask::headline;

use crate::envelope::readable;
use crate::error::EngineError;
use crate::ids::{ExecutionId, FlowId, LaneId, Namespace};
use crate::record::{Execution, Pending};
use crate::state::PublicState;
use crate::tags::validate_tag_key;
use crate::text;
use crate::time::TimestampMs;
use std::fmt;
use std::str::FromStr;
use uuid::Uuid;

/// A position in a list that is ordered by time, then id. Its text is a cursor that needs no quoting.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    bincode::Encode,
    bincode::Decode,
    serde::Serialize,
    serde::Deserialize,
)]
pub struct SearchCursor(pub TimestampMs, pub ExecutionId);

impl SearchCursor {
    /// Places an ended execution at its end, and any other at its creation.
    pub fn of(execution: &Execution) -> Self {
        Self(execution.ended_at().unwrap_or(execution.spec.created_at), execution.id)
    }

    /// Returns the position before all executions with the time `at`.
    pub const fn first_at(at: TimestampMs) -> Self {
        Self(at, ExecutionId::from_parts(0, Uuid::nil()))
    }

    /// Returns the position after all executions with the time `at`.
    pub const fn behind(at: TimestampMs) -> Self {
        Self(at, ExecutionId::from_parts(u16::MAX, Uuid::max()))
    }
}

impl fmt::Display for SearchCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.1.plain(), self.0)
    }
}

impl FromStr for SearchCursor {
    type Err = EngineError;

    fn from_str(text: &str) -> Result<Self, EngineError> {
        let read = |(id, ms): (&str, &str)| Some(Self(TimestampMs(ms.parse().ok()?), id.parse().ok()?));
        let place = text.trim().split_once('.').and_then(read);
        place.ok_or_else(|| {
            EngineError::invalid_input(
                "cursor: not a valid cursor; pass the `next` value of the previous page unchanged",
            )
        })
    }
}

/// A prefix of the `error` filter that makes it ignore letter case, as in a regular expression.
pub const IGNORE_CASE: &str = "(?i)";

/// A prefix of the `error` filter, followed by the id of a [`Group`] instead of a text to search for.
pub const IN_GROUP: &str = "(?group)";

/// Stands for any key in the filter of a tag.
pub const ANY_KEY: &str = "*";

/// Conditions that all have to hold. An absent one holds for every execution.
#[derive(Clone, Debug, Default, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct Filter {
    /// The execution must be in one of these states. An empty list allows all.
    pub states: Vec<PublicState>,
    /// The lane.
    pub lane_id: Option<LaneId>,
    /// The kind.
    pub kind: Option<String>,
    /// The namespace.
    pub namespace: Option<Namespace>,
    /// A tag, as `key`, `key=value` or `*=value`.
    pub tag: Option<String>,
    /// The flow.
    pub flow_id: Option<FlowId>,
    /// A part of its [error](shown_error) or of that error's category. It may start with [`IGNORE_CASE`] or
    /// [`IN_GROUP`].
    pub error: Option<String>,
    /// The earliest time at which it finished, or was created if it has not finished.
    pub since: Option<TimestampMs>,
    /// The exclusive upper bound of the same time.
    pub until: Option<TimestampMs>,
}

impl Filter {
    /// Reads states separated by commas. `open` and `ended` each stand for several.
    pub fn parse_states(list: &str) -> Result<Vec<PublicState>, EngineError> {
        let mut states = std::collections::BTreeSet::new();
        for word in list.split(',').map(|word| word.trim().to_ascii_lowercase().replace('-', "_")) {
            match word.as_str() {
                "open" | "ended" => {
                    states.extend(PublicState::ALL.iter().copied().filter(|state| is_end(*state) == (word == "ended")));
                }
                "running" => states.extend([PublicState::Active]),
                "canceled" => states.extend([PublicState::Cancelled]),
                word => states.extend([PublicState::parse(word).ok_or_else(|| {
                    let known = PublicState::ALL.iter().map(|state| state.as_str()).collect::<Vec<_>>().join(", ");
                    let word = text::fitted(word, 64);
                    EngineError::invalid_input(format!(
                        "state: {word:?} is not a known state; use one of {known}, open, ended"
                    ))
                })?]),
            }
        }
        Ok(states.into_iter().collect())
    }

    /// Rejects conditions that nothing can match. That includes an empty text, which is usually an unset variable in a
    /// script.
    pub fn check(&self) -> Result<(), EngineError> {
        self.lane_id.as_ref().map(|lane| lane.as_str().parse::<LaneId>()).transpose()?;
        self.namespace.as_ref().map(|name| name.as_str().parse::<Namespace>()).transpose()?;
        text::optional(text::name, "kind", self.kind.as_deref())?;
        text::optional(text::name, "error", self.error_parts().map(|(part, _)| part))?;
        text::optional(text::reason, "tag", self.tag.as_deref())?;

        // `*=value` has no key to check.
        let keyed = self.tag_parts().filter(|parts| !matches!(parts, (ANY_KEY, Some(_))));
        keyed.map(|(key, _)| validate_tag_key(key)).transpose()?;
        if self.group().is_some_and(|id| id.len() != 16 || !id.bytes().all(|byte| byte.is_ascii_hexdigit())) {
            let detail = format!(
                "error: {IN_GROUP} must be followed by the 16 hexadecimal digits of an error group's id; \
                 `leasehold errors` lists the ids"
            );
            return Err(EngineError::invalid_input(detail));
        }
        if self.since.zip(self.until).is_some_and(|(since, until)| since >= until) {
            return Err(EngineError::invalid_input("since: must be earlier than `until`"));
        }
        Ok(())
    }

    /// Splits the `tag` filter into its key, and its value if it has one.
    fn tag_parts(&self) -> Option<(&str, Option<&str>)> {
        self.tag.as_deref().map(|tag| tag.split_once('=').map_or((tag, None), |(key, value)| (key, Some(value))))
    }

    /// Returns the text to find in an error, and true with it if case is ignored.
    fn error_parts(&self) -> Option<(&str, bool)> {
        self.error.as_deref().map(|all| all.strip_prefix(IGNORE_CASE).map_or((all, false), |part| (part, true)))
    }

    /// Returns the id of the error group, if the `error` filter names one instead of a text.
    fn group(&self) -> Option<&str> {
        self.error.as_deref()?.strip_prefix(IN_GROUP)
    }

    /// Returns true if the execution meets the `tag` filter, or if there is none.
    fn matches_tag(&self, execution: &Execution) -> bool {
        let Some((key, wanted)) = self.tag_parts() else { return true };
        let is_wanted = |value: &String| wanted.is_none_or(|wanted| wanted == value);
        if key == ANY_KEY {
            execution.tags.values().any(is_wanted)
        } else {
            execution.tags.get(key).is_some_and(is_wanted)
        }
    }

    /// Returns true if the execution meets the `error` filter, or if there is none.
    fn matches_error(&self, execution: &Execution) -> bool {
        if let Some(id) = self.group() {
            let (category, reason) = Group::last_failure(execution);
            return has_failure(execution) && Group::new(execution, category, reason).id().eq_ignore_ascii_case(id);
        }
        let Some((part, ignores_case)) = self.error_parts() else { return true };
        let failed_attempt = if has_failure(execution) { execution.attempt.as_ref() } else { None };
        let category = failed_attempt.and_then(|attempt| attempt.failure_category.as_deref());
        // Compare in upper case, because some letters have two forms in lower case, such as the Greek sigma.
        let has_part = |all: &str| {
            if ignores_case { all.to_uppercase().contains(&part.to_uppercase()) } else { all.contains(part) }
        };
        shown_error(execution).into_iter().chain(category).any(has_part)
    }

    /// Returns true if the states of the filter include a finished one (for `ended`), or an open one (otherwise).
    pub fn admits(&self, ended: bool) -> bool {
        self.states.is_empty() || self.states.iter().any(|state| is_end(*state) == ended)
    }

    /// Returns true if the execution meets every condition.
    pub fn matches(&self, execution: &Execution) -> bool {
        self.matches_by(execution, |name, wanted| name == wanted)
    }

    /// Like [`Self::matches`], but the lane and the kind may be [lists](is_listed).
    ///
    /// Only searches may use it. A name can contain a comma, so a bulk change would also affect other lanes or kinds.
    pub fn finds(&self, execution: &Execution) -> bool {
        self.matches_by(execution, is_listed)
    }

    /// Applies all conditions. `fits` compares the execution's lane or kind with the filter's.
    fn matches_by(&self, execution: &Execution, fits: fn(&str, &str) -> bool) -> bool {
        let SearchCursor(at, _) = SearchCursor::of(execution);
        !execution.is_being_removed()
            && (self.states.is_empty() || self.states.contains(&execution.vector().public_state()))
            && self.lane_id.as_ref().is_none_or(|lane| fits(execution.lane_id.as_str(), lane.as_str()))
            && self.kind.as_deref().is_none_or(|kind| fits(&execution.spec.kind, kind))
            && self.namespace.as_ref().is_none_or(|namespace| execution.spec.namespace == *namespace)
            && self.matches_tag(execution)
            && self.flow_id.is_none_or(|flow| execution.flow_id == Some(flow))
            && self.matches_error(execution)
            && self.since.is_none_or(|since| at >= since)
            && self.until.is_none_or(|until| at < until)
    }
}

/// Returns true if a list separated by commas has the name. A name with commas also matches as a whole.
pub fn is_listed(name: &str, list: &str) -> bool {
    name == list || list.contains(',') && list.split(',').any(|listed| listed.trim() == name)
}

/// Returns true for the states in which an execution has ended.
pub const fn is_end(state: PublicState) -> bool {
    use PublicState::{Cancelled, Completed, Expired, Failed, Skipped};
    matches!(state, Completed | Failed | Cancelled | Expired | Skipped)
}

/// Returns the reason for which the execution failed, expired, was cancelled or waits for a retry.
pub fn last_error(execution: &Execution) -> Option<&str> {
    let reason = match (execution.vector().public_state(), &execution.pending) {
        (PublicState::Cancelled, _) => execution.cancellation_reason.as_deref(),
        (PublicState::Failed | PublicState::Expired, _) => execution.failure_reason.as_deref(),
        (_, Some(Pending::Retry { reason, .. })) => Some(reason.as_str()),
        _ => None,
    };
    reason.filter(|reason| !reason.is_empty())
}

/// Returns true if the execution has failed, and neither a success, a cancel nor a replay has followed.
fn has_failure(execution: &Execution) -> bool {
    use PublicState::{Cancelled, Completed, Skipped};
    execution.failure_reason.is_some() && !matches!(execution.vector().public_state(), Completed | Cancelled | Skipped)
}

/// Returns the error that a search shows: the [last one](last_error), or that of the attempt before a running retry.
pub fn shown_error(execution: &Execution) -> Option<&str> {
    let retried = execution.failure_reason.as_deref().filter(|reason| has_failure(execution) && !reason.is_empty());
    last_error(execution).or(retried).map(readable)
}
