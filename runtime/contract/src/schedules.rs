//! The types of schedules, which create an execution or a flow at set times.
//!
//! A schedule is named by a namespace and a name. An absent namespace is `default`.
//!
//! In this file a *run* is the execution or flow that a schedule creates for one of its times, and the *target* is the
//! template for those runs. An application can also *declare* all its schedules as one set, under a name that is called
//! their *owner*. A schedule that is missing from a later declaration of the set is *retired*.

use leasehold_core::ids::{ExecutionId, FlowId, Namespace};
use leasehold_core::schedule::{PastRun, RunId, Schedule};
use leasehold_core::time::{Rfc3339, TimestampMs};
use leasehold_core::trace::TraceContext;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

pub use leasehold_core::schedule::{
    CatchUp, MemberRun, Overlap, RunCause, SCHEDULE_FLOW_ITEMS_MAX, SCHEDULE_NAME_TAG, SCHEDULE_SET_BYTES_MAX,
    SCHEDULE_SET_MAX, SCHEDULE_TARGET_BYTES_MAX, SCHEDULE_TIME_TAG, ScheduleCounts, ScheduleOutcome, ScheduledEdge,
    ScheduledExecution, ScheduledFlow, ScheduledMember,
};

/// The most times that one call of `backfill_schedule` deals with.
pub const BACKFILL_TIMES_MAX: u32 = 1000;

/// The definition of a schedule: the arguments of `put_schedule`, and an item of `declare_schedules`.
///
/// It has one of `cron` and `every_ms`, and one of `execution` and `flow`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct PutSchedule {
    /// The name, which is unique in its namespace: at most 256 bytes, without a colon. Colons are reserved for declared
    /// schedules.
    pub name: String,
    /// The namespace of the schedule and of its runs.
    pub namespace: Option<Namespace>,
    /// A cron expression of five fields, or of six with seconds first.
    pub cron: Option<String>,
    /// The zone of the cron expression, such as `Europe/Berlin`; by default UTC.
    pub time_zone: Option<String>,
    /// An interval of at least 1,000 ms. It counts from `starts_at`, or else from 1970.
    pub every_ms: Option<u64>,
    /// The action to take if the previous run has not finished; by default `skip`.
    #[serde(default)]
    pub overlap: Overlap,
    /// Cancels the previous run if no worker has started it when the next is due. It cannot be combined with overlap
    /// `allow` or catch-up `all`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub replace_unclaimed: bool,
    /// The action to take if several runs are due at once; by default `latest`. `all` needs the overlap `allow` or
    /// `queue`.
    #[serde(default)]
    pub catch_up: CatchUp,
    /// Skips a run that is overdue by more than this time, which must be at least 1,000 ms.
    pub catch_up_window_ms: Option<u64>,
    /// Delays each run by less than this time, and never until the next run is due.
    #[serde(default)]
    pub jitter_ms: u64,
    /// No runs are scheduled before this time.
    pub starts_at: Option<Rfc3339>,
    /// No runs are scheduled after this time.
    pub ends_at: Option<Rfc3339>,
    /// The execution that each run creates.
    pub execution: Option<ScheduledExecution>,
    /// The flow that each run creates.
    pub flow: Option<ScheduledFlow>,
    /// The `version` from `get_schedule`. If the schedule has been changed or deleted since, the call is refused with
    /// `invalid_input`. A declared schedule cannot have it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub if_version: Option<Uuid>,
}

impl PutSchedule {
    /// Names the schedule. Its timing and its target must still be set.
    pub fn new(name: impl Into<String>) -> Self {
        Self { name: name.into(), ..Self::default() }
    }
}

