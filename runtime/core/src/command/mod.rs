//! Commands: one per operation, each a pure decision over the records it
//! names.
//!
//! [`decide`] is the only door. A command reads and stages through a
//! [`View`], may refuse with a [`Rejection`], and never awaits, reads a clock
//! or draws a number.

mod admit;
mod age;
mod api_keys;
mod append_frame;
mod audit;
mod block_execution;
mod bulk;
mod cancel_execution;
mod change_priority;
mod claim;
mod close_waitpoint;
mod complete_execution;
mod create_execution;
mod create_waitpoint;
mod declare;
mod deferred;
mod delay;
mod deliver_approval_signal;
mod deliver_signal;
mod duplicates;
mod expire_execution;
mod expire_suspension;
mod fail_execution;
mod fencing;
pub mod flow;
mod gate;
mod give_back;
mod grants;
mod hold_execution;
mod keyring;
mod lanes;
mod leasing;
pub mod limits;
mod mark_lease_expired_if_due;
mod notices;
mod progress;
mod promote_delayed;
mod rebase;
mod release_hold;
mod renew_lease;
mod replay_execution;
mod reschedule_execution;
mod resume_execution;
mod retention;
mod revoke_lease;
mod rule;
#[doc(hidden)]
pub mod schedules;
mod set_execution_tag;
mod settle;
mod standing;
mod step;
mod steps;
mod store_renewal;
mod suspend;
mod trim_log;
mod wait_children;
mod waiting;
mod workers;

#[doc(hidden)]
pub use crate::record::PRIORITY_MAX;
pub use crate::steps::{MessageSent, ReplaySteps, SendMessage, StepsWritten};
pub use crate::subject::Subject;
pub use crate::text::{DOCUMENT_BYTES_MAX, KIND_BYTES_MAX, REASON_BYTES_MAX, fitted};
#[doc(hidden)]
pub use admit::{Admit, AdmitOutcome};
#[doc(hidden)]
pub use age::Age;
#[doc(hidden)]
pub use api_keys::{ApiKeyChange, ChangeApiKey, SeedSigningSecret, StoreApiKey};
pub use append_frame::{AppendFrame, AppendFrameOutcome};
#[doc(hidden)]
pub use audit::{BeginAudit, EndAudit, TrimAudit};
pub use block_execution::{AdmissionBlock, BlockExecution, BlockOutcome, UnblockExecution, Unblocked};
#[doc(hidden)]
pub use bulk::{ActInBulk, BulkTurn, KeepBulk};
pub use cancel_execution::{CancelExecution, Cancelled};
pub use change_priority::{ChangePriority, Changed};
pub use claim::{Claim, ClaimOutcome, Skip};
pub use close_waitpoint::{CloseWaitpoint, CloseWaitpointOutcome, GiveUp};
pub use complete_execution::{CompleteExecution, Completed};
pub use create_execution::{CreateExecution, CreateOutcome, PAYLOAD_BYTES_MAX};
pub use create_waitpoint::{CreateWaitpoint, PendingWaitpoint};
#[doc(hidden)]
pub use deferred::{Defer, Ran, RunDeferred};
pub use delay::{Delay, Delayed};
pub use deliver_approval_signal::DeliverApprovalSignal;
pub use deliver_signal::{
    DEFAULT_MAX_SIGNALS_PER_EXECUTION, DEFAULT_SIGNAL_DEDUP_TTL_MS, DEFAULT_SIGNAL_ENCODING, DeliverSignal,
    SIGNAL_PAYLOAD_BYTES_MAX, SignalOutcome,
};
#[doc(hidden)]
pub use duplicates::Duplicates;
pub use expire_execution::{ExpireExecution, ExpireOutcome, ExpirePhase};
pub use expire_suspension::{ExpireSuspension, ExpireSuspensionOutcome};
pub use fail_execution::{FailExecution, FailOutcome};
pub use fencing::{FenceTriple, Source as CommandSource};
#[doc(hidden)]
pub use flow::RecountFlow;
#[doc(hidden)]
pub use give_back::SettleDelivery;
pub use give_back::{GiveBack, GivenBack};
pub use grants::claim_execution::ClaimExecution;
pub use grants::claim_resumed_execution::ClaimResumedExecution;
pub use grants::issue_claim_grant::{GrantIssued, IssueClaimGrant};
pub use grants::issue_grant_and_claim::{IssueGrantAndClaim, OPERATOR_IDENTITY};
pub use grants::issue_reclaim_grant::{IssueReclaimGrant, IssueReclaimOutcome};
pub use grants::reclaim_execution::{MAX_RECLAIMS_EXCEEDED, ReclaimExecution, ReclaimOutcome};
pub use hold_execution::{HoldExecution, HoldOutcome};
pub use keyring::{KeyringCommand, KeyringReply, RotateWaitpointHmacSecret, SeedWaitpointHmacSecret};
pub use lanes::{ApplyLaneOrder, LaneOrdered, SetLaneState, SettleLaneOrder};
pub use leasing::ClaimedExecution;
pub use mark_lease_expired_if_due::{MarkExpiredOutcome, MarkLeaseExpired};
pub use progress::{ProgressUpdated, UpdateProgress};
pub use promote_delayed::{PromoteDelayed, PromoteOutcome};
#[doc(hidden)]
pub use rebase::{Rebase, Rebased};
pub use release_hold::{ReleaseHold, ReleaseOutcome};
pub use renew_lease::{RenewLease, Renewed};
pub use replay_execution::{ReplayExecution, Replayed};
pub use reschedule_execution::{RescheduleExecution, Rescheduled};
pub use resume_execution::{ResumeExecution, Resumed};
#[doc(hidden)]
pub use retention::{
    ChangeRetention, DismissReminders, FlowChecked, FlowSwept, KeepFlow, PurgeExecution, RemoveExecutions, RemoveFlow,
    RuleChange, SaveSweep, Swept,
};
pub use revoke_lease::{RevokeLease, RevokeOutcome};
pub use set_execution_tag::{SetExecutionTag, TagSet};
#[doc(hidden)]
pub use settle::{Settle, SettleOutcome};
#[doc(hidden)]
pub use steps::{AdvanceJournal, AppendSteps};
#[doc(hidden)]
pub use store_renewal::{RenewalStored, StoreRenewal};
pub use suspend::Suspend;
#[doc(hidden)]
pub use trim_log::TrimLog;
#[doc(hidden)]
pub use wait_children::WaitChildren;
pub use waiting::{BUFFERED_SIGNALS_MAX, OPEN_WAITPOINTS_MAX};
pub use workers::{
    EnlistWorker, HeartbeatOutcome, HeartbeatWorker, MarkDeadOutcome, MarkWorkerDead, RegisterOutcome, RegisterWorker,
    SweepWorkers, WORKER_KINDS_MAX, WORKER_TTL_MS,
};

