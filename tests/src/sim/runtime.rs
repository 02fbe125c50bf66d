//! Runs a seed in paused time, and ends one that would never end.

use std::path::Path;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::{Duration, Instant};
use tokio::sync::Notify;

/// The real time for which paused time may stand still, not counting the time spent waiting for a CPU.
pub const PATIENCE: Duration = Duration::from_mins(1);

/// Fails if all tasks wait for each other, or if some keep each other busy so that no barrier is reached.
pub fn run(patience: Duration, acts: impl Future<Output = ()>) -> Result<(), &'static str> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()
        .expect("a runtime on the current thread");
    let look = &Notify::new();
    let elapsed = stopwatch();
    std::thread::scope(|scope| {
        let (_playing, ended) = channel::<()>();
        scope.spawn(move || {
            let mut last_look = Duration::ZERO;
            while ended.recv_timeout(patience / 10) == Err(RecvTimeoutError::Timeout) {
                let now = elapsed();
                if now >= last_look + patience {
                    last_look = now;
                    look.notify_one();
                }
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

/// Measures how long the calling thread runs or is blocked from now on. Outside Linux, it measures all real time.
///
/// A low-priority seed on a busy machine can wait a minute for the CPU time that it needs to reach its first barrier.
#[expect(clippy::disallowed_methods, reason = "the watchdog must not depend on the time that it watches")]
fn stopwatch() -> impl Fn() -> Duration {
    let statistics = Path::new("/proc/thread-self/schedstat").canonicalize().ok();
    let starved = move || statistics.as_deref().and_then(time_waiting_for_cpu).unwrap_or_default();
    let (start, starved_before) = (Instant::now(), starved());
    move || (start.elapsed() + starved_before).saturating_sub(starved())
}

fn time_waiting_for_cpu(statistics: &Path) -> Option<Duration> {
    let nanos = std::fs::read_to_string(statistics).ok()?.split(' ').nth(1)?.parse().ok()?;
    Some(Duration::from_nanos(nanos))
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
