//! Repeats an upload to or a download from the codec's object storage if it gets no response. One lost request could
//! otherwise hold a task for ever.
//!
//! A hung transfer looks the same as a slow one. So the earlier requests keep running, and the first success wins.

use super::envelope::{BoxError, Codec, Store, hex_digest};
use crate::worker::{Coded, TRANSFERRING};
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use leasehold_core::time::TimestampMs;
use leasehold_macros::async_impl;
use std::sync::Arc;
use std::time::Duration;

/// The wait before the second request.
const PATIENCE: Duration = Duration::from_mins(1);

/// An upload gets one more second for this many bytes.
const BYTES_PER_SECOND: u64 = 64 << 10;

/// Each wait is this many times longer than the last, because the requests may share a slow link.
const GROWTH: u32 = 4;

/// The time for which the other requests of a finished upload may continue.
const LEFTOVER_TIME: Duration = Duration::from_hours(1);

type Request<T> = BoxFuture<'static, Result<T, BoxError>>;

/// The open requests of one transfer. Each ends with its result, except that a repeat that fails ends with `None`.
type Requests<T> = FuturesUnordered<BoxFuture<'static, Option<Result<T, BoxError>>>>;

impl Codec {
    /// Sets the store of large values. An upload or download that gets no response is sent again.
    ///
    /// A transfer never fails just because it is slow. If the object storage has not responded after 60 seconds, the
    /// SDK sends the request again and keeps the first one running. Whichever succeeds first is used. For an upload,
    /// the SDK waits one second longer for each 64 KiB. It waits four times as long before each further repeat.
    /// Meanwhile, `leasehold explain` shows `codec_failing`. List and delete requests are not repeated.
    ///
    /// With a custom `Store`, cancelling the slower upload could truncate the object. So the SDK lets it run for up to
    /// another hour, unless the process exits first.
    ///
    /// Waiting for object storage does not count toward a task's `timeout`. Once half of the timeout has passed, the
    /// worker repeats an unanswered request after only 5 seconds by default (a sixth of its lease). If the object
    /// storage has still not responded one lease period (30 s by default) after the task's timeout, the lease expires
    /// and the task runs again, as it would after a crash.
    ///
    /// When a task is cancelled or loses its lease, the worker stops waiting for the transfer and frees the slot. If it
    /// was uploading a step's result, it first tries the upload once more, because the step's undo can run only if the
    /// step is stored.
    ///
    /// If one request contains several large values, such as the results of parallel steps, the SDK transfers up to 16
    /// at once. To limit memory use, it uploads fewer at once if they would exceed about 32 MiB together.
    ///
    /// Payloads that you build with `into_spec` are never moved to object storage.
    #[must_use]
    pub fn store(mut self, store: impl Store) -> Self {
        Arc::make_mut(&mut self.0).store = Some((Arc::new(Hedged(Arc::new(store))), hex_digest));
        self
    }
}

/// Wraps a store so that its uploads and downloads are repeated.
struct Hedged(Arc<dyn Store>);

#[async_impl]
impl Store for Hedged {
    async fn put(&self, name: &str, data: Bytes) -> Result<(), BoxError> {
        let request = || {
            let store = self.0.clone();
            let name = name.to_owned();
            let data = data.clone();
            async move { store.put(&name, data).await }.boxed()
        };
        let patience = PATIENCE + Duration::from_secs(data.len() as u64 / BYTES_PER_SECOND);
        let mut open = Requests::new();
        let result = transfer(&mut open, patience, &request).await;

        // Dropping a write halfway could truncate the object, in a store that writes in place.
        if !open.is_empty() {
            tokio::spawn(tokio::time::timeout(LEFTOVER_TIME, open.count()));
        }
        result
    }

    async fn get(&self, name: &str) -> Result<Bytes, BoxError> {
        let request = || {
            let store = self.0.clone();
            let name = name.to_owned();
            async move { store.get(&name).await }.boxed()
        };
        transfer(&mut Requests::new(), PATIENCE, &request).await
    }

    async fn list(&self) -> Result<Vec<(String, TimestampMs)>, BoxError> {
        self.0.list().await
    }

    /// A delete is never repeated, because a late one could remove an object that has been written again.
    async fn delete(&self, name: &str) -> Result<(), BoxError> {
        self.0.delete(name).await
    }
}

/// Runs a transfer with repeats. In a worker, its time does not count toward the task's timeout.
async fn transfer<T: Send + 'static>(
    open: &mut Requests<T>,
    patience: Duration,
    request: &(dyn Fn() -> Request<T> + Sync),
) -> Result<T, BoxError> {
    // `Codec::encode` and `decode` also work on other executors, which have no timer for us.
    if tokio::runtime::Handle::try_current().is_err() {
        return request().await;
    }
    let Ok(task) = TRANSFERRING.try_with(Coded::clone) else { return race(open, patience, request, None).await };

    // A task that is close to its timeout repeats sooner.
    let patience = patience.min(task.patience().unwrap_or(Duration::MAX));
    task.losing_time(race(open, patience, request, Some(&task))).await
}

/// Returns the result of the first request, unless a later one succeeds before it.
async fn race<T: Send + 'static>(
    open: &mut Requests<T>,
    mut patience: Duration,
    request: &(dyn Fn() -> Request<T> + Sync),
    task: Option<&Coded>,
) -> Result<T, BoxError> {
    open.push(request().map(Some).boxed());
    let mut has_stalled = false;
    let result = loop {
        tokio::select! {
            biased;
            Some(result) = next_result(open) => break result,
            () = sleep(task, patience) => {}
        }

        // No response has come in time. Report that, and send one more request.
        let reason = format!("the codec's store has not responded for {} s", patience.as_secs());
        match task {
            // Without a lease, give up, but only after one repeat.
            Some(task) if task.is_lease_lost() && has_stalled => return Err(reason.into()),
            // This stores the reason as the task's progress, where `explain` shows it. An empty note clears it.
            Some(task) => task.show(&reason).await,
            None => tracing::warn!(reason, "retrying a slow request to the codec's store"),
        }
        open.push(request().map(unless_failed).boxed());
        has_stalled = true;
        patience *= GROWTH;
    };

    if let Some(task) = task.filter(|_| has_stalled) {
        task.note("").await;
    }
    result
}

/// Waits for the next request whose result counts.
async fn next_result<T>(open: &mut Requests<T>) -> Option<Result<T, BoxError>> {
    loop {
        if let Some(result) = open.next().await? {
            return Some(result);
        }
    }
}

/// Discards the error of a repeated request, because a store may reject it while the first request is healthy.
fn unless_failed<T>(result: Result<T, BoxError>) -> Option<Result<T, BoxError>> {
    result.inspect_err(|error| tracing::warn!(%error, "a retried request to the codec's store failed")).ok().map(Ok)
}

#[expect(clippy::disallowed_methods, reason = "outside a worker, a codec has no injected clock")]
async fn sleep(task: Option<&Coded>, time: Duration) {
    match task {
        Some(task) => task.engine().clock().sleep(time).await,
        None => tokio::time::sleep(time).await,
    }
}
