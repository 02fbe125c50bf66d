//! Defines the engine's commands. Each is a pure function from stored records to changes and an outcome.
//!
//! Every command runs through [`decide`] or [`decide_within`]. A command reads records and stages changes through a
//! `View`, and may fail with a `Rejection`. It never awaits, reads a clock or generates a random number. If it
//! needs a record that is not in memory, the caller loads that record and runs the command again.
//!
//! # Rules
//!
//! A command on one execution implements `ExecutionRule`, a command on one flow `DecideFlow`, and any other
//! `PartitionRule`. The last two get a `FlowView`, which wraps the `View` even for commands that have nothing to do
//! with flows, and an `On`, which has the `Context` and the size `Limits` of a decision. A rule ends in one of three
//! ways:
//!
//! - It succeeds, and the [`Decision`] holds its changes and its response.
//! - It returns a `Rejection`. Its changes are discarded, unless the rejection keeps them.
//! - It has read a record that is not in memory (`Halt::Missing`, `Verdict::Needs`). A record with a minted (newly
//!   generated) id cannot exist yet, and needs no load.
//!
//! After each rule, the `follow` function of each feature inspects the staged changes and adds their consequences. So
//! no rule has to remember to wake a parent, start the next message, release a quota slot or update the tag index.
//!
//! A decision changes only one partition, and has a bounded size. To reach another partition, a rule stores an intent.
//! To act later, or to continue a large job, it stores a `Timer`, which is a command with a due time. Callers and
//! intents both retry, so many rules first check whether they have already been applied.

mod access;
mod controls;
mod create;
mod declare;
mod execution_rule;
mod finish;
pub mod flow;
pub(crate) mod forwarded;
mod grants;
mod leases;
pub mod limits;
mod lost_work;
mod mailbox;
mod operation;
mod partition_rule;
mod posts;
mod registry;
mod retention;
pub mod schedules;
mod steps;
mod timers;
mod verdict;
mod waits;

