//! Ends feeds and long calls when their caller's key is revoked, or its token expires.

use crate::access::Access;
use crate::caller::Caller;
use futures::future::{self, BoxFuture};
use futures::{FutureExt, stream};
use leasehold_contract::{EngineError, EngineResult, Feed};
use std::convert::Infallible;

/// The repeated check of one caller.
pub(crate) struct Watch {
    access: Access,
    caller: Caller,
    due: BoxFuture<'static, ()>,
}

impl Watch {
    pub fn new(access: &Access, caller: &Caller) -> Self {
        Self { access: access.clone(), caller: caller.clone(), due: future::ready(()).boxed() }
    }

    fn check(&mut self) -> BoxFuture<'_, EngineResult<()>> {
        Box::pin(async move {
            self.due = match self.access.recheck(&self.caller).await? {
                Some(at) => self.access.0.clock.sleep_until(at),
                None => future::pending().boxed(),
            };
            Ok(())
        })
    }

    /// Waits for a future. While a check is due the future rests, so nothing reaches a caller who is overdue.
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

    /// Returns a feed whose last item is the refusal, if one comes.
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
    /// Waits until the caller's credentials have ended, and returns the refusal. For some callers it never ends.
    pub async fn lapsed(&self, caller: &Caller) -> EngineError {
        let Err(error) = Watch::new(self, caller).during(future::pending::<Infallible>()).await;
        error
    }
}