/// Declares argument types that start with the name and the namespace of a schedule.
macro_rules! by_name {
    ($($(#[$about:meta])* $args:ident { $($(#[$doc:meta])* $field:ident: $type:ty,)* })+) => {$(
        $(#[$about])*
        #[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
        #[non_exhaustive]
        pub struct $args {
            /// The name of the schedule. That of a declared one is `owner:name`.
            pub name: String,
            /// Its namespace.
            pub namespace: Option<Namespace>,
            $($(#[$doc])* pub $field: $type,)*
        }

        impl $args {
            /// Names a schedule of the default namespace.
            pub fn new(name: impl Into<String>) -> Self {
                Self { name: name.into(), namespace: None, $($field: None,)* }
            }
        }
    )+};
}

by_name! {
    /// Arguments of `get_schedule`.
    GetSchedule {}
    /// Arguments of `delete_schedule`. Refused with `invalid_input` for a schedule that a set declares.
    ///
    /// Deleting a schedule that does not exist is not an error.
    DeleteSchedule {}
    /// Arguments of `pause_schedule`.
    PauseSchedule {}
    /// Arguments of `resume_schedule`.
    ResumeSchedule {}
    /// Arguments of `trigger_schedule`.
    TriggerSchedule {
        /// Makes the call safe to retry for as long as the run is stored.
        idempotency_key: Option<String>,
        /// The caller's span, which is recorded as the span that submitted the run.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        trace_context: Option<TraceContext>,
    }
}

/// Arguments of `backfill_schedule`.
///
/// One request starts up to 1,000 runs. Send another from the response's `next`, as the command line and the Rust
/// client do.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct BackfillSchedule {
    /// The name of the schedule. That of a declared one is `owner:name`.
    pub name: String,
    /// Its namespace.
    pub namespace: Option<Namespace>,
    /// The start of the range.
    pub from_at: Rfc3339,
    /// The end of the range, which is not part of it. Times that the schedule has not reached are left out.
    pub until_at: Rfc3339,
    /// Also creates runs for times so old that retention may have removed an earlier run.
    #[serde(default)]
    pub again: bool,
}

impl BackfillSchedule {
    /// Names a schedule of the default namespace, and the range.
    pub fn new(name: impl Into<String>, from_at: TimestampMs, until_at: TimestampMs) -> Self {
        Self {
            name: name.into(),
            namespace: None,
            from_at: Rfc3339(from_at),
            until_at: Rfc3339(until_at),
            again: false,
        }
    }
}

/// Arguments of `list_schedules`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ListSchedules {
    /// Only this namespace; by default all.
    pub namespace: Option<Namespace>,
    /// Only the schedules that this owner has declared, in the given or the default namespace.
    pub owner: Option<String>,
    /// The `next` of the previous page.
    pub cursor: Option<String>,
    /// The length of a page, from 1 to 1,000; by default 100.
    pub limit: Option<u32>,
}

/// Arguments of `declare_schedules`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct DeclareSchedules {
    /// The name of the set, without a colon.
    pub owner: String,
    /// The namespace of the set and of all its schedules.
    pub namespace: Option<Namespace>,
    /// All schedules of the owner, at most 256. Each gets the name `owner:name`.
    pub schedules: Vec<PutSchedule>,
}

impl DeclareSchedules {
    /// Declares a set in the default namespace.
    pub fn new(owner: impl Into<String>, schedules: Vec<PutSchedule>) -> Self {
        Self { owner: owner.into(), namespace: None, schedules }
    }
}

/// Arguments of `reconcile_schedules`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ReconcileSchedules {
    /// The `next` of the previous call.
    pub cursor: Option<String>,
    /// The most schedules to check, from 1 to 1,000; by default 100.
    pub limit: Option<u32>,
    /// Counts missing timers without setting them.
    #[serde(default)]
    pub dry_run: bool,
}

/// The state of a schedule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum ScheduleState {
    /// It has a next time.
    Active,
    /// It drops its times until a resume.
    Paused,
    /// The set of its owner lacks it.
    Retired,
    /// It has no further time.
    Ended,
}

/// A run that a schedule has created. Retention may have removed it since.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ScheduleRun {
    /// Its nominal time.
    pub scheduled_at: Rfc3339,
    /// The time of its creation.
    pub created_at: Rfc3339,
    /// Its origin.
    pub cause: RunCause,
    /// Its execution.
    pub execution_id: Option<ExecutionId>,
    /// Its flow.
    pub flow_id: Option<FlowId>,
}

