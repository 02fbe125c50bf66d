//! Chooses a call of an operator.

use super::Chooser;
use crate::call::Call;
use leasehold_contract::{ReplayFlow, RescheduleExecution};

impl Chooser<'_> {
    pub(super) fn operating(&mut self) -> Call {
        let flow_id = self.flow_id();
        let execution_id = self.member_of(flow_id);
        let limit = self.dice.pick(&[0, 1, 2, 5000]);
        match self.dice.below(10) {
            0 | 1 => {
                let delay_until = self
                    .dice
                    .one_in(2)
                    .then(|| self.now.plus(self.dice.below(self.dice.pick(&[3000, 30_000]))).minus(500));
                Call::RescheduleExecution(RescheduleExecution { execution_id, delay_until })
            }
            2 => Call::ReadExecutionStatus(execution_id),
            3 => Call::CompareExecution(execution_id, self.creation()),
            4 => Call::ListRecentFlows(self.dice.one_in(2).then_some(flow_id), limit),
            5 => Call::ListFlowMembers(flow_id, None, limit),
            _ => {
                let from = self.dice.one_in(3).then(|| self.dice.pick(&["n0".to_owned(), execution_id.plain()]));
                Call::ReplayFlow(ReplayFlow { from, reason: self.maybe_text(), ..ReplayFlow::new(flow_id) })
            }
        }
    }
}
