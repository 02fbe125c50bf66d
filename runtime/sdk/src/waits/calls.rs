//! Makes the engine calls that a wait for signals needs, and converts their errors into a [`Halt`].
//!
//! A wait *notifies* the senders of its signals if it has a `Wait::telling` function. Its *pointer* is a text that is
//! stored with the suspension, by which a later run recognises the wait. Its *subject* is what approvers see.

use super::Halt;
use crate::worker::Coded;
use leasehold_contract::{
    CloseWaitpoint, Engine, EngineError, EngineResult, GiveUp, PendingWaitpoint, ResumeExecution, SuspendArgs,
    SuspendOutcome, SuspensionView,
};
use leasehold_core::ids::WaitpointId;
use leasehold_core::record::{ResumeTrigger, TimeoutBehavior};
use leasehold_core::suspension::note::Notification;
use leasehold_core::time::TimestampMs;
use leasehold_fleet::{Fault, SuspendError};
use std::time::Duration;

/// The time before a task is given back whose signals cannot be decoded.
const UNDECODED_PAUSE: Duration = Duration::from_secs(5);

/// The time between two checks whether a wait has ended during its notification.
const END_CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// The engine operations that a wait calls. Each is repeated during an outage, while the lease lasts.
pub(crate) struct WaitCalls(pub Coded);

pub(super) fn ms(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

impl WaitCalls {
    fn engine(&self) -> &dyn Engine {
        self.0.engine().engine()
    }

    /// Converts an engine error. It counts as retryable if it says so itself, or if the server is unreachable.
    fn halt(&self, error: &EngineError) -> Halt {
        Halt::of(error, error.is_retryable() || self.0.engine().fault(error) == Fault::Outage)
    }

    /// Makes a call, and repeats it during an outage.
    async fn call<T, F: Future<Output = EngineResult<T>>>(&self, call: impl FnMut() -> F) -> Result<T, Halt> {
        self.0.repeat(call).await.map_err(|error| self.halt(&error))
    }

    /// Returns the engine's current time.
    pub async fn now(&self) -> Result<TimestampMs, Halt> {
        self.call(|| self.engine().server_time_ms()).await
    }

    /// Generates an id.
    pub fn uuid(&self) -> uuid::Uuid {
        self.0.engine().entropy().uuid()
    }

    /// Reads and decodes the execution's last suspension. If the codec cannot decode it, ends the run instead.
    pub async fn read_suspension(&self) -> Result<Option<SuspensionView>, Halt> {
        let mut last = self.call(|| self.engine().read_suspension(self.0.execution_id())).await?;
        if let Some(last) = &mut last
            && let Err(error) = self.0.codec.open_suspension(last).await
        {
            // Returning a `Halt` would use up a retry, so give the task back instead.
            self.0.show(&error.to_string()).await;
            self.0.engine().clock().sleep(UNDECODED_PAUSE).await;
            match self.0.leave().await {}
        }
        Ok(last)
    }

    /// Encodes a pointer that holds the values of earlier waits.
    pub fn encode(&self, pointer: String) -> Result<String, Halt> {
        self.0.codec.encoder(self.engine(), || self.0.fence()).text(pointer).map_err(|error| self.halt(&error))
    }

    /// Returns false if a retry or a replay has made a suspension obsolete.
    pub async fn still_applies(&self, last: &SuspensionView) -> Result<bool, Halt> {
        self.call(|| last.still_applies(self.engine(), self.0.execution_id())).await
    }

    /// Creates a waitpoint ahead of its suspension, so that its token can be sent out first.
    pub async fn create_waitpoint(&self, key: String, expires_in: Duration) -> Result<PendingWaitpoint, Halt> {
        let handle = self.0.handle();
        self.call(|| self.engine().create_waitpoint(&handle, key.clone(), ms(expires_in))).await
    }

    pub async fn close_waitpoint(&self, waitpoint_id: WaitpointId) -> Result<(), Halt> {
        let close =
            || CloseWaitpoint { execution_id: self.0.execution_id(), waitpoint_id, because: GiveUp::Abandonment };
        self.call(|| self.engine().close_waitpoint(close())).await.map(drop)
    }

    /// Suspends the execution. If an older server refuses the `subject`, tries again without it.
    pub async fn suspend(&self, args: SuspendArgs, subject: Option<&str>) -> Result<SuspendOutcome, Halt> {
        let answer = match subject {
            None => self.0.suspend_anew(args).await,
            Some(subject) => match self.0.suspend_anew(args.clone().with_subject(subject)).await {
                Err(SuspendError::Refused(error)) if self.0.engine().fault(&error) == Fault::Content => {
                    let warn =
                        || tracing::warn!(%error, "approvers will not see this wait's `subject`; upgrade the server");
                    self.0.suspend(args).await.inspect(|_| warn())
                }
                answer => answer,
            },
        };
        answer.map_err(|error| self.suspend_failed(error))
    }

    /// Opens a suspension and keeps the lease. Returns `None` if the server or its store format is too old for that.
    pub async fn start_notification(
        &self,
        mut args: SuspendArgs,
        subject: Option<&str>,
    ) -> Result<Option<SuspendOutcome>, Halt> {
        if let Some(subject) = subject {
            args = args.with_subject(subject);
        }
        match self.0.suspend_anew(args.with_notification(Notification::Started)).await {
            // If the arguments are invalid for another reason, the fallback reports that.
            Err(SuspendError::Refused(error)) if self.0.engine().fault(&error) == Fault::Content => Ok(None),
            answer => answer.map(Some).map_err(|error| self.suspend_failed(error)),
        }
    }

    /// Returns once the open suspension has closed or reached a timeout that ends it.
    pub async fn wait_ended(&self) {
        loop {
            self.0.engine().clock().sleep(END_CHECK_INTERVAL).await;
            match self.has_wait_ended().await {
                Ok(true) => return,
                Ok(false) => {}
                Err(error) => tracing::debug!(%error, "cannot check whether a wait has ended; trying again"),
            }
        }
    }

    /// Checks once whether the suspension has ended. A timeout that only escalates does not end it.
    async fn has_wait_ended(&self) -> EngineResult<bool> {
        let open = self.engine().read_suspension(self.0.execution_id()).await?.filter(|last| last.closed.is_none());
        let Some(open) = open else { return Ok(true) };
        let Some(timeout) = open.timeout.filter(|timeout| timeout.behavior != TimeoutBehavior::Escalate) else {
            return Ok(false);
        };
        Ok(timeout.at <= self.engine().server_time_ms().await?)
    }

    fn suspend_failed(&self, error: SuspendError) -> Halt {
        match error {
            SuspendError::Refused(error) => self.halt(&error),
            misused => Halt::Misused(misused.to_string()),
        }
    }

    /// Resumes the execution after a pause, so that its wait begins anew. Ignores one that was resumed meanwhile.
    pub async fn begin_anew(&self, pause: Duration) -> Result<(), Halt> {
        let execution_id = self.0.execution_id();
        let resume = ResumeExecution { execution_id, trigger: ResumeTrigger::AutoResume, resume_delay_ms: ms(pause) };
        loop {
            match self.engine().resume_execution(resume.clone()).await {
                // The call has no fence, so it is retried only if it certainly had no effect.
                Err(error) if error.code() == "resource_exhausted" => {
                    self.0.engine().clock().sleep(Duration::from_secs(1)).await;
                }
                Err(error) if error.code() != "execution_not_suspended" => return Err(self.halt(&error)),
                _ => return Ok(()),
            }
        }
    }
}
