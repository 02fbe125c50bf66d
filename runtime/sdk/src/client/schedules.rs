//! Gives the client its methods to store, list and control schedules. `schedule.rs` builds their definitions.
//!
//! Some of the methods act on a schedule's [runs](super::schedule).

use super::Client;
use super::schedule::Schedule;
use super::target::Target;
use super::warnings::log_warnings;
use leasehold_contract::{
    BackfillSchedule, DeleteSchedule, EngineResult, GetSchedule, ListSchedules, PauseSchedule, ResumeSchedule,
    ScheduleAnswer, ScheduleBackfilled, SchedulePage, ScheduleTriggered, SchedulesDeclared, TriggerSchedule,
};
use leasehold_core::ids::Namespace;
use leasehold_core::time::TimestampMs;
use leasehold_core::trace::TraceContext;
use std::sync::Arc;

impl Client {
    /// Creates a schedule, or replaces its definition.
    ///
    /// The response says whether the schedule was `created`, `updated` or `unchanged`, and lists the next five run
    /// times in `upcoming`.
    ///
    /// ```
    /// # use leasehold_sdk::{Client, Schedule, TaskDef};
    /// # const MAIL: TaskDef<String> = TaskDef::new("mail");
    /// # async fn example(client: Client) -> anyhow::Result<()> {
    /// let digest = Schedule::cron("digest-7", "0 8 * * MON").time_zone("Asia/Tokyo");
    /// client.put_schedule(digest.submit_task(MAIL, &"ann@example.com".into())).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn put_schedule(&self, schedule: Schedule) -> EngineResult<ScheduleAnswer> {
        let mut args = schedule.finish()?;
        self.target.codec().encode_schedules(self.engine(), std::slice::from_mut(&mut args)).await?;
        let answer = self.engine().put_schedule(args).await?;
        log_warnings(answer.schedule.iter().flat_map(|schedule| &schedule.warnings));
        Ok(answer)
    }

    /// Declares the whole set of schedules of an owner, such as a service, and retires that owner's other schedules.
    ///
    /// The server remembers the owner's eight previous sets. Declaring one of them has the outcome `superseded` and
    /// leaves the current set in effect. If only a previous set is declared for three minutes, that set is
    /// restored.
    ///
    /// A worker declares its set when it starts, and again every minute. Keep the current time and host names out
    /// of the set, or each worker looks like a new deploy.
    ///
    /// ```
    /// # use leasehold_sdk::{Client, Schedule, TaskDef};
    /// # const MAIL: TaskDef<String> = TaskDef::new("mail");
    /// # async fn example(client: Client) -> anyhow::Result<()> {
    /// let nightly = Schedule::cron("nightly", "30 2 * * *").submit_task(MAIL, &"team@example.com".into());
    /// client.declare_schedules("billing", [nightly]).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn declare_schedules(
        &self,
        owner: impl Into<String>,
        schedules: impl IntoIterator<Item = Schedule>,
    ) -> EngineResult<SchedulesDeclared> {
        let mut set = Schedule::set(owner.into(), schedules.into_iter().collect())?;
        self.target.codec().encode_schedules(self.engine(), &mut set.schedules).await?;
        self.engine().declare_schedules(set).await.inspect(|answer| log_warnings(&answer.warnings))
    }

    /// Returns a page of schedules. Only an absent `next` marks the end.
    ///
    /// ```
    /// # use leasehold_sdk::Client;
    /// # use leasehold_sdk::contract::ListSchedules;
    /// # async fn example(client: Client) -> anyhow::Result<()> {
    /// let first_page = client.list_schedules(ListSchedules::default()).await?.items;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn list_schedules(&self, list: ListSchedules) -> EngineResult<SchedulePage> {
        self.engine().list_schedules(list).await
    }

    /// Returns the handle of a stored schedule, without sending anything. A declared schedule is named `owner:name`.
    ///
    /// ```
    /// # use leasehold_sdk::Client;
    /// # async fn example(client: Client) -> anyhow::Result<()> {
    /// let nightly = client.schedule("billing:nightly");
    /// nightly.trigger(None).await?;
    /// nightly.pause().await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn schedule(&self, name: impl Into<String>) -> ScheduleHandle {
        ScheduleHandle { target: self.target.clone(), name: name.into(), namespace: None, trace: None }
    }
}