use crate::decision::{ChangeSet, Context};
use crate::error::EngineError;
use crate::format::Format;
use crate::partition::Partition;
use crate::record::limits::{Budget, Quota};
use crate::record::{Effect, RecordKey, Storable, SuspendOutcome, WaitKey};
use crate::text;
use crate::view::{Need, Source};
use declare::commands;
use flow::{FlowCommand, FlowReply, FlowView, Halt, Limits, On, member_step};
use leasehold_operations::{Class, Operation as Row, named};
use limits::{
    AdjustBudget, AdjustQuota, Admitted, ApplyEffects, AuditSlots, CheckBudget, DefineBudget, DefineQuota, DeleteLimit,
    ExpireRecords, FreeSlot, HoldBack, RecountLimit, ResetUsage, SpendBudget, StopLease, TakeGuard, TakeSlots,
    TendLimit, WakeWaiters,
};
use limits::{AdjustKey, CountAmounts, EndReservations, SetResetCalendar, StopLimit, TieLease};
use rule::{Decide, Yields};
use schedules::{BackfillRuns, ChangeSchedule, DeclareSet, FireSchedule, StoreSchedule, TriggerRun};
use step::Step;

/// An operation's arguments, with the answer it gives.
pub trait Operation: Sized + Send + 'static {
    /// The answer.
    type Outcome: Send + 'static;
    /// The one name of the operation.
    const NAME: &'static str;
    /// True only for [`Minted`].
    const MINTED: bool = false;

    /// As one of all commands.
    fn into_command(self) -> Command;
    /// Reads the answer back out of a reply.
    ///
    /// # Errors
    ///
    /// Gives the reply back when it belongs to another operation.
    fn outcome(reply: Reply) -> Result<Self::Outcome, Reply>;
}

