//! Chooses calls of the derived operations.

use super::Chooser;
use crate::call::Call;
use crate::model::State;
use leasehold_core::ids::ExecutionId;

/// One entry for each row of `derived_operations!`. An entry builds the arguments of a call about an execution:
///
/// ```text
/// |draw, execution_id| leasehold_contract::Example { execution_id, reason: draw.text() }.into(),
/// ```
const DRAWS: &[fn(&Chooser<'_>, ExecutionId) -> Call] = &[
    |draw, execution_id| leasehold_contract::HoldExecution { execution_id, reason: draw.maybe_text() }.into(),
    |_, execution_id| leasehold_contract::ReleaseHold { execution_id }.into(),
    |draw, id| leasehold_contract::DescribeLane { lane_id: draw.lane_of(id), limit: None }.into(),
];

impl Chooser<'_> {
    /// Chooses a derived operation in about one step of sixty for each. They often follow each other on one execution.
    pub(super) fn derived(&mut self) -> Option<Call> {
        let draw = DRAWS.get(self.dice.below(60 + 3 * DRAWS.len() as u64) as usize)?;
        let again = self.dice.recent(&self.model.controlled).filter(|_| self.dice.one_in(2));
        let id = again.copied().unwrap_or_else(|| self.mostly(State::Eligible));
        let call = draw(self, id);
        self.model.controlled.extend(call.command().map(|_| id));
        Some(call)
    }
}