/// Splits the id of a run into the fields `execution_id` and `flow_id`, of which at most one is set.
const fn ids(run: Option<RunId>) -> (Option<ExecutionId>, Option<FlowId>) {
    match run {
        Some(RunId::Execution(id)) => (Some(id), None),
        Some(RunId::Flow(id)) => (None, Some(id)),
        None => (None, None),
    }
}

impl From<&PastRun> for ScheduleRun {
    fn from(run: &PastRun) -> Self {
        let (execution_id, flow_id) = ids(Some(run.id));
        let scheduled_at = Rfc3339(run.time);
        let created_at = Rfc3339(run.created_at);
        Self { scheduled_at, created_at, cause: run.cause, execution_id, flow_id }
    }
}

/// A schedule without its target.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ScheduleView {
    /// Its full name.
    pub name: String,
    /// Its namespace.
    pub namespace: Namespace,
    /// The owner of the set that has declared it.
    pub owner: Option<String>,
    /// Its state.
    pub state: ScheduleState,
    /// Its cron expression, in the plain spelling.
    pub cron: Option<String>,
    /// The zone of the cron expression.
    pub time_zone: Option<String>,
    /// Its interval.
    pub every_ms: Option<u64>,
    /// The action to take if the previous run has not finished.
    pub overlap: Overlap,
    /// True if a run that no worker has started is cancelled when the next run is due.
    #[serde(default)]
    pub replace_unclaimed: bool,
    /// The rule for several due times.
    pub catch_up: CatchUp,
    /// A time that has been due for longer is dropped.
    pub catch_up_window_ms: Option<u64>,
    /// The bound of the delay of each run.
    pub jitter_ms: u64,
    /// No runs are scheduled before this time.
    pub starts_at: Option<Rfc3339>,
    /// No runs are scheduled after this time.
    pub ends_at: Option<Rfc3339>,
    /// The time at which it next acts, with jitter.
    pub next_at: Option<Rfc3339>,
    /// True while a due run is waiting for the previous run to finish.
    pub is_queued: bool,
    /// The last scheduled time, if the clock has since moved back before it. The schedule does not run until then,
    /// unless you resume it.
    pub ahead_at: Option<Rfc3339>,
    /// The results of its times.
    pub counts: ScheduleCounts,
    /// Why the last run was rejected. It is cleared when a scheduled run starts.
    pub refusal: Option<String>,
    /// Warnings that the schedule keeps skipping runs, is behind, or is probably defined incorrectly.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// Its last ten runs, newest first.
    pub runs: Vec<ScheduleRun>,
    /// The time of its creation.
    pub created_at: Rfc3339,
    /// The time of the last change by a caller.
    pub updated_at: Rfc3339,
}

impl ScheduleView {
    /// Shows a stored schedule.
    #[doc(hidden)]
    pub fn new(schedule: &Schedule, now: TimestampMs) -> Self {
        let Schedule { address, timing, conduct, .. } = schedule;
        let state = match schedule.timer_at {
            _ if schedule.is_retired => ScheduleState::Retired,
            _ if schedule.is_paused => ScheduleState::Paused,
            Some(_) => ScheduleState::Active,
            None => ScheduleState::Ended,
        };

        Self {
            name: address.name.clone(),
            namespace: address.namespace.clone(),
            owner: address.owner().map(str::to_owned),
            state,
            cron: timing.cron.clone(),
            time_zone: timing.time_zone.clone(),
            every_ms: timing.every_ms,
            overlap: conduct.overlap,
            replace_unclaimed: schedule.replaces_unclaimed(),
            catch_up: conduct.catch_up,
            catch_up_window_ms: conduct.catch_up_window_ms,
            jitter_ms: conduct.jitter_ms,
            starts_at: timing.starts_at.map(Rfc3339),
            ends_at: timing.ends_at.map(Rfc3339),
            next_at: schedule.timer_at.map(Rfc3339),
            is_queued: schedule.queued_ms > 0,
            ahead_at: schedule.ahead(now).map(Rfc3339),
            counts: schedule.counts,
            refusal: schedule.refusal.clone(),
            warnings: schedule.warnings(now),
            runs: schedule.runs.iter().map(ScheduleRun::from).collect(),
            created_at: Rfc3339(schedule.created_at),
            updated_at: Rfc3339(schedule.updated_at),
        }
    }
}

