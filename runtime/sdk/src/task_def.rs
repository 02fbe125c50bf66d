//! Defines a task once, for its callers and its workers.

use crate::task_defaults::{Definition, QuotaRef};
use crate::{Child, Failure, Hook, TaskOptions};
use leasehold_core::ids::QuotaPolicyId;
use leasehold_core::policy::ExecutionPolicy;
use serde::Serialize;
use std::fmt::{self, Debug, Formatter};
use std::marker::PhantomData;
use std::time::Duration;

/// The definition of a task: its kind, its input `I`, its output `O` and its default options.
///
/// Callers and workers share it as a constant, so a wrong input, a wrong output or a misspelt kind does not compile.
/// Both values are stored as JSON, so the other side may also be written in Python or TypeScript.
///
/// ```no_run
/// use leasehold_sdk::{Client, Data, HandlerError, TaskDef, WorkerBuilder};
/// use std::time::Duration;
///
/// const GREET: TaskDef<String, String> = TaskDef::new("greet").lane("mail").retries(5);
///
/// struct Greeting(&'static str);
///
/// async fn greet(name: String, greeting: Data<Greeting>) -> Result<String, HandlerError> {
///     let Greeting(word) = *greeting;
///     Ok(format!("{word}, {name}"))
/// }
///
/// # async fn example(worker: WorkerBuilder, client: Client) -> Result<(), Box<dyn std::error::Error>> {
/// worker.data(Greeting("Hello")).task(GREET, greet).start().await?;
///
/// let task = client.submit_task(GREET, &"Ann".into()).idempotency_key("greet-ann").await?;
/// assert_eq!(task.result(Duration::from_secs(5)).await?, "Hello, Ann");
/// # Ok(())
/// # }
/// ```
///
/// | To | Use |
/// |---|---|
/// | Register its [handler](crate::TaskHandler) | `worker.task(TASK, handler)` |
/// | Submit it | `client.submit_task(TASK, &input)` |
/// | Schedule it | `Schedule::cron(name, text).submit_task(TASK, &input)` |
/// | Run it as a child | [`Steps::call_task`](crate::Steps::call_task), [`Steps::spawn_task`](crate::Steps::spawn_task) |
/// | Undo a step with it | [`Self::child`] |
/// | Run it after a failure | [`Self::after_failure`] |
///
/// An option that you set on a submission, a schedule or a child overrides the default.
#[must_use = "a definition does nothing until it is registered or submitted"]
pub struct TaskDef<I = (), O = ()> {
    pub(crate) definition: Definition,
    #[cfg_attr(not(any(feature = "engine", feature = "remote")), allow(dead_code, reason = "only workers read it"))]
    pub(crate) task_options: fn() -> TaskOptions,
    types: PhantomData<fn(I) -> O>,
}

impl<I, O> TaskDef<I, O> {
    /// Defines a task. Executions store its `kind`, so keep that text when you rename the constant.
    pub const fn new(kind: &'static str) -> Self {
        let definition = Definition {
            kind,
            lane: None,
            priority: None,
            quota: None,
            retries: None,
            timeout: None,
            policy: None,
            after_failure: None,
        };
        Self { definition, task_options: TaskOptions::new, types: PhantomData }
    }

    /// Sets the lane. Without one, a child or an undo uses its parent's lane, and anything else uses `default`.
    pub const fn lane(mut self, lane: &'static str) -> Self {
        self.definition.lane = Some(lane);
        self
    }

    /// Sets the priority, 0 to 9000; higher runs first.
    pub const fn priority(mut self, priority: i32) -> Self {
        self.definition.priority = Some(priority);
        self
    }

    /// Retries a transient failure this many times. By default the backoff starts at 1 s and doubles.
    pub const fn retries(mut self, retries: u32) -> Self {
        self.definition.retries = Some(retries);
        self
    }

    /// Limits the time of each attempt. Zero means no limit.
    pub const fn timeout(mut self, timeout: Duration) -> Self {
        self.definition.timeout = Some(timeout);
        self
    }

    /// Attaches a quota policy, which limits the task's rate and concurrency.
    pub const fn quota(mut self, id: QuotaPolicyId) -> Self {
        self.definition.quota = Some(QuotaRef::Id(id));
        self
    }

    /// Attaches the quota policy with this name, as [`Self::quota`] does for an id.
    pub const fn quota_named(mut self, name: &'static str) -> Self {
        self.definition.quota = Some(QuotaRef::Named(name));
        self
    }

    /// Sets the rest of the policy, such as the backoff, budgets and required capabilities.
    ///
    /// [`Self::retries`] and [`Self::timeout`] apply on top of it. A caller's own `policy` replaces all three.
    pub const fn policy(mut self, policy: fn() -> ExecutionPolicy) -> Self {
        self.definition.policy = Some(policy);
        self
    }

    /// Starts another task when this one has failed or expired with no retry left, after its undos.
    ///
    /// ```
    /// # use leasehold_sdk::{Failure, TaskDef};
    /// const ALERT: TaskDef<Failure> = TaskDef::new("alert");
    /// const CHARGE: TaskDef<u64, String> = TaskDef::new("charge").after_failure(&ALERT);
    /// ```
    pub const fn after_failure<R>(mut self, task: &'static TaskDef<Failure, R>) -> Self {
        self.definition.after_failure = Some(&task.definition);
        self
    }

    /// Sets the options of its handler, such as a description or the defaults of its steps.
    pub const fn task_options(mut self, options: fn() -> TaskOptions) -> Self {
        self.task_options = options;
        self
    }

    /// Returns the kind of its executions.
    pub const fn kind(&self) -> &'static str {
        self.definition.kind
    }

    /// Returns the task as the undo of a step, or for [`Me::start`](crate::Me::start).
    ///
    /// ```
    /// # use leasehold_sdk::{HandlerError, Steps, TaskDef};
    /// # async fn charge_card(cents: u64) -> Result<String, HandlerError> { Ok(cents.to_string()) }
    /// const REFUND: TaskDef<String> = TaskDef::new("refund");
    ///
    /// async fn checkout(cents: u64, steps: Steps) -> Result<String, HandlerError> {
    ///     Ok(steps.run("charge", |_| charge_card(cents)).undo(|payment| REFUND.child(payment)).await?)
    /// }
    /// ```
    pub fn child(&self, input: &I) -> Child
    where
        I: Serialize,
    {
        Child::json(self.kind(), input).with_defaults(&self.definition)
    }
}

impl<O> From<TaskDef<Failure, O>> for Hook {
    fn from(task: TaskDef<Failure, O>) -> Self {
        task.definition.as_hook()
    }
}

impl<O> From<&TaskDef<Failure, O>> for Hook {
    fn from(task: &TaskDef<Failure, O>) -> Self {
        task.definition.as_hook()
    }
}

impl<I, O> Clone for TaskDef<I, O> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<I, O> Copy for TaskDef<I, O> {}

impl<I, O> Debug for TaskDef<I, O> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.debug_tuple("TaskDef").field(&self.kind()).finish()
    }
}
