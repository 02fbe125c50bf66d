//! Waits briefly for concurrent calls, so that they can share a request.
//!
//! It yields to the other tasks instead of sleeping, so a lone call is hardly delayed.

use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The longest wait for a permit. The calls then go without one, so that hanging requests cannot block them.
const GATHER_MAX: Duration = Duration::from_millis(20);

/// The request is sent after this many yields without a new call. A worker's next poll arrives two yields after it
/// reports its results, so three yields let the poll join the same request.
const QUIET_ROUNDS: usize = 3;

/// Waits for a permit to send a request, and then until the `count` of queued calls stops rising or reaches `most`.
pub(super) async fn gather(
    requests: &Arc<Semaphore>,
    most: usize,
    count: &(dyn Fn() -> usize + Sync),
) -> Option<OwnedSemaphorePermit> {
    let permit = tokio::time::timeout(GATHER_MAX, requests.clone().acquire_owned()).await.ok().and_then(Result::ok);
    let mut seen = 0;
    let mut quiet = 0;
    while quiet < QUIET_ROUNDS && seen < most {
        tokio::task::yield_now().await;
        let now = count();
        quiet = if now == seen { quiet + 1 } else { 0 };
        seen = now;
    }
    permit
}
