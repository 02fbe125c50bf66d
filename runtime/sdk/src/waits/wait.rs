//! Defines [`Wait`], with which a handler says which signals it waits for, for how long, and how the senders learn
//! where to send them.

use crate::worker::HandlerError;
use leasehold_core::approval::SUBJECT_BYTES_MAX;
use leasehold_core::command::fitted;
use leasehold_core::ids::{ExecutionId, WaitpointId};
use leasehold_core::record::{SuspendDetails, SuspensionReason, TimeoutBehavior};
use leasehold_core::suspension::{CompositeBody, CountKind, ResumeCondition, SignalMatcher};
use leasehold_core::time::TimestampMs;
use leasehold_core::token::WaitpointToken;
use std::future::Future;
use std::time::Duration;

/// A waitpoint with its token, which a client's `signal` needs. `Debug` does not show the token.
///
/// ```
/// # use leasehold_sdk::{Issued, Steps, Wait};
/// # async fn start_encoder(_: &Issued) -> anyhow::Result<()> { Ok(()) }
/// # async fn example(steps: Steps) -> anyhow::Result<()> {
/// // The encoder's callback passes the waitpoint to `client.signal`.
/// let wait = Wait::callback().telling(async |waitpoints: Vec<Issued>| start_encoder(&waitpoints[0]).await);
/// steps.wait("encoded", wait).await?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Issued {
    /// The execution that waits.
    pub execution_id: ExecutionId,
    /// The waitpoint to send signals to.
    pub waitpoint_id: WaitpointId,
    /// The key by which conditions refer to the waitpoint.
    pub waitpoint_key: String,
    /// The token that senders of signals must present.
    pub token: WaitpointToken,
}

impl Issued {
    /// Lists all waitpoints of a suspension, the primary one first.
    pub(super) fn all(execution_id: ExecutionId, details: SuspendDetails) -> Vec<Self> {
        let all = std::iter::once(details.primary).chain(details.additional_waitpoints);
        let issued = all.map(|issued| Self {
            execution_id,
            waitpoint_id: issued.waitpoint_id,
            waitpoint_key: issued.waitpoint_key.as_ref().to_owned(),
            token: issued.waitpoint_token,
        });
        issued.collect()
    }
}

/// Passes the waitpoints of a wait on to those who answer. [`Wait::telling`] makes one from a function.
pub trait Tell: Send {
    /// True if the implementation notifies anyone.
    const TELLS: bool;

    /// Tells of all waitpoints of a wait.
    fn tell(self, issued: Vec<Issued>) -> impl Future<Output = Result<(), HandlerError>> + Send;
}

/// The [`Tell`] that notifies nobody. Senders get their tokens in another way.
#[derive(Clone, Copy, Debug)]
pub struct Silent;

impl Tell for Silent {
    const TELLS: bool = false;

    async fn tell(self, _: Vec<Issued>) -> Result<(), HandlerError> {
        Ok(())
    }
}

/// The [`Tell`] that calls the function of [`Wait::telling`].
#[derive(Clone, Copy, Debug)]
pub struct Telling<F>(F);

impl<F, Fut, E> Tell for Telling<F>
where
    F: FnOnce(Vec<Issued>) -> Fut + Send,
    Fut: Future<Output = Result<(), E>> + Send,
    E: Into<HandlerError>,
{
    const TELLS: bool = true;

    fn tell(self, issued: Vec<Issued>) -> impl Future<Output = Result<(), HandlerError>> + Send {
        let told = (self.0)(issued);
        async move { told.await.map_err(Into::into) }
    }
}

/// The time at which a wait times out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Timeout {
    After(Duration),
    At(TimestampMs),
}

impl Timeout {
    pub(super) fn at(self, now: TimestampMs) -> TimestampMs {
        match self {
            Self::After(time) => now.plus(u64::try_from(time.as_millis()).unwrap_or(u64::MAX)),
            // The engine refuses a time that is long past.
            Self::At(at) => at.max(now),
        }
    }
}

/// The condition that ends the wait.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Condition {
    /// A signal at the step's own waitpoint.
    Single,
    /// Signals from this many different senders at the step's own waitpoint.
    Sources(u32),
    /// Signals at this many of the waitpoints with these keys.
    Waitpoints(u32, Vec<String>),
    /// Only the timeout ends the wait.
    Time,
    /// Only an operator ends the wait.
    Operator,
}

