//! Lists the `Name`s of the *derived* operations, whose trait methods are generated from the table of operations.
//!
//! Each of them takes one struct of arguments. The `names!` block implements [`Names`] for those structs, and the macro
//! at the end implements the traits for `Guarded`.
//!
//! A `Name` is a part of the arguments that must be checked or audited, such as an execution's id or a lane.
//! `subject.rs` says what each variant requires of a *confined* caller, who is restricted to one namespace.

use super::subject::Name::{
    self, Budget, Change, Execution, Flow, Label, Lane, Lease, Mailbox, Namespace, Quota, State, Task,
};
use leasehold_contract as contract;
use leasehold_core::ids::{BudgetId, ExecutionId};
use leasehold_operations::Scope;
use serde_json::{json, to_value};

/// Lists the parts of an operation's arguments that the access check and the audit log need.
trait Names {
    fn names(&mut self) -> Vec<Name<'_>>;
}

/// Each entry is `Type OtherType => |args| names;`.
macro_rules! names {
    ($($($type:ident)+ => |$args:pat_param| $names:expr;)*) => {$($(
        impl Names for contract::$type {
            fn names(&mut self) -> Vec<Name<'_>> {
                let $args = self;
                $names
            }
        }
    )+)*};
}

/// Names a charge to a budget. It carries no fence, so the execution's lane is read each time.
fn spending(budget_id: BudgetId, execution_id: Option<ExecutionId>) -> Vec<Name<'static>> {
    [Budget(budget_id)].into_iter().chain(execution_id.map(Name::unfenced)).collect()
}

/// Puts all the arguments into the audit entry.
macro_rules! whole {
    ($args:ident) => {
        Change(to_value(&*$args))
    };
}

/// Names the mailbox whose name, key and namespace the arguments have.
macro_rules! mailbox {
    ($args:ident) => {
        Mailbox { name: &$args.name, key: &$args.key, namespace: &mut $args.namespace }
    };
}

