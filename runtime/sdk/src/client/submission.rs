//! Builds the submission of a new execution.
//!
//! The builder's methods cannot fail. They collect the options in a `Draft`, which also remembers the first invalid
//! argument, and awaiting the builder returns that error.

use super::draft::Draft;
use super::outbox::held_back;
use super::outcome::Submitted;
use super::target::Target;
use super::warnings::{Review, compare};
use crate::task_defaults::Definition;
use bytes::Bytes;
use futures::future::{BoxFuture, FutureExt};
use leasehold_contract::EngineResult;
use leasehold_core::error::EngineError;
use leasehold_core::ids::{BudgetId, ExecutionId, LaneId, Namespace, QuotaPolicyId};
use leasehold_core::policy::ExecutionPolicy;
use leasehold_core::time::TimestampMs;
use leasehold_core::trace::TraceContext;
use leasehold_input::{InputError, instant_ms};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

/// A new execution that is not sent yet; await it, or [`Self::send`] it.
///
/// Awaiting it returns `T`: a [`TaskHandle`](crate::TaskHandle) after `submit_task`, and otherwise [`Submitted`].
///
/// ```
/// # use leasehold_sdk::{Client, TaskDef};
/// # use std::time::Duration;
/// const REMIND: TaskDef<u64> = TaskDef::new("remind");
///
/// # async fn example(client: Client) -> anyhow::Result<()> {
/// let task = client
///     .submit_task(REMIND, &7)
///     .idempotency_key("remind:7") // submitting again returns the same task
///     .delay(Duration::from_hours(1))
///     .await?;
/// # Ok(())
/// # }
/// ```
#[must_use = "a submission does nothing until it is awaited"]
#[derive(Clone, Debug)]
pub struct Submission<T = Submitted> {
    pub(super) target: Arc<dyn Target>,
    pub(super) draft: Draft,
    /// Builds the value that awaiting the submission returns.
    respond: fn(Arc<dyn Target>, Submitted) -> T,
}

impl Submission {
    pub(super) fn new(target: Arc<dyn Target>, execution_kind: Arc<str>, input_payload: Bytes) -> Self {
        Self { target, draft: Draft::new(execution_kind, input_payload), respond: |_, submitted| submitted }
    }

    /// Applies the default options of a task's definition.
    pub(super) fn with_defaults(mut self, task: &Definition) -> Self {
        self.draft.args.policy_json = task.base_policy().map(|policy| policy.to_string().into());
        self.draft.quota = task.quota_id();
        if let Some(hook) = task.failure_hook() {
            self = self.after_failure(hook);
        }
        if let Some(lane) = task.lane {
            self = self.lane(lane);
        }
        self.priority(task.priority.unwrap_or(0))
    }
}

impl<T> Submission<T> {
    /// Changes the value that awaiting the submission returns.
    pub(super) fn returning<R>(self, respond: fn(Arc<dyn Target>, Submitted) -> R) -> Submission<R> {
        Submission { target: self.target, draft: self.draft, respond }
    }

    /// Drops the output type of a task, so that `submit_many` or a flow can take it beside other kinds.
    pub fn untyped(self) -> Submission {
        self.returning(|_, submitted| submitted)
    }

    /// Remembers an error for [`Self::send`], unless an earlier argument was invalid too.
    pub(super) fn refuse(mut self, error: EngineError) -> Self {
        self.draft.refused = self.draft.refused.or(Some(error));
        self
    }

    /// Remembers the error of an invalid argument, under that argument's name.
    fn check<V>(self, argument: &str, checked: Result<V, InputError>) -> Self {
        match checked {
            Ok(_) => self,
            Err(error) => self.refuse(EngineError::invalid_input(format!("{argument}: {error}"))),
        }
    }

    /// Sets the lane, the queue from which workers claim it. The default is `default`.
    pub fn lane(mut self, lane: impl AsRef<str>) -> Self {
        match LaneId::try_new(lane) {
            Ok(lane) => {
                self.draft.args.lane_id = lane;
                self
            }
            Err(error) => self.refuse(error.into()),
        }
    }

    /// Sets the namespace, which separates tenants. The default is the namespace to which the API key is confined, or
    /// else `default`.
    pub fn namespace(mut self, namespace: impl AsRef<str>) -> Self {
        match Namespace::try_new(namespace) {
            Ok(namespace) => {
                self.draft.args.namespace = namespace;
                self.draft.names_namespace = true;
                self
            }
            Err(error) => self.refuse(error.into()),
        }
    }

