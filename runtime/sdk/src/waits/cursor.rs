//! Tracks which waits a handler has already completed, for the older `Waits` extractor, which has no journal.
//!
//! A handler runs from its first line after every suspension, and only receives the latest suspension. Each wait is
//! therefore a named *step*. The suspension's continuation pointer, a JSON string, stores the name of the waiting
//! step and the values of all earlier steps, which return those values instead of waiting again.

use super::{Halt, Resumed};
use leasehold_contract::SuspensionView;
use leasehold_core::command::DOCUMENT_BYTES_MAX;
use leasehold_core::ids::SuspensionId;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;

/// The largest pointer that includes unread results. It leaves room for encryption.
const WITH_UNREAD_BYTES_MAX: usize = 10 * 1024;

/// The contents of a suspension's continuation pointer.
///
/// Add any new field to the core's `WaitsPointer` too, or the engine will no longer recognise the step.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Pointer {
    /// The step that suspended.
    step: String,
    /// The values that earlier steps saved.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    kept: BTreeMap<String, Value>,
    /// The results of waits that new code has not reached yet, because it waits at `step` first.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    unread: BTreeMap<String, Resumed>,
    /// The suspensions of such waits that were interrupted during their notification.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    interrupted: BTreeMap<String, SuspensionId>,
}

impl Pointer {
    fn encode(&self) -> Result<String, Halt> {
        serde_json::to_string(self).map_err(|error| {
            Halt::Misused(format!("cannot encode the values before step {:?} as JSON: {error}", self.step))
        })
    }
}

/// An execution's position among its handler's steps.
#[derive(Clone, Debug, Default)]
pub(super) struct StepCursor {
    /// The results that the handler has not received yet. That is usually only the step that was just resumed.
    unread: BTreeMap<String, Resumed>,
    /// The suspensions of steps that were interrupted while they notified the senders.
    interrupted: BTreeMap<String, SuspensionId>,
    /// The values that earlier steps saved.
    kept: BTreeMap<String, Value>,
}

impl StepCursor {
    /// Restores the position from the latest suspension.
    ///
    /// If no step created that suspension, the handler starts from the beginning. If it has no result, the saved
    /// values are restored and its step waits again.
    pub(super) fn after(view: SuspensionView) -> Self {
        let pointer = view.continuation_metadata_pointer.as_deref();
        let Some(Ok(pointer)) = pointer.map(serde_json::from_str::<Pointer>) else { return Self::default() };
        let Pointer { step, kept, mut unread, mut interrupted } = pointer;
        if view.closed.is_none() {
            interrupted.insert(step, view.suspension_id);
        } else if let Some(resumed) = Resumed::of(view) {
            unread.insert(step, resumed);
        }
        Self { unread, interrupted, kept }
    }

    /// Returns true if an earlier run has opened a suspension, and was interrupted while it notified the senders.
    pub(super) fn has_interrupted(&self) -> bool {
        !self.interrupted.is_empty()
    }

    /// Returns the suspension that an interrupted run has opened for this step.
    pub(super) fn interrupted(&self, step: &str) -> Option<SuspensionId> {
        self.interrupted.get(step).copied()
    }

    /// Returns the value that an earlier step saved.
    pub(super) fn kept<V: DeserializeOwned>(&self, step: &str) -> Option<Result<V, Halt>> {
        self.kept.get(step).map(|kept| {
            V::deserialize(kept)
                .map_err(|error| Halt::Misused(format!("cannot decode the saved value of step {step:?}: {error}")))
        })
    }

    /// Takes the result of the wait, if it has one. A second call returns `None`.
    pub(super) fn resumed(&mut self, step: &str) -> Option<Resumed> {
        self.unread.remove(step)
    }

    /// Saves a step's value for later runs of the handler.
    pub(super) fn keep(&mut self, step: &str, value: &impl Serialize) -> Result<(), Halt> {
        let value = crate::json::check(&value)
            .and_then(|()| serde_json::to_value(value))
            .map_err(|error| Halt::Misused(format!("cannot encode the value of step {step:?} as JSON: {error}")))?;
        self.interrupted.remove(step);
        self.kept.insert(step.to_owned(), value);
        Ok(())
    }

