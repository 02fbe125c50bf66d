//! Guards the derived operations, from their rows and the names in their arguments.

use super::subject::Name::{self, Budget, Execution, Flow, Label, Lane, Lease, Namespace, Quota, Task};
use leasehold_contract as contract;
use leasehold_core::ids::{BudgetId, ExecutionId};
use leasehold_operations::Scope;

/// Arguments that list what decides about access to them.
trait Names {
    fn names(&mut self) -> Vec<Name<'_>>;
}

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

/// Spending proves no lease, so the execution is read each time.
fn spending(budget_id: BudgetId, execution_id: Option<ExecutionId>) -> Vec<Name<'static>> {
    [Budget(budget_id)].into_iter().chain(execution_id.map(|id| Lease(id, None))).collect()
}

macro_rules! with_warnings {
    ($args:ident as $released:ident) => {
        contract::$released::from($args.clone())
    };
}

names! {
    HoldExecution ReleaseHold ReadStream TailStream ReadSummary FollowExecution SendMessage ReplaySteps
    ExplainExecution ReadExecutionPolicy ListExecutionEvents
        => |args| vec![Execution(&mut args.execution_id)];
    ListSteps => |args| vec![Task(&mut args.execution_id)];
    GiveBack DeclineTask AppendFrame WriteSteps => |args| vec![Lease(args.execution_id, Some(args.fence.lease_id))];
    SetFlowRetention => |args| vec![Flow(&mut args.flow_id)];
    WatchLane DescribeLane SetLaneState ReadLaneDemand => |args| vec![Lane(args.lane_id.clone())];
    ReadStats => |args| args.lane_id.clone().map(Lane).into_iter().collect();
    ReadThroughput => |args| args.lane_id.clone().map(Lane).into_iter().chain([Namespace(&mut args.namespace)]).collect();

    PutSchedule GetSchedule ListSchedules DeleteSchedule PauseSchedule ResumeSchedule TriggerSchedule BackfillSchedule
    DeclareSchedules HeartbeatWorker MarkWorkerDead ListWorkers FindExecutions SearchExecutions FindExecution
    ListApprovals ListErrors ListTasks
        => |args| vec![Namespace(&mut args.namespace)];
    RegisterWorker => |args| args.lanes.iter().cloned().map(Lane).chain([Namespace(&mut args.namespace)]).collect();
    DeclareTasks => |args| {
        args.tasks.iter().map(|task| Lane(task.lane_id.clone())).chain([Namespace(&mut args.namespace)]).collect()
    };
    Subscribe => |args| match args.family {
        Some(contract::EventFamily::Audit) => vec![Name::Scope(Scope::Admin), Name::Everything("the audit")],
        _ => vec![Namespace(&mut args.namespace)],
    };
    SubscribeLeaseHistory SubscribeCompletion SubscribeSignalDelivery SubscribeInstanceTags
        => |args| vec![Namespace(&mut args.0.namespace)];

    GetBudgetStatus ReadBudgetUsageAndLimits ReportUsageAdmin => |args| vec![Budget(args.budget_id)];
    ReportUsage RecordSpend => |args| spending(args.budget_id, Some(args.execution_id));
    ReserveBudget SettleBudget => |args| spending(args.budget_id, args.execution_id);
    ReportUsageAdminWithWarnings => |args| vec![Budget(with_warnings!(args as ReportUsageAdmin).budget_id)];
    ReportUsageWithWarnings => |args| {
        let args = with_warnings!(args as ReportUsage);
        spending(args.budget_id, Some(args.execution_id))
    };
    RecordSpendWithWarnings => |args| {
        let args = with_warnings!(args as RecordSpend);
        spending(args.budget_id, Some(args.execution_id))
    };
    ReserveBudgetWithWarnings => |args| {
        let args = with_warnings!(args as ReserveBudget);
        spending(args.budget_id, args.execution_id)
    };
    SettleBudgetWithWarnings => |args| {
        let args = with_warnings!(args as SettleBudget);
        spending(args.budget_id, args.execution_id)
    };
    ReadQuotaPolicyLimits => |args| vec![Quota(args.quota_policy_id)];

    // Their methods of `Checked` confine these.
    StartBulk => |args| {
        let job = args.bulk_id.as_ref().map(|id| Label(id));
        [Label(if args.dry_run { &"preview" } else { &args.action })].into_iter().chain(job).collect()
    };
    DescribeBulk CancelBulk => |args| vec![Label(&args.bulk_id)];
    ListBulks ListBudgets ListQuotaPolicies => |_| Vec::new();

    // The rows refuse these to a confined caller. Their names are only the target in the audit.
    CreateBudgetWithWarnings CreateBudget UpdateBudgetWithCalendar UpdateBudget StopBudget ResumeBudget DeleteBudget
    ResetBudget ReleaseBudget
        => |args| vec![Budget(args.budget_id)];
    CreateQuotaPolicyWithWarnings => |args| vec![Quota(with_warnings!(args as CreateQuotaPolicy).quota_policy_id)];
    CreateQuotaPolicy UpdateQuotaPolicy StopQuotaPolicy ResumeQuotaPolicy DeleteQuotaPolicy ListQuotaKeys
    CheckAdmission ReleaseAdmission
        => |args| vec![Quota(args.quota_policy_id)];
    ReadQuotaKey SetQuotaKey UnsetQuotaKey => |args| vec![Quota(args.quota_policy_id), Label(&args.key)];
    SetRetentionRule SetRetention => |args| args.lane_id.clone().map(Lane).into_iter().collect();
    CreateApiKey => |args| vec![Label(&args.name)];
    GetApiKey RotateApiKey RevokeApiKey => |args| vec![Label(&args.key)];
    GetRetention TrimRetention ReadRemovalHorizon ReconcileIndex ReconcileFlowCounters ReconcileSchedules CheckJournals
    ReconcileBudgetCounters ReconcileQuotaCounters DescribeCluster ListApiKeys ListAudit
        => |_| Vec::new();
}

macro_rules! concerns {
    ($($(#[$about:meta])* $concern:ident: $trait:ident {
        $($(#[$doc:meta])* $kind:ident $name:ident($args:ident) -> $outcome:ident:
            $method:ident $path:literal $attributes:tt;)*
    })*) => {$(
        guard! { contract::$trait { $($name(args: contract::$args) -> contract::$outcome = args.names();)* } }
    )*};
}

leasehold_operations::derived_operations!(concerns);
