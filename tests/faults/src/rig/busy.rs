//! Runs busy processes beside a proof, and measures by how much they slow the machine down.

use super::time;
use crate::Fallible;
use leasehold_services::Program;
use std::num::NonZeroUsize;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

/// Starts processes that spin until they are dropped, and [stretches](time::stretched) the bounds of time.
#[expect(clippy::print_stderr, reason = "standard output may be JSON")]
pub fn start(count: u8) -> Fallible<Vec<Program>> {
    if count == 0 {
        return Ok(Vec::new());
    }
    let control = speed();
    let spin = |_| Program::start(Path::new("/bin/sh"), &["-c", "while :; do :; done"], &[]);
    let processes = (0..count).map(spin).collect::<Result<_, _>>()?;
    let slowdown = (control / speed()).clamp(1.0, f64::from(count) + 1.0);
    time::stretch_by(slowdown);
    eprintln!("beside {count} busy processes a loop takes {slowdown:.1} times as long, and so may each wait");
    Ok(processes)
}

/// Counts the turns of a loop that runs on every core for two seconds.
fn speed() -> f64 {
    let until = time::now() + Duration::from_secs(2);
    let turns = AtomicU64::new(1);
    let spin = || std::iter::repeat_with(time::now).take_while(|now| *now < until).count() as u64;
    thread::scope(|scope| {
        for _ in 0..thread::available_parallelism().map_or(1, NonZeroUsize::get) {
            scope.spawn(|| turns.fetch_add(spin(), Ordering::Relaxed));
        }
    });
    turns.into_inner() as f64
}