    /// Builds the continuation pointer for suspending at `step`. Fails if the saved values exceed the size limit.
    pub(super) fn pointer(&self, step: &str) -> Result<String, Halt> {
        let Self { unread, mut interrupted, kept } = self.clone();
        interrupted.remove(step);
        let mut contents = Pointer { step: step.to_owned(), kept, unread, interrupted };

        let mut pointer = contents.encode()?;
        if pointer.len() > WITH_UNREAD_BYTES_MAX && !contents.unread.is_empty() {
            let waits: Vec<_> = std::mem::take(&mut contents.unread).into_keys().collect();
            tracing::warn!(
                step,
                ?waits,
                "these waits will ask again, because their results are too large to keep during another wait; use Steps"
            );
            pointer = contents.encode()?;
        }
        if pointer.len() > DOCUMENT_BYTES_MAX {
            return Err(Halt::Misused(format!(
                "the steps before {step:?} have saved {} bytes of results, but the limit is {DOCUMENT_BYTES_MAX}; \
                 keep less of them with Waits::step",
                pointer.len()
            )));
        }
        Ok(pointer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use leasehold_contract::ClosedView;
    use leasehold_core::record::{CloseReason, Requester, ResumeTrigger, SuspensionReason};
    use leasehold_core::time::TimestampMs;
    use uuid::Uuid;

    fn view(pointer: &str, reason: CloseReason, trigger: Option<ResumeTrigger>) -> SuspensionView {
        SuspensionView {
            suspension_id: Uuid::from_u128(1).into(),
            attempt_index: leasehold_core::ids::AttemptIndex(0),
            reason: SuspensionReason::WaitingForSignal,
            requested_by: Requester::Worker,
            created_at: TimestampMs(1),
            timeout: None,
            continuation_metadata_pointer: Some(pointer.to_owned()),
            satisfied_at: None,
            closed: Some(ClosedView { at: TimestampMs(2), reason, resume_trigger: trigger }),
            signals: Vec::new(),
        }
    }

    #[test]
    fn a_step_is_resumed_once_and_only_by_its_own_suspension() {
        let mut cursor = StepCursor::default();
        cursor.keep("a", &7).unwrap();
        let pointer = cursor.pointer("b").unwrap();
        let mut cursor = StepCursor::after(view(&pointer, CloseReason::TimedOutAutoResume, None));
        assert_eq!(cursor.kept::<u8>("a"), Some(Ok(7)));
        assert!(matches!(cursor.kept::<String>("a"), Some(Err(Halt::Misused(_)))));
        assert_eq!(cursor.resumed("a"), None);
        assert!(cursor.resumed("b").is_some_and(|resumed| resumed.is_timed_out()));
        assert_eq!(cursor.resumed("b"), None);
    }

    #[test]
    fn a_wait_that_nobody_was_told_of_begins_anew_and_keeps_what_was_passed() {
        let mut cursor = StepCursor::default();
        cursor.keep("a", &7).unwrap();
        let pointer = cursor.pointer("b").unwrap();
        let untold = view(&pointer, CloseReason::Resumed, Some(ResumeTrigger::AutoResume));
        let mut cursor = StepCursor::after(untold);
        assert_eq!((cursor.resumed("b"), cursor.kept::<u8>("a")), (None, Some(Ok(7))));
        let mut cursor = StepCursor::after(view(&pointer, CloseReason::Resumed, Some(ResumeTrigger::Operator)));
        assert!(cursor.resumed("b").is_some_and(|resumed| !resumed.is_satisfied() && !resumed.is_timed_out()));
    }

    #[test]
    fn a_pointer_of_somebody_else_is_no_place_and_one_too_large_is_refused() {
        let mut cursor = StepCursor::after(view("step-7", CloseReason::TimedOutAutoResume, None));
        assert_eq!(cursor.resumed("step-7"), None);
        cursor.keep("a", &"x".repeat(DOCUMENT_BYTES_MAX)).unwrap();
        assert!(matches!(cursor.pointer("b"), Err(Halt::Misused(text)) if text.contains("keep less")));
    }
}