pub use crate::full_policy::duplicates::Duplicates;
pub use crate::mailbox::{FinishMessages, MessagesFinished, ReplayKeepingSteps};
pub use crate::record::PRIORITY_MAX;
pub use crate::steps::{MessageSent, ReplaySteps, SendMessage, StepsWritten};
pub use crate::subject::Subject;
pub use crate::text::{DOCUMENT_BYTES_MAX, KIND_BYTES_MAX, REASON_BYTES_MAX, fitted};
pub use access::api_keys::{ApiKeyChange, ChangeApiKey, EndLogin, SeedSigningSecret, StoreApiKey};
pub use access::audit::{BeginAudit, EndAudit, TrimAudit};
pub use controls::block_execution::{AdmissionBlock, BlockExecution, BlockOutcome, UnblockExecution, Unblocked};
pub use controls::bulk::{ActInBulk, BulkTurn, KeepBulk};
pub use controls::change_priority::{ChangePriority, Changed};
pub use controls::hold_execution::{HoldExecution, HoldOutcome};
pub use controls::index_tags::{IndexTags, RepairTagEntry};
pub use controls::release_hold::{ReleaseHold, ReleaseOutcome};
pub use controls::replay_execution::{ReplayExecution, Replayed};
pub use controls::reschedule_execution::{RescheduleExecution, Rescheduled};
pub use controls::set_execution_tag::{SetExecutionTag, TagSet};
pub use create::admit::{Admit, AdmitOutcome};
pub use create::create_execution::{CreateExecution, CreateOutcome, PAYLOAD_BYTES_MAX};
pub use finish::cancel_execution::{CancelExecution, Cancelled};
pub use finish::cancel_group::{CancelInGroup, ForgetCutOff, StoreCutOff};
pub use finish::complete_execution::{CompleteExecution, Completed};
pub use finish::expire_execution::{ExpireExecution, ExpireOutcome, ExpirePhase};
pub use finish::fail_execution::{FailExecution, FailOutcome};
pub use finish::start_hook::StartHook;
pub use flow::RecountFlow;
pub use grants::claim_execution::ClaimExecution;
pub use grants::claim_resumed_execution::ClaimResumedExecution;
pub use grants::issue_claim_grant::{GrantIssued, IssueClaimGrant};
pub use grants::issue_grant_and_claim::{IssueGrantAndClaim, OPERATOR_IDENTITY};
pub use grants::issue_reclaim_grant::{IssueReclaimGrant, IssueReclaimOutcome};
pub use grants::reclaim_execution::{MAX_RECLAIMS_EXCEEDED, ReclaimExecution, ReclaimOutcome};
pub use leases::append_frame::{AppendFrame, AppendFrameOutcome};
pub use leases::claim::{Claim, ClaimOutcome, Skip};
pub use leases::decline_task::AwaitHandler;
pub use leases::delay::{Delay, Delayed};
pub use leases::fencing::{FenceTriple, Source as CommandSource};
pub use leases::give_back::SettleDelivery;
pub use leases::give_back::{GiveBack, GivenBack};
pub use leases::grant_grace::GrantGrace;
pub use leases::leasing::ClaimedExecution;
pub use leases::mark_lease_expired_if_due::{MarkExpiredOutcome, MarkLeaseExpired};
pub use leases::progress::{ProgressUpdated, UpdateProgress};
pub use leases::renew_lease::{RenewLease, Renewed};
pub use leases::revoke_lease::{RevokeLease, RevokeOutcome};
pub use leases::store_renewal::{RenewalStored, StoreRenewal};
pub use lost_work::keep_losses::ForgetLoss;
pub use lost_work::losses::NoteLoss;
pub use mailbox::{
    ActorRecords, EditActor, EndUnrun, FireReminder, LiveWrite, LoadLiveState, LookAtMailbox, ReadMailbox, RemoveActor,
    RemoveReminder, SendMessages, Sender, StartMailbox, StopMailbox, WriteLiveState,
};
pub use operation::{Minted, Operation};
pub use posts::ReceivePosts;
pub use registry::declare_tasks::ExpireDeclaration;
pub use registry::lane_shares::{GiveRound, OrderShares};
pub use registry::lanes::{ApplyLaneOrder, LaneOrdered, SetLaneState, SettleLaneOrder};
pub use registry::workers::{
    EnlistWorker, HeartbeatOutcome, HeartbeatWorker, MarkDeadOutcome, MarkWorkerDead, RegisterOutcome, RegisterWorker,
    SweepWorkers, WORKER_KINDS_MAX, WORKER_TTL_MS,
};
pub use retention::erase::{Erase, ErasePart, EraseReasons, EraseStage};
pub use retention::trim_log::TrimLog;
pub use retention::{
    ChangeRetention, DismissReminders, FlowChecked, FlowSwept, KeepFlow, PurgeExecution, RemoveExecutions, RemoveFlow,
    RuleChange, SaveSweep, Swept,
};
pub use steps::stranded::{ChildStatus, RecoverChild};
pub use steps::{AdvanceJournal, AppendSteps};
pub use timers::age::Age;
pub use timers::apply_due_timers::{ApplyDueTimers, SettleOutcome};
pub use timers::deferred::{Defer, Ran, RunDeferred};
pub use timers::promote_delayed::{PromoteDelayed, PromoteOutcome};
pub use timers::rebase::{Rebase, Rebased};
pub use verdict::{Decision, Verdict};
pub use waits::close_waitpoint::{CloseWaitpoint, CloseWaitpointOutcome, GiveUp};
pub use waits::create_waitpoint::{CreateWaitpoint, PendingWaitpoint};
pub use waits::deliver_approval_signal::DeliverApprovalSignal;
pub use waits::deliver_signal::{
    DEFAULT_MAX_SIGNALS_PER_EXECUTION, DEFAULT_SIGNAL_DEDUP_TTL_MS, DEFAULT_SIGNAL_ENCODING, DeliverSignal,
    SIGNAL_PAYLOAD_BYTES_MAX, SignalOutcome,
};
pub use waits::expire_suspension::{ExpireSuspension, ExpireSuspensionOutcome};
pub use waits::keyring::{KeyringCommand, KeyringReply, RotateWaitpointHmacSecret, SeedWaitpointHmacSecret};
pub use waits::resume_execution::{ResumeExecution, Resumed};
pub use waits::suspend::Suspend;
pub use waits::wait_children::WaitChildren;
pub use waits::waiting::{BUFFERED_SIGNALS_MAX, OPEN_WAITPOINTS_MAX};

use crate::catalogue::{DeclareTasks, TaskDeclined, TasksDeclared};
use crate::decision::{ChangeSet, Context};
use crate::error::EngineError;
use crate::partition::Partition;
use crate::record::limits::{Budget, Quota};
use crate::record::{Effect, RecordKey, Storable, SuspendOutcome, WaitKey};
use crate::text;
use crate::view::Source;
use declare::commands;
use execution_rule::{ExecutionRule, HasOutcome};
use flow::{FlowCommand, FlowReply, FlowView, Halt, Limits, On, member_rule};
use leasehold_operations::{Class, Operation as Row, named};
use limits::{
    AdjustBudget, AdjustKey, AdjustQuota, Admitted, ApplyEffects, AuditSlots, CheckBudget, DefineBudget, DefineQuota,
    DeleteLimit, EndReservations, ExpireRecords, FreeSlot, HoldBack, RecountLimit, RecountTotal, ResetUsage,
    SpendBudget, StopLease, StopLimit, TakeGuard, TakeKeySlots, TakeSlots, TendLimit, TendTotal, TieLease, WakeWaiters,
};
use partition_rule::PartitionRule;
use schedules::{BackfillRuns, ChangeSchedule, DeclareSet, FireSchedule, StoreSchedule, TriggerRun};