/// An operation whose ids were generated for this call. The records that it creates need not be looked up.
///
/// A repeat must not be wrapped, because the first try may have stored them.
#[derive(Debug)]
pub struct Minted<O>(pub O);

impl<O: Operation> Operation for Minted<O> {
    type Outcome = O::Outcome;
    const NAME: &'static str = O::NAME;
    const MINTED: bool = true;

    fn into_command(self) -> Command {
        self.0.into_command()
    }

    fn outcome(reply: Reply) -> Result<O::Outcome, Reply> {
        O::outcome(reply)
    }
}

commands! {
    executions {
        CreateExecution => CreateOutcome, "create_execution";
        IssueClaimGrant => GrantIssued, "issue_claim_grant";
        ClaimExecution => ClaimedExecution, "claim_execution";
        ClaimResumedExecution => ClaimedExecution, "claim_resumed_execution";
        Claim => ClaimOutcome, "claim";
        IssueGrantAndClaim => ClaimedExecution, "issue_grant_and_claim";
        RenewLease => Renewed, "renew_lease";
        UpdateProgress => ProgressUpdated, "progress";
        AppendFrame => AppendFrameOutcome, "append_frame";
        CompleteExecution => Completed, "complete_execution";
        FailExecution => FailOutcome, "fail_execution";
        CancelExecution => Cancelled, "cancel_execution";
        Delay => Delayed, "delay";
        GiveBack => GivenBack, "give_back";
        WaitChildren => Delayed, "wait_children";
        RevokeLease => RevokeOutcome, "revoke_lease";
        MarkLeaseExpired => MarkExpiredOutcome, "mark_lease_expired_if_due";
        IssueReclaimGrant => IssueReclaimOutcome, "issue_reclaim_grant";
        ReclaimExecution => ReclaimOutcome, "reclaim_execution";
        BlockExecution => BlockOutcome, "block_execution_for_admission";
        UnblockExecution => Unblocked, "unblock_execution";
        HoldExecution => HoldOutcome, "hold_execution";
        ReleaseHold => ReleaseOutcome, "release_hold";
        ExpireExecution => ExpireOutcome, "expire_execution";
        PromoteDelayed => PromoteOutcome, "promote_delayed";
        RescheduleExecution => Rescheduled, "reschedule_execution";
        ChangePriority => Changed, "change_priority";
        ReplayExecution => Replayed, "replay_execution";
        SetExecutionTag => TagSet, "set_execution_tag";
        Settle => SettleOutcome, "settle";
        StoreRenewal => RenewalStored, "store_renewal";
        Rebase => Rebased, "rebase";
        Admit => AdmitOutcome, "admit";
        CreateWaitpoint => PendingWaitpoint, "create_waitpoint";
        Suspend => Box<SuspendOutcome>, "suspend";
        DeliverSignal => SignalOutcome, "deliver_signal";
        DeliverApprovalSignal => SignalOutcome, "deliver_approval_signal";
        ResumeExecution => Resumed, "resume_execution";
        CloseWaitpoint => CloseWaitpointOutcome, "close_waitpoint";
        ExpireSuspension => ExpireSuspensionOutcome, "expire_suspension";
        AppendSteps => StepsWritten, "write_steps";
        SendMessage => MessageSent, "send_message";
        ReplaySteps => Replayed, "replay_steps";
    }
    steps {
        DefineBudget => limits::LimitOutcome, "create_budget";
        AdjustBudget => Box<Budget>, "update_budget";
        ResetUsage => Box<Budget>, "reset_budget";
        DefineQuota => limits::LimitOutcome, "create_quota_policy";
        AdjustQuota => Box<Quota>, "update_quota_policy";
        AdjustKey => Box<Quota>, "adjust_quota_key";
        DeleteLimit => limits::LimitOutcome, "delete_budget";
        SpendBudget => limits::Spent, "report_usage";
        CountAmounts => Box<limits::Counted>, "report_usage";
        TieLease => (), "apply_effects";
        EndReservations => (), "apply_effects";
        StopLimit => (), "stop_limit";
        SetResetCalendar => bool, "update_budget_with_calendar";
        CheckBudget => Option<limits::Refusal>, "ask_limit";
        TakeSlots => Vec<limits::Ruling>, "ask_limit";
        TakeGuard => limits::AdmissionOutcome, "check_admission";
        Admitted => Box<Reply>, "claim_admitted";
        HoldBack => (), "ask_limit";
        ApplyEffects => (), "apply_effects";
        StopLease => (), "apply_effects";
        FreeSlot => (), "apply_effects";
        WakeWaiters => u64, "tend_limit";
        AuditSlots => Vec<Effect>, "tend_limit";
        ExpireRecords => (), "tend_limit";
        TendLimit => (), "tend_limit";
        RecountLimit => Option<bool>, "tend_limit";
        RecountFlow => bool, "recount_flow";
        ActInBulk => bool, "act_in_bulk";
        KeepBulk => Vec<std::sync::Arc<crate::record::bulk::BulkJob>>, "keep_bulk";
        SettleDelivery => bool, "settle_delivery";
        AdvanceJournal => (), "advance_journal";
        Age => bool, "age";
        SetLaneState => LaneOrdered, "set_lane_state";
        ApplyLaneOrder => bool, "apply_lane_order";
        SettleLaneOrder => bool, "settle_lane_order";
        EnlistWorker => RegisterOutcome, "register_worker";
        HeartbeatWorker => HeartbeatOutcome, "heartbeat_worker";
        MarkWorkerDead => MarkDeadOutcome, "mark_worker_dead";
        SweepWorkers => usize, "sweep_workers";
        StoreSchedule => schedules::ScheduleKept, "put_schedule";
        ChangeSchedule => schedules::ScheduleKept, "change_schedule";
        FireSchedule => schedules::ScheduleFired, "fire_schedule";
        TriggerRun => (crate::schedule::ScheduleOutcome, Option<crate::schedule::RunId>), "trigger_schedule";
        BackfillRuns => Option<schedules::RunsBackfilled>, "backfill_schedule";
        DeclareSet => schedules::SetDeclared, "declare_schedules";
        ChangeRetention => std::sync::Arc<crate::retention::RetentionRules>, "set_retention";
        KeepFlow => std::sync::Arc<crate::record::flow::FlowSummary>, "set_flow_retention";
        RemoveExecutions => Swept, "remove_executions";
        PurgeExecution => (), "purge_execution";
        RemoveFlow => FlowSwept, "remove_flow";
        DismissReminders => (), "dismiss_reminders";
        SaveSweep => (), "save_sweep";
        TrimLog => bool, "trim_log";
        Defer => (), "defer";
        RunDeferred => Ran, "run_deferred";
        StoreApiKey => (), "create_api_key";
        ChangeApiKey => Option<std::sync::Arc<crate::access::ApiKey>>, "change_api_key";
        SeedSigningSecret => crate::access::SigningSecret, "seed_signing_secret";
        BeginAudit => crate::access::AuditId, "begin_audit";
        EndAudit => (), "end_audit";
        TrimAudit => (), "trim_audit";
    }
}

