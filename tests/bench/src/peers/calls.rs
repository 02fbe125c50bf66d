//! Measures single calls from Rust, as `calls` in `measure.js` does.

use crate::BenchResult;
use crate::rig::{Rig, rate};
use futures::future::try_join_all;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

pub(super) const CALLERS: usize = 16;

/// The most jobs or calls before the clock starts.
pub(super) const WARM_UP: usize = 5000;

/// No call starts after these times.
pub(crate) const WARM_CALLS_FOR: Duration = Duration::from_secs(1);
pub(crate) const CALLS_FOR: Duration = Duration::from_millis(1500);

/// Measures calls after a second of the same. Returns the number of all, and the rate of the measured ones.
pub(super) async fn warm_calls<F>(rig: &Rig, most: usize, call: impl Fn() -> F) -> BenchResult<(usize, f64)>
where
    F: Future<Output = BenchResult<()>>,
{
    let (warm, _) = calls(rig, most.min(WARM_UP), WARM_CALLS_FOR, CALLERS, &call).await?;
    let (measured, rate) = calls(rig, most, CALLS_FOR, CALLERS, &call).await?;
    Ok((warm + measured, rate))
}

/// Makes calls from several callers, each with one open at a time. Returns their number and their rate.
pub(crate) async fn calls<F>(
    rig: &Rig,
    most: usize,
    time: Duration,
    callers: usize,
    call: &impl Fn() -> F,
) -> BenchResult<(usize, f64)>
where
    F: Future<Output = BenchResult<()>>,
{
    let (began, started) = (rig.elapsed(), AtomicUsize::new(0));
    let caller = |_| async {
        while rig.elapsed().saturating_sub(began) < time && started.fetch_add(1, Ordering::Relaxed) < most {
            call().await?;
        }
        BenchResult::Ok(())
    };
    try_join_all((0..callers).map(caller)).await?;
    let count = started.into_inner().min(most);
    Ok((count, rate(count, rig.elapsed().saturating_sub(began))))
}
