//! Calls that bring every execution of a program to its end.

use crate::arguments::{LANES, WORKERS, bytes, worker};
use crate::call::Call;
use crate::dice::Dice;
use crate::held::Held;
use crate::model::Model;
use leasehold_contract::{
    CancelExecution, CommandSource, FenceTriple, PollTasks, RescheduleExecution, ResumeExecution, UnblockExecution,
};
use leasehold_core::ids::{ExecutionId, LaneId};
use leasehold_core::record::{Execution, ResumeTrigger};
use leasehold_core::state::{EligibilityState, LifecyclePhase};
use leasehold_core::steps::NEVER;
use std::time::Duration;

/// Returns the call that an execution needs if it is suspended, parked or blocked from outside.
pub fn release(model: &Model, execution: &Execution) -> Option<Call> {
    let execution_id = execution.id;
    if execution.vector().lifecycle_phase() == LifecyclePhase::Suspended {
        return Some(ResumeExecution { execution_id, trigger: ResumeTrigger::Operator, resume_delay_ms: 0 }.into());
    }
    if execution.vector().eligibility_state() == EligibilityState::NotEligibleUntilTime
        && execution.delay_until == Some(NEVER)
    {
        return Some(RescheduleExecution { execution_id, delay_until: None }.into());
    }
    is_blocked(execution).then(|| {
        // A derived command may set a block that `unblock_execution` does not lift.
        if model.controlled.contains(&execution_id) {
            cancel(execution_id)
        } else {
            UnblockExecution { execution_id, expected_reason: None }.into()
        }
    })
}

/// Returns true if a caller outside the engine has blocked the execution.
pub fn is_blocked(execution: &Execution) -> bool {
    matches!(
        execution.vector().eligibility_state(),
        EligibilityState::BlockedByBudget
            | EligibilityState::BlockedByQuota
            | EligibilityState::BlockedByRoute
            | EligibilityState::BlockedByOperator
            | EligibilityState::BlockedByLaneState
    )
}

/// Returns an operator's cancellation.
pub fn cancel(execution_id: ExecutionId) -> Call {
    let source = CommandSource::OperatorOverride;
    CancelExecution { execution_id, reason: "the end".to_owned(), source, fence: FenceTriple::NONE, if_replays: None }
        .into()
}

/// Returns a poll of all lanes by a worker with all capabilities.
pub fn take_all(dice: &Dice) -> Call {
    let (worker_id, worker_instance_id, capabilities) = worker(WORKERS - 1);
    Call::PollTasks(PollTasks {
        // The engine chooses two lanes itself: for a message, which a bulk replay may revive, and for its children.
        lanes: LANES.iter().copied().chain(["leasehold.actors", "default"]).map(LaneId::new).collect(),
        worker_id,
        worker_instance_id,
        capabilities,
        credits: 64,
        prefetch: 0,
        lease_ttl_ms: 30_000,
        max_wait: Duration::from_millis(500),
        request_id: Some(dice.uuid().into()),
    })
}

/// Returns a valid completion.
pub fn complete(dice: &Dice, held: Held) -> Call {
    Call::Complete(held, dice.one_in(2).then(|| bytes(dice, dice.pick(&[32, 400]))))
}