/// The response of the operations that store, show, pause, resume or delete a schedule.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ScheduleAnswer {
    /// `created`, `updated`, `unchanged`, `found`, `paused`, `resumed`, `deleted` or `not_found`.
    pub outcome: ScheduleOutcome,
    /// The next five scheduled times, without jitter. Empty while the schedule is paused or retired.
    pub upcoming: Vec<Rfc3339>,
    /// The schedule after the call.
    pub schedule: Option<ScheduleView>,
    /// The execution that each run creates. Only `get_schedule` returns it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub execution: Option<ScheduledExecution>,
    /// The flow that each run creates. Only `get_schedule` returns it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub flow: Option<ScheduledFlow>,
    /// Identifies the definition, for the `if_version` of `put_schedule`. Only `get_schedule` returns it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<Uuid>,
}

impl ScheduleAnswer {
    /// Returns an answer without a schedule.
    pub const fn new(outcome: ScheduleOutcome) -> Self {
        Self { outcome, upcoming: Vec::new(), schedule: None, execution: None, flow: None, version: None }
    }
}

/// A page of schedules.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct SchedulePage {
    /// The schedules. They are sorted by namespace and name within a page, but not across pages.
    pub items: Vec<ScheduleView>,
    /// The cursor of the next page, which may be empty.
    pub next: Option<String>,
}

/// The response of `trigger_schedule`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ScheduleTriggered {
    /// `started`, `duplicate` or `not_found`.
    pub outcome: ScheduleOutcome,
    /// The execution of the run.
    pub execution_id: Option<ExecutionId>,
    /// The flow of the run.
    pub flow_id: Option<FlowId>,
}

impl ScheduleTriggered {
    /// Shows the answer of the rule.
    #[doc(hidden)]
    pub const fn new(outcome: ScheduleOutcome, run: Option<RunId>) -> Self {
        let (execution_id, flow_id) = ids(run);
        Self { outcome, execution_id, flow_id }
    }
}

/// The response of `backfill_schedule`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ScheduleBackfilled {
    /// `backfilled` or `not_found`.
    pub outcome: ScheduleOutcome,
    /// The runs that this call has created.
    pub created: u32,
    /// The times that had a stored run.
    pub existing: u32,
    /// The `from_at` of the next call; absent after the last.
    pub next: Option<Rfc3339>,
}

impl ScheduleBackfilled {
    /// Returns an answer without runs.
    pub const fn new(outcome: ScheduleOutcome) -> Self {
        Self { outcome, created: 0, existing: 0, next: None }
    }
}

/// The response of `declare_schedules`. The changes are durable, and reach their schedules a moment later.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct SchedulesDeclared {
    /// `created`, `updated`, `unchanged` or `superseded`.
    pub outcome: ScheduleOutcome,
    /// The full names of the schedules that are new or changed.
    pub changed: Vec<String>,
    /// The full names of the schedules that this declaration retires.
    pub retired: Vec<String>,
    /// From this time, sending the superseded declaration again takes effect, unless the current set is redeclared
    /// first.
    pub wins_at: Option<Rfc3339>,
    /// Sentences for people about definitions that are probably a mistake.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

impl SchedulesDeclared {
    /// Returns an answer without changes.
    pub const fn new(outcome: ScheduleOutcome) -> Self {
        Self { outcome, changed: Vec::new(), retired: Vec::new(), wins_at: None, warnings: Vec::new() }
    }
}