names! {
    HoldExecution => |args| vec![Execution(&mut args.execution_id), Change(Ok(json!({"reason": args.reason})))];
    ReplaySteps => |args| vec![whole!(args), Execution(&mut args.execution_id)];
    ReleaseHold ReadStream TailStream ReadSummary FollowExecution SendMessage
    ExplainExecution ReadExecutionPolicy ListExecutionEvents ReplayKeepingSteps
        => |args| vec![Execution(&mut args.execution_id)];
    ListSteps => |args| vec![Task(&mut args.execution_id)];
    GiveBack DeclineTask AppendFrame WriteSteps FinishMessages
        => |args| vec![Lease { id: args.execution_id, checked_lease: Some(args.fence.lease_id) }];
    SetFlowRetention => |args| {
        // Without a maximum age, the flow either inherits the server's rule or is kept for ever.
        let kept_ms = args.max_age_ms.unwrap_or(if args.inherit { 0 } else { u64::MAX });
        vec![whole!(args), Flow(&mut args.flow_id), Name::Retention(kept_ms)]
    };
    SetLaneState SetLaneShares => |args| vec![whole!(args), Lane(args.lane_id.clone())];
    DescribeLane ReadLaneDemand => |args| vec![Lane(args.lane_id.clone())];
    ReadStats => |args| args.lane_id.clone().map(Lane).into_iter().collect();
    ReadThroughput
        => |args| args.lane_id.clone().map(Lane).into_iter().chain([Namespace(&mut args.namespace)]).collect();

    SendToActor ReadActor WatchActor DescribeMailbox => |args| vec![mailbox!(args)];
    PauseMailbox => |args| vec![mailbox!(args), Change(Ok(json!({"reason": args.reason})))];
    ResumeMailbox => |args| vec![mailbox!(args), Change(Ok(json!({"poison": args.poison})))];
    DeleteActor => |args| vec![mailbox!(args), State(&args.name), Change(Ok(json!({"if_version": args.if_version})))];
    PutActor => |args| {
        let change = json!({"if_version": args.if_version, "schema": args.schema, "force": args.force});
        vec![mailbox!(args), State(&args.name), Change(Ok(change))]
    };
    ExportActors => |args| vec![Namespace(&mut args.namespace)];
    DeleteActors ForgetReminder
        => |args| vec![whole!(args), Label(&args.name), State(&args.name), Namespace(&mut args.namespace)];
    CancelGroup => |args| vec![whole!(args), Label(&args.group), Namespace(&mut args.namespace)];
    EraseExecutions => |args| vec![whole!(args), Namespace(&mut args.namespace)];

    PutSchedule GetSchedule DeleteSchedule PauseSchedule ResumeSchedule TriggerSchedule
        => |args| vec![Label(&args.name), Namespace(&mut args.namespace)];
    BackfillSchedule => |args| vec![whole!(args), Label(&args.name), Namespace(&mut args.namespace)];
    DeclareSchedules HeartbeatWorker MarkWorkerDead ListWorkers SearchExecutions FindExecution
    ListApprovals ListErrors ListTasks ListFindings ListKinds ListActors ListSchedules
        => |args| vec![Namespace(&mut args.namespace)];
    RegisterWorker => |args| args.lanes.iter().cloned().map(Lane).chain([Namespace(&mut args.namespace)]).collect();
    DeclareTasks => |args| {
        args.tasks.iter().map(|task| Lane(task.lane_id.clone())).chain([Namespace(&mut args.namespace)]).collect()
    };
    Subscribe => |args| match args.family {
        Some(contract::EventFamily::Audit) => vec![Name::Scope(Scope::Admin), Name::Everything("the audit log")],
        _ => vec![Namespace(&mut args.namespace)],
    };
    SubscribeLeaseHistory SubscribeCompletion SubscribeSignalDelivery SubscribeInstanceTags
        => |args| vec![Namespace(&mut args.0.namespace)];

    GetBudgetStatus ReadBudgetUsageAndLimits ReportUsageAdmin => |args| vec![Budget(args.budget_id)];
    ReportUsage RecordSpend => |args| spending(args.budget_id, Some(args.execution_id));
    ReserveBudget SettleBudget => |args| spending(args.budget_id, args.execution_id);
    ReadQuotaPolicyLimits => |args| vec![Quota(args.quota_policy_id)];

    // These operations are confined by their methods on `Checked`.
    StartBulk => |args| {
        let change = whole!(args);
        let priority = Name::Priority(args.priority.unwrap_or(0));
        let job = (!args.dry_run || args.bulk_id.is_some()).then_some(Name::Job(&mut args.bulk_id));
        [change, priority, Label(if args.dry_run { &"preview" } else { &args.action })].into_iter().chain(job).collect()
    };
    ImportActors => |args| {
        let names: std::collections::BTreeSet<_> = args.items.iter().map(|item| &item.name).collect();
        let states = args.items.len();
        let change = json!({"states": states, "overwrite": args.overwrite, "dry_run": args.dry_run, "names": names});
        vec![Change(Ok(change))]
    };
    DescribeBulk CancelBulk => |args| vec![Label(&args.bulk_id)];
    ListBulks ListBudgets ListQuotaPolicies => |_| Vec::new();

    // The rows of these operations reject confined callers, so their names serve only the audit log.
    CreateBudget UpdateBudget StopBudget ResumeBudget DeleteBudget
    ResetBudget ReleaseBudget
        => |args| vec![whole!(args), Budget(args.budget_id)];
    CreateQuotaPolicy UpdateQuotaPolicy StopQuotaPolicy ResumeQuotaPolicy DeleteQuotaPolicy
        => |args| vec![whole!(args), Quota(args.quota_policy_id)];
    ListQuotaKeys CheckAdmission ReleaseAdmission => |args| vec![Quota(args.quota_policy_id)];
    ReadQuotaKey SetQuotaKey UnsetQuotaKey => |args| vec![whole!(args), Quota(args.quota_policy_id), Label(&args.key)];
    SetRetention => |args| args.lane_id.clone().map(Lane).into_iter().chain([whole!(args)]).collect();
    CreateApiKey => |args| vec![whole!(args), Label(&args.name)];
    UpdateApiKey RotateApiKey => |args| vec![whole!(args), Label(&args.key)];
    GetApiKey RevokeApiKey => |args| vec![Label(&args.key)];
    GetRetention TrimRetention ReadRemovalHorizon ReconcileIndex ReconcileFlowCounters ReconcileSchedules CheckJournals
    ReconcileBudgetCounters ReconcileQuotaCounters DescribeCluster DescribeSupervision ListApiKeys ListAudit
    CheckMailboxes => |_| Vec::new();
}

/// Receives the table of derived operations, and implements each of its traits for `Guarded`.
macro_rules! concerns {
    ($($(#[$about:meta])* $concern:ident: $trait:ident {
        $($(#[$doc:meta])* $kind:ident $name:ident($args:ident) -> $outcome:ident:
            $method:ident $path:literal $attributes:tt;)*
    })*) => {$(
        guard! { contract::$trait { $($name(args: contract::$args) -> contract::$outcome = args.names();)* } }
    )*};
}

leasehold_operations::derived_operations!(concerns);
