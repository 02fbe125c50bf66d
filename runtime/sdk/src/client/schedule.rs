//! Builds the definition of a schedule: when it is due, and which execution or flow it then submits.
//!
//! In this file, a *run* is the execution or flow that a schedule submits for one due time. A worker *declares* its
//! schedules under the name of an *owner*, such as a service, and so replaces that owner's earlier schedules.

use crate::hook::Hook;
use crate::queueing::Queueing;
use crate::task_def::TaskDef;
use crate::task_defaults::Definition;
use leasehold_contract::{
    CatchUp, DeclareSchedules, EngineError, EngineResult, Overlap, PutSchedule, ScheduledExecution, ScheduledFlow,
};
use leasehold_core::ids::{BudgetId, LaneId, Namespace, QuotaPolicyId};
use leasehold_core::policy::ExecutionPolicy;
use leasehold_core::time::{Rfc3339, TimestampMs};
use serde::Serialize;
use serde_json::value::to_raw_value;
use std::fmt::Display;
use std::time::Duration;

/// A timing and the work that it starts. Give it to a client's `put_schedule` or to a worker's `schedules`.
///
/// That call fails if an argument is invalid, and names the argument. A worker with an invalid schedule does not start.
///
/// You cannot give the scheduled task an execution id, an idempotency key or an absolute date, because every run would
/// get the same one.
///
/// ```
/// # use leasehold_sdk::{Schedule, TaskDef};
/// const INVOICE: TaskDef<()> = TaskDef::new("invoice");
/// let invoices = Schedule::cron("invoices", "30 2 * * *").time_zone("Europe/Berlin").submit_task(INVOICE, &());
/// ```
#[must_use = "a schedule does nothing until it is put or declared"]
#[derive(Clone, Debug)]
pub struct Schedule {
    args: PutSchedule,
    budgets: Vec<BudgetId>,
    quota: Option<QuotaPolicyId>,
    quota_key: Option<String>,
    priority: Option<i32>,
    /// The task whose defaults fill the options that the schedule does not set.
    task: Option<Definition>,
    queueing: Option<Queueing>,
    /// The cause of the first refused argument.
    refused: Option<String>,
}

