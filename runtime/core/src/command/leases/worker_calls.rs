//! Recognises the commands that a worker sends under a lease, and the timeout that such a call triggers.
//!
//! With an SDK's worker, no timer ends an attempt, because a timer cannot tell a hung handler from a dead worker.
//! Instead, the attempt times out when its worker sends one of these commands after the time limit:
//!
//! - a lease renewal;
//! - a command that starts a wait. A proxy may have held up that request, so each attempt has a fixed allowance of
//!   extra time, which must have run out too.

use crate::command::{Command, ExpireExecution, ExpirePhase, Subject};
use crate::decision::Context;
use crate::ids::{ExecutionId, LeaseEpoch};
use crate::record::Execution;
use crate::time::TimestampMs;

/// Returns the execution and the lease epoch under which a worker has sent this command. Returns `None` for a command
/// that does not come from a lease's holder.
pub(crate) fn caller(command: &Command) -> Option<(ExecutionId, LeaseEpoch)> {
    let epoch = match command {
        Command::RenewLease(args) => args.fence.lease_epoch,
        Command::UpdateProgress(args) => args.fence.lease_epoch,
        Command::CompleteExecution(args) => args.fence.lease_epoch,
        Command::FailExecution(args) => args.fence.lease_epoch,
        Command::Delay(args) => args.fence.lease_epoch,
        Command::WaitChildren(args) => args.fence.lease_epoch,
        Command::CreateWaitpoint(args) => args.fence.lease_epoch,
        Command::Suspend(args) => args.fence.lease_epoch,
        Command::CancelExecution(args) if args.source.is_worker() => args.fence.lease_epoch,
        Command::AppendFrame(args) => Some(args.fence.lease_epoch),
        Command::AppendSteps(args) => Some(args.write.fence.lease_epoch),
        Command::FinishMessages(args) => Some(args.fence.lease_epoch),
        Command::GiveBack(args) => Some(args.fence.lease_epoch),
        Command::AwaitHandler(args) => Some(args.call.fence.lease_epoch),
        Command::SettleDelivery(args) if !args.is_delivered => Some(args.fence.lease_epoch),
        // A budget stops the lease after the worker's usage report has exceeded it. This counts as the worker's call,
        // because the response to that report has told the worker.
        Command::StopLease(stop) => stop.0.lease_epoch,
        _ => None,
    }?;
    if let Subject::Execution(id) = command.subject() { Some((id, epoch)) } else { None }
}

/// Returns true if a call that arrives after the time limit shows that the handler has run for too long.
///
/// A late result or failure does not show that, because a proxy may have held it up. The worker itself checks that its
/// handler finished in time.
fn shows_overrun(command: &Command, execution: &Execution, now: TimestampMs) -> bool {
    match command {
        Command::RenewLease(_) => true,
        // These commands start a wait. They count because a handler that alternates short runs and waits never renews
        // its lease, and would otherwise never time out.
        Command::Delay(_) | Command::Suspend(_) | Command::WaitChildren(_) => {
            execution.attempt_timeout_at().is_some_and(|at| at.plus(execution.allowance_ms()) <= now)
        }
        _ => false,
    }
}

impl ExpireExecution {
    /// Returns the timeout that the partition must decide before this command.
    /// See `docs/design/workers.md#attempt-timeouts`.
    #[doc(hidden)]
    pub fn triggered_by(command: &Command, execution: &Execution, context: &Context) -> Option<Self> {
        let lease = execution.lease.as_ref()?;
        let is_triggered = execution.times_out_on_call(context.now)
            && context.lease_is_live(lease)
            && caller(command) == Some((execution.id, lease.lease_epoch))
            && shows_overrun(command, execution, context.now);
        is_triggered.then_some(Self {
            execution_id: execution.id,
            phase: ExpirePhase::AttemptTimeout,
            attempt_index: None,
        })
    }
}