impl Command {
    /// Returns the operation's name.
    pub const fn name(&self) -> &'static str {
        self.row().name
    }

    /// Returns the bound that it counts against. A worker's cancellation is the operation `cancel`.
    pub fn class(&self) -> Class {
        match self {
            Self::CancelExecution(args) if args.source.is_worker() => const { named("cancel").class },
            command => command.row().class,
        }
    }

    /// Returns true if the command adds work. A full store refuses such commands, while running work may still end.
    pub const fn grows(&self) -> bool {
        match self.carried() {
            Self::AppendSteps(args) => !args.child_ids.is_empty(),
            command => command.row().grows,
        }
    }

    /// Returns true if the command mints tokens, for which its partition needs a key.
    pub const fn mints(&self) -> bool {
        self.carried().row().mints
    }

    /// Returns the command of a timer or an intent that it carries, or else itself.
    const fn carried(&self) -> &Self {
        match self {
            Self::RunDeferred(run) => &run.command,
            command => command,
        }
    }
}

/// The result of deciding a command.
#[derive(Clone, Debug)]
#[expect(clippy::large_enum_variant, reason = "nearly all are decisions, and one is made per command")]
pub enum Verdict {
    /// These must be in memory, then it is decided anew.
    Needs(Vec<Need>),
    /// It is decided.
    Decided(Decision),
}