// Each row lists the command, its outcome and its operation's name. Several commands may share one operation, so
// the two names can differ. Each command is documented at its type.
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
        AwaitHandler => TaskDeclined, "decline_task";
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
        ApplyDueTimers => SettleOutcome, "settle";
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
        ReplayKeepingSteps => Replayed, "replay_keeping_steps";
        FinishMessages => MessagesFinished, "finish_messages";
    }
    partitions {
        DefineBudget => limits::LimitOutcome, "create_budget";
        AdjustBudget => Box<Budget>, "update_budget";
        ResetUsage => Box<Budget>, "reset_budget";
        DefineQuota => limits::LimitOutcome, "create_quota_policy";
        AdjustQuota => Box<Quota>, "update_quota_policy";
        TendTotal => (), "tend_limit";
        RecountTotal => Option<bool>, "tend_limit";
        AdjustKey => Box<Quota>, "adjust_quota_key";
        DeleteLimit => limits::LimitOutcome, "delete_budget";
        SpendBudget => Box<limits::Counted>, "report_usage";
        TieLease => (), "apply_effects";
        EndReservations => (), "apply_effects";
        StopLimit => (), "stop_limit";
        CheckBudget => Option<limits::Refusal>, "ask_limit";
        TakeSlots => Vec<limits::AdmissionResult>, "ask_limit";
        TakeKeySlots => Vec<limits::AdmissionResult>, "ask_limit";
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
        StoreCutOff => crate::time::TimestampMs, "keep_cut_off";
        ForgetCutOff => (), "keep_cut_off";
        CancelInGroup => bool, "cancel_in_group";
        SettleDelivery => bool, "settle_delivery";
        GrantGrace => (), "grant_grace";
        AdvanceJournal => (), "advance_journal";
        RecoverChild => (), "advance_journal";
        StartHook => (), "start_hook";
        SendMessages => Vec<Result<CreateOutcome, EngineError>>, "send_to_actor";
        ReadMailbox => ActorRecords, "read_actor";
        EditActor => crate::mailbox::ActorSnapshot, "put_actor";
        RemoveActor => (), "delete_actor";
        LoadLiveState => Option<crate::mailbox::ActorSnapshot>, "keep_live_state";
        WriteLiveState => LiveWrite, "keep_live_state";
        StopMailbox => std::sync::Arc<crate::mailbox::Mailbox>, "pause_mailbox";
        StartMailbox => std::sync::Arc<crate::mailbox::Mailbox>, "resume_mailbox";
        FireReminder => (), "tend_mailbox";
        LookAtMailbox => (), "tend_mailbox";
        RemoveReminder => bool, "forget_reminder";
        EndUnrun => (), "tend_mailbox";
        NoteLoss => (), "note_loss";
        ForgetLoss => (), "note_loss";
        IndexTags => (), "index_tags";
        RepairTagEntry => bool, "index_tags";
        Age => bool, "age";
        SetLaneState => LaneOrdered, "set_lane_state";
        ApplyLaneOrder => bool, "apply_lane_order";
        SettleLaneOrder => bool, "settle_lane_order";
        OrderShares => std::sync::Arc<crate::record::LaneOrder>, "set_lane_shares";
        GiveRound => (), "give_round";
        EnlistWorker => RegisterOutcome, "register_worker";
        HeartbeatWorker => HeartbeatOutcome, "heartbeat_worker";
        MarkWorkerDead => MarkDeadOutcome, "mark_worker_dead";
        SweepWorkers => usize, "sweep_workers";
        DeclareTasks => TasksDeclared, "declare_tasks";
        ExpireDeclaration => (), "expire_declaration";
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
        Erase => EraseStage, "erase_step";
        EraseReasons => (), "erase_step";
        RemoveFlow => FlowSwept, "remove_flow";
        DismissReminders => (), "dismiss_reminders";
        SaveSweep => (), "save_sweep";
        TrimLog => bool, "trim_log";
        Defer => (), "defer";
        RunDeferred => Ran, "run_deferred";
        ReceivePosts => usize, "receive_posts";
        StoreApiKey => (), "create_api_key";
        ChangeApiKey => Option<std::sync::Arc<crate::access::ApiKey>>, "change_api_key";
        SeedSigningSecret => crate::access::SigningSecret, "seed_signing_secret";
        EndLogin => (), "change_api_key";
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

    /// Returns the class of permits that the command needs. A worker's cancellation counts as the operation `cancel`.
    pub fn class(&self) -> Class {
        match self {
            Self::CancelExecution(args) if args.source.is_worker() => const { named("cancel").class },
            command => command.row().class,
        }
    }

    /// Returns true if the command adds work. A full store refuses such commands, while running work may still end.
    pub fn grows(&self) -> bool {
        match self.carried() {
            Self::AppendSteps(args) => !args.child_ids.is_empty(),
            Self::ReceivePosts(args) => args.grows(),
            command => command.row().grows,
        }
    }

    /// Returns true if the command signs waitpoint tokens, for which its partition needs a key.
    pub const fn mints(&self) -> bool {
        self.carried().row().mints
    }

    /// Returns the command inside a [`RunDeferred`], or else the command itself.
    const fn carried(&self) -> &Self {
        match self {
            Self::RunDeferred(run) => &run.command,
            command => command,
        }
    }
}