/// A handler's wait: its condition, its timeout and the notification of senders.
///
/// ```
/// # use leasehold_sdk::{Steps, Wait};
/// async fn review(title: String, steps: Steps) -> anyhow::Result<bool> {
///     // Approve it in the dashboard, or with `client.approve(task.id(), "editor", "ann")`.
///     let vote = steps.wait("editor", Wait::approval().subject(title)).await?;
///     Ok(vote.is_approved())
/// }
/// ```
#[derive(Clone, Debug)]
#[must_use = "a wait does nothing until it is passed to `steps.wait`"]
pub struct Wait<T = Silent> {
    condition: Condition,
    /// The name that a signal must have to count.
    name: Option<String>,
    pub(super) reason: SuspensionReason,
    pub(super) timeout: Option<(Timeout, TimeoutBehavior)>,
    pub(super) resume_delay_ms: Option<u64>,
    pub(super) subject: Option<String>,
    pub(super) until_rejected: bool,
    pub(super) tell: T,
}

impl Wait {
    fn new(condition: Condition, reason: SuspensionReason) -> Self {
        Self {
            condition,
            name: None,
            reason,
            timeout: None,
            resume_delay_ms: None,
            subject: None,
            until_rejected: false,
            tell: Silent,
        }
    }

    /// Waits for one signal, at a waitpoint with the name of the step.
    pub fn signal() -> Self {
        Self::new(Condition::Single, SuspensionReason::WaitingForSignal)
    }

    /// Waits for the response of another service, such as a webhook, at a waitpoint with the name of the step.
    pub fn callback() -> Self {
        Self::new(Condition::Single, SuspensionReason::WaitingForCallback)
    }

    /// Waits for the first vote, at a waitpoint with the name of the step. A rejection ends the wait too, so check
    /// [`Resumed::is_approved`](super::Resumed::is_approved).
    ///
    /// A repeated vote counts once. A signal with another name than `approved` or `rejected` ends the wait as neither.
    pub fn approval() -> Self {
        Self::new(Condition::Single, SuspensionReason::WaitingForApproval)
    }

    /// Waits until `n` of these approvers have voted `approved`. Each approver has a waitpoint and a token, so that
    /// nobody votes for another. Rejections count only with [`Self::until_rejected`].
    ///
    /// Other signals are ignored. Someone who has rejected can still approve later.
    pub fn quorum<K: Into<String>>(n: u32, approvers: impl IntoIterator<Item = K>) -> Self {
        let keys = approvers.into_iter().map(Into::into).collect();
        Self::new(Condition::Waitpoints(n, keys), SuspensionReason::WaitingForApproval).named(super::resumed::APPROVED)
    }

    /// Waits for signals of `n` different senders, at one waitpoint with the name of the step. Whoever has the token
    /// can name any sender.
    pub fn sources(n: u32) -> Self {
        Self::new(Condition::Sources(n), SuspensionReason::WaitingForSignal)
    }

    /// Waits for a signal at any one of these waitpoints.
    pub fn any_of<K: Into<String>>(keys: impl IntoIterator<Item = K>) -> Self {
        Self::some_of(1, keys)
    }

    /// Waits for a signal at each of these waitpoints.
    pub fn all_of<K: Into<String>>(keys: impl IntoIterator<Item = K>) -> Self {
        let keys: Vec<String> = keys.into_iter().map(Into::into).collect();
        Self::some_of(u32::try_from(keys.len()).unwrap_or(u32::MAX), keys)
    }

    /// Waits for signals at `n` of these waitpoints.
    pub fn some_of<K: Into<String>>(n: u32, keys: impl IntoIterator<Item = K>) -> Self {
        let keys = keys.into_iter().map(Into::into).collect();
        Self::new(Condition::Waitpoints(n, keys), SuspensionReason::WaitingForSignal)
    }

    /// Waits until a time, and ends as [`super::How::TimedOut`].
    pub fn until(at: TimestampMs) -> Self {
        let mut wait = Self::new(Condition::Time, SuspensionReason::StepBoundary);
        wait.timeout = Some((Timeout::At(at), TimeoutBehavior::AutoResumeWithTimeoutSignal));
        wait
    }

    /// Waits for a duration, and ends as [`super::How::TimedOut`].
    pub fn pause(time: Duration) -> Self {
        let mut wait = Self::until(TimestampMs(0));
        wait.timeout = Some((Timeout::After(time), TimeoutBehavior::AutoResumeWithTimeoutSignal));
        wait
    }

    /// Waits until an operator resumes the execution, and ends as [`super::How::Overridden`].
    pub fn operator() -> Self {
        Self::new(Condition::Operator, SuspensionReason::WaitingForOperatorReview)
    }

