//! Lets calls that are made together wait for each other. No timer fills a request.

use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The longest that calls wait for a free request, so that silent connections do not block them.
const GATHER_MAX: Duration = Duration::from_millis(20);

/// Rounds of the scheduler without a new call, after which a request leaves. A fleet's poll follows two rounds late.
const QUIET_ROUNDS: usize = 3;

/// Waits for a free request, and then until the `count` of calls stops rising or reaches `most`.
pub(super) async fn gather(
    requests: &Arc<Semaphore>,
    most: usize,
    count: &(dyn Fn() -> usize + Sync),
) -> Option<OwnedSemaphorePermit> {
    let permit = tokio::time::timeout(GATHER_MAX, requests.clone().acquire_owned()).await.ok().and_then(Result::ok);
    let (mut seen, mut quiet) = (0, 0);
    while quiet < QUIET_ROUNDS && seen < most {
        tokio::task::yield_now().await;
        let now = count();
        quiet = if now == seen { quiet + 1 } else { 0 };
        seen = now;
    }
    permit
}