/// Decides a command over the records in `source`.
///
/// A rejection discards the staged changes, unless it asks to keep them. The decision includes the consequences of the
/// changes. For example, an execution that ends also closes its waits and updates the counts of its flow.
pub fn decide(command: &Command, source: &dyn Source, context: &Context) -> Verdict {
    decide_within(command, source, context, Limits::DEFAULT)
}

/// Like [`decide`], with custom caps on the size of one decision. `Limits` is unrelated to budgets and quotas.
pub fn decide_within(command: &Command, source: &dyn Source, context: &Context, limits: Limits) -> Verdict {
    match (command, run(command, FlowView::new(source), &On { context, limits })) {
        (Command::RunDeferred(deferred), Verdict::Decided(decision)) => Verdict::Decided(deferred.conclude(decision)),
        (_, verdict) => verdict,
    }
}

/// Runs the rule of a command, and stages what follows from its changes.
fn run(command: &Command, mut view: FlowView<'_>, on: &On<'_>) -> Verdict {
    let context = on.context;
    let result = command.rule(&mut view, on);
    // A rejection can tell a worker that its lease is over, which frees the quota slot that was kept for its handler.
    let result = limits::follow_answer(&mut view.view, command, result);

    let keeps_changes = match &result {
        Ok(_) => true,
        Err(Halt::Refused(rejection)) => rejection.keeps_changes,
        Err(Halt::Missing) => false,
    };
    let followed = if keeps_changes { follow(&mut view, command, context) } else { Ok(()) };
    if keeps_changes {
        controls::notices::follow(&mut view.view, command, result.as_ref().ok(), context.now);
    }

    let (changes, touched) = match view.view.finish() {
        // If any record was not in memory, the result is void, and the caller must load it and decide again.
        Ok(staged) => staged,
        Err(needs) => return Verdict::Needs(needs),
    };

    // An error while staging the consequences overrides the command's own result.
    let (outcome, keeps_changes) = match followed.and(result) {
        Ok(reply) => (Ok(reply), true),
        Err(Halt::Refused(rejection)) => (Err(rejection.error), rejection.keeps_changes),
        // A rule that halts for a load has asked for a record, so `finish` would have returned above.
        Err(Halt::Missing) => (Err(EngineError::corruption("view", "missing", command.name())), false),
    };
    Verdict::Decided(Decision { changes: if keeps_changes { changes } else { ChangeSet::default() }, outcome, touched })
}

/// Stages the consequences of a command's changes for waits, journals, mailboxes, hooks, limits, flows and indexes.
///
/// The order matters, because each call sees what the earlier ones have staged. For example, `steps::follow` may change
/// more executions, which the flow counts and the indexes must then include.
fn follow(view: &mut FlowView<'_>, command: &Command, context: &Context) -> Result<(), Halt> {
    waits::finished_waits::close_waits_of_finished(&mut view.view, context.now);
    view.view.follow_waits();
    steps::follow(&mut view.view, context)?;
    mailbox::follow(&mut view.view, context.now)?;
    posts::follow(&mut view.view, context.now)?;
    finish::start_hook::follow(&mut view.view)?;
    limits::keep_slots(&mut view.view, command, context)?;
    limits::follow(&mut view.view)?;
    member_rule::count(view, context)?;
    retention::follow(&mut view.view);
    controls::index_tags::follow(&mut view.view)?;
    Ok(view.view.keep_erased_blank()?)
}
