//! Headings for the reasons why an execution is waiting.

use super::mark::Tone;
use leasehold_core::explain::Cause;

/// Returns the heading of a cause with its colour, or `None` if the execution's state makes a better heading.
pub(crate) const fn heading(cause: Cause) -> Option<(&'static str, Tone)> {
    Some(match cause {
        Cause::ApprovalMissing => ("Waiting for approval", Tone::Ask),
        Cause::NeedsReview => ("Waiting for an operator's review", Tone::Ask),
        Cause::SignalMissing => ("Waiting for a signal", Tone::Ask),
        Cause::WaitsForMessage => ("Waiting for a message", Tone::Ask),
        Cause::Paused => ("Paused", Tone::Ask),
        Cause::Held => ("Held by an operator", Tone::Late),

        Cause::Sleeping => ("Sleeping", Tone::Idle),
        Cause::Delayed => ("Waiting for its start time", Tone::Idle),
        Cause::WaitsForChildren => ("Waiting for children", Tone::Idle),
        Cause::WaitsForPredecessor => ("Waiting for the previous execution", Tone::Idle),
        Cause::DependencyOpen => ("Waiting for members of its flow", Tone::Idle),
        Cause::FlowIncomplete => ("Its flow is incomplete", Tone::Late),
        Cause::Queued | Cause::Granted => ("Waiting for its turn", Tone::Idle),

        Cause::RetryBackoff => ("Waiting for a retry", Tone::Late),
        Cause::StepBackoff => ("Waiting to retry a step", Tone::Late),
        Cause::LeaseExpired | Cause::LeaseRevoked => ("Its worker lost the lease", Tone::Late),

        Cause::NoWorker
        | Cause::NoWorkerForKind
        | Cause::HandlerMissing
        | Cause::CapabilityMissing
        | Cause::WorkersDraining => ("No worker can run it", Tone::Late),
        Cause::WorkersBusy => ("All its workers are busy", Tone::Late),

        Cause::BudgetSpent | Cause::BudgetReserved | Cause::StoppedByBudget => ("Waiting for a budget", Tone::Late),
        Cause::ConcurrencyLimit | Cause::RateLimit | Cause::LimitQueue => ("Waiting for a limit", Tone::Late),
        Cause::LimitStopped => ("One of its limits is stopped", Tone::Late),
        Cause::LanePaused => ("Its lane is paused", Tone::Late),
        Cause::LaneDisabled => ("Its lane is disabled", Tone::Late),

        Cause::DependencyFailed => ("Skipped, because a dependency did not succeed", Tone::Idle),
        Cause::StepMisused | Cause::StepUnstored => ("Waiting for a code fix", Tone::Late),
        Cause::CodecFailing => ("Waiting for its worker's codec", Tone::Late),
        Cause::BehindInMailbox => ("Waiting in its mailbox", Tone::Idle),
        Cause::MailboxPaused => ("Its mailbox is paused", Tone::Late),

        Cause::Blocked
        | Cause::ChildInTransit
        | Cause::FlowCancelled
        | Cause::Failed
        | Cause::Expired
        | Cause::Cancelled
        | Cause::Skipped
        | Cause::ReplaysExhausted
        | Cause::Unwinding
        | Cause::LeaseLingers
        | Cause::UndoFailed
        | Cause::DescendantUnreversed
        | Cause::DescendantOpen
        | Cause::EffectLeft
        | Cause::StepRefused
        | Cause::CancelMetHandler
        | Cause::MessagesUntaken
        | Cause::JournalUnchecked
        | Cause::ReplaySkipsSteps => return None,
    })
}
