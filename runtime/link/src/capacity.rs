//! Limits the calls, bytes and open requests ([standing questions](crate)) in flight on one connection to another node.
//!
//! Without limits, requests to a slow or frozen node would pile up in memory. Each [`Pool`] of open requests has its
//! own limit, so that one use of the connection cannot lock out another.

use crate::{CALL_BYTES_MAX, Endpoint, Failure, Limit};
use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, TryAcquireError};

/// The capacity that a standing question uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pool {
    /// The requests that keep the cluster working, such as pings and moves. They have no limit, because an application
    /// cannot add to them.
    Cluster,
    /// The application's requests that wait for something, up to [`QUESTIONS_MAX`].
    Requests,
    /// The application's subscriptions, up to [`SUBSCRIPTIONS_MAX`].
    Subscriptions,
}

/// The free capacity of a channel. Waiting calls get it in the order of their arrival.
pub(crate) struct Capacity {
    calls: Arc<Semaphore>,
    bytes: Arc<Semaphore>,
    questions: Arc<Semaphore>,
    subscriptions: Arc<Semaphore>,
}

/// The capacity that one request uses. It is released when the last clone is dropped.
#[derive(Clone)]
pub(crate) struct Permit {
    _permits: Option<Arc<(OwnedSemaphorePermit, Option<OwnedSemaphorePermit>)>>,
}

impl Capacity {
    pub fn new() -> Self {
        let free = |limit: Limit| Arc::new(Semaphore::new(limit.max()));
        Self {
            calls: free(Limit::Calls),
            bytes: free(Limit::CallBytes),
            questions: free(Limit::Requests),
            subscriptions: free(Limit::Subscriptions),
        }
    }

    /// Takes the capacity for a call, waiting for at most `wait`.
    pub async fn for_call(&self, bytes: usize, endpoint: &Endpoint, wait: Duration) -> Result<Permit, Failure> {
        // A request over the limit takes all of it, so it can still go alone.
        let bytes = bytes.min(CALL_BYTES_MAX) as u32;
        // Try without waiting first, which needs no timer.
        if let Ok(call) = self.calls.clone().try_acquire_owned()
            && let Ok(bytes) = self.bytes.clone().try_acquire_many_owned(bytes)
        {
            return Ok(Permit::new(call, Some(bytes)));
        }

        let mut awaited = Limit::Calls;
        let take = async {
            let call = self.calls.clone().acquire_owned().await.ok()?;
            awaited = Limit::CallBytes;
            Some(Permit::new(call, Some(self.bytes.clone().acquire_many_owned(bytes).await.ok()?)))
        };
        let taken = endpoint.within(wait, take).await;
        taken.ok_or(Failure::Crowded(awaited))?.ok_or_else(Failure::reset)
    }

    /// Takes the capacity for a standing question. It does not wait, because other questions can stay open for long.
    pub fn for_question(&self, pool: Pool) -> Result<Permit, Failure> {
        let (free, limit) = match pool {
            Pool::Cluster => return Ok(Permit { _permits: None }),
            Pool::Requests => (&self.questions, Limit::Requests),
            Pool::Subscriptions => (&self.subscriptions, Limit::Subscriptions),
        };
        match free.clone().try_acquire_owned() {
            Ok(question) => Ok(Permit::new(question, None)),
            Err(TryAcquireError::NoPermits) => Err(Failure::Crowded(limit)),
            Err(TryAcquireError::Closed) => Err(Failure::reset()),
        }
    }

    /// Fails all calls that are waiting for capacity.
    pub fn close(&self) {
        for semaphore in [&self.calls, &self.bytes, &self.questions, &self.subscriptions] {
            semaphore.close();
        }
    }
}

impl Permit {
    fn new(count: OwnedSemaphorePermit, bytes: Option<OwnedSemaphorePermit>) -> Self {
        Self { _permits: Some(Arc::new((count, bytes))) }
    }

    /// Keeps the permit taken while `body` is queued. Otherwise cancelled calls to a frozen peer would pile up.
    pub fn attach(&self, body: Bytes) -> Bytes {
        // The bytes own a clone of the permit, which is dropped when HTTP/2 has sent or discarded them.
        struct Placed {
            body: Bytes,
            _place: Permit,
        }
        impl AsRef<[u8]> for Placed {
            fn as_ref(&self) -> &[u8] {
                &self.body
            }
        }
        Bytes::from_owner(Placed { body, _place: self.clone() })
    }
}
