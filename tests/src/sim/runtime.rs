//! Runs a seed in paused time, and ends one that would never end.

use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;
use tokio::sync::Notify;

/// The real time for which paused time may stand still. A barrier takes milliseconds.
pub const PATIENCE: Duration = Duration::from_mins(1);

/// Fails if all tasks wait for each other, or if some keep each other busy so that no barrier is reached.
pub fn run(patience: Duration, acts: impl Future<Output = ()>) -> Result<(), &'static str> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()
        .expect("a runtime on the current thread");
    let look = &Notify::new();
    std::thread::scope(|scope| {
        let (_playing, ended) = channel::<()>();
        scope.spawn(move || {
            while ended.recv_timeout(patience) == Err(RecvTimeoutError::Timeout) {
                look.notify_one();
            }
        });
        runtime.block_on(async {
            tokio::select! {
                biased;
                // Paused time passes only at barriers, and at once when all tasks wait for each other.
                played = tokio::time::timeout(Duration::from_hours(1), acts) => played.or(Err("the seed does not end")),
                () = standstill(look) => Err("time stands still, because a task never rests"),
            }
        })
    })
}

/// Returns once two looks have found the same paused time.
async fn standstill(look: &Notify) {
    loop {
        let before = tokio::time::Instant::now();
        look.notified().await;
        if tokio::time::Instant::now() == before {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_that_spins_or_waits_for_ever_fails() {
        let spin = std::future::poll_fn(|context| {
            context.waker().wake_by_ref();
            std::task::Poll::Pending
        });
        assert_eq!(run(Duration::from_millis(1), spin), Err("time stands still, because a task never rests"));
        assert_eq!(run(PATIENCE, std::future::pending()), Err("the seed does not end"));
        assert_eq!(run(PATIENCE, async {}), Ok(()));
    }
}