    /// Sets the priority, 0 to 9000; higher runs first. Other values are refused.
    ///
    /// Tasks with the same priority start roughly oldest first. Workers claim in batches, so a task can overtake
    /// hundreds of older tasks, or more if you have many workers. After every eight tasks with a priority above 0, one
    /// task of a lower priority starts if it has waited five minutes for a worker.
    ///
    /// A worker with several lanes serves them in turn, by default with up to 16 tasks in each turn. Lanes with tasks
    /// of a higher priority go first. After those have had eight turns, a lane with a lower priority gets one.
    pub fn priority(mut self, priority: i32) -> Self {
        self.draft.args.priority = priority;
        self.check("priority", leasehold_input::priority(priority.into()))
    }

    /// Adds a label that searches can filter by. A key is in lower case and has a dot, as `shop.order` does.
    ///
    /// An execution has at most 64 tags, each with a value of up to 1,024 bytes.
    pub fn tag(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.draft.args.tags.insert(key.into(), value.into());
        self
    }

    /// Sets the policy for retries, timeouts and routing.
    pub fn policy(mut self, policy: &ExecutionPolicy) -> Self {
        match serde_json::to_vec(policy) {
            Ok(json) => {
                self.draft.args.policy_json = Some(json.into());
                self.check("policy.delay_until", instant_ms(policy.delay_until.map_or(0, |at| at.0)))
            }
            Err(error) => self.refuse(EngineError::invalid_input(format!("policy: {error}"))),
        }
    }

    /// As [`Self::policy`], as JSON. An unknown field is an error, which suggests the nearest known name.
    pub fn policy_json(mut self, json: impl Into<Bytes>) -> Self {
        let given = json.into();
        if given.is_empty() {
            self.draft.args.policy_json = Some(given);
            return self;
        }
        match leasehold_input::policy(&given) {
            Ok(checked) => {
                // A repeated flow is recognised by these bytes, so they change only if their meaning does.
                let value = |json: &[u8]| serde_json::from_slice::<serde_json::Value>(json).ok();
                let is_same = given == checked || value(&given) == value(&checked);
                self.draft.args.policy_json = Some(if is_same { given } else { checked.into() });
                self
            }
            Err(error) => self.refuse(error),
        }
    }

    /// Attaches a budget. The execution does not start while that is spent.
    pub fn budget(mut self, id: BudgetId) -> Self {
        self.draft.budgets.push(id);
        self
    }

    /// Attaches a quota policy. Each lease of the execution takes one of its slots.
    pub fn quota(mut self, id: QuotaPolicyId) -> Self {
        self.draft.quota = Some(id);
        self
    }

    /// Keeps the finished execution for this long, in place of its lane's retention rule. Less than a second is
    /// refused.
    pub fn keep_for(mut self, time: Duration) -> Self {
        self.draft.retention_ms = Some(u64::try_from(time.as_millis()).unwrap_or(u64::MAX));
        match leasehold_core::retention::check_age("keep_for", self.draft.retention_ms) {
            Ok(()) => self,
            Err(error) => self.refuse(error),
        }
    }

    /// Starts it no earlier than this long after its submission.
    pub fn delay(mut self, delay: Duration) -> Self {
        self.draft.delay = Some(delay);
        self
    }

    /// Starts it no earlier than this time. A value that looks like Unix seconds instead of milliseconds is refused.
    pub fn delay_until(mut self, at: TimestampMs) -> Self {
        self.draft.args.delay_until = Some(at);
        self.check("delay_until", instant_ms(at.0))
    }

    /// Ends it as `expired` this long after its submission, whether it waits or runs.
    pub fn deadline(mut self, after: Duration) -> Self {
        self.draft.deadline = Some(after);
        self
    }

    /// Ends it as `expired` at this time, whether it waits or runs.
    pub fn deadline_at(mut self, at: TimestampMs) -> Self {
        self.draft.args.execution_deadline_at = Some(at);
        self.check("deadline_at", instant_ms(at.0))
    }

    /// Sets an idempotency key. A later submit with the same key and namespace is a duplicate: it returns the first
    /// execution, and is logged if its content differs.
    ///
    /// By default the key lasts a day from the first submission, or until the end if that is later.
    /// See [`Self::keep_key`] and [`Self::refuse_different`].
    ///
    /// A key has at most 256 bytes. It also works on messages to a durable actor. If you repeat a failed `ask` with the
    /// same key, you get the original error, so use a new key to run the method again. To see how a duplicate differs
    /// from the first submit, use `send_compared`.
    pub fn idempotency_key(mut self, key: impl AsRef<str>) -> Self {
        self.draft.args.idempotency_key = Some(key.as_ref().into());
        self
    }

