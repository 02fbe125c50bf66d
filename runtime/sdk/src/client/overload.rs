//! Retries the calls that an engine in this process refuses for overload. `HttpEngine` does the same for a server.
//!
//! When its node is busy, the embedded `Client` retries these calls for 30 s: submits, flows, messages, signals,
//! `cancel`, `inspect`, `status`, `result` and `search`. It does not retry a submit if you have since sent a newer one
//! with the same key, because the older submit could then replace the newer one. `local.rs` applies that rule.

use super::target::{Target, after_stored_state};
use futures::future::BoxFuture;
use leasehold_backend::Clock;
use leasehold_contract::retry::{Backoff, Timer, is_overload};
use leasehold_contract::{EngineError, EngineResult};
use std::time::Duration;

/// A client's clock, for the retry rules.
pub(super) struct ClockTimer<'c>(pub &'c dyn Clock);

impl Timer for ClockTimer<'_> {
    fn now(&self) -> Duration {
        self.0.monotonic()
    }

    fn sleep(&self, time: Duration) -> BoxFuture<'_, ()> {
        Box::pin(self.0.sleep(time))
    }
}

/// Makes a call, and repeats it with a backoff while the engine refuses it for overload, up to the target's limit.
pub(super) async fn retrying<T, F: Future<Output = EngineResult<T>>>(
    target: &dyn Target,
    call: impl Fn() -> F,
) -> EngineResult<T> {
    retrying_if(target, is_overload, call).await
}

/// Like [`retrying`], for the errors for which `is_retried` returns true.
pub(super) async fn retrying_if<T, F: Future<Output = EngineResult<T>>>(
    target: &dyn Target,
    is_retried: impl Fn(&EngineError) -> bool,
    call: impl Fn() -> F,
) -> EngineResult<T> {
    // A call from a live actor must not reveal an update of its stored state that a crash could still lose.
    after_stored_state().await?;
    let mut backoff = Backoff::new(target.overload_limit());
    loop {
        let error = match call().await {
            Err(error) if is_retried(&error) => error,
            result => return result,
        };
        if !backoff.wait(&ClockTimer(target.clock()), error.retry_after_ms()).await {
            return Err(error);
        }
    }
}
