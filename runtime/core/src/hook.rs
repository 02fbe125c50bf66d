//! Defines the *hook* of an execution: the task that its policy names as `after_failure`. The engine starts that task
//! once the execution has failed or expired and has settled, so an application can clean up or alert even if the
//! handler has crashed. `Failure` is the hook's payload.

use crate::error::{EngineError, RefusedField, ValidationKind};
use crate::ids::{ExecutionId, LaneId};
use crate::record::{Execution, Extension, Extras, Tag};
use crate::search::last_error;
use crate::state::PublicState;
use serde::{Deserialize, Serialize, Serializer};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use std::fmt::Display;

/// The tag of a hook. Its value is the id of the failed execution.
pub const HOOK_TAG: &str = "leasehold.after_failure";

/// The member `after_failure` of a policy.
#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with `execution_kind`")]
#[non_exhaustive]
pub struct Hook {
    #[serde(alias = "kind")]
    pub execution_kind: String,
    #[serde(alias = "lane", skip_serializing_if = "Option::is_none")]
    pub lane_id: Option<LaneId>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub priority: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tags: Option<BTreeMap<String, String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub policy: Option<Map<String, Value>>,
}

/// A hook as it is stored with its execution. It is JSON text, because bincode cannot decode the JSON values in a
/// policy.
#[derive(bincode::Encode, bincode::Decode)]
pub(crate) struct StoredHook(String);

impl Extension for StoredHook {
    const TAG: u16 = Tag::StoredHook as u16;
}

/// Marks an execution whose hook has started. It holds the execution's replay count at that failure, so that a failure
/// after another replay starts the hook again.
#[derive(PartialEq, bincode::Encode, bincode::Decode)]
pub(crate) struct HookStarted(pub u32);

impl Extension for HookStarted {
    const TAG: u16 = Tag::HookStarted as u16;
}

/// Returns the error for an invalid `after_failure` option.
pub(crate) fn refusal(cause: &dyn Display) -> EngineError {
    EngineError::validation(ValidationKind::InvalidPolicyJson, format!("after_failure: {cause}"))
}

impl Hook {
    /// Parses a hook, and checks that it could be started.
    pub(crate) fn parse(given: &Value) -> Result<Self, EngineError> {
        let hook = Self::deserialize(given)
            .map_err(|error| refusal(&error).refusing(RefusedField::unknown_to_serde(&error)))?;
        crate::text::document("policy.after_failure", &hook.stored().0)?;
        hook.check()?;
        Ok(hook)
    }

    pub(crate) fn stored(&self) -> StoredHook {
        StoredHook(json!(self).to_string())
    }
}

impl Extras {
    /// Returns the `after_failure` of its policy.
    #[doc(hidden)]
    pub fn hook(&self) -> Result<Option<Hook>, EngineError> {
        let read = self.extensions.get()?.map(|StoredHook(json)| serde_json::from_str(&json)).transpose();
        read.map_err(|error| EngineError::corruption("execution", "after_failure", &error.to_string()))
    }
}

impl Execution {
    /// Returns the `after_failure` of its policy.
    pub fn hook(&self) -> Result<Option<Hook>, EngineError> {
        self.extras.get().map_or(Ok(None), Extras::hook)
    }

    /// Returns true if the execution has a hook, or started one before its replayed parent spawned it again without
    /// that option.
    pub fn may_have_hooks(&self) -> bool {
        self.has_extension::<StoredHook>() || self.has_extension::<HookStarted>()
    }

    /// Returns true if it has failed or expired, has settled, and has not started its hook for that end.
    ///
    /// The mark is needed because the replay of a failed undo makes the same end settle again.
    pub(crate) fn owes_hook(&self) -> Result<bool, EngineError> {
        Ok(self.has_extension::<StoredHook>()
            && matches!(self.vector().public_state(), PublicState::Failed | PublicState::Expired)
            && self.is_settled()?
            && self.extension()? != Some(HookStarted(self.replay_count)))
    }
}

/// The payload of the task that runs after a failure.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Failure {
    /// The execution that has failed or expired.
    #[serde(serialize_with = "plain")]
    pub execution_id: ExecutionId,
    /// Its kind.
    pub kind: String,
    /// Its lane.
    pub lane: LaneId,
    /// Its tags.
    pub tags: BTreeMap<String, String>,
    /// `failed` or `expired`.
    pub outcome: PublicState,
    /// The text of its last error, or the time limit that has passed.
    pub reason: String,
    /// The category of the error of its last attempt.
    pub category: Option<String>,
    /// The number of its replays before this end.
    pub replays: u32,
    /// The number of its undos that have ended without success.
    pub undos_failed: usize,
}

/// Writes an id as `fpN-uuid`, which needs no quoting in a URL or a shell.
fn plain<S: Serializer>(id: &ExecutionId, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&id.plain())
}

impl Failure {
    /// Describes a failed or expired execution to its hook.
    pub(crate) fn of(failed: &Execution) -> Result<Self, EngineError> {
        Ok(Self {
            execution_id: failed.id,
            kind: failed.spec.kind.to_string(),
            lane: failed.lane_id.clone(),
            tags: BTreeMap::clone(&failed.tags),
            outcome: failed.vector().public_state(),
            reason: last_error(failed).unwrap_or_default().to_owned(),
            category: failed.attempt.as_ref().and_then(|attempt| attempt.failure_category.clone()),
            replays: failed.replay_count,
            undos_failed: failed.kept_steps()?.len(),
        })
    }
}
