//! Ends feeds and long calls when their caller's key is revoked, or its token expires.
//!
//! Credentials are checked when a request arrives, but a feed can stay open for hours afterwards.

use crate::access::Access;
use crate::caller::Caller;
use futures::future::{self, BoxFuture};
use futures::{FutureExt, stream};
use leasehold_contract::{EngineError, EngineResult, Feed};
use std::convert::Infallible;

/// Checks a caller's credentials again whenever the result of the last check is no longer trusted.
pub(crate) struct Watch {
    access: Access,
    caller: Caller,
    /// Completes when the next check is due.
    due: BoxFuture<'static, ()>,
}

impl Watch {
    pub fn new(access: &Access, caller: &Caller) -> Self {
        Self { access: access.clone(), caller: caller.clone(), due: future::ready(()).boxed() }
    }

    /// Checks the credentials now, and schedules the next check.
    fn check(&mut self) -> BoxFuture<'_, EngineResult<()>> {
        Box::pin(async move {
            self.due = match self.access.recheck(&self.caller).await? {
                Some(at) => self.access.0.clock.sleep_until(at),
                None => future::pending().boxed(),
            };
            Ok(())
        })
    }

    /// Awaits a future, and fails if the credentials become invalid first. The future is not polled during a check, so
    /// a revoked caller receives nothing even if the check is slow.
    pub async fn during<T>(&mut self, mut wait: impl Future<Output = T> + Unpin) -> EngineResult<T> {
        loop {
            tokio::select! {
                biased;
                () = &mut self.due => {}
                done = &mut wait => return Ok(done),
            }
            self.check().await?;
        }
    }

    /// Wraps a feed so that it ends with the denial if the credentials become invalid.
    pub fn over<T: Send + 'static>(self, feed: Feed<T>) -> Feed<T> {
        Feed::new(stream::unfold(Some((self, feed)), |open| async {
            let (mut watch, mut feed) = open?;
            match watch.during(stream::StreamExt::next(&mut feed)).await {
                Ok(item) => Some((item?, Some((watch, feed)))),
                Err(error) => {
                    watch.access.note_denial(&error, &watch.caller, "feed");
                    Some((Err(error), None))
                }
            }
        }))
    }
}

impl Access {
    /// Waits until the caller's credentials become invalid, and returns the denial. For some callers it never returns.
    pub async fn lapsed(&self, caller: &Caller) -> EngineError {
        let Err(error) = Watch::new(self, caller).during(future::pending::<Infallible>()).await;
        error
    }
}