    /// Names the encoding of the payload, for its readers.
    pub fn payload_encoding(mut self, encoding: impl Into<Arc<str>>) -> Self {
        self.draft.args.payload_encoding = Some(encoding.into());
        self
    }

    /// Sets the trace context of the submitter. The handler extracts it as [`Trace`](crate::Trace).
    pub fn trace(mut self, trace: impl Into<Option<TraceContext>>) -> Self {
        self.draft.trace = trace.into();
        self
    }

    /// Sets the creator; the default is `client`.
    pub fn creator(mut self, creator: impl Into<Arc<str>>) -> Self {
        self.draft.args.creator_identity = creator.into();
        self
    }

    /// Sets its id, so that a submission with an unknown outcome can be repeated. An idempotency key then finds
    /// duplicates only in the partition of this id.
    pub fn execution_id(mut self, id: ExecutionId) -> Self {
        self.draft.given_id = Some(id);
        self
    }

    /// Sends the submission, and returns once it is stored.
    ///
    /// # Errors
    ///
    /// A validation error such as `invalid_input` for an invalid option, or a retryable error during an outage.
    pub async fn send(self) -> EngineResult<T> {
        let submitted = submit(&self.target, self.draft).await?;
        Ok((self.respond)(self.target, submitted))
    }

    /// Sends it, and names the parts in which a duplicate differs from the existing execution:
    /// `kind`, `payload`, `lane` or `policy`. If retention has removed that execution, the only part is `unknown`.
    ///
    /// # Errors
    ///
    /// As [`Self::send`].
    pub async fn send_compared(self) -> EngineResult<(T, Vec<&'static str>)> {
        let Self { target, draft, respond } = self;
        let submitted = submit(&target, draft.clone()).await?;
        let differs =
            if submitted.duplicate { compare(&*target, submitted.execution_id, draft).await? } else { Vec::new() };
        Ok((respond(target, submitted), differs))
    }
}

impl<T: 'static> IntoFuture for Submission<T> {
    type Output = EngineResult<T>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        self.send().boxed()
    }
}

/// Sends one submission. One with an ordered key goes through the outbox of its mailbox, which keeps the order.
async fn submit(target: &Arc<dyn Target>, draft: Draft) -> EngineResult<Submitted> {
    // If a live actor submits, its stored state must be durable first.
    super::target::after_stored_state().await?;
    // The review keeps what is needed to warn about mistakes once the response has arrived.
    let review = Review::of(&draft);
    let created = match draft.destination() {
        None => target.create(draft).await,
        Some(to) => {
            let sender = target.clone();
            let bytes = draft.args.input_payload.len();
            let send = move |drafts| {
                let sender = sender.clone();
                async move { sender.create_batch(drafts).await }.boxed()
            };
            target.outboxes().tasks.push(to, draft, bytes, send).await
        }
    };
    review.judge(&**target, created).await
}

/// The most executions in one batch.
const BATCH_MAX: usize = 500;

/// Sends submissions in batches. After a temporary error for a mailbox, its submissions in later batches fail too, so
/// that they cannot overtake a retry.
pub(super) async fn submit_many(
    target: &dyn Target,
    submissions: impl Iterator<Item = Draft>,
) -> Vec<EngineResult<Submitted>> {
    if let Err(error) = super::target::after_stored_state().await {
        return submissions.map(|_| Err(error.clone())).collect();
    }

    let mut submissions = submissions.peekable();
    let mut answers = Vec::with_capacity(submissions.size_hint().0);
    // The mailboxes for which a send has failed temporarily, each with the error for its later submissions.
    let mut held = HashMap::new();
    while submissions.peek().is_some() {
        let mut batch: Vec<_> = submissions.by_ref().take(BATCH_MAX).collect();
        for draft in batch.iter_mut().filter(|draft| draft.refused.is_none()) {
            draft.refused = draft.destination().and_then(|to| held.get(&to).cloned());
        }

        let reviews: Vec<_> = batch.iter().map(|draft| (Review::of(draft), draft.destination())).collect();
        for ((review, to), created) in reviews.into_iter().zip(target.create_batch(batch).await) {
            if let Some((to, error)) = to.zip(held_back(std::slice::from_ref(&created))) {
                held.entry(to).or_insert(error);
            }
            answers.push(review.judge(target, created).await);
        }
    }
    answers
}