    /// Sets a function that passes the waitpoints to the senders of signals, for example by mailing links.
    ///
    /// It is called once, while the worker still holds the lease. If the worker crashes before the execution is
    /// suspended, the next worker calls it again with the same waitpoints, and signals that have arrived still count.
    ///
    /// If the function fails, the waitpoints are closed. With one waitpoint, that is a failed try of the step.
    /// A wait with several starts again after five seconds, with new waitpoints.
    ///
    /// With one waitpoint, the function counts toward the task's timeout and the quota's concurrency, and the workflow
    /// does not continue until it returns. With several, it counts toward neither, and the workflow continues about 5 s
    /// after the wait ends even if the function is still running. If the handler drops such a wait while the function
    /// runs, the execution waits anyway, so use the wait's own timeout. After a crash, the function is not called again
    /// if the wait has ended.
    pub fn telling<F, Fut, E>(self, tell: F) -> Wait<Telling<F>>
    where
        F: FnOnce(Vec<Issued>) -> Fut + Send,
        Fut: Future<Output = Result<(), E>> + Send,
        E: Into<HandlerError>,
    {
        let Self { condition, name, reason, timeout, resume_delay_ms, subject, until_rejected, tell: Silent } = self;
        Wait { condition, name, reason, timeout, resume_delay_ms, subject, until_rejected, tell: Telling(tell) }
    }
}

impl<T> Wait<T> {
    /// Only signals of this name count.
    pub fn named(mut self, name: impl Into<String>) -> Self {
        self.name = Some(name.into());
        self
    }

    /// Also ends a [quorum](Wait::quorum) once so many have voted `rejected` that it cannot be reached.
    ///
    /// It then ends as a rejected [approval](Wait::approval) does, so check
    /// [`Resumed::is_approved`](super::Resumed::is_approved).
    ///
    /// Each approver's first vote is then final.
    pub const fn until_rejected(mut self) -> Self {
        self.until_rejected = true;
        self
    }

    /// Sets a timeout, counted from the start of the wait. `behavior` decides what happens to the execution. Only
    /// `AutoResumeWithTimeoutSignal` lets the handler continue.
    pub fn timeout(mut self, after: Duration, behavior: TimeoutBehavior) -> Self {
        self.timeout = Some((Timeout::After(after), behavior));
        self
    }

    /// Like [`Self::timeout`], with an absolute time.
    pub fn timeout_at(mut self, at: TimestampMs, behavior: TimeoutBehavior) -> Self {
        self.timeout = Some((Timeout::At(at), behavior));
        self
    }

    /// Sets the reason that operators see for the suspended execution.
    pub fn because(mut self, reason: SuspensionReason) -> Self {
        self.reason = reason;
        self
    }

    /// Shows approvers what they decide, as text or JSON. More than 4,096 bytes are shortened.
    ///
    /// An approver needs an API key with the scope `payloads` to see it.
    pub fn subject(mut self, subject: impl AsRef<str>) -> Self {
        self.subject = Some(fitted(subject.as_ref(), SUBJECT_BYTES_MAX)).filter(|subject| !subject.is_empty());
        self
    }

    /// Delays the handler's next run by this time after the wait has ended.
    pub fn resume_delay(mut self, delay: Duration) -> Self {
        self.resume_delay_ms = Some(u64::try_from(delay.as_millis()).unwrap_or(u64::MAX));
        self
    }

    /// Returns the keys of the waitpoints, the primary one first, and the condition that ends the wait. `step` is the
    /// only key, unless the wait names its own.
    pub(super) fn keys_and_condition(&self, step: &str) -> (Vec<String>, ResumeCondition) {
        let matcher = self.name.clone().map(SignalMatcher::ByName);
        let own = || vec![step.to_owned()];
        let count = |n: u32, count_kind: CountKind, waitpoints: Vec<String>| {
            let body = CompositeBody::Count { n, count_kind, matcher: matcher.clone(), waitpoints };
            ResumeCondition::Composite(body)
        };
        match &self.condition {
            Condition::Single => {
                let matcher = matcher.clone().unwrap_or(SignalMatcher::Wildcard);
                (own(), ResumeCondition::Single { waitpoint_key: step.to_owned(), matcher })
            }
            Condition::Sources(n) => (own(), count(*n, CountKind::DistinctSources, own())),
            Condition::Waitpoints(n, keys) => (keys.clone(), count(*n, CountKind::DistinctWaitpoints, keys.clone())),
            Condition::Time => (own(), ResumeCondition::TimeoutOnly),
            Condition::Operator => (own(), ResumeCondition::OperatorOnly),
        }
    }
}
