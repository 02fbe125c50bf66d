//! Makes the engine calls that a wait for signals needs, and converts their errors into a [`Halt`].

use super::Halt;
use crate::worker::Coded;
use leasehold_contract::{Engine, EngineError, EngineResult, SuspendArgs, SuspendOutcome, SuspensionView};
use leasehold_core::record::TimeoutBehavior;
use leasehold_core::time::TimestampMs;
use leasehold_fleet::{Fault, SuspendError};
use std::time::Duration;

/// If a task's signals cannot be decoded, the worker waits this long before it gives the task back.
const UNDECODED_PAUSE: Duration = Duration::from_secs(5);

/// The time between two checks whether a wait has ended while the function of `Wait::telling` is still running.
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

    /// Suspends the execution, or reports that notifying the senders of signals has started, succeeded or failed. See
    /// `suspend.rs`.
    pub async fn suspend(&self, args: SuspendArgs) -> Result<SuspendOutcome, Halt> {
        self.0.suspend_anew(args).await.map_err(|error| match error {
            SuspendError::Refused(error) => self.halt(&error),
            misused => Halt::Misused(misused.to_string()),
        })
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
}