impl Verdict {
    /// The decision, if it is one.
    pub fn decided(self) -> Option<Decision> {
        match self {
            Self::Decided(decision) => Some(decision),
            Self::Needs(_) => None,
        }
    }
}

/// The outcome of a command: what to write, and what to say once it is
/// written.
#[derive(Clone, Debug)]
pub struct Decision {
    /// The changes to write.
    pub changes: ChangeSet,
    /// The reply or error for the caller.
    pub outcome: Result<Reply, EngineError>,
    /// The records the answer rests on. It must not leave before every
    /// staged change to one of them is durable.
    pub touched: Vec<RecordKey>,
}

/// Decides a command over the records in `source`, for a store of the newest format.
///
/// A refusal discards what the command staged, unless its rule keeps it. What
/// the command changes takes along what rests on it: an execution that ends
/// closes what it waits for and resolves what waits for it, and one that moves
/// moves the counts of its flow.
pub fn decide(command: &Command, source: &dyn Source, context: &Context) -> Verdict {
    decide_within(command, source, context, Limits::DEFAULT)
}

/// [`decide`], with change sets of another size.
pub fn decide_within(command: &Command, source: &dyn Source, context: &Context, limits: Limits) -> Verdict {
    decide_in(Format::NEWEST, command, source, context, limits)
}

/// [`decide_within`], for a store of the given format. What that format cannot hold is refused with `unavailable`.
pub fn decide_in(format: Format, command: &Command, source: &dyn Source, context: &Context, limits: Limits) -> Verdict {
    if let Err(error) = command.check_format(format) {
        return Verdict::Decided(Decision { changes: ChangeSet::default(), outcome: Err(error), touched: Vec::new() });
    }
    match (command, run(command, FlowView::new(source, format), &On { context, limits })) {
        (Command::RunDeferred(deferred), Verdict::Decided(decision)) => Verdict::Decided(deferred.conclude(decision)),
        (_, verdict) => verdict,
    }
}

/// Runs the rule of a command, and stages what follows from its changes.
fn run(command: &Command, mut view: FlowView<'_>, on: &On<'_>) -> Verdict {
    let (context, result) = (on.context, command.rule(&mut view, on));
    let result = limits::follow_answer(&mut view.view, command, result);
    let kept = match &result {
        Ok(_) => true,
        Err(Halt::Refused(rejection)) => rejection.keeps_changes,
        Err(Halt::Missing) => false,
    };
    let followed = if kept {
        follow(&mut view, command, context).and_then(|()| Ok(gate::check_changes(command, &view.view)?))
    } else {
        Ok(())
    };
    if kept {
        notices::follow(&mut view.view, command, result.as_ref().ok(), context.now);
    }
    let (changes, touched) = match view.view.finish() {
        Ok(staged) => staged,
        Err(needs) => return Verdict::Needs(needs),
    };
    // What goes wrong while following outweighs what was decided.
    let (outcome, kept) = match followed.and(result) {
        Ok(reply) => (Ok(reply), true),
        Err(Halt::Refused(rejection)) => (Err(rejection.error), rejection.keeps_changes),
        Err(Halt::Missing) => (Err(EngineError::corruption("view", "missing", command.name())), false),
    };
    Verdict::Decided(Decision { changes: if kept { changes } else { ChangeSet::default() }, outcome, touched })
}

/// Stages the consequences of a command's changes: closes ended waits and updates the counts of flows.
fn follow(view: &mut FlowView<'_>, command: &Command, context: &Context) -> Result<(), Halt> {
    waiting::close_what_ended(&mut view.view, context.now);
    view.view.follow_waits();
    steps::follow(&mut view.view, context.now)?;
    limits::keep_slots(&mut view.view, command, context)?;
    limits::follow(&mut view.view)?;
    member_step::count(view, context)?;
    retention::follow(&mut view.view);
    Ok(())
}