/// The calls on one schedule. For an unknown name each answers with the outcome `not_found`.
#[must_use]
#[derive(Clone, Debug)]
pub struct ScheduleHandle {
    target: Arc<dyn Target>,
    name: String,
    namespace: Option<String>,
    trace: Option<TraceContext>,
}

/// Builds the arguments of a call on the schedule of a handle.
macro_rules! args {
    ($handle:ident, $type:ident $(, $more:expr)*) => {{
        let mut args = $type::new($handle.name.as_str() $(, $more)*);
        args.namespace = $handle.namespace.as_deref().map(Namespace::try_new).transpose()?;
        args
    }};
}

impl ScheduleHandle {
    /// Names the namespace of the schedule, if it is not `default`.
    pub fn namespace(mut self, namespace: impl Into<String>) -> Self {
        self.namespace = Some(namespace.into());
        self
    }

    /// Names the span that calls [`Self::trigger`]. The handler extracts it as [`Trace`](crate::Trace).
    pub fn trace(mut self, trace: impl Into<Option<TraceContext>>) -> Self {
        self.trace = trace.into();
        self
    }

    /// Returns the definition, the next five times and the last ten runs.
    pub async fn get(&self) -> EngineResult<ScheduleAnswer> {
        let answer = self.target.engine().get_schedule(args!(self, GetSchedule)).await?;
        self.target.codec().open_schedule(answer).await
    }

    /// Deletes the schedule. Runs that it has already created continue. A declared schedule must be retired first.
    pub async fn delete(&self) -> EngineResult<ScheduleAnswer> {
        self.target.engine().delete_schedule(args!(self, DeleteSchedule)).await
    }

    /// Skips the schedule's due times until [`Self::resume`]. Runs that it has already created continue.
    pub async fn pause(&self) -> EngineResult<ScheduleAnswer> {
        self.target.engine().pause_schedule(args!(self, PauseSchedule)).await
    }

    /// Ends a pause. Runs that were already due before the pause stay due.
    pub async fn resume(&self) -> EngineResult<ScheduleAnswer> {
        self.target.engine().resume_schedule(args!(self, ResumeSchedule)).await
    }

    /// Creates one run now. A repeat with the same key finds that run, for as long as it is stored.
    ///
    /// The run starts even while the schedule is paused. It ignores `overlap`, and does not block scheduled runs.
    pub async fn trigger(&self, idempotency_key: Option<&str>) -> EngineResult<ScheduleTriggered> {
        let mut args = args!(self, TriggerSchedule);
        args.idempotency_key = idempotency_key.map(str::to_owned);
        args.trace_context = self.trace.clone().or_else(leasehold_fleet::current_trace);
        self.target.engine().trigger_schedule(args).await
    }

    /// Creates the missing runs of all past times in a range. After an error, the same call finishes the work.
    ///
    /// Without `again`, it refuses a time that is so old that retention may have deleted its run.
    ///
    /// The runs start even while the schedule is paused. They ignore `overlap`, and do not block scheduled runs.
    pub async fn backfill(&self, range: std::ops::Range<TimestampMs>, again: bool) -> EngineResult<ScheduleBackfilled> {
        let check = |at: TimestampMs| leasehold_input::instant_ms(at.0);
        let mut args = args!(self, BackfillSchedule, check(range.start)?, check(range.end)?);
        args.again = again;

        let mut created = 0;
        let mut existing = 0;
        loop {
            let mut done = self.target.engine().backfill_schedule(args.clone()).await?;
            created = done.created.saturating_add(created);
            existing = done.existing.saturating_add(existing);
            let Some(next) = done.next else {
                done.created = created;
                done.existing = existing;
                return Ok(done);
            };
            args.from_at = next;
        }
    }
}
