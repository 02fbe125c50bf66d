//! Defines the policy that says how many of a flow member's dependencies must succeed before it may run. The member's
//! [join](crate::flow), which the API calls an edge group, applies it.
//!
//! `PolicySpec` is the JSON that callers write, and `EdgeGroupPolicy` is its validated form.

use crate::error::EngineError;
use serde::{Deserialize, Serialize};

/// The largest quorum.
pub const QUORUM_MAX: u32 = i32::MAX as u32;

/// The treatment of upstreams that are unfinished when the join fires.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, Hash, bincode::Encode, bincode::Decode, serde::Serialize, serde::Deserialize,
)]
pub enum OnSatisfied {
    /// They are cancelled.
    CancelRemaining,
    /// They finish.
    LetRun,
}

impl OnSatisfied {
    /// The wire spelling.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::CancelRemaining => "cancel_remaining",
            Self::LetRun => "let_run",
        }
    }

    /// Reads the wire spelling; anything else is `None`.
    pub fn parse(text: &str) -> Option<Self> {
        match text {
            "cancel_remaining" => Some(Self::CancelRemaining),
            "let_run" => Some(Self::LetRun),
            _ => None,
        }
    }
}

/// The rule for how many upstreams must succeed before the member may run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, bincode::Encode, bincode::Decode)]
pub enum EdgeGroupPolicy {
    /// All of them.
    #[default]
    AllOf,
    /// One of them.
    AnyOf {
        /// The treatment of upstreams that are unfinished when the join fires.
        on_satisfied: OnSatisfied,
    },
    /// So many of them.
    Quorum {
        /// The number of upstreams that must succeed, from 1 to [`QUORUM_MAX`].
        k: u32,
        /// The treatment of upstreams that are unfinished when the join fires.
        on_satisfied: OnSatisfied,
    },
    /// None: the execution runs once all of them have ended, in whatever way.
    Always,
}

impl EdgeGroupPolicy {
    /// The name of the variant.
    pub const fn kind(self) -> &'static str {
        match self {
            Self::AllOf => "all_of",
            Self::AnyOf { .. } => "any_of",
            Self::Quorum { .. } => "quorum",
            Self::Always => "always",
        }
    }

    /// Returns how many of `total` upstreams may end without success.
    pub const fn tolerates(self, total: u32) -> u32 {
        match self {
            Self::AllOf => 0,
            Self::AnyOf { .. } => total.saturating_sub(1),
            Self::Quorum { k, .. } => total.saturating_sub(k),
            Self::Always => total,
        }
    }

    /// Returns true if unfinished upstreams are cancelled when the join fires.
    pub const fn cancels_remaining(self) -> bool {
        matches!(
            self,
            Self::AnyOf { on_satisfied: OnSatisfied::CancelRemaining }
                | Self::Quorum { on_satisfied: OnSatisfied::CancelRemaining, .. }
        )
    }

    /// Returns the policy in the form in which a caller would write it.
    pub fn spec(self) -> PolicySpec {
        let (k, on_satisfied) = match self {
            Self::AllOf | Self::Always => (None, None),
            Self::AnyOf { on_satisfied } => (None, Some(on_satisfied)),
            Self::Quorum { k, on_satisfied } => (Some(u64::from(k)), Some(on_satisfied)),
        };
        PolicySpec {
            kind: self.kind().to_owned(),
            on_satisfied: on_satisfied.map(|value| value.as_str().to_owned()),
            k,
        }
    }
}

/// A policy as a caller writes it, not yet checked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct PolicySpec {
    /// `all_of`, `any_of`, `quorum` or `always`.
    pub kind: String,
    /// `cancel_remaining` or `let_run`; `all_of` and `always` do without.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on_satisfied: Option<String>,
    /// The size of a quorum.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub k: Option<u64>,
}

impl PolicySpec {
    /// Validates the policy. Fields that its kind does not use are ignored.
    ///
    /// # Errors
    ///
    /// `invalid_input` naming the first thing that is wrong.
    pub fn check(&self) -> Result<EdgeGroupPolicy, EngineError> {
        match self.kind.as_str() {
            "all_of" => Ok(EdgeGroupPolicy::AllOf),
            "always" => Ok(EdgeGroupPolicy::Always),
            "any_of" => Ok(EdgeGroupPolicy::AnyOf { on_satisfied: self.on_satisfied()? }),
            "quorum" => {
                let k = self.k.unwrap_or(0);
                if k == 0 {
                    return Err(EngineError::invalid_input("quorum k must be >= 1"));
                }
                let Some(k) = u32::try_from(k).ok().filter(|k| *k <= QUORUM_MAX) else {
                    return Err(EngineError::invalid_input("quorum k exceeds supported maximum"));
                };
                Ok(EdgeGroupPolicy::Quorum { k, on_satisfied: self.on_satisfied()? })
            }
            other => {
                let shown: String = other.chars().take(64).collect();
                Err(EngineError::invalid_input(format!("unsupported_policy_variant: {shown}")))
            }
        }
    }

    fn on_satisfied(&self) -> Result<OnSatisfied, EngineError> {
        self.on_satisfied.as_deref().and_then(OnSatisfied::parse).ok_or_else(|| {
            EngineError::invalid_input("on_satisfied required for any_of/quorum: cancel_remaining | let_run")
        })
    }
}

impl Serialize for EdgeGroupPolicy {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.spec().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for EdgeGroupPolicy {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        PolicySpec::deserialize(deserializer)?.check().map_err(serde::de::Error::custom)
    }
}
