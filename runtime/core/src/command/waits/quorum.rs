//! Ends a wait for a number of approvals once rejections have made that quorum unreachable, if the suspension has the
//! option `until_rejected`. Without the option, the wait would last until its timeout.
//!
//! Each approver has a waitpoint and votes with a signal. Only the first vote at each waitpoint counts. A rejection is
//! stored in the suspension's list of satisfying signals, but its waitpoint is not counted toward the quorum. This
//! avoids a new field in the record.

use crate::access::votes::voted_already;
use crate::error::EngineError;
use crate::record::Suspension;
use crate::suspension::{
    CompositeBody, CountKind, ResumeCondition, SignalEffect, SignalFields, SignalMatcher, WaitpointBinding,
};

/// The signal name of a rejection.
const REJECTED: &str = "rejected";

/// Refuses the option `until_rejected` unless the condition is a quorum.
pub(crate) fn check(bindings: &[WaitpointBinding], condition: &ResumeCondition) -> Result<(), EngineError> {
    let is_quorum = matches!(
        condition,
        ResumeCondition::Composite(CompositeBody::Count {
            count_kind: CountKind::DistinctWaitpoints,
            matcher: Some(SignalMatcher::ByName(name)),
            ..
        }) if name != REJECTED
    );
    // A waitpoint that was created in advance could have buffered votes from before the suspension.
    if is_quorum && bindings.iter().all(|binding| matches!(binding, WaitpointBinding::Fresh { .. })) {
        return Ok(());
    }
    Err(EngineError::invalid_input(
        "until_rejected: this option needs a quorum condition that counts distinct fresh waitpoints and matches one \
         signal name, such as `approved`",
    ))
}

impl Suspension {
    /// Counts a signal and returns its effect. Refuses an approval that would take back a counted rejection.
    pub(crate) fn hear(&mut self, signal: &SignalFields<'_>) -> Result<SignalEffect, EngineError> {
        // The suspension's note holds its options.
        if !self.note.until_rejected {
            return Ok(self.progress.hear(&self.condition, signal));
        }

        // `rejecting` returns the waitpoints whose vote was a rejection.
        let has_rejected = self.progress.rejecting(&self.condition).contains(signal.waitpoint_key);
        // `lacking` returns the number of missing approvals, and the waitpoints that have not voted.
        let is_undecided = self.progress.lacking(&self.condition).1.contains(signal.waitpoint_key);
        match signal.signal_name {
            REJECTED if has_rejected => Ok(SignalEffect::AppendedToWaitpointDuplicate),
            REJECTED if is_undecided => {
                // Store the rejection without counting it toward the quorum.
                self.progress.note(&self.condition, signal);
                Ok(SignalEffect::AppendedToWaitpoint)
            }
            _ if has_rejected => Err(voted_already(signal.waitpoint_key)),
            _ => Ok(self.progress.hear(&self.condition, signal)),
        }
    }

    /// Returns true if the wait has the option `until_rejected`, and too few approvers are left to reach the quorum.
    pub(crate) fn is_rejected(&self) -> bool {
        self.note.until_rejected && {
            let (missing, undecided) = self.progress.lacking(&self.condition);
            undecided.len() < missing as usize
        }
    }
}
