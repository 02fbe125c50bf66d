//! Lists the causes that [`explain`](crate::explain) reports, both for what keeps an execution from running and for
//! warnings about what it has left behind.
//!
//! Each cause has a stable code, a topic that decides which callers may see its details, and the kind of help that it
//! needs.
//!
//! These causes are warnings about things that may need cleaning up. Except for `step_refused`, they apply only to
//! finished executions:
//!
//! | Cause | Meaning |
//! |---|---|
//! | `step_refused` | The server rejected a step or a child |
//! | `cancel_met_handler` | The handler was running at the cancellation, so its last side effects are unknown |
//! | `replay_skips_steps` | A plain replay is refused, because it could build on work that was reversed |
//! | `undo_failed` | An undo did not succeed. The suggested command replays the undo |
//! | `messages_untaken` | The workflow finished without reading some of its messages |
//! | `descendant_open` | A descendant was not cancelled, because its own parent had already completed |
//! | `descendant_unreversed` | A descendant has a failed undo |
//! | `effect_left` | The workflow completed after abandoning a step, which took effect anyway and was not undone |
//! | `journal_unchecked` | The journal is too long to check completely, so warnings may be missing |
//!
//! These blockers have codes that do not explain themselves:
//!
//! | Cause | Meaning |
//! |---|---|
//! | `blocked` | The application has blocked the execution, or a part of its record cannot be read |
//! | `lease_lingers` | The attempt was cancelled or has timed out, but its handler may still be running |
//! | `step_unstored` | A step or a child has run, but its result cannot be stored, or it has a bug and allows no retry |
//! | `child_in_transit` | A child or its result is moving between partitions |
//! | `waits_for_predecessor` | An earlier execution with the same key or schedule has not settled |

use serde::{Deserialize, Serialize};

/// The thing that a blocker's `detail` describes. A namespace-scoped API key sees only the details of what it may read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Topic {
    /// The execution, its relatives or its mailbox, which share its namespace.
    Own,
    /// Its lane, or the workers of that lane.
    Lane,
    /// The budget or quota policy in [`Blocker::limit_id`](super::Blocker::limit_id).
    Limit,
    /// Its flow.
    Flow,
}

/// The kind of help that it takes to end a cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need {
    /// None: time, a worker or the application ends it.
    Nobody,
    /// The wait is intended, and a person has to end it.
    Decision,
    /// The wait is a fault, and a person has to fix it.
    Repair,
}

/// Generates `Cause` and its lookup table from rows of a variant, its code, its `Topic` and its `Need`.
macro_rules! causes {
    ($($cause:ident $code:literal $topic:ident $need:ident,)*) => {
        /// The cause of a blocker or a warning. Any release may add some.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        pub enum Cause {
            $(#[doc = concat!("`", $code, "`")] #[serde(rename = $code)] $cause,)*
        }

        impl Cause {
            /// Every cause.
            pub const ALL: &[Self] = &[$(Self::$cause),*];

            const ROWS: &[(&str, Topic, Need)] = &[$(($code, Topic::$topic, Need::$need)),*];
        }
    };
}

causes! {
    Queued "queued" Own Nobody,
    Delayed "delayed" Own Nobody,
    RetryBackoff "retry_backoff" Own Nobody,
    Granted "granted" Own Nobody,
    LeaseExpired "lease_expired" Own Nobody,
    LeaseRevoked "lease_revoked" Own Nobody,
    Held "held" Own Decision,
    Blocked "blocked" Own Repair,
    ApprovalMissing "approval_missing" Own Decision,
    NeedsReview "needs_review" Own Decision,
    Paused "paused" Own Decision,
    StoppedByBudget "stopped_by_budget" Own Repair,
    SignalMissing "signal_missing" Own Nobody,

    Sleeping "sleeping" Own Nobody,
    WaitsForMessage "waits_for_message" Own Nobody,
    WaitsForChildren "waits_for_children" Own Nobody,
    WaitsForPredecessor "waits_for_predecessor" Own Nobody,
    StepBackoff "step_backoff" Own Nobody,
    StepMisused "step_misused" Own Repair,
    StepUnstored "step_unstored" Own Repair,
    CodecFailing "codec_failing" Own Repair,
    BehindInMailbox "behind_in_mailbox" Own Nobody,
    MailboxPaused "mailbox_paused" Own Repair,
    ChildInTransit "child_in_transit" Own Nobody,

    LanePaused "lane_paused" Lane Decision,
    LaneDisabled "lane_disabled" Lane Decision,
    NoWorker "no_worker" Lane Repair,
    CapabilityMissing "capability_missing" Lane Repair,
    NoWorkerForKind "no_worker_for_kind" Lane Repair,
    HandlerMissing "handler_missing" Lane Repair,
    WorkersDraining "workers_draining" Lane Repair,
    WorkersBusy "workers_busy" Lane Nobody,

    LimitStopped "limit_stopped" Limit Decision,
    BudgetSpent "budget_spent" Limit Repair,
    BudgetReserved "budget_reserved" Limit Nobody,
    ConcurrencyLimit "concurrency_limit" Limit Nobody,
    RateLimit "rate_limit" Limit Nobody,
    LimitQueue "limit_queue" Limit Nobody,

    DependencyOpen "dependency_open" Flow Nobody,
    DependencyFailed "dependency_failed" Flow Nobody,
    FlowIncomplete "flow_incomplete" Flow Nobody,
    FlowCancelled "flow_cancelled" Flow Nobody,

    // These mostly concern finished executions. One failure needs nobody, and frequent ones have their own finding.
    Failed "failed" Own Nobody,
    Expired "expired" Own Nobody,
    Cancelled "cancelled" Own Nobody,
    Skipped "skipped" Own Nobody,
    ReplaysExhausted "replays_exhausted" Own Nobody,
    Unwinding "unwinding" Own Nobody,
    LeaseLingers "lease_lingers" Own Nobody,
    UndoFailed "undo_failed" Own Repair,
    DescendantUnreversed "descendant_unreversed" Own Repair,
    DescendantOpen "descendant_open" Own Nobody,
    EffectLeft "effect_left" Own Nobody,
    StepRefused "step_refused" Own Nobody,
    CancelMetHandler "cancel_met_handler" Own Nobody,
    MessagesUntaken "messages_untaken" Own Nobody,
    JournalUnchecked "journal_unchecked" Own Nobody,
    ReplaySkipsSteps "replay_skips_steps" Own Nobody,
}

impl Cause {
    /// Returns its code.
    pub const fn as_str(self) -> &'static str {
        Self::ROWS[self as usize].0
    }

    /// Parses a code. Returns `None` for an unknown one, which a later release may have added.
    pub fn parse(code: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|cause| cause.as_str() == code)
    }

    /// Returns the thing that its detail describes.
    pub const fn topic(self) -> Topic {
        Self::ROWS[self as usize].1
    }

    /// Returns the help that it needs.
    pub const fn need(self) -> Need {
        Self::ROWS[self as usize].2
    }

    /// Returns true if the cause lasts until a person acts. Such a cause is listed among the *findings*, the problems
    /// that the engine reports to operators.
    pub const fn needs_person(self) -> bool {
        !matches!(self.need(), Need::Nobody)
    }
}