fn ms(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

impl Schedule {
    fn new(name: String) -> Self {
        Self {
            args: PutSchedule::new(name),
            budgets: Vec::new(),
            quota: None,
            quota_key: None,
            priority: None,
            task: None,
            queueing: None,
            refused: None,
        }
    }

    /// Runs at the times of a cron expression: five fields, or six with seconds first. These special forms also work:
    ///
    /// - `L` as the day of the month is the last day, and `LW` is the last working day (Monday to Friday).
    /// - `15W` as the day of the month is the working day nearest to the 15th.
    /// - `FRI#2` as the weekday is the second Friday of the month, and `FRIL` is the last Friday.
    /// - `@hourly`, `@daily` (or `@midnight`), `@weekly`, `@monthly` and `@yearly` (or `@annually`) run at the start of
    ///   that period. Weeks start on Sunday.
    /// - A prefix such as `CRON_TZ=Asia/Tokyo` or `TZ=Asia/Tokyo` sets the time zone.
    ///
    /// If you restrict both the day of the month and the weekday, the schedule runs when either one matches: `0 0 13 *
    /// FRI` runs on every 13th and on every Friday. Both 0 and 7 mean Sunday. `*/45 * * * *` runs at minutes 0 and 45
    /// of each hour, so use `every` for a 45-minute interval.
    ///
    /// When the clocks skip an hour, a fixed time of day such as `30 2 * * *` runs once, right after the skipped hour.
    /// When they repeat an hour, it runs only the first time. An expression whose minute or hour field starts with `*`
    /// does not run for a skipped hour, and runs both times in a repeated hour.
    pub fn cron(name: impl Into<String>, text: impl Into<String>) -> Self {
        let mut schedule = Self::new(name.into());
        schedule.args.cron = Some(text.into());
        schedule
    }

    /// Runs at a fixed interval of at least a second. It counts from [`Self::starts_at`], or else from 1970.
    pub fn every(name: impl Into<String>, interval: Duration) -> Self {
        let mut schedule = Self::new(name.into());
        schedule.args.every_ms = Some(ms(interval));
        schedule
    }

    /// Returns a valid argument. For an invalid one, it remembers the error for [`Self::finish`].
    fn checked<T>(&mut self, argument: &str, value: Result<T, impl Display>) -> Option<T> {
        value.map_err(|error| self.refused.get_or_insert(format!("{argument}: {error}"))).ok()
    }

    /// Returns the execution that each run creates.
    fn work(&mut self) -> &mut ScheduledExecution {
        self.args.execution.get_or_insert_default()
    }

    /// Sets the time zone of the cron expression, such as `Europe/Berlin`. The default is UTC.
    ///
    /// Time zone rules are built into the server. When you upgrade it, existing schedules use the new rules too.
    ///
    /// Changing the time zone can drop or repeat that day's run, because its time may already have passed in the new
    /// zone, or may come a second time. Intervals ignore time zones.
    pub fn time_zone(mut self, name: impl Into<String>) -> Self {
        self.args.time_zone = Some(name.into());
        self
    }

    /// Names the namespace of the schedule and of its runs. All schedules of one owner name the same.
    pub fn namespace(mut self, namespace: impl AsRef<str>) -> Self {
        self.args.namespace = self.checked("namespace", Namespace::try_new(namespace));
        self
    }

    /// Sets what happens if a run is due before the previous run has finished. The default is [`Overlap::Skip`].
    ///
    /// Unless overlap is allowed, a new run also waits for the undos of earlier runs.
    ///
    /// If three runs in a row are skipped, or three are queued, you see a warning in the dashboard, in `leasehold
    /// doctor`, and in `leasehold schedule show` and `list`.
    pub const fn overlap(mut self, overlap: Overlap) -> Self {
        self.args.overlap = overlap;
        self
    }

    /// Sets what happens if several runs are due at once, as after an outage. The default is [`CatchUp::Latest`].
    pub const fn catch_up(mut self, catch_up: CatchUp) -> Self {
        self.args.catch_up = catch_up;
        self
    }

    /// If no worker has started the previous run when the next one is due, cancels that run and creates the new one.
    ///
    /// You cannot combine this with `Overlap::Allow` or `CatchUp::All`.
    pub const fn replace_unclaimed(mut self) -> Self {
        self.args.replace_unclaimed = true;
        self
    }

    /// Skips a run that has been due for longer than this.
    pub fn catch_up_window(mut self, window: Duration) -> Self {
        self.args.catch_up_window_ms = Some(ms(window));
        self
    }

    /// Delays each run by less than this duration. The delay always ends before the next scheduled time, and is not
    /// included in the tag `schedule.time`.
    pub fn jitter(mut self, jitter: Duration) -> Self {
        self.args.jitter_ms = ms(jitter);
        self
    }

    /// Skips the times before this one. In a declared schedule, use a fixed time, or each worker declares a different
    /// set.
    pub fn starts_at(mut self, at: TimestampMs) -> Self {
        self.args.starts_at = self.checked("starts_at", leasehold_input::instant_ms(at.0)).map(Rfc3339);
        self
    }

    /// Leaves out the times after this one.
    pub fn ends_at(mut self, at: TimestampMs) -> Self {
        self.args.ends_at = self.checked("ends_at", leasehold_input::instant_ms(at.0)).map(Rfc3339);
        self
    }

    /// Makes each run an execution of this kind, with a payload that is written as JSON.
    pub fn submit(mut self, kind: impl Into<String>, payload: &impl Serialize) -> Self {
        // The keys of a `HashMap` come in another order in each process. As a `Value` they are sorted.
        let json = crate::json::check(payload).and_then(|()| to_raw_value(&serde_json::to_value(payload)?));
        self.work().payload = self.checked("payload", json);
        self.work().execution_kind = kind.into();
        self.task = None;
        self
    }

    /// Makes each run an execution of this task. The options of the schedule override the task's defaults.
    pub fn submit_task<I: Serialize, O>(self, task: TaskDef<I, O>, input: &I) -> Self {
        Self { task: Some(task.definition), ..self.submit(task.kind(), input) }
    }

    /// Makes each run a flow, in place of [`Self::submit`]. Its members have their own lanes and policies.
    pub fn flow(mut self, flow: ScheduledFlow) -> Self {
        self.args.flow = Some(flow);
        self
    }

    /// Sets the lane of each execution.
    pub fn lane(mut self, lane: impl AsRef<str>) -> Self {
        self.work().lane_id = self.checked("lane", LaneId::try_new(lane));
        self
    }

    /// Sets the priority of each execution, 0 to 9000.
    pub fn priority(mut self, priority: i32) -> Self {
        self.priority = Some(priority);
        self
    }

    /// Gives each execution a tag.
    pub fn tag(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.work().tags.insert(key.into(), value.into());
        self
    }

    /// Sets the policy of each execution for retries, timeouts and routing.
    ///
    /// It replaces the task's whole policy, including its retries.
    pub fn policy(mut self, policy: &ExecutionPolicy) -> Self {
        self.work().policy = self.checked("policy", to_raw_value(policy));
        self
    }

    /// Attaches a budget to each execution.
    pub fn budget(mut self, id: BudgetId) -> Self {
        self.budgets.push(id);
        self
    }

    /// Attaches a quota policy to each execution. It also limits the runs that a backfill creates.
    pub const fn quota(mut self, id: QuotaPolicyId) -> Self {
        self.quota = Some(id);
        self
    }

    /// Applies the limits of its [quota policy](Self::quota) to this key alone, such as a customer.
    pub fn quota_key(mut self, key: impl Into<String>) -> Self {
        self.quota_key = Some(key.into());
        self
    }

    /// Sets the key under which each execution takes [fair turns](super::Submission::fair_key).
    pub fn fair_key(mut self, key: impl Into<String>) -> Self {
        self.queueing.get_or_insert_default().fair_key = Some(key.into());
        self
    }

    /// Puts each execution into a [group](super::Submission::group). Cancelling that does not stop the schedule.
    pub fn group(mut self, name: impl Into<String>) -> Self {
        self.queueing.get_or_insert_default().group = Some(name.into());
        self
    }

    /// Lets each execution expire unless it [starts within](super::Submission::start_within) this time.
    pub fn start_within(mut self, time: Duration) -> Self {
        self.queueing.get_or_insert_default().start_within = Some(time);
        self
    }

    /// Starts a task for each execution that [fails for good](super::Submission::after_failure).
    pub fn after_failure(mut self, task: impl Into<Hook>) -> Self {
        self.queueing.get_or_insert_default().hook = Some(task.into());
        self
    }

    /// Fills in the options that the schedule has not set.
    fn apply_defaults(&mut self, task: &Definition) {
        self.priority = self.priority.or(task.priority);
        self.quota = self.quota.or(task.quota_id());
        if let Some(lane) = task.lane.filter(|_| self.work().lane_id.is_none()) {
            self.work().lane_id = self.checked("lane", LaneId::try_new(lane));
        }
        if let Some(policy) = task.base_policy().filter(|_| self.work().policy.is_none()) {
            self.work().policy = self.checked("policy", to_raw_value(&policy));
        }
        if let Some(hook) = task.failure_hook() {
            self.queueing.get_or_insert_default().hook.get_or_insert(hook);
        }
    }

    /// Returns the engine's arguments, with the limits and the queueing options merged into the policy. Fails with the
    /// first invalid argument.
    pub(super) fn finish(mut self) -> EngineResult<PutSchedule> {
        if let Some(task) = self.task {
            self.apply_defaults(&task);
        }
        if let Some(priority) = self.priority {
            self.work().priority = priority;
        }

        if !self.budgets.is_empty() || self.quota.is_some() || self.quota_key.is_some() || self.queueing.is_some() {
            let policy = serde_json::to_value(&self.work().policy).and_then(|mut policy| {
                leasehold_input::attach_limits(&mut policy, &self.budgets, self.quota);
                if let Some(key) = &self.quota_key {
                    policy["quota_key"] = key.as_str().into();
                }
                if let Some(queueing) = &self.queueing {
                    queueing.attach(&mut policy).map_err(<serde_json::Error as serde::ser::Error>::custom)?;
                }
                to_raw_value(&policy)
            });
            self.work().policy = self.checked("policy", policy);
        }

        match self.refused {
            Some(cause) => Err(EngineError::invalid_input(format!("schedule {}: {cause}", self.args.name))),
            None => Ok(self.args),
        }
    }

    /// Returns the declaration of a *set*, which is all the schedules of one owner. They must all name the same
    /// namespace.
    pub(crate) fn set(owner: String, schedules: Vec<Self>) -> EngineResult<DeclareSchedules> {
        let schedules = schedules.into_iter().map(Self::finish).collect::<EngineResult<_>>()?;
        let mut set = DeclareSchedules::new(owner, schedules);
        set.namespace = set.schedules.first().and_then(|first| first.namespace.clone());
        let name =
            |namespace: Option<&Namespace>| namespace.map_or(super::DEFAULT_NAMESPACE, Namespace::as_str).to_owned();
        if set.schedules.iter().any(|other| name(other.namespace.as_ref()) != name(set.namespace.as_ref())) {
            let detail = format!("namespace: all schedules of the owner {} must use the same namespace", set.owner);
            return Err(EngineError::invalid_input(detail));
        }
        Ok(set)
    }
}
